// What the stores know about one key.

package client

import (
	"context"
	"fmt"

	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

// KeyRecords are all records of a key.
type KeyRecords struct {
	Lock     *mvcc.Lock     // or nil. A long value is left out.
	Versions []mvcc.Version // the newest first, with long values in ShortValue as well
}

// Records returns the lock and all versions of a key, for debugging.
func (c *Client) Records(ctx context.Context, key []byte) (KeyRecords, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	what := "get the versions of " + quoteKey(key)
	res, _, err := c.call(ctx, what, reads, c.atKey(txnKey(key)), func(_ regionLocation, kv *kvrpcpb.Context) request {
		return mvccGetByKey(&kvrpcpb.MvccGetByKeyRequest{Context: kv, Key: key})
	})
	if err != nil {
		return KeyRecords{}, err
	}
	got := res.(*kvrpcpb.MvccGetByKeyResponse)
	if err := textError(got.GetError()); err != nil {
		return KeyRecords{}, fmt.Errorf("%s: %w", what, err)
	}
	var records KeyRecords
	if l := got.GetInfo().GetLock(); l != nil {
		records.Lock = &mvcc.Lock{
			Kind:        kinds[l.GetType()],
			Primary:     l.GetPrimary(),
			StartTS:     l.GetStartTs(),
			TTL:         l.GetTtl(),
			ShortValue:  l.GetShortValue(),
			ForUpdateTS: l.GetForUpdateTs(),
			TxnSize:     l.GetTxnSize(),
			AsyncCommit: l.GetUseAsyncCommit(),
			Secondaries: l.GetSecondaries(),
		}
	}
	long := map[uint64][]byte{}
	for _, v := range got.GetInfo().GetValues() {
		long[v.GetStartTs()] = v.GetValue()
	}
	for _, w := range got.GetInfo().GetWrites() {
		value := w.GetShortValue()
		if v, ok := long[w.GetStartTs()]; ok {
			value = v
		}
		records.Versions = append(records.Versions, mvcc.Version{CommitTS: w.GetCommitTs(), Write: mvcc.Write{
			Kind:               kinds[w.GetType()],
			StartTS:            w.GetStartTs(),
			ShortValue:         value,
			OverlappedRollback: w.GetHasOverlappedRollback(),
		}})
	}
	return records, nil
}

// The transactional debugging calls.

package server

import (
	"bytes"
	"context"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

// MvccGetByKey returns a key's lock and all its versions, newest first.
func (s *Server) MvccGetByKey(
	ctx context.Context, req *kvrpcpb.MvccGetByKeyRequest,
) (*kvrpcpb.MvccGetByKeyResponse, error) {
	resp := &kvrpcpb.MvccGetByKeyResponse{}
	err := s.readSnapshot(ctx, req.GetContext(), func(snap engine.Snapshot) (err error) {
		resp.Info, err = recordsOf(snap, mvcc.NewKey(req.GetKey()))
		return err
	})
	return resp, err
}

// MvccGetByStartTs returns the first key in the region on which a transaction has a lock or a write
// record, along with its lock and all its versions.
func (s *Server) MvccGetByStartTs(
	ctx context.Context, req *kvrpcpb.MvccGetByStartTsRequest,
) (*kvrpcpb.MvccGetByStartTsResponse, error) {
	resp := &kvrpcpb.MvccGetByStartTsResponse{}
	err := s.readSnapshot(ctx, req.GetContext(), func(snap engine.Snapshot) error {
		first, err := firstKeyOf(snap, req.GetStartTs())
		if err != nil {
			return err
		}
		if first == nil {
			return nil // the response stays empty
		}
		resp.Key, err = first.User()
		if err != nil {
			return err
		}
		resp.Info, err = recordsOf(snap, first)
		return err
	})
	return resp, err
}

// firstKeyOf returns the first key on which a transaction has a lock or a write record, or nil.
func firstKeyOf(snap engine.Snapshot, startTS uint64) (mvcc.Key, error) {
	var first mvcc.Key

	// Find the transaction's first lock. The bounds are nil, so the walk covers the whole region.
	err := mvcc.WalkLocks(snap, nil, nil, func(key mvcc.Key, l *mvcc.Lock) (bool, error) {
		if l.StartTS == startTS {
			first = key
		}
		return first == nil, nil
	})
	if err != nil {
		return nil, err
	}

	// A key before the first locked one may have a write record.
	err = mvcc.WalkVersions(snap, nil, first, func(key mvcc.Key, v mvcc.Version) (bool, error) {
		if v.StartTS != startTS {
			return true, nil
		}
		first = bytes.Clone(key)
		return false, nil
	})
	return first, err
}

// recordsOf returns a key's lock and all its versions, newest first.
func recordsOf(snap engine.Snapshot, key mvcc.Key) (*kvrpcpb.MvccInfo, error) {
	info := &kvrpcpb.MvccInfo{}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	lock, err := reader.Lock(key)
	if err != nil {
		return nil, err
	}
	if lock != nil {
		info.Lock = &kvrpcpb.MvccLock{
			Type:           recordTypes[lock.Kind],
			StartTs:        lock.StartTS,
			Primary:        lock.Primary,
			ShortValue:     lock.ShortValue,
			Ttl:            lock.TTL,
			ForUpdateTs:    lock.ForUpdateTS,
			TxnSize:        lock.TxnSize,
			UseAsyncCommit: lock.AsyncCommit,
			Secondaries:    lock.Secondaries,
		}
	}

	size := 0
	end := key.At(0) // older versions have greater stored keys, so this sorts after all versions of key
	err = mvcc.WalkVersions(snap, key, end, func(_ mvcc.Key, v mvcc.Version) (bool, error) {
		size += len(v.ShortValue)
		if size > txn.MaxResultSize {
			return false, fmt.Errorf("%w: the key's versions total more than %d MiB",
				txn.ErrResultTooLarge, txn.MaxResultSize>>20)
		}
		info.Writes = append(info.Writes, &kvrpcpb.MvccWrite{
			Type: recordTypes[v.Kind], StartTs: v.StartTS, CommitTs: v.CommitTS, ShortValue: v.ShortValue,
			HasOverlappedRollback: v.OverlappedRollback,
		})
		if v.Kind != mvcc.KindPut || v.ShortValue != nil {
			return true, nil
		}

		// The value is too long for the write record, so it is stored separately.
		value, err := reader.LongValue(key, v.StartTS)
		size += len(value)
		info.Values = append(info.Values, &kvrpcpb.MvccValue{StartTs: v.StartTS, Value: value})
		return true, err
	})
	return info, err
}

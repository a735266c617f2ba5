// The read-only transactional calls.

package server

import (
	"cmp"
	"context"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/kvrpcpb"
)

// KvGet returns the value of a key at a version, or not_found.
func (s *Server) KvGet(ctx context.Context, req *kvrpcpb.GetRequest) (*kvrpcpb.GetResponse, error) {
	read := readOptions(req.GetContext(), req.GetVersion())
	read.NeedCommitTS = req.GetNeedCommitTs()
	pairs, err := s.batchGet(ctx, req.GetContext(), [][]byte{req.GetKey()}, read)
	if len(pairs) == 0 { // the key has no value, or the read failed
		return &kvrpcpb.GetResponse{NotFound: true}, err
	}
	return &kvrpcpb.GetResponse{Value: pairs[0].Value, CommitTs: pairs[0].CommitTS}, cmp.Or(err, pairs[0].Err)
}

// KvBatchGet returns a pair for each key that has a value or a lock, in request order.
func (s *Server) KvBatchGet(ctx context.Context, req *kvrpcpb.BatchGetRequest) (*kvrpcpb.BatchGetResponse, error) {
	read := readOptions(req.GetContext(), req.GetVersion())
	read.NeedCommitTS = req.GetNeedCommitTs()
	pairs, err := s.batchGet(ctx, req.GetContext(), req.GetKeys(), read)
	return &kvrpcpb.BatchGetResponse{Pairs: versionsToWire(pairs)}, unlessLocked(err)
}

// batchGet reads keys. If it returns a txn.KeyIsLockedError, the pairs are still valid, and the
// locked key's pair carries the same error.
func (s *Server) batchGet(
	ctx context.Context, rc *kvrpcpb.Context, keys [][]byte, read txn.Read,
) (pairs []txn.Pair, err error) {
	err = s.query(ctx, rc, txn.Reading(read.TS), fastcommit.Span{Keys: keys}, func(snap engine.Snapshot) (err error) {
		if err := read.CheckKeys(snap, keys); err != nil {
			return err
		}
		pairs, err = txn.BatchGet(snap, keys, read)
		if err != nil {
			return err
		}
		return firstLock(pairs)
	})
	return pairs, err
}

// KvScan returns up to limit pairs from a range. A locked key counts as a pair. The bounds work as
// in RawScan.
//
// If the values don't fit in one response, KvScan returns the keys, each with an error instead of
// its value. TiKV's Go client then reads each value separately, as it does for a locked key.
// Returning fewer pairs wouldn't work, because clients would skip the rest of the region. With a
// limit above raw.MaxScanLimit, such a scan fails instead.
func (s *Server) KvScan(ctx context.Context, req *kvrpcpb.ScanRequest) (*kvrpcpb.ScanResponse, error) {
	read := readOptions(req.GetContext(), req.GetVersion())
	options := txn.ScanOptions{
		Start: req.GetStartKey(), End: req.GetEndKey(), Limit: req.GetLimit(),
		KeyOnly: req.GetKeyOnly(), Reverse: req.GetReverse(),
	}
	scanned := fastcommit.SpanOfScan(options)
	var pairs []txn.Pair
	err := s.query(ctx, req.GetContext(), txn.Reading(read.TS), scanned, func(snap engine.Snapshot) (err error) {
		pairs, err = txn.Scan(snap, options, read)
		// Per-key errors take memory too, so a scan with a huge limit simply fails.
		if errors.Is(err, txn.ErrResultTooLarge) && !options.KeyOnly && options.Limit <= raw.MaxScanLimit {
			pairs, err = scanWithoutValues(snap, options, read)
		}
		if err != nil {
			return err
		}
		if err := read.CheckScan(snap, options, pairs); err != nil {
			return err
		}
		return firstLock(pairs)
	})
	return &kvrpcpb.ScanResponse{Pairs: versionsToWire(pairs)}, unlessLocked(err)
}

// scanWithoutValues returns the pairs of a scan with txn.ErrResultTooLarge in place of each value.
// Locked keys keep their own error. Empty values are returned as they are, because TiKV's Go client
// would skip their keys if it had to read them separately.
func scanWithoutValues(snap engine.Snapshot, options txn.ScanOptions, read txn.Read) ([]txn.Pair, error) {
	pairs, err := txn.Scan(withoutLongValues{snap}, options, read)
	for i, pair := range pairs {
		if len(pair.Value) > 0 {
			pairs[i] = txn.Pair{Key: pair.Key, Err: txn.ErrResultTooLarge}
		}
	}
	return pairs, err
}

// withoutLongValues is a snapshot that returns a one-byte placeholder for every long value. A long
// value is never empty, and the long values of one scan can add up to gigabytes.
type withoutLongValues struct{ engine.Snapshot }

// Get implements engine.Snapshot.
func (s withoutLongValues) Get(cf engine.CF, key []byte) ([]byte, error) {
	if cf == engine.Default {
		return []byte{0}, nil
	}
	return s.Snapshot.Get(cf, key)
}

// KvScanLock returns up to limit locks in a range, from transactions that started at or below
// max_version. After the call, no transaction without such a lock commits at or below max_version.
func (s *Server) KvScanLock(ctx context.Context, req *kvrpcpb.ScanLockRequest) (*kvrpcpb.ScanLockResponse, error) {
	resp := &kvrpcpb.ScanLockResponse{}
	maxTS := req.GetMaxVersion()
	scanned := fastcommit.Span{Bounds: region.Range{Start: req.GetStartKey(), End: req.GetEndKey()}}
	err := s.query(ctx, req.GetContext(), txn.ScanningLocks(maxTS), scanned, func(snap engine.Snapshot) error {
		locks, err := txn.ScanLocks(snap, req.GetStartKey(), req.GetEndKey(), maxTS, req.GetLimit())
		for _, l := range locks {
			resp.Locks = append(resp.Locks, lockToWire(l.Key, &l.Lock))
		}
		return err
	})
	return resp, err
}

// GetStoreSafeTS returns a safe timestamp of 0, because this store's followers don't serve stale
// reads. Clients then read from the leader.
func (s *Server) GetStoreSafeTS(context.Context, *kvrpcpb.StoreSafeTSRequest) (*kvrpcpb.StoreSafeTSResponse, error) {
	return &kvrpcpb.StoreSafeTSResponse{}, nil
}

// GetHealthFeedback always reports a slow score of 1 ("not slow"), because this store doesn't
// measure its speed. The sequence number is the current time, so it keeps increasing across
// restarts.
func (s *Server) GetHealthFeedback(
	context.Context, *kvrpcpb.GetHealthFeedbackRequest,
) (*kvrpcpb.GetHealthFeedbackResponse, error) {
	feedback := &kvrpcpb.HealthFeedback{StoreId: s.storeID, FeedbackSeqNo: uint64(s.clock().UnixNano()), SlowScore: 1}
	return &kvrpcpb.GetHealthFeedbackResponse{HealthFeedback: feedback}, nil
}

// readOptions builds the options for a read at ts from the client's context.
func readOptions(rc *kvrpcpb.Context, ts uint64) txn.Read {
	return txn.Read{
		TS:          ts,
		Resolved:    rc.GetResolvedLocks(),
		Committed:   rc.GetCommittedLocks(),
		IgnoreLocks: rc.GetIsolationLevel() == kvrpcpb.IsolationLevel_RC,
		CheckTS:     rc.GetIsolationLevel() == kvrpcpb.IsolationLevel_RCCheckTS,
	}
}

// firstLock returns the first lock among the pairs as an error, so that query waits for it.
func firstLock(pairs []txn.Pair) error {
	if locked := lockwait.ReadAwaits(pairs); locked != nil {
		return locked
	}
	return nil
}

// unlessLocked returns err, or nil if err came from firstLock. It is for responses that report each
// lock in the locked key's pair.
func unlessLocked(err error) error {
	if errors.As(err, new(*txn.KeyIsLockedError)) {
		return nil
	}
	return err
}

// versionsToWire converts pairs to messages. They share the underlying bytes.
func versionsToWire(pairs []txn.Pair) []*kvrpcpb.KvPair {
	messages := make([]*kvrpcpb.KvPair, len(pairs))
	for i, pair := range pairs {
		messages[i] = &kvrpcpb.KvPair{Key: pair.Key, Value: pair.Value, CommitTs: pair.CommitTS}
		if pair.Err != nil {
			messages[i].Error = keyError(pair.Err)
		}
	}
	return messages
}

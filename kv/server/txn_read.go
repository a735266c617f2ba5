// The transactional calls that only read.

package server

import (
	"context"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/kvrpcpb"
)

// KvGet returns the value of a key at a version, or not_found.
func (s *Server) KvGet(ctx context.Context, req *kvrpcpb.GetRequest) (*kvrpcpb.GetResponse, error) {
	resp := &kvrpcpb.GetResponse{}
	keys := [][]byte{req.GetKey()}
	err := s.readAt(ctx, req.GetContext(), req.GetVersion(), keys, func(snap engine.Snapshot, read txn.Read) error {
		read.NeedCommitTS = req.GetNeedCommitTs()
		pairs, err := txn.BatchGet(snap, keys, read)
		if resp.NotFound = len(pairs) == 0; resp.NotFound {
			return err
		}
		resp.Value, resp.CommitTs = pairs[0].Value, pairs[0].CommitTS
		return pairs[0].Err
	})
	return resp, err
}

// KvBatchGet returns the pairs of those keys that have a value or a lock, in the order of the request.
func (s *Server) KvBatchGet(ctx context.Context, req *kvrpcpb.BatchGetRequest) (*kvrpcpb.BatchGetResponse, error) {
	pairs, err := s.readPairs(ctx, req.GetContext(), req.GetVersion(), req.GetKeys(), func(snap engine.Snapshot, read txn.Read) ([]txn.Pair, error) {
		read.NeedCommitTS = req.GetNeedCommitTs()
		return txn.BatchGet(snap, req.GetKeys(), read)
	})
	return &kvrpcpb.BatchGetResponse{Pairs: pairs}, err
}

// KvScan returns the pairs of a range, at most limit of them. A locked key counts as a pair. Bounds are as for RawScan.
func (s *Server) KvScan(ctx context.Context, req *kvrpcpb.ScanRequest) (*kvrpcpb.ScanResponse, error) {
	options := txn.ScanOptions{
		Start: req.GetStartKey(), End: req.GetEndKey(), Limit: req.GetLimit(), KeyOnly: req.GetKeyOnly(), Reverse: req.GetReverse(),
	}
	pairs, err := s.readPairs(ctx, req.GetContext(), req.GetVersion(), nil, func(snap engine.Snapshot, read txn.Read) ([]txn.Pair, error) {
		pairs, err := txn.Scan(snap, options, read)
		if err != nil {
			return nil, err
		}
		return pairs, read.CheckScan(snap, options, pairs)
	})
	return &kvrpcpb.ScanResponse{Pairs: pairs}, err
}

// KvScanLock returns the locks of transactions that began at or below max_version. No other transaction commits at or below it
// afterwards.
func (s *Server) KvScanLock(ctx context.Context, req *kvrpcpb.ScanLockRequest) (*kvrpcpb.ScanLockResponse, error) {
	resp := &kvrpcpb.ScanLockResponse{}
	maxTS := req.GetMaxVersion()
	err := s.readWith(ctx, req.GetContext(), txn.ScanningLocks(maxTS), nil, func(snap engine.Snapshot) error {
		locks, err := txn.ScanLocks(snap, req.GetStartKey(), req.GetEndKey(), maxTS, req.GetLimit())
		for _, l := range locks {
			resp.Locks = append(resp.Locks, lockToWire(l.Key, &l.Lock))
		}
		return err
	})
	return resp, err
}

// GetStoreSafeTS says that this store serves no stale reads: clients then read from the leader.
func (s *Server) GetStoreSafeTS(context.Context, *kvrpcpb.StoreSafeTSRequest) (*kvrpcpb.StoreSafeTSResponse, error) {
	return &kvrpcpb.StoreSafeTSResponse{}, nil
}

// GetHealthFeedback says that this store is not slow: it makes no such estimate. Sequence numbers are times, so that they go on
// after a restart.
func (s *Server) GetHealthFeedback(context.Context, *kvrpcpb.GetHealthFeedbackRequest) (*kvrpcpb.GetHealthFeedbackResponse, error) {
	feedback := &kvrpcpb.HealthFeedback{StoreId: s.storeID, FeedbackSeqNo: uint64(s.clock().UnixNano()), SlowScore: 1}
	return &kvrpcpb.GetHealthFeedbackResponse{HealthFeedback: feedback}, nil
}

// readSnapshot runs f on one snapshot. Errors: errRawOnly, those of read.
func (s *Server) readSnapshot(ctx context.Context, rc *kvrpcpb.Context, f func(engine.Snapshot) error) error {
	if s.rawOnly {
		return errRawOnly
	}
	return s.read(ctx, rc, "", func(snap engine.Snapshot, _ engine.CF) error { return f(snap) })
}

// readAt runs f on a snapshot, with the read options from the client's context. An empty list of keys means all keys; then f must call
// read.CheckRange for what it reads. If f returns a txn.KeyIsLockedError and the lock is released soon, f runs again on a new snapshot.
func (s *Server) readAt(
	ctx context.Context, rc *kvrpcpb.Context, ts uint64, keys [][]byte, f func(engine.Snapshot, txn.Read) error,
) error {
	read := txn.Read{
		TS: ts, Resolved: rc.GetResolvedLocks(), Committed: rc.GetCommittedLocks(),
		IgnoreLocks: rc.GetIsolationLevel() == kvrpcpb.IsolationLevel_RC, CheckTS: rc.GetIsolationLevel() == kvrpcpb.IsolationLevel_RCCheckTS,
	}
	return s.waitBriefly(ctx, rc, "read", func() (*txn.KeyIsLockedError, error) {
		err := s.readWith(ctx, rc, txn.Reading(ts), keys, func(snap engine.Snapshot) error {
			if err := read.CheckKeys(snap, keys); err != nil {
				return err
			}
			return f(snap, read)
		})
		locked, _ := errors.AsType[*txn.KeyIsLockedError](err)
		return locked, err
	})
}

// readPairs is readAt for a read that reports locks in its pairs.
func (s *Server) readPairs(
	ctx context.Context, rc *kvrpcpb.Context, ts uint64, keys [][]byte, f func(engine.Snapshot, txn.Read) ([]txn.Pair, error),
) ([]*kvrpcpb.KvPair, error) {
	var pairs []txn.Pair
	err := s.readAt(ctx, rc, ts, keys, func(snap engine.Snapshot, read txn.Read) (err error) {
		pairs, err = f(snap, read)
		if locked := lockwait.ReadAwaits(pairs); err == nil && locked != nil {
			return locked
		}
		return err
	})
	if err != nil && !errors.As(err, new(*txn.KeyIsLockedError)) {
		return nil, err
	}
	return versionsToWire(pairs), nil
}

// readWith runs f on a snapshot that has every fast commit of the keys at or below the timestamp of the read. Errors: txn.TooOldError, those of
// readSnapshot.
func (s *Server) readWith(
	ctx context.Context, rc *kvrpcpb.Context, access txn.Access, keys [][]byte, f func(engine.Snapshot) error,
) error {
	if err := s.admit(ctx, access); err != nil {
		return err
	}
	if err := s.fastCommits.await(ctx, keys); err != nil {
		return err
	}
	return s.readAnyReplica(ctx, rc, access.StartTS, func(snap engine.Snapshot) error {
		_, err := s.timestamps.Run(snap, access, func(snap engine.Snapshot) (*engine.Batch, error) { return nil, f(snap) })
		return err
	})
}

// versionsToWire returns the messages for pairs. They share the bytes.
func versionsToWire(pairs []txn.Pair) []*kvrpcpb.KvPair {
	messages := make([]*kvrpcpb.KvPair, len(pairs))
	for i, pair := range pairs {
		messages[i] = &kvrpcpb.KvPair{Key: pair.Key, Value: pair.Value, CommitTs: pair.CommitTS}
		var locked *txn.KeyIsLockedError
		if errors.As(pair.Err, &locked) {
			messages[i].Error = keyError(locked)
		}
	}
	return messages
}

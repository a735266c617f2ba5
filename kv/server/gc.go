// Garbage collection: old versions are removed, and readers that need them get an error.

package server

import (
	"context"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// gcDelay is the pause between garbage collection batches. It leaves most of a CPU free for
// requests.
const gcDelay = 10 * time.Millisecond

// SetSafePoint tells the server that versions superseded at or before a timestamp may be deleted.
// From then on, the server rejects reads below this safe point, and transactions that started at or
// below it can't lock keys. Setting a lower safe point than before has no effect.
func (s *Server) SetSafePoint(at uint64) { s.timestamps.SetSafePoint(at) }

// KvGC removes the versions in a region that no reader at or above the safe point can see. The
// client must first resolve all locks up to the safe point.
//
// KvGC rejects a safe point in the future. The safe point is stored with the data and never
// decreases, so all transactions would fail until the scheduler's timestamps reached it.
func (s *Server) KvGC(ctx context.Context, req *kvrpcpb.GCRequest) (*kvrpcpb.GCResponse, error) {
	if err := s.checkAllocated(ctx, req.GetSafePoint()); err != nil {
		return nil, err
	}
	find := func(snap engine.Snapshot, start []byte) ([][]byte, []byte, error) {
		time.Sleep(gcDelay)
		return txn.FindGarbage(snap, start, req.GetSafePoint())
	}
	collect := func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, bool, error) {
		return txn.CollectGarbage(snap, keys, req.GetSafePoint())
	}
	err := s.executeOnRegion(ctx, req.GetContext(), txn.Access{}, find, collect)
	return &kvrpcpb.GCResponse{}, err
}

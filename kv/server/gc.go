// Garbage collection: old versions are removed, and readers that need them get an error.

package server

import (
	"context"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// gcDelay is the time between two batches of a collection. It leaves most of a processor to
// requests.
const gcDelay = 10 * time.Millisecond

// SetSafePoint tells the server that versions replaced at or before a timestamp may be deleted.
// From then on the server refuses reads below this safe point. Transactions that began at or below
// the safe point can't lock keys. A lower safe point than before has no effect.
func (s *Server) SetSafePoint(at uint64) { s.timestamps.SetSafePoint(at) }

// KvGC removes the versions of a region that no reader at or above the safe point sees. The client
// must first resolve all locks up to the safe point.
//
// KvGC refuses a safe point in the future. The safe point is stored with the data and never goes
// back, so all transactions would fail until the scheduler's timestamps reach it.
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

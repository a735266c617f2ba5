// How a request uses the storage: it reads a snapshot, writes a batch, or does both in one step.

package server

import (
	"context"

	"google.golang.org/protobuf/proto"

	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

// A reader computes a response from a snapshot. It must not retain the snapshot.
type reader func(snap engine.Snapshot, cf engine.CF) error

// A writer returns the batch to write.
type writer func(cf engine.CF) (*engine.Batch, error)

// An evaluator reads from a snapshot and returns the batch to write. A nil or empty batch writes
// nothing.
type evaluator func(snap engine.Snapshot, cf engine.CF) (*engine.Batch, error)

// read runs a read-only request. It passes f one snapshot, which is [limited] by ctx and closed
// afterwards. rc is the request's Context, passed to the storage.
//
// Errors: engine.ErrUnknownCF; errors from the storage and from f.
func (s *Server) read(ctx context.Context, rc *kvrpcpb.Context, cfName string, f reader) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
	snap, err := s.storage.Snapshot(ctx, rc)
	if err != nil {
		return err
	}
	defer snap.Close()
	return f(limited(ctx, snap), cf)
}

// write runs a write-only request. It stores f's batch atomically, and never in the middle of a
// [Server.readModifyWrite] on the same keys. rc is the request's Context, passed to the storage.
//
// Errors: engine.ErrUnknownCF; errors from f, [Server.latchShared] and the storage.
func (s *Server) write(ctx context.Context, rc *kvrpcpb.Context, cfName string, f writer) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
	batch, err := f(cf)
	if err != nil {
		return err
	}
	// Plain writes may overlap, so a shared latch is enough. It only keeps this write from falling
	// between the read and the write of a readModifyWrite.
	release, err := s.latchShared(ctx, batch)
	if err != nil {
		return err
	}
	defer release()
	return s.storage.Write(ctx, rc, batch)
}

// readModifyWrite runs a request that reads and then writes. No other write to keys occurs between
// taking f's snapshot and writing its batch, even under another leader ([Server.evaluate]).
//
// Errors: engine.ErrUnknownCF; errors from the latches, f and the storage.
func (s *Server) readModifyWrite(
	ctx context.Context, rc *kvrpcpb.Context, cfName string, keys [][]byte, f evaluator,
) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
	// Acquire the latch before taking the snapshot. An earlier snapshot could miss the previous
	// latch holder's write.
	release, err := s.latches.Exclusive(ctx, keys...)
	if err != nil {
		return err
	}
	defer release()
	batch, rc, err := s.evaluate(ctx, rc, cf, f)
	if err != nil || batch == nil || batch.Len() == 0 {
		return err
	}
	return s.storage.Write(ctx, rc, batch)
}

// evaluate runs f on a snapshot, closes the snapshot, and returns f's batch. It also returns rc
// with the snapshot's term, for use in writing that batch. The term is needed because latches
// exclude only requests sent to this process. The keys may have been written under another leader
// after f read them.
func (s *Server) evaluate(
	ctx context.Context, rc *kvrpcpb.Context, cf engine.CF, f evaluator,
) (*engine.Batch, *kvrpcpb.Context, error) {
	rc = leaderOnly(rc)
	snap, err := s.storage.Snapshot(ctx, rc)
	if err != nil {
		return nil, nil, err
	}
	defer snap.Close()
	batch, err := f(limited(ctx, snap), cf)
	return batch, inTermOf(snap, rc), err
}

// inTermOf returns a context that makes a write fail unless this peer is still the leader in the
// snapshot's term.
func inTermOf(snap engine.Snapshot, rc *kvrpcpb.Context) *kvrpcpb.Context {
	if t, ok := snap.(termSnapshot); ok {
		rc = proto.CloneOf(rc)
		rc.Term = t.Term()
	}
	return rc
}

// latchShared latches what the batch writes: its keys, or the range that it deletes.
func (s *Server) latchShared(ctx context.Context, batch *engine.Batch) (release func(), err error) {
	keys := make([][]byte, 0, batch.Len())
	for op := range batch.Ops() {
		if op.Kind == engine.OpDeleteRange { // a raw command deletes one range and writes nothing else
			return s.latches.SharedRange(ctx, op.Key, op.Value) // op.Value is the end of the range
		}
		keys = append(keys, op.Key)
	}
	return s.latches.Shared(ctx, keys...)
}

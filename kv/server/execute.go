// How a request uses the storage: it reads a snapshot, writes a batch, or does both as one step.

package server

import (
	"context"

	"google.golang.org/protobuf/proto"

	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

// A reader computes a response from a snapshot. It must not keep the snapshot.
type reader func(snap engine.Snapshot, cf engine.CF) error

// A writer returns what to write.
type writer func(cf engine.CF) (*engine.Batch, error)

// An evaluator reads from a snapshot and returns the batch to write. A nil or empty batch writes
// nothing.
type evaluator func(snap engine.Snapshot, cf engine.CF) (*engine.Batch, error)

// read runs a request that only reads: f gets one snapshot, which is [limited] by ctx and closed
// afterwards. rc is the request's Context, for the storage.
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

// write runs a request that only writes: it stores the batch of f atomically, and never in the
// middle of a [Server.readModifyWrite] of the same keys. rc is the request's Context, for the
// storage.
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
	// Plain writes may overlap each other, so a shared latch is enough. It only keeps this write
	// out of the gap between the read and the write of a readModifyWrite.
	release, err := s.latchShared(ctx, batch)
	if err != nil {
		return err
	}
	defer release()
	return s.storage.Write(ctx, rc, batch)
}

// readModifyWrite runs a request that reads and then writes. No other write of keys comes between
// the snapshot of f and the write of its batch, not even under another leader ([Server.evaluate]).
//
// Errors: engine.ErrUnknownCF; errors from the latches, f and the storage.
func (s *Server) readModifyWrite(
	ctx context.Context, rc *kvrpcpb.Context, cfName string, keys [][]byte, f evaluator,
) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
	// The latch comes before the snapshot. An earlier snapshot could miss the write of the request
	// that held the latch.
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

// evaluate runs f on a snapshot, closes the snapshot, and returns the batch of f. It also returns
// rc with the term of the snapshot, for the write of that batch. The term is needed because latches
// exclude only the requests to this process. Under another leader, the keys may have been written
// after f has read them.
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

// inTermOf returns a context whose write fails unless this peer still leads in the snapshot's term.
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

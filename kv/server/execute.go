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

// read runs a request that only reads. The function f does the reading. rc is the Context field of
// the request, which s.storage needs.
//  1. Find the column family that has the name cfName (engine.ParseCF).
//  2. Take one snapshot of s.storage.
//  3. Wrap the snapshot with the helper [limited]. The wrapper stops a long scan when ctx is done.
//  4. Call f with the wrapped snapshot and the column family.
//  5. Close the snapshot, even if f has failed. Ignore the error of Close, because f has finished
//     reading.
//
// If ParseCF, the taking of the snapshot or f fails, read returns that error.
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

// write runs a request that only writes. The function f builds the request's batch. rc is the
// Context field of the request, which s.storage needs.
//  1. Find the column family that has the name cfName (engine.ParseCF).
//  2. Call f with that column family, to get the batch.
//  3. Take shared latches on the batch's keys (latchShared).
//  4. Store the batch, with one Write of s.storage.
//  5. Release the latches after the Write has returned, even if the Write has failed.
//
// write returns engine.ErrUnknownCF for an unknown cfName, and any error of f or of the storage. If
// ctx ends while write waits for the latches, write returns the error of latchShared.
func (s *Server) write(ctx context.Context, rc *kvrpcpb.Context, cfName string, f writer) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
	batch, err := f(cf)
	if err != nil {
		return err
	}
	release, err := s.latchShared(ctx, batch)
	if err != nil {
		return err
	}
	defer release()
	return s.storage.Write(ctx, rc, batch)
}

// readModifyWrite runs a request that reads and then writes, as one atomic step. The function f
// reads, and builds the batch. The argument keys lists the keys that other requests must not write
// in the meantime. rc is the Context field of the request, which s.storage needs.
//  1. Find the column family that has the name cfName (engine.ParseCF).
//  2. Take exclusive latches on keys (s.latches.Exclusive).
//  3. Call [Server.evaluate]. It takes a snapshot, runs f, and closes the snapshot. It
//     returns the batch of f, and a new rc.
//  4. If the batch is nil or empty, write nothing. Otherwise write the batch to s.storage. Pass the
//     new rc to Write, not the argument rc.
//  5. Release the latches, also after an error.
//
// The new rc matters from project 2 on: it makes the Write fail if the region has had another
// leader since the snapshot.
//
// readModifyWrite returns engine.ErrUnknownCF for an unknown cfName, and any error of f or of the
// storage. If ctx ends while readModifyWrite waits for the latches, it returns the error of
// Exclusive.
func (s *Server) readModifyWrite(
	ctx context.Context, rc *kvrpcpb.Context, cfName string, keys [][]byte, f evaluator,
) error {
	cf, err := engine.ParseCF(cfName)
	if err != nil {
		return err
	}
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

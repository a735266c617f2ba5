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

// read runs the function f, which reads for one request. f gets two things:
//   - One snapshot of s.storage. Wrap the snapshot with the given function [limited], so that a
//     long scan ends when its request ends.
//   - The column family with the name cfName (engine.ParseCF).
//
// read closes the snapshot before it returns, also after an error. read ignores the error of Close.
//
// read returns engine.ErrUnknownCF for an unknown cfName, and any error of the storage or of f.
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

// write calls the function f with the column family that has the name cfName. f builds the batch of
// one request. Then write stores that batch, with one Write of s.storage.
//
// Before the Write, take shared latches on the batch's keys (latchShared). Hold the latches until
// the Write has returned. Then release them, also after an error.
//
// write returns engine.ErrUnknownCF for an unknown cfName, and any error of f, of ctx or of the
// storage.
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

// readModifyWrite runs a request that reads and then writes, as one atomic step. The argument keys
// lists the keys that other requests must not write during this step.
//  1. Take exclusive latches on keys (latches.Exclusive).
//  2. Call the given helper evaluate. It runs f on a snapshot, and returns the batch of f and a new
//     rc.
//  3. Write the batch to s.storage, unless the batch is nil or empty. Pass the new rc to Write, not
//     the argument rc.
//  4. Release the latches, also after an error.
//
// The new rc matters from project 2 on: it makes the Write fail if another peer has been the
// region's leader since the snapshot.
//
// readModifyWrite returns engine.ErrUnknownCF for an unknown cfName, and any error of f, of ctx or
// of the storage.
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

// How a transactional call writes: latches, a snapshot, the batch, and then the requests that wait for its locks.

package server

import (
	"context"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/kvrpcpb"
)

// A command returns what to write, given what it reads. A nil or empty batch writes nothing.
type command func(engine.Snapshot) (*engine.Batch, error)

// execute runs a command and writes its batch, as one step: no other command writes the keys in between.
// Errors: errRawOnly, txn.TooOldError, those of f, that of ctx, those of the storage.
func (s *Server) execute(ctx context.Context, rc *kvrpcpb.Context, access txn.Access, keys [][]byte, f command) error {
	if s.rawOnly {
		return errRawOnly
	}
	if err := s.admit(ctx, access); err != nil {
		return err
	}
	release, err := s.latches.Exclusive(ctx, keys...)
	if err != nil {
		return err
	}
	defer release()
	batch, rc, err := s.evaluate(ctx, rc, 0, func(snap engine.Snapshot, _ engine.CF) (*engine.Batch, error) {
		return s.timestamps.Run(snap, access, f)
	})
	if err != nil || batch == nil || batch.Len() == 0 {
		return err
	}
	if err := s.storage.Write(ctx, rc, batch); err != nil {
		return err
	}
	s.lockWaits.with(func(t *lockwait.Table) { t.Written(batch, access.StartTS) })
	return nil
}

// A finder returns the first keys from start on that a command is about, and where to continue, or nil at the end of the region.
type finder func(snap engine.Snapshot, start []byte) (keys [][]byte, next []byte, err error)

// A keysCommand returns what to write to some keys. With more, it must be called again for the rest.
type keysCommand func(snap engine.Snapshot, keys [][]byte) (batch *engine.Batch, more bool, err error)

// executeOnRegion runs a command on all keys of a region that find returns, a few at a time.
func (s *Server) executeOnRegion(ctx context.Context, rc *kvrpcpb.Context, access txn.Access, find finder, f keysCommand) error {
	for start := []byte(nil); ; {
		var keys, next = [][]byte(nil), []byte(nil)
		err := s.readSnapshot(ctx, rc, func(snap engine.Snapshot) (err error) {
			keys, next, err = find(snap, start)
			return err
		})
		for more := len(keys) > 0; more && err == nil; {
			err = s.execute(ctx, rc, access, keys, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
				batch, more, err = f(snap, keys)
				return batch, err
			})
		}
		if err != nil || next == nil {
			return err
		}
		start = next
	}
}

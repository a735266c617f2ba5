// The steps that transactional calls share. Calls that write use execute, and calls that only read
// use query.
//
// A fast commit is an async or one-phase commit. The store chooses its commit timestamp, which must
// be above the timestamps of all reads that have missed the commit (package fastcommit).

package server

import (
	"context"
	"errors"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/proto/kvrpcpb"
)

// A command returns what to write, given what it reads. A nil or empty batch writes nothing.
type command func(engine.Snapshot) (*engine.Batch, error)

// execute runs a command and writes its batch, as one step: no other command writes the keys in
// between. The argument access describes the command, and has its timestamps. Errors:
// txn.TooOldError, and any error of admit, of f, of ctx or of the storage.
func (s *Server) execute(ctx context.Context, rc *kvrpcpb.Context, access txn.Access, keys [][]byte, f command) error {
	// 1. Record the command's timestamps, so that later fast commits get higher ones.
	if err := s.admit(ctx, access); err != nil {
		return err
	}

	// 2. Latch the keys, which keeps other commands away until the write has ended. A fast commit
	// also announces its keys before it chooses its timestamp, so that reads of these keys wait.
	release, err := s.latches.Exclusive(ctx, keys...)
	if err != nil {
		return err
	}
	defer release()
	if access.Fast {
		withdraw := s.fastCommits.Announce(rc.GetRegionId(), keys)
		defer withdraw()
	}

	// 3. Take the snapshot. It has the writes of all commands that held these latches before.
	rc = leaderOnly(rc)
	snap, err := s.storage.Snapshot(ctx, rc)
	if err != nil {
		return err
	}
	rc = inTermOf(snap, rc)

	// 4. Check the safe point in that snapshot, and run the command.
	batch, err := s.timestamps.Run(limited(ctx, snap), access, f)
	_ = snap.Close()
	if err != nil || batch == nil || batch.Len() == 0 {
		return err
	}

	// 5. Write the batch, unless another peer has led the region since the snapshot.
	if err := s.storage.Write(ctx, rc, batch); err != nil {
		return err
	}

	// 6. Wake the requests that wait for the locks that the batch has removed.
	s.lockWaits.with(func(t *lockwait.Table) { t.Written(batch, access.StartTS) })
	return nil
}

// query runs f on a snapshot. The argument read has the keys that f looks at. The snapshot has
// every commit of these keys at or below the timestamp in access. If f returns a
// txn.KeyIsLockedError and the lock is released soon, f runs again on a new snapshot.
// Errors: txn.TooOldError, and any error of admit, of f, of ctx or of the storage.
func (s *Server) query(
	ctx context.Context, rc *kvrpcpb.Context, access txn.Access, read fastcommit.Span, f func(engine.Snapshot) error,
) error {
	// 1. Record the read's timestamp, so that later fast commits get higher ones.
	if err := s.admit(ctx, access); err != nil {
		return err
	}

	// 2. Wait for the fast commits that may have chosen a lower timestamp.
	if err := s.fastCommits.Await(ctx, rc.GetRegionId(), read); err != nil {
		return err
	}

	begun := time.Now()
	for {
		// 3. Take the snapshot.
		snap, err := s.snapshotOfAnyReplica(ctx, rc, access.StartTS)
		if err != nil {
			return err
		}

		// 4. Check the safe point in that snapshot, and read.
		if err = s.timestamps.CheckSafePoint(snap, access); err == nil {
			err = f(limited(ctx, snap))
		}
		_ = snap.Close()

		// 5. If a lock is in the way, wait for its release.
		locked, isLocked := errors.AsType[*txn.KeyIsLockedError](err)
		if !isLocked {
			return err
		}
		if again := s.waitBriefly(ctx, rc, "read", begun, locked); !again {
			return err
		}
	}
}

// readSnapshot runs f on one snapshot. It is for calls that look at records without a timestamp of
// their own. Errors: errRawOnly, and the errors of read.
func (s *Server) readSnapshot(ctx context.Context, rc *kvrpcpb.Context, f func(engine.Snapshot) error) error {
	if s.rawOnly {
		return errRawOnly
	}
	const cfName = "" // any valid name will do: f chooses its column families itself
	return s.read(ctx, rc, cfName, func(snap engine.Snapshot, _ engine.CF) error { return f(snap) })
}

// A finder returns the next few keys for a command, from start on. next is where to continue, or
// nil at the end of the region.
type finder func(snap engine.Snapshot, start []byte) (keys [][]byte, next []byte, err error)

// A keysCommand returns what to write to some keys. If more is true, the batch has only a part of
// the work. The caller must write the batch and call the function again with the same keys.
type keysCommand func(snap engine.Snapshot, keys [][]byte) (batch *engine.Batch, more bool, err error)

// executeOnRegion runs a command on all keys of a region that the function find returns, a few at a
// time.
func (s *Server) executeOnRegion(
	ctx context.Context, rc *kvrpcpb.Context, access txn.Access, find finder, f keysCommand,
) error {
	var start []byte
	for {
		var keys [][]byte
		var next []byte
		err := s.readSnapshot(ctx, rc, func(snap engine.Snapshot) (err error) {
			keys, next, err = find(snap, start)
			return err
		})
		if err != nil {
			return err
		}

		// One batch may not hold all the work for these keys, so repeat f while it reports more.
		more := len(keys) > 0
		for more {
			err := s.execute(ctx, rc, access, keys, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
				batch, more, err = f(snap, keys)
				return batch, err
			})
			if err != nil {
				return err
			}
		}

		if next == nil {
			return nil
		}
		start = next
	}
}

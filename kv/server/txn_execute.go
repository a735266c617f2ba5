// The steps shared by transactional calls. Calls that write use execute, and read-only calls use
// query.
//
// A fast commit is an async or one-phase commit. The store chooses its commit timestamp, which must
// be above the timestamp of every read that missed the commit (package fastcommit).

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

// execute runs a command and writes its batch in one step: no other command writes the keys in
// between. access describes the command and holds its timestamps. Errors: txn.TooOldError, and any
// error from admit, f, ctx or the storage.
func (s *Server) execute(ctx context.Context, rc *kvrpcpb.Context, access txn.Access, keys [][]byte, f command) error {
	// 1. Record the command's timestamps, so that later fast commits get higher ones.
	if err := s.admit(ctx, access); err != nil {
		return err
	}

	// 2. Latch the keys, which keeps other commands out until the write completes. A fast commit
	// also announces its keys before choosing its timestamp, so that reads of those keys wait.
	release, err := s.latches.Exclusive(ctx, keys...)
	if err != nil {
		return err
	}
	defer release()
	if access.Fast {
		withdraw := s.fastCommits.Announce(rc.GetRegionId(), keys)
		defer withdraw()
	}

	// 3. Take the snapshot. It includes the writes of all earlier holders of these latches.
	rc = leaderOnly(rc)
	snap, err := s.storage.Snapshot(ctx, rc)
	if err != nil {
		return err
	}
	rc = inTermOf(snap, rc)

	// 4. Check the safe point in that snapshot and run the command.
	batch, err := s.timestamps.Run(limited(ctx, snap), access, f)
	_ = snap.Close()
	if err != nil || batch == nil || batch.Len() == 0 {
		return err
	}

	// 5. Write the batch, unless another peer has led the region since the snapshot was taken.
	if err := s.storage.Write(ctx, rc, batch); err != nil {
		return err
	}

	// 6. Wake the requests waiting for the locks that the batch removed.
	s.lockWaits.with(func(t *lockwait.Table) { t.Written(batch, access.StartTS) })
	return nil
}

// query runs f on a snapshot. read holds the keys that f examines. The snapshot includes every
// commit to these keys at or below the timestamp in access. If f returns a txn.KeyIsLockedError and
// the lock is released soon, f runs again on a new snapshot. Errors: txn.TooOldError, and any error
// from admit, f, ctx or the storage.
func (s *Server) query(
	ctx context.Context, rc *kvrpcpb.Context, access txn.Access, read fastcommit.Span, f func(engine.Snapshot) error,
) error {
	// 1. Record the read's timestamp, so that later fast commits get higher ones.
	if err := s.admit(ctx, access); err != nil {
		return err
	}

	// 2. Wait for any fast commits that may have chosen a lower timestamp.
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

		// 4. Check the safe point in that snapshot, then read.
		if err = s.timestamps.CheckSafePoint(snap, access); err == nil {
			err = f(limited(ctx, snap))
		}
		_ = snap.Close()

		// 5. If a lock blocks the read, wait for it to be released.
		locked, isLocked := errors.AsType[*txn.KeyIsLockedError](err)
		if !isLocked {
			return err
		}
		if again := s.waitBriefly(ctx, rc, "read", begun, locked); !again {
			return err
		}
	}
}

// readSnapshot runs f on one snapshot. It is for calls that examine records but have no timestamp
// of their own. Errors: errRawOnly and any error from read.
func (s *Server) readSnapshot(ctx context.Context, rc *kvrpcpb.Context, f func(engine.Snapshot) error) error {
	if s.rawOnly {
		return errRawOnly
	}
	const cfName = "" // any valid name works, because f chooses its own column families
	return s.read(ctx, rc, cfName, func(snap engine.Snapshot, _ engine.CF) error { return f(snap) })
}

// A finder returns the next few keys for a command, beginning at start. next is where to resume, or
// nil at the end of the region.
type finder func(snap engine.Snapshot, start []byte) (keys [][]byte, next []byte, err error)

// A keysCommand returns what to write to a set of keys. If more is true, the batch covers only part
// of the work, and the caller must write it and call the function again with the same keys.
type keysCommand func(snap engine.Snapshot, keys [][]byte) (batch *engine.Batch, more bool, err error)

// executeOnRegion runs a command on all the keys that find returns for a region, a few at a time.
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

		// One batch may not hold all the work for these keys, so call f again while it reports
		// more.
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

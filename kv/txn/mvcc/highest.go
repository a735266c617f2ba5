// The highest timestamp in the data. A scheduler that has lost its own data must resume with
// timestamps above it.

package mvcc

import (
	"context"
	"errors"

	"tinykv/kv/engine"
)

// HighestTimestamp returns the highest timestamp across all locks, all write records and the safe
// point, or 0. It ignores timestamps above limit in the records. It reads every record, so it may
// take minutes. Errors: ctx's error; engine.ErrCorrupt; any error from the snapshot.
func HighestTimestamp(ctx context.Context, snap engine.Snapshot, limit uint64) (uint64, error) {
	highest, err := engine.SafePoint(snap)
	if err != nil {
		return 0, err
	}
	note := func(ts uint64) {
		if ts <= limit {
			highest = max(highest, ts)
		}
	}
	lockErr := visitAll(ctx, snap, engine.Lock, func(it engine.Iterator) error {
		lock, err := decodeLock(it.Value())
		if err != nil {
			return err
		}
		note(lock.StartTS)
		note(lock.ForUpdateTS)
		note(lock.MinCommitTS)
		return nil
	})
	writeErr := visitAll(ctx, snap, engine.Write, func(it engine.Iterator) error {
		_, commitTS, err := splitVersion(it.Key())
		if err != nil {
			return err
		}
		note(commitTS)
		return nil
	})
	return highest, errors.Join(lockErr, writeErr)
}

// visitAll calls visit for each pair in a column family, until it fails or ctx is done.
func visitAll(ctx context.Context, snap engine.Snapshot, cf engine.CF, visit func(engine.Iterator) error) error {
	it, err := snap.Iterator(cf, engine.IterOptions{})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		visitErr := visit(it)
		err = errors.Join(visitErr, ctx.Err())
		if err != nil {
			break
		}
	}
	return errors.Join(err, it.Close())
}

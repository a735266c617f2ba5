// Walks over all locks or all versions in a range.

package mvcc

import (
	"bytes"

	"tinykv/kv/engine"
)

// WalkLocks calls visit for each locked key with lower <= key < upper, in order, until visit
// returns false or an error. An empty bound means no bound. visit may retain the key and the lock.
//
// Errors: the error from visit, errors from the snapshot, engine.ErrCorrupt.
func WalkLocks(snapshot engine.Snapshot, lower, upper Key, visit func(Key, *Lock) (more bool, err error)) error {
	return walk(snapshot, engine.Lock, lower, upper, func(it engine.Iterator) (bool, error) {
		lock, err := decodeLock(it.Value())
		if err != nil {
			return false, err
		}
		return visit(bytes.Clone(it.Key()), lock)
	})
}

// WalkVersions calls visit for each write record with lower <= key < upper, until visit returns
// false or an error. Keys are visited in ascending order, and each key's records from newest to
// oldest. An empty bound means no bound. The key passed to visit is valid only during that call.
//
// Errors: the error from visit, errors from the snapshot, engine.ErrCorrupt.
func WalkVersions(snapshot engine.Snapshot, lower, upper Key, visit func(Key, Version) (more bool, err error)) error {
	return walk(snapshot, engine.Write, lower, upper, func(it engine.Iterator) (bool, error) {
		key, _, err := splitVersion(it.Key())
		if err != nil {
			return false, err
		}
		version, err := decodeVersion(it)
		if err != nil {
			return false, err
		}
		return visit(key, version)
	})
}

// walk calls visit for each pair in cf within the bounds, until visit returns false or an error.
func walk(
	snapshot engine.Snapshot, cf engine.CF, lower, upper Key, visit func(engine.Iterator) (bool, error),
) (err error) {
	it, err := snapshot.Iterator(cf, engine.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		return err
	}
	defer func() {
		// An iterator failure ends the loop just as the end of the range does. Close returns the
		// error.
		if closeErr := it.Close(); err == nil {
			err = closeErr
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		if more, err := visit(it); !more || err != nil {
			return err
		}
	}
	return nil
}

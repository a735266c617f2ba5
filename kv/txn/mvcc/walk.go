// Walks over all locks, or over all versions, of a range.

package mvcc

import (
	"bytes"

	"tinykv/kv/engine"
)

// WalkLocks calls visit for each locked key with lower <= key < upper, in order, until visit
// returns false or an error. An empty bound is no bound. visit may keep the key and the lock.
//
// Errors: the error of visit, errors from the snapshot, engine.ErrCorrupt.
func WalkLocks(snapshot engine.Snapshot, lower, upper Key, visit func(Key, *Lock) (more bool, err error)) error {
	return walk(snapshot, engine.Lock, lower, upper, func(it engine.Iterator) (bool, error) {
		lock, err := decodeLock(it.Value())
		if err != nil {
			return false, err
		}
		return visit(bytes.Clone(it.Key()), lock)
	})
}

// WalkVersions calls visit for each write record of the keys with lower <= key < upper, until visit
// returns false or an error. The keys ascend, and the records of each key go from the newest to the
// oldest. An empty bound is no bound. The key that visit gets is valid only during that call.
//
// Errors: the error of visit, errors from the snapshot, engine.ErrCorrupt.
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

// walk calls visit at each pair of cf within the bounds, until visit returns false or an error.
func walk(
	snapshot engine.Snapshot, cf engine.CF, lower, upper Key, visit func(engine.Iterator) (bool, error),
) (err error) {
	it, err := snapshot.Iterator(cf, engine.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		return err
	}
	defer func() {
		// A failed iterator ends the loop as the end of the range does. Close returns its error.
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

// Reads at the RCCheckTS isolation level. Under "read committed", each statement needs a new
// timestamp. A client can save that round trip by reusing its last timestamp. The store then
// rejects the read if a newer timestamp could give a different result.

package txn

import (
	"bytes"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// CheckKeys is like CheckRange, but for individual keys.
func (read Read) CheckKeys(snap engine.Snapshot, keys [][]byte) error {
	if !read.CheckTS {
		return nil
	}
	const oneKey = true
	for _, key := range keys {
		end := append(slices.Clip(key), 0) // the smallest key after key
		if err := read.checkRange(snap, key, end, oneKey); err != nil {
			return err
		}
	}
	return nil
}

// CheckScan is like CheckRange, but for the part of a range that a Scan has read. pairs is that
// Scan's result.
func (read Read) CheckScan(snap engine.Snapshot, options ScanOptions, pairs []Pair) error {
	if !read.CheckTS || options.Limit == 0 {
		return nil
	}
	start, end := options.Start, options.End
	if len(pairs) == int(options.Limit) {
		end = pairs[len(pairs)-1].Key // the scan stopped at its last pair
		if !options.Reverse {
			end = append(slices.Clip(end), 0) // the upper bound is exclusive, so go just past that key
		}
	}
	if options.Reverse {
		start, end = end, start
	}
	return read.CheckRange(snap, start, end)
}

// CheckRange checks that a read at a later timestamp would see the same values from start
// (inclusive) to end (exclusive). An empty key means no bound. It checks nothing unless
// read.CheckTS is set.
//
// It returns a WriteConflictError with reason RCCheckTS if a key has a record above read.TS, or a
// lock that changes its value and that the client has not resolved. Other errors come from the
// snapshot.
func (read Read) CheckRange(snap engine.Snapshot, start, end []byte) error {
	if !read.CheckTS {
		return nil
	}
	const oneKey = false
	return read.checkRange(snap, start, end, oneKey)
}

// checkRange implements CheckRange. oneKey means the range has only one key, in which case
// checkRange stops after that key's newest record.
func (read Read) checkRange(snap engine.Snapshot, start, end []byte, oneKey bool) error {
	// conflict fills in the rest of e and returns the results that end a walk with that error.
	conflict := func(key mvcc.Key, e WriteConflictError) (more bool, err error) {
		e.Key, err = mvcc.Key(bytes.Clone(key)).User()
		if err != nil {
			return false, err
		}
		e.StartTS = read.TS
		e.Reason = RCCheckTS
		return false, &e
	}
	lower, upper := mvcc.NewBound(start), mvcc.NewBound(end)
	err := mvcc.WalkLocks(snap, lower, upper, func(key mvcc.Key, lock *mvcc.Lock) (bool, error) {
		keepsValue := lock.Kind == mvcc.KindLock || lock.Kind == mvcc.KindPessimistic
		resolved := slices.Contains(read.Resolved, lock.StartTS) || slices.Contains(read.Committed, lock.StartTS)
		if keepsValue || resolved {
			return true, nil
		}
		return conflict(key, WriteConflictError{Primary: lock.Primary, ConflictStartTS: lock.StartTS})
	})
	if err != nil {
		return err
	}
	return mvcc.WalkVersions(snap, lower, upper, func(key mvcc.Key, v mvcc.Version) (bool, error) {
		if v.CommitTS <= read.TS {
			// This key's remaining records are even older. Continue only if other keys may follow.
			return !oneKey, nil
		}
		return conflict(key, WriteConflictError{ConflictStartTS: v.StartTS, ConflictCommitTS: v.CommitTS})
	})
}

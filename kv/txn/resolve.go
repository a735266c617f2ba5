// Locks in a range: finding them, and committing or rolling them back.
//
// Lock resolution and garbage collection both work in two steps. First, FindLocks or FindGarbage
// reads part of the range without latches and returns keys. Then the caller latches those keys, and
// Resolve or CollectGarbage rereads them and returns a batch.

package txn

import (
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// ScanLocks returns the locks held by transactions that started at or before maxTS, on keys from
// start (inclusive) to end (exclusive). An empty start or end means no bound. It returns at most
// limit locks; 0 means no limit.
//
// Errors: any error from the snapshot; ErrResultTooLarge. ScanLocks can't truncate a large result
// instead, because a client that gets fewer than limit locks concludes that there are no more.
func ScanLocks(snap engine.Snapshot, start, end []byte, maxTS uint64, limit uint32) ([]*KeyIsLockedError, error) {
	var found []*KeyIsLockedError
	var size resultSize
	collect := func(key mvcc.Key, lock *mvcc.Lock) (more bool, err error) {
		if lock.StartTS > maxTS {
			return true, nil
		}
		user, err := key.User()
		if err != nil {
			return false, err
		}
		locked := &KeyIsLockedError{Key: user, Lock: *lock}
		found = append(found, locked)
		more = limit == 0 || len(found) < int(limit)
		return more, size.add(locked.size())
	}
	if err := mvcc.WalkLocks(snap, mvcc.NewBound(start), mvcc.NewBound(end), collect); err != nil {
		return nil, err
	}
	return found, nil
}

// Limits on the keys that FindLocks and FindGarbage return per call, to keep the resulting batch
// small.
const (
	maxFoundKeys  = 256
	maxFoundBytes = 64 << 10
)

// keyList collects the keys found so far.
type keyList struct {
	keys  [][]byte
	bytes int
}

func (l *keyList) add(key []byte) {
	l.keys = append(l.keys, key)
	l.bytes += len(key)
}

func (l *keyList) full() bool { return len(l.keys) >= maxFoundKeys || l.bytes >= maxFoundBytes }

// FindLocks returns a limited number of keys locked by transactions that have ended. The ended map
// lists those transactions by start timestamp: see Resolve. The search begins at start, or at the
// first key if start is empty. next is the start key for the next call, or nil at the end of the
// range. Errors come from the snapshot.
func FindLocks(snap engine.Snapshot, start []byte, ended map[uint64]uint64) (keys [][]byte, next []byte, err error) {
	var found keyList
	err = mvcc.WalkLocks(snap, mvcc.NewBound(start), nil, func(key mvcc.Key, lock *mvcc.Lock) (bool, error) {
		if _, known := ended[lock.StartTS]; !known {
			return true, nil
		}
		user, err := key.User()
		if err != nil {
			return false, err
		}
		if found.full() {
			next = user
			return false, nil
		}
		found.add(user)
		return true, nil
	})
	if err != nil {
		return nil, nil, err
	}
	return found.keys, next, nil
}

// Resolve returns a batch that commits or rolls back the locks held on keys by transactions that
// have ended. ended maps the start timestamp of each such transaction to its commit timestamp, or
// to 0 if it was rolled back. Several clients may resolve the same lock, so a key without such a
// lock is left unchanged.
//
// Errors (no batch is returned): the errors of [Commit] and [Rollback].
func Resolve(snap engine.Snapshot, keys [][]byte, ended map[uint64]uint64) (*engine.Batch, error) {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	for _, key := range keys {
		lock, err := reader.Lock(mvcc.NewKey(key))
		if err != nil {
			return nil, err
		}
		if lock == nil {
			continue
		}
		commitTS, known := ended[lock.StartTS]
		switch {
		case !known: // the lock belongs to another transaction; leave it alone
		case commitTS == 0:
			err = rollbackKey(reader, batch, key, lock.StartTS)
		default:
			err = commitResolved(reader, batch, key, lock, commitTS)
		}
		if err != nil {
			return nil, err
		}
	}
	return batch, nil
}

// ResolveKeys ends a single transaction on the keys specified by the client. A commitTS of 0 rolls
// it back as Rollback does, even on keys where it holds no lock. A late prewrite of those keys then
// fails. Errors come from Resolve and Rollback.
func ResolveKeys(snap engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error) {
	if commitTS == 0 {
		return Rollback(snap, keys, startTS)
	}
	return Resolve(snap, keys, map[uint64]uint64{startTS: commitTS})
}

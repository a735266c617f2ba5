// Rollbacks. A client rolls back its own transaction when it gives up. If the client has died,
// other clients roll the transaction back.

package txn

import (
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Rollback returns a batch that rolls back the transaction on the given keys. From then on, the
// transaction can't lock or commit them, even if a request to do so arrives late.
//
// A rollback may arrive twice, and it may arrive before the prewrite. Errors (no batch is
// returned): CommittedError; ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; errors from the
// snapshot.
func Rollback(snap engine.Snapshot, keys [][]byte, startTS uint64) (*engine.Batch, error) {
	if err := checkKeys(keys, startTS); err != nil {
		return nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	for _, key := range keys {
		if err := rollbackKey(reader, batch, key, startTS); err != nil {
			return nil, err
		}
	}
	return batch, nil
}

// Cleanup is like Rollback for a single key, provided that the transaction has no lock on the key
// or its lock has expired as of currentTS. If currentTS == 0, it always rolls back. Errors:
// KeyIsLockedError if the lock has not expired; errors from Rollback.
func Cleanup(snap engine.Snapshot, key []byte, startTS, currentTS uint64) (*engine.Batch, error) {
	if err := checkKeys([][]byte{key}, startTS); err != nil {
		return nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	lock, err := reader.Lock(mvcc.NewKey(key))
	if err != nil {
		return nil, err
	}
	hasOwnLock := lock != nil && lock.StartTS == startTS
	if hasOwnLock && currentTS > 0 && !expired(lock, currentTS) {
		return nil, &KeyIsLockedError{Key: key, Lock: *lock}
	}
	batch := &engine.Batch{}
	if err := rollbackKey(reader, batch, key, startTS); err != nil {
		return nil, err
	}
	return batch, nil
}

// rollbackKey adds to batch the changes that [Rollback] makes to userKey. Afterwards, all that
// remains of transaction startTS on the key is its rollback record ([recordRollback]). Other
// transactions are not affected, and a duplicate rollback adds nothing.
//
// Errors: [CommittedError]; errors from reader.
func rollbackKey(reader *mvcc.Reader, batch *engine.Batch, userKey []byte, startTS uint64) error {
	key := mvcc.NewKey(userKey)
	lock, err := reader.Lock(key)
	if err != nil {
		return err
	}
	if lock != nil && lock.StartTS == startTS {
		removeLock(batch, key, lock)
		return recordRollback(reader, batch, key, startTS, false)
	}
	outcome, commitTS, err := reader.Outcome(key, startTS)
	switch {
	case err != nil:
		return err
	case outcome == mvcc.Committed:
		return &CommittedError{StartTS: startTS, CommitTS: commitTS, Key: userKey}
	case outcome == mvcc.RolledBack:
		return nil
	}
	// The prewrite may still be in flight, and only the rollback record can stop it.
	return recordRollback(reader, batch, key, startTS, lock != nil)
}

// removeLock removes a lock, along with its value if the value is in the default column family.
func removeLock(batch *engine.Batch, key mvcc.Key, lock *mvcc.Lock) {
	mvcc.DeleteLock(batch, key)
	if lock.Kind == mvcc.KindPut && lock.ShortValue == nil {
		mvcc.DeleteValue(batch, key, lock.StartTS)
	}
}

// recordRollback adds a transaction's rollback record to the batch. lockedByOther indicates that
// another transaction holds a lock on the key. That transaction may still commit below startTS. The
// record's LastChange, which points to the last put or delete below it, would then be wrong, so it
// is left unknown. Errors come from the reader.
//
// The rollback record belongs at startTS. Another transaction may have committed at exactly that
// timestamp, if the timestamp was chosen by a store (fast_commit.go). In that case, the existing
// version is kept, and its OverlappedRollback flag is set to represent the rollback.
func recordRollback(reader *mvcc.Reader, batch *engine.Batch, key mvcc.Key, startTS uint64, lockedByOther bool) error {
	other, found, err := reader.At(key, startTS)
	if err != nil {
		return err
	}
	if found && other.Kind == mvcc.KindRollback {
		return nil // the rollback is already recorded
	}
	if found {
		other.OverlappedRollback = true
		mvcc.PutWrite(batch, key, startTS, other.Write)
		return nil
	}
	rollback := mvcc.Write{Kind: mvcc.KindRollback, StartTS: startTS}
	if !lockedByOther {
		if rollback.LastChange, err = reader.LastChange(key, startTS); err != nil {
			return err
		}
	}
	mvcc.PutWrite(batch, key, startTS, rollback)
	return nil
}

// expired reports whether other clients may remove the lock as of currentTS.
func expired(lock *mvcc.Lock, currentTS uint64) bool {
	began := physical(lock.StartTS)
	now := physical(currentTS)
	return now > began && now-began > lock.TTL
}

// physical returns a timestamp's physical part, in milliseconds. The low 18 bits are a logical
// counter.
func physical(ts uint64) uint64 { return ts >> 18 }

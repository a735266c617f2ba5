// Rollbacks. A client rolls its own transaction back when it gives up. Other clients roll the
// transaction back if its client has died.

package txn

import (
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Rollback returns the batch that rolls the transaction back on the keys. From then on the
// transaction can't lock or commit them, even if such a request arrives late.
//
// A rollback may arrive twice, and it may arrive before the prewrite. Errors, which leave no batch:
// CommittedError; ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; errors from the snapshot.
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

// Cleanup is Rollback for one key, if the transaction's lock on it has expired at currentTS. With
// currentTS == 0 it always rolls back. Errors: KeyIsLockedError, if the lock has not expired;
// errors from Rollback.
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

// rollbackKey adds to batch what [Rollback] does to userKey. Afterwards the key has nothing of the
// transaction startTS but the record of its rollback ([recordRollback]). Other transactions are not
// affected, and a duplicate rollback adds nothing.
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
	// The prewrite may still be on its way, and only the record can stop it.
	return recordRollback(reader, batch, key, startTS, lock != nil)
}

// removeLock removes a lock, and its value if that is in the default column family.
func removeLock(batch *engine.Batch, key mvcc.Key, lock *mvcc.Lock) {
	mvcc.DeleteLock(batch, key)
	if lock.Kind == mvcc.KindPut && lock.ShortValue == nil {
		mvcc.DeleteValue(batch, key, lock.StartTS)
	}
}

// recordRollback adds the rollback record of a transaction to the batch. lockedByOther says that
// another transaction has a lock on the key. That transaction may still commit below startTS.
// The record's LastChange, which points to the last put or delete below it, would then be wrong, so
// it stays unknown. Errors come from the reader.
//
// The rollback record belongs at startTS. Another transaction may have committed at exactly that
// timestamp, if a store has chosen it (fast_commit.go). Then that version stays, and gets the flag
// OverlappedRollback, which stands for the rollback.
func recordRollback(reader *mvcc.Reader, batch *engine.Batch, key mvcc.Key, startTS uint64, lockedByOther bool) error {
	other, found, err := reader.At(key, startTS)
	if err != nil {
		return err
	}
	if found && other.Kind == mvcc.KindRollback {
		return nil // the rollback is recorded already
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

// expired reports whether others may remove the lock at currentTS.
func expired(lock *mvcc.Lock, currentTS uint64) bool {
	began := physical(lock.StartTS)
	now := physical(currentTS)
	return now > began && now-began > lock.TTL
}

// physical returns the milliseconds of a timestamp. The lowest 18 bits are a logical counter.
func physical(ts uint64) uint64 { return ts >> 18 }

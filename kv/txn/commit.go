// Commit: the second phase (Percolator §2.2).

package txn

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Commit returns the batch that turns the transaction's locks on the keys into versions at commitTS. Readers at or above
// commitTS see them from then on. The client commits the primary first: that is the instant at which the transaction commits.
// The other keys follow in any order, and other clients may commit them if this client dies.
//
// It may arrive again: keys on which the transaction is committed stay as they are.
//
// Errors, which leave no batch: TxnLockNotFoundError; CommitTSExpiredError; ErrBadTimestamp, unless 0 < startTS < commitTS <= MaxTimestamp;
// ErrEmptyKey, ErrKeyTooLarge; those of the snapshot.
func Commit(snap engine.Snapshot, keys [][]byte, startTS, commitTS uint64) (*engine.Batch, error) {
	if err := checkKeys(keys, startTS); err != nil {
		return nil, err
	}
	if commitTS <= startTS || commitTS > MaxTimestamp {
		return nil, fmt.Errorf("%w: transaction %d can't commit at %d", ErrBadTimestamp, startTS, commitTS)
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	for _, key := range keys {
		if err := commitKey(reader, batch, key, startTS, commitTS); err != nil {
			return nil, err
		}
	}
	return batch, nil
}

// commitKey adds the commit of one key to the batch. A lock with a MinCommitTS above commitTS can't be committed there: another
// client has read the key at a timestamp in between. A key without a lock of the transaction is fine if the transaction is
// committed on it.
//
// The commit timestamp of an async commit isn't from the scheduler, so another transaction may have started at it. So if the lock
// has AsyncCommit and the key has a rollback record at commitTS (Reader.At), the new record replaces it, and has
// OverlappedRollback set.
//
// Errors: TxnLockNotFoundError, CommitTSExpiredError; those of the reader.
func commitKey(reader *mvcc.Reader, batch *engine.Batch, userKey []byte, startTS, commitTS uint64) error {
	key := mvcc.NewKey(userKey)
	lock, err := reader.Lock(key)
	if err != nil {
		return err
	}
	if lock == nil || lock.StartTS != startTS {
		outcome, _, err := reader.Outcome(key, startTS)
		if err != nil || outcome == mvcc.Committed {
			return err
		}
		return &TxnLockNotFoundError{StartTS: startTS, Key: userKey}
	}
	if commitTS < lock.MinCommitTS {
		return &CommitTSExpiredError{StartTS: startTS, CommitTS: commitTS, MinCommitTS: lock.MinCommitTS, Key: userKey}
	}
	write := committed(*lock)
	if lock.AsyncCommit {
		other, found, err := reader.At(key, commitTS)
		if err != nil {
			return err
		}
		write.OverlappedRollback = found && other.Kind == mvcc.KindRollback
	}
	mvcc.PutWrite(batch, key, commitTS, write)
	mvcc.DeleteLock(batch, key)
	return nil
}

// committed returns the write record that a lock becomes. A pessimistic lock that the client forgot to release becomes a record
// of kind KindLock, which changes nothing. Only a record of that kind has a LastChange, which is copied from the lock.
func committed(lock mvcc.Lock) mvcc.Write {
	write := mvcc.Write{Kind: lock.Kind, StartTS: lock.StartTS, ShortValue: lock.ShortValue}
	if lock.Kind == mvcc.KindLock || lock.Kind == mvcc.KindPessimistic {
		write.Kind, write.LastChange = mvcc.KindLock, lock.LastChange
	}
	return write
}

// Commit: the second phase (Percolator §2.2).

package txn

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Commit returns the batch that turns the transaction's locks on the keys into versions at
// commitTS. From then on, readers at or above commitTS see them. The client commits the primary
// first, and the transaction commits at that instant. The other keys follow in any order, and other
// clients may commit them if this client dies.
//
// A commit may be repeated: keys on which the transaction is already committed are left unchanged.
//
// Errors (no batch is returned): TxnLockNotFoundError; CommitTSExpiredError; ErrBadTimestamp,
// unless 0 < startTS < commitTS <= MaxTimestamp, or if another transaction has committed a key at
// commitTS; ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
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

// commitKey adds the changes that [Commit] makes for userKey to batch. Commit has already checked
// the arguments. The request may arrive twice, or after a rollback. The new record is the result of
// [committed], completed by [extendCommit].
//
// Errors: [TxnLockNotFoundError], [CommitTSExpiredError]; errors from extendCommit and from reader.
func commitKey(reader *mvcc.Reader, batch *engine.Batch, userKey []byte, startTS, commitTS uint64) error {
	key := mvcc.NewKey(userKey)
	lock, err := reader.Lock(key)
	if err != nil {
		return err
	}
	if lock == nil || lock.StartTS != startTS {
		outcome, _, err := reader.Outcome(key, startTS)
		if err != nil {
			return err
		}
		if outcome == mvcc.Committed {
			return nil // a repeated commit
		}
		return &TxnLockNotFoundError{StartTS: startTS, Key: userKey}
	}
	if commitTS < lock.MinCommitTS {
		return &CommitTSExpiredError{StartTS: startTS, CommitTS: commitTS, MinCommitTS: lock.MinCommitTS, Key: userKey}
	}
	write := committed(*lock)
	if err := extendCommit(reader, key, lock, commitTS, &write); err != nil {
		return err
	}
	mvcc.PutWrite(batch, key, commitTS, write)
	mvcc.DeleteLock(batch, key)
	return nil
}

// committed returns the write record that replaces lock when its transaction commits. The record
// keeps everything from the lock that a [mvcc.Write] can hold.
func committed(lock mvcc.Lock) mvcc.Write {
	return mvcc.Write{Kind: lock.Kind, StartTS: lock.StartTS, ShortValue: lock.ShortValue, LastChange: lock.LastChange}
}

// extendCommit completes the record *write, which will replace lock at commitTS.
//
// In an async commit (fast_commit.go), the stores compute the commit timestamp, so it is not
// unique: another transaction may have started or committed at the same timestamp. The key may
// therefore already have that transaction's record at commitTS. If the record is a rollback, *write
// replaces it and has its OverlappedRollback flag set. If it is a commit, it must be kept, and
// extendCommit fails.
//
// Errors: ErrBadTimestamp if another transaction has committed the key at commitTS; any error from
// the reader.
func extendCommit(reader *mvcc.Reader, key mvcc.Key, lock *mvcc.Lock, commitTS uint64, write *mvcc.Write) error {
	if lock.Kind == mvcc.KindPessimistic { // a lock the client forgot to release; it doesn't change the value
		write.Kind = mvcc.KindLock
	}
	other, found, err := reader.At(key, commitTS)
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	if other.Kind != mvcc.KindRollback {
		return fmt.Errorf(
			"%w: transaction %d can't commit at %d, the commit timestamp of transaction %d: get a new timestamp",
			ErrBadTimestamp, lock.StartTS, commitTS, other.StartTS)
	}
	write.OverlappedRollback = true
	return nil
}

// commitResolved adds the changes that commit a key's lock to the batch, for a client that doesn't
// own the lock. Errors: ErrBadTimestamp, or an error from commitKey.
func commitResolved(reader *mvcc.Reader, batch *engine.Batch, key []byte, lock *mvcc.Lock, commitTS uint64) error {
	switch {
	case commitTS <= lock.StartTS || commitTS > MaxTimestamp:
		return fmt.Errorf("%w: transaction %d can't commit at %d", ErrBadTimestamp, lock.StartTS, commitTS)
	case lock.Kind == mvcc.KindPessimistic:
		// The transaction never prewrote this key, so just remove the lock. Don't write a record:
		// another transaction may have a version of the key at exactly commitTS.
		mvcc.DeleteLock(batch, mvcc.NewKey(key))
		return nil
	}
	return commitKey(reader, batch, key, lock.StartTS, commitTS)
}

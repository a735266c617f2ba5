// Transaction status: a client that encounters a transaction's lock asks the primary what happened
// to that transaction.

package txn

import (
	"bytes"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Action is what CheckStatus did to the transaction. The protocol uses the same numbers.
type Action uint8

// The actions.
const (
	NoAction          Action = iota
	TTLExpireRollback        // the lock had expired: the transaction is rolled back
	// There was no trace of the transaction: it is rolled back, and a late prewrite will fail.
	LockNotExistRollback
	// The transaction will commit above CallerStartTS, so the caller may read past its locks.
	MinCommitTSPushed
	TTLExpirePessimisticRollback // the pessimistic lock had expired and is gone; the transaction may still continue
	LockNotExistDoNothing        // there was no trace of the transaction, and nothing to protect
)

// StatusRequest requests the status of transaction StartTS.
type StatusRequest struct {
	Primary []byte
	StartTS uint64

	CallerStartTS uint64 // start timestamp of a read that found the lock and wants to read past it; 0 for a write
	CurrentTS     uint64 // the current time, which determines whether the lock has expired

	// RollbackIfNotExist rolls the transaction back if there is no trace of it, unless
	// ResolvingPessimisticLock is set. Without RollbackIfNotExist, that case is a TxnNotFoundError.
	RollbackIfNotExist bool
	// ForceSyncCommit treats an async commit as a two-phase commit, because some key was prewritten
	// for two phases.
	ForceSyncCommit          bool
	ResolvingPessimisticLock bool // the lock that the caller encountered is pessimistic
	VerifyIsPrimary          bool // return PrimaryMismatchError if the key is locked as a secondary
}

// Status is the status of a transaction. If it has neither a lock nor a commit timestamp, the
// transaction is rolled back. The exceptions are TTLExpirePessimisticRollback and
// LockNotExistDoNothing: after those, the caller may remove only the pessimistic lock it
// encountered. MinCommitTSPushed always means that the transaction is undecided, even if a response
// omits the lock.
type Status struct {
	Action   Action
	Lock     *mvcc.Lock // the transaction is undecided, and this is its primary lock
	CommitTS uint64     // the transaction is committed
}

// CheckStatus returns a transaction's status and the batch, if any, that changes it:
//
//   - It rolls the transaction back if the primary lock has expired, or if there is no trace of the
//     transaction and req.RollbackIfNotExist is set. For pessimistic locks, see [Status].
//   - It raises the lock's MinCommitTS above CallerStartTS so that the caller doesn't have to wait
//     for the commit. This applies to locks that have a MinCommitTS, since their clients can handle
//     a raised value.
//   - It does neither for an async commit unless req.ForceSyncCommit is set. Such a transaction's
//     secondaries determine its outcome: see CheckSecondaryLocks.
//
// Errors: TxnNotFoundError, PrimaryMismatchError; ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp;
// errors from the snapshot.
func CheckStatus(snap engine.Snapshot, req StatusRequest) (Status, *engine.Batch, error) {
	if err := checkKeys([][]byte{req.Primary}, req.StartTS); err != nil {
		return Status{}, nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	lock, err := reader.Lock(mvcc.NewKey(req.Primary))
	if err != nil {
		return Status{}, nil, err
	}
	if lock != nil && (lock.StartTS != req.StartTS || req.outdates(lock)) {
		lock = nil // the transaction has no valid lock on its primary
	}
	batch := &engine.Batch{}
	status, err := extendedStatus(reader, batch, req, lock)
	if err != nil {
		return Status{}, nil, err
	}
	return status, batch, nil
}

// primaryStatus is [CheckStatus] without the async commit and pessimistic lock cases. lock is the
// transaction's own lock on req.Primary, or nil. Once batch is written, no late request can
// contradict the result. [Status], [Action] and [StatusRequest] define the results; a transaction
// that had already ended gets NoAction.
//
// If the lock is still live, a reader gets MinCommitTSPushed whenever the lock's MinCommitTS ends
// up above the read's timestamp, even if it didn't have to change. A writer never gets that action.
//
// MinCommitTS increases only if the lock would otherwise block the reader, and a MinCommitTS of 0
// never increases. The new value is above req.CallerStartTS and at most the greater of
// req.CurrentTS and req.CallerStartTS+1. Status.Lock contains the new value.
//
// Errors: [TxnNotFoundError]; errors from reader. See [expired] and [rollbackKey].
func primaryStatus(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest, lock *mvcc.Lock) (Status, error) {
	switch {
	case lock == nil:
		return statusWithoutLock(reader, batch, req)
	case expired(lock, req.CurrentTS):
		return Status{Action: TTLExpireRollback}, rollbackKey(reader, batch, req.Primary, req.StartTS)
	}
	if lock.MinCommitTS > 0 && lock.MinCommitTS <= req.CallerStartTS {
		// Using CurrentTS lets other readers pass without a write of their own. A higher value
		// would make the transaction wait for its commit timestamp.
		lock.MinCommitTS = max(req.CallerStartTS+1, req.CurrentTS)
		mvcc.PutLock(batch, mvcc.NewKey(req.Primary), *lock)
	}
	if req.CallerStartTS > 0 && lock.MinCommitTS > req.CallerStartTS {
		return Status{Action: MinCommitTSPushed, Lock: lock}, nil
	}
	return Status{Lock: lock}, nil
}

// statusWithoutLock is primaryStatus for a transaction that has no lock on req.Primary.
func statusWithoutLock(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest) (Status, error) {
	outcome, commitTS, err := reader.Outcome(mvcc.NewKey(req.Primary), req.StartTS)
	switch {
	case err != nil:
		return Status{}, err
	case outcome != mvcc.Unknown: // commitTS is 0 after a rollback
		return Status{CommitTS: commitTS}, nil
	case !req.RollbackIfNotExist:
		return Status{}, &TxnNotFoundError{StartTS: req.StartTS, Primary: req.Primary}
	}
	return Status{Action: LockNotExistRollback}, rollbackKey(reader, batch, req.Primary, req.StartTS)
}

// extendedStatus handles the cases that Percolator doesn't have and leaves the rest to
// primaryStatus.
func extendedStatus(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest, lock *mvcc.Lock) (Status, error) {
	if lock == nil {
		if req.RollbackIfNotExist && req.ResolvingPessimisticLock {
			return statusWithoutRollback(reader, batch, req)
		}
		return primaryStatus(reader, batch, req, nil)
	}

	switch {
	case req.VerifyIsPrimary && !bytes.Equal(lock.Primary, req.Primary):
		return Status{}, &PrimaryMismatchError{Key: req.Primary, Lock: *lock}
	case lock.AsyncCommit && !req.ForceSyncCommit: // its secondaries decide
		return Status{Lock: lock}, nil
	case expired(lock, req.CurrentTS) && req.ResolvingPessimisticLock && lock.Kind == mvcc.KindPessimistic:
		mvcc.DeleteLock(batch, mvcc.NewKey(req.Primary))
		return Status{Action: TTLExpirePessimisticRollback}, nil
	case req.CallerStartTS > MaxTimestamp && !expired(lock, req.CurrentTS):
		// The caller is reading at Latest, which no MinCommitTS can exceed. Such a read may pass a
		// transaction whose primary is not yet committed, so the lock is left unchanged.
		return Status{Action: MinCommitTSPushed, Lock: lock}, nil
	}
	return primaryStatus(reader, batch, req, lock)
}

// statusWithoutRollback is primaryStatus for a primary without a lock, when the caller encountered
// a pessimistic lock on another key. That lock has no value to commit, so the caller may remove it
// without a rollback record on the primary.
func statusWithoutRollback(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest) (Status, error) {
	req.RollbackIfNotExist = false
	status, err := primaryStatus(reader, batch, req, nil)
	if errors.As(err, new(*TxnNotFoundError)) {
		return Status{Action: LockNotExistDoNothing}, nil
	}
	return status, err
}

// outdates reports whether the transaction's lock on req.Primary is stale and must be treated as
// absent.
//
// A pessimistic transaction may change its primary until it prewrites. Here, the caller encountered
// a prewritten lock that names req.Primary as the primary. If the lock on req.Primary is
// pessimistic and names a different primary, it predates that change.
func (req StatusRequest) outdates(lock *mvcc.Lock) bool {
	return req.VerifyIsPrimary && !req.ResolvingPessimisticLock &&
		lock.Kind == mvcc.KindPessimistic && !bytes.Equal(lock.Primary, req.Primary)
}

// Heartbeat raises the time to live of a transaction's primary lock to ttl milliseconds and returns
// the resulting TTL. Errors: TxnNotFoundError if the primary is not locked by the transaction;
// ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; any error from the snapshot.
func Heartbeat(snap engine.Snapshot, primary []byte, startTS, ttl uint64) (uint64, *engine.Batch, error) {
	if err := checkKeys([][]byte{primary}, startTS); err != nil {
		return 0, nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	key := mvcc.NewKey(primary)
	lock, err := reader.Lock(key)
	if err != nil {
		return 0, nil, err
	}
	if lock == nil || lock.StartTS != startTS {
		return 0, nil, &TxnNotFoundError{StartTS: startTS, Primary: primary}
	}
	batch := &engine.Batch{}
	if lock.TTL < ttl {
		lock.TTL = ttl
		mvcc.PutLock(batch, key, *lock)
	}
	return lock.TTL, batch, nil
}

// SecondaryStatus is the status of an async commit according to some of its secondaries. If there
// is neither a lock nor a commit timestamp, the transaction is rolled back.
type SecondaryStatus struct {
	Locks    []*KeyIsLockedError // one per key, if the transaction has prewritten them all
	CommitTS uint64              // the transaction is committed
}

// CheckSecondaryLocks returns the status of an async commit according to its secondaries. If the
// primary and all secondaries are locked, the transaction is committed at the highest MinCommitTS
// among those locks. If a key has neither a prewritten lock nor a commit from the transaction, the
// transaction can't have committed. The batch then rolls it back on that key so that it never will.
//
// Errors: ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp, ErrResultTooLarge; errors from the
// snapshot.
func CheckSecondaryLocks(snap engine.Snapshot, keys [][]byte, startTS uint64) (SecondaryStatus, *engine.Batch, error) {
	if err := checkKeys(keys, startTS); err != nil {
		return SecondaryStatus{}, nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	var status SecondaryStatus
	var size resultSize
	for _, key := range keys {
		lock, err := reader.Lock(mvcc.NewKey(key))
		if err != nil {
			return SecondaryStatus{}, nil, err
		}
		prewritten := lock != nil && lock.StartTS == startTS && lock.Kind != mvcc.KindPessimistic
		if prewritten {
			locked := &KeyIsLockedError{Key: key, Lock: *lock}
			if err := size.add(locked.size()); err != nil {
				return SecondaryStatus{}, nil, err
			}
			status.Locks = append(status.Locks, locked)
			continue
		}

		// The key is not prewritten, so it determines the outcome. Either the transaction has
		// committed it, or this rollback prevents the commit.
		err = rollbackKey(reader, batch, key, startTS)
		var committed *CommittedError
		switch {
		case errors.As(err, &committed):
			return SecondaryStatus{CommitTS: committed.CommitTS}, nil, nil
		case err != nil:
			return SecondaryStatus{}, nil, err
		}
		return SecondaryStatus{}, batch, nil
	}
	return status, batch, nil
}

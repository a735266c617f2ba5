// The status of a transaction: a client that meets its lock asks the primary what became of it.

package txn

import (
	"bytes"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Action is what CheckStatus has done to the transaction. The numbers are those of the protocol.
type Action uint8

// The actions.
const (
	NoAction                     Action = iota
	TTLExpireRollback                   // the lock had expired: the transaction is rolled back
	LockNotExistRollback                // there was no trace of the transaction: it is rolled back, and a late prewrite will fail
	MinCommitTSPushed                   // the transaction will commit above CallerStartTS, so the caller may read past its locks
	TTLExpirePessimisticRollback        // the pessimistic lock had expired and is gone; the transaction may still go on
	LockNotExistDoNothing               // there was no trace of the transaction, and nothing to protect
)

// StatusRequest asks for the status of the transaction StartTS.
type StatusRequest struct {
	Primary []byte
	StartTS uint64

	CallerStartTS uint64 // of the transaction that met the lock: a read wants to see past it; 0 for a write
	CurrentTS     uint64 // for the time to live of the lock

	RollbackIfNotExist       bool // roll the transaction back if there is no trace of it, rather than return TxnNotFoundError
	ForceSyncCommit          bool // treat an async commit as a commit in two phases, since some key was prewritten for that
	ResolvingPessimisticLock bool // the lock that the caller has met is pessimistic
	VerifyIsPrimary          bool // return PrimaryMismatchError if the key is locked as a secondary
}

// Status is the status of a transaction. If it has neither a lock nor a commit timestamp, it is rolled back. The exceptions are
// TTLExpirePessimisticRollback and LockNotExistDoNothing: after those, the caller may remove only the pessimistic lock that it
// has met.
type Status struct {
	Action   Action
	Lock     *mvcc.Lock // the transaction is undecided, and this is the lock of its primary
	CommitTS uint64     // the transaction is committed
}

// CheckStatus returns the status of a transaction, and the batch that changes it, if any:
//
//   - It rolls the transaction back if the lock of the primary has expired.
//   - It raises MinCommitTS of the lock above CallerStartTS, so that the caller doesn't have to wait for the commit. This is
//     for locks that have a MinCommitTS: their clients can handle a raised value.
//   - It never does either to an async commit. Its secondaries decide the outcome: see CheckSecondaryLocks.
//
// Errors: TxnNotFoundError, PrimaryMismatchError; ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; those of the snapshot.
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
	batch := &engine.Batch{}
	var status Status
	if lock != nil && lock.StartTS == req.StartTS && !req.outdates(lock) {
		status, err = statusOfLock(reader, batch, req, lock)
	} else {
		status, err = statusWithoutLock(reader, batch, req)
	}
	if err != nil {
		return Status{}, nil, err
	}
	return status, batch, nil
}

// outdates reports whether the transaction's lock on req.Primary counts as none. A pessimistic transaction may change its primary
// until it prewrites. So if a prewritten lock and a pessimistic one name different primaries, the prewritten one is right.
func (req StatusRequest) outdates(lock *mvcc.Lock) bool {
	return req.VerifyIsPrimary && !req.ResolvingPessimisticLock &&
		lock.Kind == mvcc.KindPessimistic && !bytes.Equal(lock.Primary, req.Primary)
}

// statusOfLock is CheckStatus for a transaction that has a lock on req.Primary. It adds its changes to the batch. If the lock
// stays, the status contains it. The first case that applies decides:
//
//   - VerifyIsPrimary is set, and the lock names another primary: PrimaryMismatchError.
//   - The lock is of an async commit, and ForceSyncCommit is not set: NoAction.
//   - The lock has expired: TTLExpireRollback. If it is pessimistic and ResolvingPessimisticLock is set, the lock is removed
//     without a rollback record: TTLExpirePessimisticRollback.
//   - The caller reads at Latest: MinCommitTSPushed, without a change.
//   - The caller writes (CallerStartTS is 0), or the lock's MinCommitTS is 0: NoAction.
//   - Otherwise MinCommitTSPushed: MinCommitTS rises above CallerStartTS, unless it is there already.
func statusOfLock(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest, lock *mvcc.Lock) (Status, error) {
	key := mvcc.NewKey(req.Primary)
	switch {
	case req.VerifyIsPrimary && !bytes.Equal(lock.Primary, req.Primary):
		return Status{}, &PrimaryMismatchError{Key: req.Primary, Lock: *lock}
	case lock.AsyncCommit && !req.ForceSyncCommit:
		return Status{Lock: lock}, nil
	case expired(lock, req.CurrentTS) && req.ResolvingPessimisticLock && lock.Kind == mvcc.KindPessimistic:
		mvcc.DeleteLock(batch, key)
		return Status{Action: TTLExpirePessimisticRollback}, nil
	case expired(lock, req.CurrentTS):
		return Status{Action: TTLExpireRollback}, rollbackKey(reader, batch, req.Primary, req.StartTS)
	}
	if req.CallerStartTS > MaxTimestamp { // this read passes the lock of a primary that is not committed yet
		return Status{Action: MinCommitTSPushed, Lock: lock}, nil
	}
	if lock.MinCommitTS > 0 && lock.MinCommitTS <= req.CallerStartTS {
		lock.MinCommitTS = max(req.CallerStartTS+1, req.CurrentTS)
		mvcc.PutLock(batch, key, *lock)
	}
	if req.CallerStartTS > 0 && lock.MinCommitTS > req.CallerStartTS {
		return Status{Action: MinCommitTSPushed, Lock: lock}, nil
	}
	return Status{Lock: lock}, nil
}

// statusWithoutLock is CheckStatus for a transaction that has no lock on req.Primary. It adds its changes to the batch. If the
// transaction has ended there, the status says how, with NoAction. Otherwise its prewrite may still arrive, and the request
// decides:
//
//   - Without RollbackIfNotExist: TxnNotFoundError.
//   - With it, and without ResolvingPessimisticLock: LockNotExistRollback, and the late prewrite will fail.
//   - With it and ResolvingPessimisticLock: LockNotExistDoNothing, since a pessimistic lock holds no value.
func statusWithoutLock(reader *mvcc.Reader, batch *engine.Batch, req StatusRequest) (Status, error) {
	outcome, commitTS, err := reader.Outcome(mvcc.NewKey(req.Primary), req.StartTS)
	switch {
	case err != nil || outcome != mvcc.Unknown:
		return Status{CommitTS: commitTS}, err
	case !req.RollbackIfNotExist:
		return Status{}, &TxnNotFoundError{StartTS: req.StartTS, Primary: req.Primary}
	case req.ResolvingPessimisticLock:
		return Status{Action: LockNotExistDoNothing}, nil
	}
	return Status{Action: LockNotExistRollback}, rollbackKey(reader, batch, req.Primary, req.StartTS)
}

// Heartbeat raises the time to live of a transaction's primary lock to ttl milliseconds, and returns the resulting time to live.
// Errors: TxnNotFoundError, if the primary is not locked by the transaction; ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; those
// of the snapshot.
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

// SecondaryStatus is the status of an async commit, as some of its secondaries show it. If there is neither a lock nor a commit
// timestamp, it is rolled back.
type SecondaryStatus struct {
	Locks    []*KeyIsLockedError // all keys are locked by the transaction
	CommitTS uint64              // the transaction is committed
}

// CheckSecondaryLocks returns what the secondaries of an async commit say about it. If all secondaries and the primary are
// locked, the transaction is committed at the greatest MinCommitTS of these locks. If one of them is missing, or is only
// pessimistic, the transaction can't have been committed, and the batch makes sure that it never will be. Errors: ErrEmptyKey,
// ErrKeyTooLarge, ErrBadTimestamp, ErrResultTooLarge; those of the snapshot.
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
		if lock != nil && lock.StartTS == startTS && lock.Kind != mvcc.KindPessimistic {
			locked := &KeyIsLockedError{Key: key, Lock: *lock}
			if err := size.add(locked.size()); err != nil {
				return SecondaryStatus{}, nil, err
			}
			status.Locks = append(status.Locks, locked)
			continue
		}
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

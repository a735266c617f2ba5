// What TiKV adds to Percolator's prewrite: pessimistic transactions, assertions, and the commits of
// fast_commit.go. Prewrite follows the paper, and hands its decisions to this file at two points:
//
//	each key      the paper's verdict ──► review ──► the final verdict
//	all keys      the paper's locks ────► putLocks ──► the batch

package txn

import (
	"bytes"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// target is a key that a transaction may lock.
type target struct {
	// Prewrite sets these:
	Mutation
	key  mvcc.Key
	lock mvcc.Lock // the key's new lock; zero if it gets none

	// review sets these:
	existing *mvcc.Lock // the transaction has prewritten the key before: its lock and its value stay as they are
	replaced *mvcc.Lock // the pessimistic lock that the new one replaces, or nil
	// The commit timestamp must exceed target.above. In a pessimistic transaction, the key may
	// have records that are newer than StartTS and yet no conflict, up to this timestamp.
	above      uint64
	lastChange mvcc.LastChange // for the new lock; set only for OpLock
	assertion  error           // the result of checkAssertion
}

// review returns the final verdict on a key: nil if the transaction may prewrite it, and otherwise
// the error that refuses it. The arguments are:
//   - t, the target. Its Mutation and key must be set. review sets the fields that putLocks needs.
//   - held, the lock that the key has, or nil.
//   - paperVerdict, the verdict by Percolator's rules. It is nil, a refusal that Prewrite lists, or
//     a CommittedError. Every key needs a review, whatever its verdict.
//
// For an optimistic transaction, a refusal in paperVerdict is final. For a pessimistic transaction,
// review may replace the refusal by another error, or accept the key. An error of the snapshot in
// paperVerdict is returned unchanged.
func (req *PrewriteRequest) review(reader *mvcc.Reader, t *target, held *mvcc.Lock, paperVerdict error) (err error) {
	refusal := paperVerdict
	if refusal != nil && req.ForUpdateTS > 0 {
		refusal = req.pessimisticVerdict(t.Mutation, refusal)
	}
	if refusal != nil {
		return refusal
	}

	// From here on, a lock on the key belongs to this transaction.
	if held != nil && held.Kind != mvcc.KindPessimistic { // the request has arrived before
		t.existing = held
		return nil
	}

	if held == nil {
		t.above, err = checkUnlocked(reader, req, *t)
		if err != nil {
			return err
		}
	} else {
		if t.ForUpdateTS > 0 && held.ForUpdateTS != t.ForUpdateTS {
			// This is not the lock that the client expects: another request of the transaction has
			// taken it. Other transactions may have written the key between the two requests.
			return &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: t.Key}
		}
		t.replaced = held
		t.above = held.ForUpdateTS
	}

	if req.asserts(*t) {
		t.assertion = checkAssertion(reader, req.StartTS, *t)
	}
	if t.Op == OpLock {
		t.lastChange, err = reader.LastChange(t.key, Latest)
	}
	return err
}

// PrewriteMayWait reports whether the prewrite of the transaction startTS may wait for a lock.
//
// The transaction may hold locks in other regions, and no deadlock detector sees the wait of a
// prewrite. So a prewrite waits only for an older transaction that has begun to commit, which means
// that its lock is not pessimistic. That transaction in turn waits only for still older ones, so no
// cycle can form. This is "wait-die" of Rosenkrantz et al. 1978, with the ages reversed.
//
// A prewrite doesn't wait for a holder that can only commit above startTS, either. That commit
// would be a conflict, and meanwhile other transactions would queue up behind this one.
func PrewriteMayWait(startTS uint64, lock mvcc.Lock) bool {
	return lock.StartTS < startTS && lock.Kind != mvcc.KindPessimistic && lock.MinCommitTS <= startTS
}

// pessimisticVerdict returns the verdict for a pessimistic transaction on a key that Percolator's
// rules refuse. The transaction has no lock on the key. The verdict depends on m.Check.
func (req *PrewriteRequest) pessimisticVerdict(m Mutation, refusal error) error {
	locked, isLocked := errors.AsType[*KeyIsLockedError](refusal)
	conflict, isConflict := errors.AsType[*WriteConflictError](refusal)
	isNewer := isConflict && conflict.Reason == Optimistic // the key has a record above StartTS
	exists := errors.As(refusal, new(*AlreadyExistError))

	switch m.Check {
	case CheckLock:
		if isLocked || isNewer {
			// The transaction has lost its lock, and another transaction has used the key since.
			return &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: m.Key}
		}
	case CheckNothing:
		// The transaction's lock on another key protects this key.
		if isNewer {
			return nil
		}
		if isLocked {
			// Because of that protection, the holder can't be about to commit. A TTL of 0 tells the
			// client to end the holder's transaction at once.
			locked.Lock.TTL = 0
		}
	default: // CheckConflict
		if isNewer {
			conflict.Reason = LazyUniquenessCheck
		}
	}

	if exists && m.Check != CheckConflict {
		return nil // LockKeys has already checked whether the key exists
	}
	return refusal
}

// checkUnlocked checks a key that a pessimistic transaction writes with CheckNothing. Such a key
// has no lock, because the transaction's lock on another key protects it. The result is the
// timestamp of the key's newest record, or 0 if there is none. In an optimistic transaction, or
// with another Check, checkUnlocked does nothing and returns 0.
//
// A commit above ForUpdateTS shows that the protection has failed. As in TiKV, only a repeated
// request looks for such a commit. The error is then PessimisticLockNotFoundError.
func checkUnlocked(reader *mvcc.Reader, req *PrewriteRequest, t target) (newest uint64, err error) {
	if req.ForUpdateTS == 0 || t.Check != CheckNothing {
		return 0, nil
	}
	v, _, err := reader.Newest(t.key, Latest)
	if err != nil {
		return 0, err
	}
	newest = v.CommitTS
	if !req.Retry {
		return newest, nil
	}

	// Visit the records above ForUpdateTS, the newest first. After the oldest record, v is zero.
	for v.CommitTS > req.ForUpdateTS {
		if v.Kind != mvcc.KindRollback { // any transaction may leave a rollback, without a lock
			return 0, &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: t.Key}
		}
		v, _, err = reader.Newest(t.key, v.CommitTS-1)
		if err != nil {
			return 0, err
		}
	}
	return newest, nil
}

// asserts reports whether Prewrite checks the assertion of a key. With FastAssertions it checks
// only keys whose history TiKV would read anyway. That leaves out two kinds of keys of a
// pessimistic transaction: a key that has the transaction's pessimistic lock, and a key with
// CheckNothing, unless the request is a retry.
func (req *PrewriteRequest) asserts(t target) bool {
	if t.Assertion == AssertNothing {
		return false
	}
	if !req.FastAssertions || req.ForUpdateTS == 0 {
		return true
	}
	underOwnLock := t.Check == CheckLock && t.replaced != nil
	firstUnchecked := t.Check == CheckNothing && !req.Retry
	return !underOwnLock && !firstUnchecked
}

// checkAssertion returns an AssertionFailedError if the client is wrong about the key.
func checkAssertion(reader *mvcc.Reader, startTS uint64, t target) error {
	change, found, err := reader.Change(t.key, Latest)
	if err != nil {
		return err
	}
	exists := found && change.Kind == mvcc.KindPut
	expected := t.Assertion == AssertExists
	if exists == expected {
		return nil
	}
	return &AssertionFailedError{StartTS: startTS, Key: t.Key, Assertion: t.Assertion,
		ExistingStartTS: change.StartTS, ExistingCommitTS: change.CommitTS}
}

// putLocks adds the locks of all targets of a request to the batch, and returns what Prewrite
// returns. In a one-phase commit it adds their versions instead. It fails if an assertion has
// failed: assertions are reported last, because a conflict on another key may be the cause.
func (req *PrewriteRequest) putLocks(batch *engine.Batch, targets []target) (Prewritten, *engine.Batch, error) {
	result := req.commitTimestamps(targets)
	for _, t := range targets {
		if t.assertion != nil {
			return Prewritten{}, nil, t.assertion
		}
		if t.lock.Kind == 0 { // the key gets no new lock
			continue
		}
		// If a record is above all timestamps of the request, the client hasn't seen that record.
		// Timestamps.Prewrite then keeps the transaction from committing at the same timestamp.
		if t.above > req.ForUpdateTS && t.above >= req.MinCommitTS {
			result.aboveUnseen = true
		}
		lock := req.extendLock(t, result)
		if result.OnePCCommitTS == 0 {
			mvcc.PutLock(batch, t.key, lock)
			continue
		}
		// A one-phase commit writes the version at once, and leaves no lock.
		mvcc.PutWrite(batch, t.key, result.OnePCCommitTS, committed(lock))
		if t.replaced != nil {
			mvcc.DeleteLock(batch, t.key)
		}
	}
	return result, batch, nil
}

// extendLock returns the lock of a target with the fields that Percolator doesn't have.
func (req *PrewriteRequest) extendLock(t target, result Prewritten) mvcc.Lock {
	lock := t.lock
	lock.ForUpdateTS = req.ForUpdateTS
	lock.LastChange = t.lastChange
	if t.replaced != nil { // other requests may have raised TTL and MinCommitTS
		lock.TTL = max(lock.TTL, t.replaced.TTL)
		lock.MinCommitTS = max(lock.MinCommitTS, t.replaced.MinCommitTS)
	}
	if result.MinCommitTS > 0 {
		lock.AsyncCommit = true
		lock.MinCommitTS = result.MinCommitTS
		if bytes.Equal(t.Key, req.Primary) {
			lock.Secondaries = req.Secondaries
		}
	}
	return lock
}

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
	// The key may have a record up to here that is no conflict: the commit must land above it.
	above      uint64
	lastChange mvcc.LastChange // for OpLock
	assertion  error           // the result of checkAssertion
}

// review returns the final verdict on a target whose Mutation and key are set. held is the lock
// that the key has, or nil. verdict is nil, or why an optimistic transaction couldn't lock the key.
// A pessimistic one may be refused for other reasons, or not at all. Other errors are returned as
// they are.
func (req *PrewriteRequest) review(reader *mvcc.Reader, t *target, held *mvcc.Lock, verdict error) (err error) {
	if verdict != nil && req.ForUpdateTS > 0 {
		verdict = req.pessimisticVerdict(t.Mutation, verdict)
	}
	switch {
	case verdict != nil:
		return verdict
	case held == nil:
		if t.above, err = checkUnlocked(reader, req, *t); err != nil {
			return err
		}
	case held.Kind != mvcc.KindPessimistic:
		t.existing = held
		return nil
	case t.ForUpdateTS > 0 && held.ForUpdateTS != t.ForUpdateTS:
		// another request took this lock; others may have written in between
		return &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: t.Key}
	default:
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

// PrewriteMayWait reports whether the prewrite of the transaction startTS may wait for a lock. The
// transaction may hold locks in other regions, and no deadlock detector sees such a wait. So it
// waits only for an older transaction that has begun to commit, which in turn waits only for still
// older ones (like "wait-die" of Rosenkrantz et al. 1978, with the ages reversed).
//
// It doesn't wait for a holder that can only commit above startTS, either. That commit would be a
// conflict, and meanwhile other transactions would queue up behind this one.
func PrewriteMayWait(startTS uint64, lock mvcc.Lock) bool {
	return lock.StartTS < startTS && lock.Kind != mvcc.KindPessimistic && lock.MinCommitTS <= startTS
}

// pessimisticVerdict returns what the refusal of a key means for a pessimistic transaction that has
// no lock on it.
func (req *PrewriteRequest) pessimisticVerdict(m Mutation, refusal error) error {
	locked, isLocked := errors.AsType[*KeyIsLockedError](refusal)
	conflict, isConflict := errors.AsType[*WriteConflictError](refusal)
	isNewer := isConflict && conflict.Reason == Optimistic
	switch {
	case m.Check == CheckLock && (isLocked || isNewer): // it has lost its lock, and another transaction has used that
		return &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: m.Key}
	case m.Check == CheckNothing && isLocked:
		// Another lock protects the key, so the other transaction can't be about to commit. This
		// tells the client to end it at once.
		locked.Lock.TTL = 0
	case m.Check == CheckNothing && isNewer:
		return nil
	case isNewer:
		conflict.Reason = LazyUniquenessCheck
	case m.Check != CheckConflict && errors.As(refusal, new(*AlreadyExistError)): // LockKeys has checked that
		return nil
	}
	return refusal
}

// checkUnlocked returns the timestamp of the newest record of a key that a pessimistic transaction
// writes with CheckNothing, or 0.
//
// A commit above ForUpdateTS shows that the other lock has not protected the key. As in TiKV, that
// is an error only for a repeated request: PessimisticLockNotFoundError.
func checkUnlocked(reader *mvcc.Reader, req *PrewriteRequest, t target) (newest uint64, err error) {
	if req.ForUpdateTS == 0 || t.Check != CheckNothing {
		return 0, nil
	}
	v, _, err := reader.Newest(t.key, Latest)
	newest = v.CommitTS
	for req.Retry && err == nil && v.CommitTS > req.ForUpdateTS {
		if v.Kind != mvcc.KindRollback { // any transaction may leave a rollback, without a lock
			return 0, &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: t.Key}
		}
		v, _, err = reader.Newest(t.key, v.CommitTS-1)
	}
	return newest, err
}

// asserts reports whether Prewrite checks the assertion of a key. With FastAssertions it does so
// only where TiKV reads the key's history anyway. That is not the case under the transaction's
// pessimistic lock, nor in the first request for an unchecked key.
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
	exists := found && change.Kind == mvcc.KindPut
	if err != nil || exists == (t.Assertion == AssertExists) {
		return err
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
		if t.lock.Kind == 0 {
			continue
		}
		if t.above > req.ForUpdateTS && t.above >= req.MinCommitTS {
			result.aboveUnseen = true
		}
		lock := req.extendLock(t, result)
		if result.OnePCCommitTS == 0 {
			mvcc.PutLock(batch, t.key, lock)
			continue
		}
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

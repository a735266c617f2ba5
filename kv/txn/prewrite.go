// Prewrite: the first phase of a commit (Percolator §2.2).

package txn

import (
	"bytes"
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Op is what a mutation does.
type Op uint8

// The operations.
const (
	OpPut            Op = iota + 1 // sets the key to Value
	OpDelete                       // removes the key
	OpLock                         // changes nothing, but conflicts with transactions that write the key
	OpInsert                       // as OpPut, if the key has no value
	OpCheckNotExists               // demands that the key has no value, and writes nothing
)

// Assertion is a client's claim that a key exists or doesn't exist. The numbers are those of the protocol.
type Assertion uint8

// The assertions.
const (
	AssertNothing Assertion = iota
	AssertExists
	AssertNotExists
)

// Mutation is what a transaction does to one key.
type Mutation struct {
	Op         Op
	Key, Value []byte
	Assertion  Assertion // see AssertionFailedError

	// Of a pessimistic transaction:
	Check       Check
	ForUpdateTS uint64 // 0, or the ForUpdateTS of the transaction's pessimistic lock on the key
}

// PrewriteRequest is a part of a transaction: the mutations of one region.
type PrewriteRequest struct {
	Mutations []Mutation // of different keys
	Primary   []byte     // a key of the transaction, the same in all its requests
	StartTS   uint64
	TTL       uint64 // milliseconds: see mvcc.Lock
	TxnSize   uint64

	MinCommitTS uint64 // 0, or the lowest timestamp at which the transaction may commit
	ForUpdateTS uint64 // of a pessimistic transaction; 0 for an optimistic one
	Retry       bool   // the client has sent the request before

	FastAssertions bool // skip the assertions that would cost a read

	FastCommit // for transactions that save a round trip; the zero value is the usual commit in two phases
}

// Prewritten is the result of Prewrite.
type Prewritten struct {
	// Locked are the keys that other transactions have locked. If there are any, nothing is written: wait for the others or
	// resolve their locks, and prewrite again. Locks beyond the first MiB are left out.
	Locked []*KeyIsLockedError

	MinCommitTS   uint64 // with AsyncCommit: the lowest possible commit timestamp, or 0 if the transaction needs two phases
	OnePCCommitTS uint64 // with OnePC: the transaction is committed at this timestamp, or 0 if it needs two phases

	aboveUnseen bool // a key has a record above the timestamps of the request: see Timestamps.Prewrite
}

// lockList collects Prewritten.Locked.
type lockList struct {
	locks []*KeyIsLockedError
	bytes int
}

// add appends a lock unless the list is full, and returns the list.
func (l *lockList) add(locked *KeyIsLockedError) []*KeyIsLockedError {
	if l.bytes < maxLockedBytes {
		l.locks, l.bytes = append(l.locks, locked), l.bytes+locked.size()
	}
	return l.locks
}

// Prewrite locks the keys of all mutations together with their new values, or none of them. After it has succeeded for all keys
// of the transaction, nothing but a rollback can prevent the commit.
//
// The same request may arrive twice. Keys that the transaction has locked stay as they are. If the transaction is committed
// already, Prewrite succeeds without a batch. If it was rolled back, the error is a WriteConflictError with SelfRolledBack.
//
// If several keys fail, a CommittedError of any key decides: a key that was only checked (OpCheckNotExists) has no record of the
// commit, and may have a conflict by now. Otherwise the first error that is not a KeyIsLockedError decides.
//
// Errors, which leave no batch: WriteConflictError, AlreadyExistError, PessimisticLockNotFoundError, AssertionFailedError; those of
// invalid requests; those of the snapshot.
//
// PrewriteRequest.check finds invalid requests, and prewriteKey decides about one key. PrewriteRequest.write builds the result
// and the batch. PrewriteRequest.repeated is the result for a transaction that is committed already. A lockList bounds the locks
// in the result.
func Prewrite(snap engine.Snapshot, req PrewriteRequest) (Prewritten, *engine.Batch, error) {
	if err := req.check(); err != nil {
		return Prewritten{}, nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	var result Prewritten
	var locks lockList
	var targets []target
	var failure error
	for _, m := range req.Mutations {
		t, err := prewriteKey(reader, &req, m)
		var locked *KeyIsLockedError
		var committed *CommittedError
		switch {
		case errors.As(err, &committed):
			return req.repeated(committed.CommitTS), nil, nil
		case errors.As(err, &locked):
			result.Locked = locks.add(locked)
		case failure == nil:
			failure = err
		}
		targets = append(targets, t)
	}
	if failure != nil {
		return Prewritten{}, nil, failure
	}
	if len(result.Locked) > 0 {
		return result, nil, nil
	}
	return req.write(targets)
}

// target is a key that a transaction may lock.
type target struct {
	Mutation
	key        mvcc.Key
	existing   *mvcc.Lock      // the transaction has prewritten the key before: it stays as it is
	replaced   *mvcc.Lock      // the pessimistic lock that the new one replaces, or nil
	above      uint64          // the key may have a record up to here that is no conflict: the commit must land above it
	lastChange mvcc.LastChange // for OpLock
	assertion  error           // the result of checkAssertion
}

// prewriteKey decides whether the transaction may lock the key of a mutation.
//
//   - A key that the transaction has locked is fine, whatever its history.
//   - A key that another transaction has locked is a KeyIsLockedError.
//   - The history of any other key must pass checkHistory and checkUnlocked.
//
// Errors: also CommittedError, if the transaction is committed on the key. That error takes precedence over all others.
func prewriteKey(reader *mvcc.Reader, req *PrewriteRequest, m Mutation) (target, error) {
	t := target{Mutation: m, key: mvcc.NewKey(m.Key)}
	lock, err := reader.Lock(t.key)
	switch {
	case err != nil:
		return t, err
	case lock != nil && lock.StartTS == req.StartTS && lock.Kind == mvcc.KindPessimistic:
		if m.ForUpdateTS > 0 && lock.ForUpdateTS != m.ForUpdateTS { // another request took this lock; others may have written in between
			return t, &PessimisticLockNotFoundError{StartTS: req.StartTS, Key: m.Key}
		}
		t.replaced, t.above = lock, lock.ForUpdateTS
	case lock != nil && lock.StartTS == req.StartTS:
		t.existing = lock
		return t, nil
	case lock != nil:
		return t, req.unlessCommitted(reader, t, req.lockedError(m, lock))
	default:
		if err := checkHistory(reader, req, t); err != nil {
			return t, err
		}
		if t.above, err = checkUnlocked(reader, req, t); err != nil {
			return t, err
		}
	}
	if req.asserts(t) {
		t.assertion = checkAssertion(reader, req.StartTS, t)
	}
	if m.Op == OpLock {
		t.lastChange, err = reader.LastChange(t.key, Latest)
	}
	return t, err
}

// checkHistory returns nil if the transaction may write an unlocked key. Otherwise it returns the first error that applies:
//
//   - The transaction itself has ended on the key: the error of unlessCommitted.
//   - The key has a write record of any kind above req.StartTS: the error of conflictError for the newest one. If that is nil, as
//     it may be for a pessimistic transaction, the next case applies.
//   - The key has a value, and the mutation forbids that (mustNotExist): AlreadyExistError.
//
// Errors: also those of the reader.
func checkHistory(reader *mvcc.Reader, req *PrewriteRequest, t target) error {
	newest, found, err := reader.Newest(t.key, Latest)
	if err != nil {
		return err
	}
	if found && newest.CommitTS >= req.StartTS {
		if err := req.unlessCommitted(reader, t, req.conflictError(t.Mutation, newest)); err != nil {
			return err
		}
	}
	if !req.mustNotExist(t.Mutation) {
		return nil
	}
	change, found, err := reader.Change(t.key, Latest)
	if err == nil && found && change.Kind == mvcc.KindPut {
		return &AlreadyExistError{Key: t.Key}
	}
	return err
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

// mustNotExist reports whether the key must not have a value. A pessimistic transaction has checked the keys that it has locked.
func (req *PrewriteRequest) mustNotExist(m Mutation) bool {
	return (m.Op == OpInsert || m.Op == OpCheckNotExists) && (req.ForUpdateTS == 0 || m.Check == CheckConflict)
}

// unlessCommitted returns an error that depends on how the transaction has ended on the key:
//
//   - It has not ended: err, which may be nil.
//   - It is committed: CommittedError.
//   - It was rolled back: WriteConflictError with SelfRolledBack. ConflictStartTS and ConflictCommitTS are both req.StartTS.
//
// Errors: also those of the reader.
func (req *PrewriteRequest) unlessCommitted(reader *mvcc.Reader, t target, err error) error {
	outcome, commitTS, readErr := reader.Outcome(t.key, req.StartTS)
	switch {
	case readErr != nil:
		return readErr
	case outcome == mvcc.Committed:
		return &CommittedError{StartTS: req.StartTS, CommitTS: commitTS, Key: t.Key}
	case outcome == mvcc.RolledBack:
		return &WriteConflictError{StartTS: req.StartTS, Key: t.Key, Primary: req.Primary, Reason: SelfRolledBack,
			ConflictStartTS: req.StartTS, ConflictCommitTS: req.StartTS}
	}
	return err
}

// write returns the batch that locks the targets, or that commits them at once if the transaction allows it.
// It fails if a target's assertion has failed. Assertions are reported last, because a conflict on another key may be the cause.
func (req *PrewriteRequest) write(targets []target) (Prewritten, *engine.Batch, error) {
	batch := &engine.Batch{}
	result := req.commitTimestamps(targets)
	for _, t := range targets {
		if t.assertion != nil {
			return Prewritten{}, nil, t.assertion
		}
		if t.existing != nil || t.Op == OpCheckNotExists {
			continue
		}
		result.aboveUnseen = result.aboveUnseen || t.above > req.ForUpdateTS && t.above >= req.MinCommitTS
		lock := req.lock(t, result)
		if lock.Kind == mvcc.KindPut && lock.ShortValue == nil {
			mvcc.PutValue(batch, t.key, req.StartTS, t.Value)
		}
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

// lock returns the lock for a target.
func (req *PrewriteRequest) lock(t target, result Prewritten) mvcc.Lock {
	lock := mvcc.Lock{
		Kind: mvcc.KindPut, Primary: req.Primary, StartTS: req.StartTS, TTL: req.TTL, TxnSize: req.TxnSize,
		ForUpdateTS: req.ForUpdateTS, MinCommitTS: req.MinCommitTS, LastChange: t.lastChange,
	}
	switch {
	case t.Op == OpDelete:
		lock.Kind = mvcc.KindDelete
	case t.Op == OpLock:
		lock.Kind = mvcc.KindLock
	case len(t.Value) <= mvcc.MaxShortValue:
		lock.ShortValue = append([]byte{}, t.Value...)
	}
	if t.replaced != nil { // other requests may have raised TTL and MinCommitTS
		lock.TTL = max(lock.TTL, t.replaced.TTL)
		lock.MinCommitTS = max(lock.MinCommitTS, t.replaced.MinCommitTS)
	}
	if result.MinCommitTS > 0 {
		lock.AsyncCommit, lock.MinCommitTS = true, result.MinCommitTS
		if bytes.Equal(t.Key, req.Primary) {
			lock.Secondaries = req.Secondaries
		}
	}
	return lock
}

// check returns an error for a request that no transaction can send.
func (req *PrewriteRequest) check() error {
	if err := checkStart(req.StartTS); err != nil {
		return err
	}
	if req.MinCommitTS > MaxTimestamp || req.ForUpdateTS > MaxTimestamp {
		return fmt.Errorf("%w: transaction %d has %d or %d", ErrBadTimestamp, req.StartTS, req.MinCommitTS, req.ForUpdateTS)
	}
	if err := checkKey(req.Primary); err != nil {
		return fmt.Errorf("the primary: %w", err)
	}
	for _, m := range req.Mutations {
		if err := checkKey(m.Key); err != nil {
			return err
		}
		if len(m.Value) > MaxValueSize {
			return fmt.Errorf("%w: %d bytes, at most %d, of key %s", ErrValueTooLarge, len(m.Value), MaxValueSize, quote(m.Key))
		}
		if m.Assertion > AssertNotExists {
			return fmt.Errorf("%w: assertion %d on key %s", ErrBadMutation, m.Assertion, quote(m.Key))
		}
		if m.Op < OpPut || m.Op > OpCheckNotExists {
			return fmt.Errorf("%w: operation %d on key %s", ErrBadMutation, m.Op, quote(m.Key))
		}
	}
	return nil
}

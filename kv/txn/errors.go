// Errors: why a command has no effect. They have TiKV's names, and carry the details that the
// client needs to act on them.

package txn

import (
	"errors"
	"fmt"

	"tinykv/kv/txn/mvcc"
)

// KeyIsLockedError means that another transaction is about to commit the key. Wait until it ends,
// or end it: see CheckStatus and Resolve.
type KeyIsLockedError struct {
	Key  []byte
	Lock mvcc.Lock
}

func (e *KeyIsLockedError) Error() string {
	return fmt.Sprintf("key %s is locked by transaction %d with primary %s",
		quote(e.Key), e.Lock.StartTS, quote(e.Lock.Primary))
}

// Expired reports whether the lock has outlived its time to live at the timestamp now.
func (e *KeyIsLockedError) Expired(now uint64) bool { return expired(&e.Lock, now) }

// ConflictReason says which rule a transaction would have broken. The protocol has the same
// numbers.
type ConflictReason uint8

// The reasons of a WriteConflictError.
const (
	Optimistic       ConflictReason = 1 // the key was written since the transaction began
	PessimisticRetry ConflictReason = 2 // the key was written since ForUpdateTS: lock it again with a new one
	SelfRolledBack   ConflictReason = 3 // the transaction itself was rolled back
	// A read with CheckTS has met a newer record or a lock: read again with a new timestamp.
	RCCheckTS           ConflictReason = 4
	LazyUniquenessCheck ConflictReason = 5 // as Optimistic, for a key that a pessimistic transaction did not lock
)

// WriteConflictError means that the transaction can't write the key. Start it again, with a new
// timestamp. With SelfRolledBack, ConflictStartTS and ConflictCommitTS both equal StartTS.
type WriteConflictError struct {
	StartTS          uint64
	Key, Primary     []byte
	ConflictStartTS  uint64 // the start of the other transaction
	ConflictCommitTS uint64 // 0: it has only locked the key so far
	Reason           ConflictReason
}

func (e *WriteConflictError) Error() string {
	if e.Reason == SelfRolledBack {
		return fmt.Sprintf("transaction %d was rolled back on key %s", e.StartTS, quote(e.Key))
	}
	if e.ConflictCommitTS == 0 {
		return fmt.Sprintf("write conflict on key %s: transaction %d found a lock held by transaction %d",
			quote(e.Key), e.StartTS, e.ConflictStartTS)
	}
	return fmt.Sprintf("write conflict on key %s: transaction %d began before transaction %d committed at %d",
		quote(e.Key), e.StartTS, e.ConflictStartTS, e.ConflictCommitTS)
}

// AlreadyExistError means that the key has a value, but the mutation demands that it has none.
type AlreadyExistError struct{ Key []byte }

func (e *AlreadyExistError) Error() string { return fmt.Sprintf("key %s already exists", quote(e.Key)) }

// TxnLockNotFoundError means that the transaction can't commit the key because it has no lock on
// it. Usually it was rolled back.
type TxnLockNotFoundError struct {
	StartTS uint64
	Key     []byte
}

func (e *TxnLockNotFoundError) Error() string {
	return fmt.Sprintf("transaction %d has no lock on key %s: it was rolled back, or never prewrote the key",
		e.StartTS, quote(e.Key))
}

// TxnNotFoundError means that the primary has neither a lock nor a record of the transaction. The
// transaction's prewrite may still arrive.
type TxnNotFoundError struct {
	StartTS uint64
	Primary []byte
}

func (e *TxnNotFoundError) Error() string {
	return fmt.Sprintf("transaction %d is unknown at its primary %s", e.StartTS, quote(e.Primary))
}

// CommitTSExpiredError means that a read at or above CommitTS has already seen the key without the
// transaction's value. Commit again, with a new timestamp.
type CommitTSExpiredError struct {
	StartTS, CommitTS, MinCommitTS uint64
	Key                            []byte
}

func (e *CommitTSExpiredError) Error() string {
	return fmt.Sprintf("transaction %d can't commit key %s at %d: its minimum commit timestamp is %d",
		e.StartTS, quote(e.Key), e.CommitTS, e.MinCommitTS)
}

// AssertionFailedError means that the client was sure that the key exists, or that it doesn't, and
// is wrong. That is a bug, in the client or here.
type AssertionFailedError struct {
	StartTS                           uint64
	Key                               []byte
	Assertion                         Assertion
	ExistingStartTS, ExistingCommitTS uint64 // the timestamps of the newest version, 0 if there is none
}

func (e *AssertionFailedError) Error() string {
	actual := "exists"
	if e.Assertion == AssertExists {
		actual = "doesn't exist"
	}
	return fmt.Sprintf("assertion failed in transaction %d: key %s %s", e.StartTS, quote(e.Key), actual)
}

// CommittedError means that the transaction can't be rolled back, because it is committed.
type CommittedError struct {
	StartTS, CommitTS uint64
	Key               []byte
}

func (e *CommittedError) Error() string {
	return fmt.Sprintf("transaction %d is committed at %d on key %s", e.StartTS, e.CommitTS, quote(e.Key))
}

// PessimisticLockNotFoundError means that a pessimistic transaction has lost its lock on the key,
// and another transaction may have written the key. Start the transaction again.
//
// The protocol has no field for this error, nor for PessimisticLockRolledBackError. Clients
// recognize both by the name at the beginning of the error's text.
type PessimisticLockNotFoundError struct {
	StartTS uint64
	Key     []byte
}

func (e *PessimisticLockNotFoundError) Error() string {
	return fmt.Sprintf("PessimisticLockNotFound: transaction %d has lost its pessimistic lock on key %s",
		e.StartTS, quote(e.Key))
}

// PessimisticLockRolledBackError means that the transaction was rolled back and can't lock the key.
// Start it again.
type PessimisticLockRolledBackError struct {
	StartTS uint64
	Key     []byte
}

func (e *PessimisticLockRolledBackError) Error() string {
	return fmt.Sprintf("PessimisticLockRolledBack: transaction %d was rolled back and can't lock key %s",
		e.StartTS, quote(e.Key))
}

// TooOldError means that garbage collection has reached the start of the transaction. The records
// that show its data, its conflicts and its own outcome may be gone. Start the transaction again,
// unless an earlier commit request got no answer: then it may have committed.
type TooOldError struct{ StartTS, SafePoint uint64 }

func (e *TooOldError) Error() string {
	return fmt.Sprintf(
		"GC life time is shorter than transaction duration: transaction %d is not above the safe point %d",
		e.StartTS, e.SafePoint)
}

// PrimaryMismatchError means that the caller has named a key as the primary, but the key is locked
// as a secondary. Ask Lock.Primary instead.
type PrimaryMismatchError struct {
	Key  []byte
	Lock mvcc.Lock
}

func (e *PrimaryMismatchError) Error() string {
	return fmt.Sprintf("key %s is not the primary of transaction %d: the primary is %s",
		quote(e.Key), e.Lock.StartTS, quote(e.Lock.Primary))
}

// Errors of invalid requests. Return them to the client: a retry can't succeed.
var (
	// ErrEmptyKey: the key of a pair is empty. As a bound of a range the empty key is valid, and
	// means "no bound".
	ErrEmptyKey = errors.New("the key is empty")
	// ErrKeyTooLarge: a key has more than MaxKeySize bytes.
	ErrKeyTooLarge = errors.New("the key is too large")
	// ErrValueTooLarge: a value has more than MaxValueSize bytes.
	ErrValueTooLarge = errors.New("the value is too large")
	// ErrBadTimestamp: a timestamp is 0, above MaxTimestamp or in the future, or a commit timestamp
	// is not above the start timestamp.
	ErrBadTimestamp = errors.New("bad timestamp")
	// ErrBadMutation: a mutation can't be part of this kind of transaction.
	ErrBadMutation = errors.New("bad mutation")
	// ErrResultTooLarge: the result would exceed MaxResultSize. Ask for fewer pairs.
	ErrResultTooLarge = errors.New("the result is too large")
)

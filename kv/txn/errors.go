// Errors: why a command had no effect. They use TiKV's names and carry the details the client needs
// to act on them.

package txn

import (
	"errors"
	"fmt"

	"tinykv/kv/txn/mvcc"
)

// KeyIsLockedError means that another transaction is about to commit the key. Wait for it to
// finish, or end it: see CheckStatus and Resolve.
type KeyIsLockedError struct {
	Key  []byte
	Lock mvcc.Lock
}

func (e *KeyIsLockedError) Error() string {
	return fmt.Sprintf("key %s is locked by transaction %d with primary %s",
		quote(e.Key), e.Lock.StartTS, quote(e.Lock.Primary))
}

// Expired reports whether the lock has outlived its time to live as of timestamp now.
func (e *KeyIsLockedError) Expired(now uint64) bool { return expired(&e.Lock, now) }

// ConflictReason identifies the rule a transaction would have broken. The protocol uses the same
// numbers.
type ConflictReason uint8

// Reasons for a WriteConflictError.
const (
	Optimistic       ConflictReason = 1 // the key was written after the transaction began
	PessimisticRetry ConflictReason = 2 // the key was written after ForUpdateTS: lock it again with a new one
	SelfRolledBack   ConflictReason = 3 // the transaction itself was rolled back
	// A read with CheckTS encountered a newer record or a lock: retry with a new timestamp.
	RCCheckTS           ConflictReason = 4
	LazyUniquenessCheck ConflictReason = 5 // like Optimistic, for a key that a pessimistic transaction did not lock
)

// WriteConflictError means that the transaction can't write the key. Restart it with a new
// timestamp. If the reason is SelfRolledBack, ConflictStartTS and ConflictCommitTS both equal
// StartTS.
type WriteConflictError struct {
	StartTS          uint64
	Key, Primary     []byte
	ConflictStartTS  uint64 // the other transaction's start timestamp
	ConflictCommitTS uint64 // 0 if it has only locked the key so far
	Reason           ConflictReason
}

func (e *WriteConflictError) Error() string {
	if e.Reason == SelfRolledBack {
		return fmt.Sprintf("transaction %d was rolled back on key %s", e.StartTS, quote(e.Key))
	}
	if e.Reason == PessimisticRetry && e.ConflictStartTS == 0 { // a client has detected the conflict
		return fmt.Sprintf("write conflict on key %s: it may have changed since transaction %d read it",
			quote(e.Key), e.StartTS)
	}
	if e.ConflictCommitTS == 0 {
		return fmt.Sprintf("write conflict on key %s: transaction %d found a lock held by transaction %d",
			quote(e.Key), e.StartTS, e.ConflictStartTS)
	}
	return fmt.Sprintf("write conflict on key %s: transaction %d began before transaction %d committed at %d",
		quote(e.Key), e.StartTS, e.ConflictStartTS, e.ConflictCommitTS)
}

// AlreadyExistError means that the key has a value, but the mutation requires it to have none.
type AlreadyExistError struct{ Key []byte }

func (e *AlreadyExistError) Error() string { return fmt.Sprintf("key %s already exists", quote(e.Key)) }

// TxnLockNotFoundError means that the transaction can't commit the key because it holds no lock on
// it, usually because it was rolled back.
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
// transaction's value. Retry the commit with a new timestamp.
type CommitTSExpiredError struct {
	StartTS, CommitTS, MinCommitTS uint64
	Key                            []byte
}

func (e *CommitTSExpiredError) Error() string {
	return fmt.Sprintf("transaction %d can't commit key %s at %d: its minimum commit timestamp is %d",
		e.StartTS, quote(e.Key), e.CommitTS, e.MinCommitTS)
}

// AssertionFailedError means that the client wrongly asserted that the key exists, or that it
// doesn't. This is a bug, either in the client or here.
type AssertionFailedError struct {
	StartTS                           uint64
	Key                               []byte
	Assertion                         Assertion
	ExistingStartTS, ExistingCommitTS uint64 // the newest version's timestamps, or 0 if there is none
}

func (e *AssertionFailedError) Error() string {
	actual := "exists"
	if e.Assertion == AssertExists {
		actual = "doesn't exist"
	}
	return fmt.Sprintf("assertion failed in transaction %d: key %s %s", e.StartTS, quote(e.Key), actual)
}

// CommittedError means that the transaction can't be rolled back because it has committed.
type CommittedError struct {
	StartTS, CommitTS uint64
	Key               []byte
}

func (e *CommittedError) Error() string {
	return fmt.Sprintf("transaction %d is committed at %d on key %s", e.StartTS, e.CommitTS, quote(e.Key))
}

// PessimisticLockNotFoundError means that a pessimistic transaction has lost its lock on the key,
// and another transaction may have written the key. Restart the transaction.
//
// The protocol has no field for this error or for PessimisticLockRolledBackError. Clients recognize
// both by the name at the start of the error message.
type PessimisticLockNotFoundError struct {
	StartTS uint64
	Key     []byte
}

func (e *PessimisticLockNotFoundError) Error() string {
	return fmt.Sprintf("PessimisticLockNotFound: transaction %d has lost its pessimistic lock on key %s",
		e.StartTS, quote(e.Key))
}

// PessimisticLockRolledBackError means that the transaction was rolled back and can't lock the key.
// Restart the transaction.
type PessimisticLockRolledBackError struct {
	StartTS uint64
	Key     []byte
}

func (e *PessimisticLockRolledBackError) Error() string {
	return fmt.Sprintf("PessimisticLockRolledBack: transaction %d was rolled back and can't lock key %s",
		e.StartTS, quote(e.Key))
}

// TooOldError means that garbage collection has reached the transaction's start timestamp. The
// records that show its data, its conflicts and its own outcome may be gone. Restart the
// transaction, unless an earlier commit request got no response, in which case it may have
// committed.
type TooOldError struct{ StartTS, SafePoint uint64 }

func (e *TooOldError) Error() string {
	return fmt.Sprintf(
		"GC life time is shorter than transaction duration: transaction %d is not above the safe point %d",
		e.StartTS, e.SafePoint)
}

// PrimaryMismatchError means that the caller named a key as the primary, but the key is locked as a
// secondary. Ask Lock.Primary instead.
type PrimaryMismatchError struct {
	Key  []byte
	Lock mvcc.Lock
}

func (e *PrimaryMismatchError) Error() string {
	return fmt.Sprintf("key %s is not the primary of transaction %d: the primary is %s",
		quote(e.Key), e.Lock.StartTS, quote(e.Lock.Primary))
}

// Errors for invalid requests. Return them to the client, because a retry can't succeed.
var (
	// ErrEmptyKey: a pair's key is empty. The empty key is valid as a range bound, where it means
	// "no bound".
	ErrEmptyKey = errors.New("the key is empty")
	// ErrKeyTooLarge: a key is longer than MaxKeySize bytes.
	ErrKeyTooLarge = errors.New("the key is too large")
	// ErrValueTooLarge: a value exceeds MaxValueSize bytes.
	ErrValueTooLarge = errors.New("the value is too large")
	// ErrBadTimestamp: a timestamp is 0, above MaxTimestamp or in the future, or a commit timestamp
	// is not above the start timestamp.
	ErrBadTimestamp = errors.New("bad timestamp")
	// ErrBadMutation: a mutation can't be part of this kind of transaction.
	ErrBadMutation = errors.New("bad mutation")
	// ErrResultTooLarge: the result would exceed MaxResultSize. Ask for fewer pairs.
	ErrResultTooLarge = errors.New("the result is too large")
)

// Pessimistic transactions lock keys before they know what to write, so that they don't fail at the
// end.
//
// The client reads and locks a key at a for-update timestamp, which it refreshes whenever the key
// turns out to have a newer version. The lock only reserves the right to write the key. Prewrite
// replaces it with a lock that has a value.

package txn

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Check specifies how Prewrite treats a key in a pessimistic transaction. The protocol uses the
// same numbers.
type Check uint8

// The checks.
const (
	CheckNothing  Check = iota // the client knows that another lock protects the key
	CheckLock                  // the transaction holds a pessimistic lock on the key
	CheckConflict              // the key is treated as in an optimistic transaction
)

// LockRequest requests pessimistic locks on keys.
type LockRequest struct {
	Keys        []LockKey
	Primary     []byte
	StartTS     uint64
	ForUpdateTS uint64 // a version above this timestamp is a conflict
	TTL         uint64 // milliseconds: see mvcc.Lock
	MinCommitTS uint64 // see mvcc.Lock

	First        bool // the transaction holds no locks until it acquires the first of Keys
	ReturnValues bool // return the keys' values
	OnlyIfExists bool // don't lock keys that have no value

	// With Force, a version above ForUpdateTS is not a conflict: the key is locked and read at that
	// version's commit timestamp. The version is still a conflict if NotExists or OnlyIfExists
	// forbids the lock.
	Force bool
}

// LockKey is a key to lock.
type LockKey struct {
	Key       []byte
	NotExists bool // the key must not have a value
}

// LockedKey is the result for one key. Found and Value describe the key at ForUpdateTS, or at
// ConflictTS if that is set. Value is nil unless ReturnValues or ConflictTS is set.
type LockedKey struct {
	Found      bool
	Value      []byte
	ConflictTS uint64 // 0, or with Force the commit timestamp of a version above ForUpdateTS
}

// LockKeys locks either all of the keys for a pessimistic transaction or none of them. The results
// are in the same order as the keys.
//
// The request may arrive more than once. A later request with a higher ForUpdateTS renews the
// locks. A request may also arrive after the transaction has ended, in which case it fails.
//
// Errors (no batch is returned): KeyIsLockedError: wait for that transaction and retry;
// WriteConflictError with PessimisticRetry: use a new ForUpdateTS; AlreadyExistError;
// PessimisticLockRolledBackError; ErrBadMutation if the transaction has prewritten a key;
// ErrResultTooLarge; errors from invalid requests; errors from the snapshot.
func LockKeys(snap engine.Snapshot, req LockRequest) ([]LockedKey, *engine.Batch, error) {
	if err := checkKeys([][]byte{req.Primary}, req.StartTS); err != nil {
		return nil, nil, err
	}
	if req.MinCommitTS > MaxTimestamp || req.ForUpdateTS > MaxTimestamp {
		return nil, nil, fmt.Errorf("%w: transaction %d has MinCommitTS %d and ForUpdateTS %d",
			ErrBadTimestamp, req.StartTS, req.MinCommitTS, req.ForUpdateTS)
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	results := make([]LockedKey, 0, len(req.Keys))
	var size resultSize
	for _, k := range req.Keys {
		result, err := lockWithOptions(reader, batch, req, k)
		if err != nil {
			return nil, nil, err
		}
		if err := size.add(len(result.Value)); err != nil {
			return nil, nil, err
		}
		results = append(results, result)
	}
	return results, batch, nil
}

// lockKey does the work of [LockKeys] for userKey, ignoring the Force, OnlyIfExists and NotExists
// options. On success, the transaction holds a pessimistic lock on the key, with the fields from
// req. If the transaction already holds such a lock, only a request with a higher ForUpdateTS
// replaces it. The new lock keeps any values that heartbeats and readers raised in the old one.
//
// If the key has a lock, that lock alone determines the error. Otherwise, the error for the
// transaction's own rollback takes precedence over any other. The error is a [LockRequest.conflict]
// if the transaction is committed on the key, or if the key has a record of any kind that is too
// new for the request's read. Errors from reader are returned.
func lockKey(reader *mvcc.Reader, batch *engine.Batch, req *LockRequest, userKey []byte) (LockedKey, error) {
	key := mvcc.NewKey(userKey)
	held, err := reader.Lock(key)
	if err != nil {
		return LockedKey{}, err
	}
	switch {
	case held == nil:
		err = checkLockable(reader, req, key, userKey)
	case held.StartTS != req.StartTS:
		err = &KeyIsLockedError{Key: userKey, Lock: *held}
	case held.Kind != mvcc.KindPessimistic:
		err = fmt.Errorf("%w: transaction %d can't lock key %s after prewriting it",
			ErrBadMutation, req.StartTS, quote(userKey))
	}
	if err != nil {
		return LockedKey{}, err
	}
	// A delayed copy of an earlier request must not lower ForUpdateTS. Otherwise, a delayed
	// rollback of that request could remove a lock that a newer statement relies on.
	if held == nil || held.ForUpdateTS < req.ForUpdateTS {
		mvcc.PutLock(batch, key, req.lock(held))
	}
	return read(reader, key, req.ForUpdateTS, req.ReturnValues)
}

// checkLockable returns an error if the transaction can't lock a currently unlocked key.
func checkLockable(reader *mvcc.Reader, req *LockRequest, key mvcc.Key, userKey []byte) error {
	newest, found, err := reader.Newest(key, Latest)
	if err != nil {
		return err
	}
	if !found || newest.CommitTS < min(req.StartTS, req.ForUpdateTS) {
		return nil // no record is new enough to conflict or to mark the end of this transaction
	}
	outcome, _, err := reader.Outcome(key, req.StartTS)
	switch {
	case err != nil:
		return err
	case outcome == mvcc.RolledBack:
		return &PessimisticLockRolledBackError{StartTS: req.StartTS, Key: userKey}
	case outcome == mvcc.Committed, newest.CommitTS > req.ForUpdateTS:
		return req.conflict(userKey, newest)
	}
	return nil
}

// read returns a transaction's view of a key that it is locking.
func read(reader *mvcc.Reader, key mvcc.Key, forUpdateTS uint64, withValue bool) (LockedKey, error) {
	change, found, err := reader.Change(key, forUpdateTS)
	if err != nil || !found || change.Kind == mvcc.KindDelete {
		return LockedKey{}, err
	}
	if !withValue {
		return LockedKey{Found: true}, nil
	}
	value, err := reader.Value(key, change)
	return LockedKey{Found: true, Value: value}, err
}

// lock returns the lock that the request places on a key. It never lowers a previous lock's TTL or
// MinCommitTS, because other requests may have raised them.
func (req *LockRequest) lock(previous *mvcc.Lock) mvcc.Lock {
	lock := mvcc.Lock{
		Kind: mvcc.KindPessimistic, Primary: req.Primary, StartTS: req.StartTS, TTL: req.TTL,
		ForUpdateTS: req.ForUpdateTS, MinCommitTS: req.MinCommitTS,
	}
	if previous != nil {
		lock.TTL = max(lock.TTL, previous.TTL)
		lock.MinCommitTS = max(lock.MinCommitTS, previous.MinCommitTS)
	}
	return lock
}

// UnlockKeys returns a batch that releases the pessimistic locks that transaction startTS acquired
// on keys at or below forUpdateTS. The transaction can continue and lock the keys again. The
// request may arrive late, and it changes nothing else.
//
// Errors (no batch is returned): ErrEmptyKey, ErrKeyTooLarge, ErrBadTimestamp; errors from the
// snapshot.
func UnlockKeys(snap engine.Snapshot, keys [][]byte, startTS, forUpdateTS uint64) (*engine.Batch, error) {
	if err := checkKeys(keys, startTS); err != nil {
		return nil, err
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	for _, userKey := range keys {
		key := mvcc.NewKey(userKey)
		lock, err := reader.Lock(key)
		if err != nil {
			return nil, err
		}
		// A late request must not remove a lock that has since been renewed or prewritten.
		if lock != nil && lock.StartTS == startTS && lock.Kind == mvcc.KindPessimistic &&
			lock.ForUpdateTS <= forUpdateTS {
			mvcc.DeleteLock(batch, key)
		}
	}
	return batch, nil
}

// conflict returns the error that tells the client to retry locking a key with a new ForUpdateTS.
// newest is the key's newest write record.
func (req *LockRequest) conflict(key []byte, newest mvcc.Version) error {
	return &WriteConflictError{StartTS: req.StartTS, Key: key, Primary: req.Primary, Reason: PessimisticRetry,
		ConflictStartTS: newest.StartTS, ConflictCommitTS: newest.CommitTS}
}

// lockWithOptions validates the key, calls lockKey, and applies the Force, OnlyIfExists and
// NotExists options. req is a copy, so changes to it affect only this key.
func lockWithOptions(reader *mvcc.Reader, batch *engine.Batch, req LockRequest, k LockKey) (LockedKey, error) {
	if err := checkKey(k.Key); err != nil {
		return LockedKey{}, err
	}
	forcedTS, newest, err := req.forcedTS(reader, mvcc.NewKey(k.Key))
	if err != nil {
		return LockedKey{}, err
	}
	var conflictTS uint64
	if forcedTS > req.ForUpdateTS { // with Force, lock and read the key at that newer timestamp
		conflictTS = forcedTS
		req.ForUpdateTS = forcedTS
		req.ReturnValues = true
	}
	var lockBatch engine.Batch // appended to batch only if the options allow the lock
	result, err := lockKey(reader, &lockBatch, &req, k.Key)
	if err != nil {
		return LockedKey{}, err
	}

	// NotExists and OnlyIfExists can forbid the lock. If they do so because of a version above the
	// client's ForUpdateTS, that version is a conflict even with Force.
	mustNotExistButDoes := result.Found && k.NotExists
	skipMissingKey := !result.Found && req.OnlyIfExists
	forcedPastVersion := conflictTS > 0 && newest != nil
	if (mustNotExistButDoes || skipMissingKey) && forcedPastVersion {
		return LockedKey{}, req.conflict(k.Key, *newest)
	}
	if mustNotExistButDoes {
		return LockedKey{}, &AlreadyExistError{Key: k.Key}
	}
	if !skipMissingKey {
		batch.Append(&lockBatch)
	}
	result.ConflictTS = conflictTS
	return result, nil
}

// forcedTS returns the ForUpdateTS at which a request with Force can lock a key without a conflict.
// Without Force, it returns 0. If the key is locked, ts is the lock's ForUpdateTS and newest is
// nil. Otherwise, newest is the key's newest write record and ts is its CommitTS.
func (req *LockRequest) forcedTS(reader *mvcc.Reader, key mvcc.Key) (ts uint64, newest *mvcc.Version, err error) {
	if !req.Force {
		return 0, nil, nil
	}
	held, err := reader.Lock(key)
	switch {
	case err != nil:
		return 0, nil, err
	case held != nil:
		return held.ForUpdateTS, nil, nil
	}
	version, _, err := reader.Newest(key, Latest)
	return version.CommitTS, &version, err
}

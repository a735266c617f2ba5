// Pessimistic transactions: they lock keys before they know what to write, so that they don't fail at the end.
//
// The client reads and locks a key at a for-update timestamp, which it renews whenever the key turns out to have a newer
// version. The lock holds only the right to write the key. Prewrite replaces it by a lock with a value.

package txn

import (
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Check says how Prewrite treats a key of a pessimistic transaction. The numbers are those of the protocol.
type Check uint8

// The checks.
const (
	CheckNothing  Check = iota // the client knows that another lock protects the key
	CheckLock                  // the transaction has a pessimistic lock on the key
	CheckConflict              // the key is treated as in an optimistic transaction
)

// LockRequest asks for pessimistic locks on keys.
type LockRequest struct {
	Keys        []LockKey
	Primary     []byte
	StartTS     uint64
	ForUpdateTS uint64 // no key may have a newer version
	TTL         uint64 // milliseconds: see mvcc.Lock
	MinCommitTS uint64

	First        bool // the transaction has no lock, and asks for one key: it can't be in a deadlock
	ReturnValues bool // return the values of the keys
	OnlyIfExists bool // don't lock keys without a value

	// Force locks keys that have a version above ForUpdateTS, too. Their locks and results are as of that version. The version
	// remains a conflict if NotExists or OnlyIfExists forbids the lock.
	Force bool
}

// LockKey is a key to lock.
type LockKey struct {
	Key       []byte
	NotExists bool // the key must not have a value
}

// LockedKey is the newest value of a locked key at ForUpdateTS, or at ConflictTS. Value is nil unless ReturnValues or ConflictTS
// is set.
type LockedKey struct {
	Found      bool
	Value      []byte
	ConflictTS uint64 // 0, or with Force the commit timestamp of a version above ForUpdateTS
}

// LockKeys locks all keys for a pessimistic transaction, or none of them. The results have the order of the keys.
//
// The request may arrive again. A later request with a greater ForUpdateTS renews the locks. A request may also arrive after the
// transaction has ended: then it fails.
//
// Errors, which leave no batch: KeyIsLockedError: wait for that transaction, and try again; WriteConflictError with
// PessimisticRetry: use a new ForUpdateTS; AlreadyExistError; PessimisticLockRolledBackError; ErrBadMutation if the transaction
// has prewritten a key; those of invalid requests; those of the snapshot.
func LockKeys(snap engine.Snapshot, req LockRequest) ([]LockedKey, *engine.Batch, error) {
	if err := checkKeys([][]byte{req.Primary}, req.StartTS); err != nil {
		return nil, nil, err
	}
	if req.ForUpdateTS > MaxTimestamp {
		return nil, nil, fmt.Errorf("%w: transaction %d can't lock keys as of %d", ErrBadTimestamp, req.StartTS, req.ForUpdateTS)
	}
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	batch := &engine.Batch{}
	results := make([]LockedKey, 0, len(req.Keys))
	for _, k := range req.Keys {
		result, err := lockKey(reader, batch, &req, k)
		if err != nil {
			return nil, nil, err
		}
		results = append(results, result)
	}
	return results, batch, nil
}

// lockKey adds the lock of one key to the batch, unless the transaction has it already with at least this ForUpdateTS.
func lockKey(reader *mvcc.Reader, batch *engine.Batch, req *LockRequest, k LockKey) (LockedKey, error) {
	if err := checkKey(k.Key); err != nil {
		return LockedKey{}, err
	}
	key, conflictTS := mvcc.NewKey(k.Key), uint64(0)
	var conflict *WriteConflictError // the conflict that Force overrides
	lock, err := reader.Lock(key)
	switch {
	case err != nil:
		return LockedKey{}, err
	case lock != nil && lock.StartTS != req.StartTS:
		return LockedKey{}, &KeyIsLockedError{Key: k.Key, Lock: *lock}
	case lock != nil && lock.Kind != mvcc.KindPessimistic:
		return LockedKey{}, fmt.Errorf("%w: transaction %d can't lock key %s: it has prewritten it",
			ErrBadMutation, req.StartTS, quote(k.Key))
	case lock != nil && req.Force && lock.ForUpdateTS > req.ForUpdateTS:
		conflictTS = lock.ForUpdateTS
	case lock == nil:
		if conflict, err = checkLockable(reader, req, k); err != nil {
			return LockedKey{}, err
		}
		if conflict != nil {
			conflictTS = conflict.ConflictCommitTS
		}
	}
	forUpdateTS := max(req.ForUpdateTS, conflictTS)
	result, err := read(reader, key, forUpdateTS, req.ReturnValues || conflictTS > 0)
	result.ConflictTS = conflictTS
	switch {
	case err != nil:
		return LockedKey{}, err
	case conflict != nil && (result.Found && k.NotExists || !result.Found && req.OnlyIfExists):
		return LockedKey{}, conflict
	case result.Found && k.NotExists:
		return LockedKey{}, &AlreadyExistError{Key: k.Key}
	case !result.Found && req.OnlyIfExists, lock != nil && lock.ForUpdateTS >= req.ForUpdateTS:
		return result, nil
	}
	mvcc.PutLock(batch, key, req.lock(lock, forUpdateTS))
	return result, nil
}

// read returns what a transaction sees of a key that it locks.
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

// lock returns the lock that the request puts on a key. It never lowers the TTL or MinCommitTS of a previous lock, because other
// requests may have raised them.
func (req *LockRequest) lock(previous *mvcc.Lock, forUpdateTS uint64) mvcc.Lock {
	lock := mvcc.Lock{
		Kind: mvcc.KindPessimistic, Primary: req.Primary, StartTS: req.StartTS, TTL: req.TTL,
		ForUpdateTS: forUpdateTS, MinCommitTS: req.MinCommitTS,
	}
	if previous != nil {
		lock.TTL, lock.MinCommitTS = max(lock.TTL, previous.TTL), max(lock.MinCommitTS, previous.MinCommitTS)
	}
	return lock
}

// checkLockable returns an error if the transaction can't lock an unlocked key: the key has a version above ForUpdateTS, or the
// transaction has ended there. With Force, the conflict with such a version is returned as overridden instead.
func checkLockable(reader *mvcc.Reader, req *LockRequest, k LockKey) (overridden *WriteConflictError, err error) {
	newest, found, err := reader.Newest(mvcc.NewKey(k.Key), Latest)
	if err != nil || !found || newest.CommitTS < min(req.StartTS, req.ForUpdateTS) {
		return nil, err
	}
	outcome, _, err := reader.Outcome(mvcc.NewKey(k.Key), req.StartTS)
	switch {
	case err != nil:
		return nil, err
	case outcome == mvcc.RolledBack:
		return nil, &PessimisticLockRolledBackError{StartTS: req.StartTS, Key: k.Key}
	case newest.CommitTS <= req.ForUpdateTS && outcome != mvcc.Committed:
		return nil, nil
	}
	conflict := &WriteConflictError{StartTS: req.StartTS, Key: k.Key, Primary: req.Primary, Reason: PessimisticRetry,
		ConflictStartTS: newest.StartTS, ConflictCommitTS: newest.CommitTS}
	// A committed transaction must not get its lock back: resolving that lock would overwrite its version.
	if req.Force && outcome != mvcc.Committed {
		return conflict, nil
	}
	return nil, conflict
}

// UnlockKeys returns the batch that releases the pessimistic locks that a transaction took at or below forUpdateTS. The
// transaction may go on, and may lock the keys again. The request may arrive again. Errors: ErrEmptyKey, ErrKeyTooLarge,
// ErrBadTimestamp; those of the snapshot.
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
		if lock != nil && lock.StartTS == startTS && lock.Kind == mvcc.KindPessimistic && lock.ForUpdateTS <= forUpdateTS {
			mvcc.DeleteLock(batch, key)
		}
	}
	return batch, nil
}

// Reads by key, and how a read handles a lock.

package txn

import (
	"bytes"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Read specifies what a read sees: for each key, the newest version committed at or below TS.
type Read struct {
	TS uint64 // or Latest

	// Resolved and Committed record what the client has learned about locks from CheckStatus. Both
	// hold start timestamps. Resolved lists transactions that were rolled back or will commit above
	// TS. Committed lists transactions that committed at or below TS.
	Resolved, Committed []uint64

	// If IgnoreLocks is set, a read never fails because of a lock. It may miss a transaction that
	// commits below TS (the "read committed" isolation level).
	IgnoreLocks bool

	// CheckTS means that the client wants the newest versions but is reusing an older timestamp as
	// TS. CheckKeys and CheckRange reject the read if there is anything newer: see check_ts.go.
	CheckTS bool

	// If NeedCommitTS is set, BatchGet fills in Pair.CommitTS and ignores Committed, because a lock
	// doesn't record when it was committed.
	NeedCommitTS bool
}

// Get returns the value of key and whether there is one. An empty value counts as found and is
// returned as []byte{}. The caller owns the value.
//
// If the key has a lock that may still be committed at or below read.TS, the value is not yet
// known, and Get returns KeyIsLockedError. Other errors: ErrEmptyKey, ErrKeyTooLarge; errors from
// the snapshot.
func Get(snap engine.Snapshot, key []byte, read Read) (value []byte, found bool, err error) {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	return get(reader, key, read)
}

// get is like [Get], but takes a reader that several reads can share. userKey is not encoded and
// has not passed [checkKey] yet. If a lock blocks the read, [valueOfLock] provides the result.
func get(reader *mvcc.Reader, userKey []byte, read Read) (value []byte, found bool, err error) {
	if err := checkKey(userKey); err != nil {
		return nil, false, err
	}
	key := mvcc.NewKey(userKey)
	lock, err := reader.Lock(key)
	if err != nil {
		return nil, false, err
	}
	if lock != nil && read.blockedBy(userKey, lock) {
		return valueOfLock(reader, userKey, lock, read)
	}
	return reader.Get(key, read.TS)
}

// blockedBy reports whether committing lock could change what the read returns for key, based on
// the lock and read.Resolved. key is not encoded. A lock exempted by [Read.exempts] never blocks.
//
// As in TiKV, a transaction that began exactly at read.TS is treated like an older one.
// read.Committed is ignored here.
func (read Read) blockedBy(key []byte, lock *mvcc.Lock) bool {
	switch {
	// The commit doesn't change the value, or can't happen at or below read.TS.
	case lock.Kind == mvcc.KindLock,
		lock.StartTS > read.TS, lock.MinCommitTS > read.TS,
		slices.Contains(read.Resolved, lock.StartTS):
		return false
	}
	return !read.exempts(key, lock)
}

// exempts reports whether the read may bypass a lock for a reason not found in Percolator.
func (read Read) exempts(key []byte, lock *mvcc.Lock) bool {
	if read.IgnoreLocks || lock.Kind == mvcc.KindPessimistic { // a pessimistic lock has no value yet
		return true
	}
	// A read at Latest may bypass the lock on a primary, because the lock shows that its
	// transaction had not committed when the read began. The exception is an async commit, which
	// may be committed while its primary is still locked.
	return read.TS == Latest && !lock.AsyncCommit && bytes.Equal(key, lock.Primary)
}

// valueOfLock returns the value that a lock is about to commit, if the client knows that the lock's
// transaction has committed. Otherwise it returns KeyIsLockedError.
func valueOfLock(reader *mvcc.Reader, key []byte, lock *mvcc.Lock, read Read) (value []byte, found bool, err error) {
	switch {
	case !slices.Contains(read.Committed, lock.StartTS):
		return nil, false, &KeyIsLockedError{Key: key, Lock: *lock}
	case lock.Kind == mvcc.KindDelete:
		return nil, false, nil
	case lock.ShortValue != nil:
		return lock.ShortValue, true, nil
	}
	value, err = reader.LongValue(mvcc.NewKey(key), lock.StartTS)
	return value, err == nil, err
}

// Pair is a key with either its value or the KeyIsLockedError that hides the value.
type Pair struct {
	Key, Value []byte
	Err        error
	CommitTS   uint64 // the value's commit timestamp if the read has NeedCommitTS; otherwise 0
}

// BatchGet returns a pair for each key that has a value, in the same order as keys. A locked key
// doesn't hide the others: it yields a pair with a KeyIsLockedError. Errors (no result is
// returned): ErrEmptyKey, ErrKeyTooLarge, ErrResultTooLarge; errors from the snapshot.
func BatchGet(snap engine.Snapshot, keys [][]byte, read Read) ([]Pair, error) {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	if read.NeedCommitTS {
		read.Committed = nil // a lock doesn't record when it was committed
	}
	var found result
	for _, key := range keys {
		value, exists, err := get(reader, key, read)
		if err == nil && !exists {
			continue
		}
		pair := Pair{Key: key, Value: value, Err: err}
		if err == nil && read.NeedCommitTS {
			version, _, changeErr := reader.Change(mvcc.NewKey(key), read.TS)
			pair.CommitTS, pair.Err = version.CommitTS, changeErr
		}
		if err := found.add(pair); err != nil {
			return nil, err
		}
	}
	return found.pairs, nil
}

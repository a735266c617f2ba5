// Reads by key, and how a read meets a lock.

package txn

import (
	"bytes"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Read says what a read sees: the newest version of each key that was committed at or below TS.
type Read struct {
	TS uint64 // or Latest

	// Resolved and Committed say what the client has learned about locks from CheckStatus. Both
	// lists have start timestamps. Resolved has transactions that are rolled back, or that will
	// commit above TS. Committed has transactions that are committed at or below TS.
	Resolved, Committed []uint64

	// With IgnoreLocks a read never fails because of a lock. It may miss a transaction that commits
	// below TS (isolation level "read committed").
	IgnoreLocks bool

	// CheckTS says that the client wants the newest versions, but reuses an older timestamp as TS.
	// CheckKeys and CheckRange refuse the read if there is something newer: see check_ts.go.
	CheckTS bool

	// With NeedCommitTS, BatchGet sets Pair.CommitTS. It ignores Committed then: a lock doesn't say
	// when it was committed.
	NeedCommitTS bool
}

// Get returns the value of key, and whether there is one. An empty value is found, and is []byte{}.
// The value belongs to the caller.
//
// If the key has a lock that may still be committed at or below read.TS, the value is not known
// yet: KeyIsLockedError.
// Errors: also ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
func Get(snap engine.Snapshot, key []byte, read Read) (value []byte, found bool, err error) {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	return get(reader, key, read)
}

// get is [Get] on a reader that several reads can share. userKey is not encoded, and has not passed
// [checkKey] yet. If a lock blocks the read, [valueOfLock] has the result.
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

// blockedBy reports whether the commit of lock could change what the read returns for key, judging
// by the lock and read.Resolved. key is not encoded. A lock that [Read.exempts] never blocks.
//
// As in TiKV, a transaction that began exactly at read.TS is treated like an older one.
// read.Committed plays no part here.
func (read Read) blockedBy(key []byte, lock *mvcc.Lock) bool {
	switch {
	// The commit changes no value, or can't happen at or below read.TS.
	case lock.Kind == mvcc.KindLock,
		lock.StartTS > read.TS, lock.MinCommitTS > read.TS,
		slices.Contains(read.Resolved, lock.StartTS):
		return false
	}
	return !read.exempts(key, lock)
}

// exempts reports whether the read may pass a lock for a reason that Percolator doesn't have.
func (read Read) exempts(key []byte, lock *mvcc.Lock) bool {
	if read.IgnoreLocks || lock.Kind == mvcc.KindPessimistic { // a pessimistic lock has no value yet
		return true
	}
	// A read at Latest may pass the lock of a primary. That lock shows that its transaction was not
	// committed when the read began. An async commit is the exception: it can be committed while
	// its primary is still locked.
	return read.TS == Latest && !lock.AsyncCommit && bytes.Equal(key, lock.Primary)
}

// valueOfLock returns the value that a lock is about to commit, if the client knows that the lock's
// transaction is committed. Otherwise the error is KeyIsLockedError.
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

// Pair is a key with its value, or with the KeyIsLockedError that hides it.
type Pair struct {
	Key, Value []byte
	Err        error
	CommitTS   uint64 // the value's commit timestamp if the read has NeedCommitTS; otherwise 0
}

// BatchGet returns the pairs of those keys that have a value, in the order of keys. A locked key
// doesn't hide the others: it has a pair with a KeyIsLockedError. Errors, which leave no result:
// ErrEmptyKey, ErrKeyTooLarge, ErrResultTooLarge; errors from the snapshot.
func BatchGet(snap engine.Snapshot, keys [][]byte, read Read) ([]Pair, error) {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	if read.NeedCommitTS {
		read.Committed = nil // a lock does not say when it was committed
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

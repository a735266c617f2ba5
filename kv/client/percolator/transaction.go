// Transaction: a snapshot plus the writes buffered in memory until commit.

package percolator

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"tinykv/kv/txn"
)

// Together, these limits bound a transaction's memory use.
const (
	// MaxBytes limits the size of the keys and values that a transaction writes or locks.
	MaxBytes = 100 << 20
	// MaxKeys limits the number of those keys, because each takes about 250 bytes more than its
	// size. The keys passed to LockAtCommit are counted separately.
	MaxKeys = 2_000_000
)

// Transaction is a client's transaction. Only one goroutine may use it at a time, but Heartbeat may
// run concurrently.
type Transaction struct {
	Snapshot // at the start timestamp, which identifies the transaction
	began    time.Time

	changes map[string]Change // by key
	bytes   int               // the size of their keys and values
	checked map[string]bool   // keys passed to LockAtCommit
	ordered *changeTree       // nil until the first scan; set a value with putChange

	reads    map[span]bool // what the transaction has read without a lock
	readTS   uint64        // the timestamp of those reads: TS, or that of LockFirst's snapshot
	outdated error         // see Outdated

	// primary is the primary key. It is nil until LockKeys or Commit chooses it. It is atomic
	// because Heartbeat reads it concurrently.
	primary     atomic.Pointer[[]byte]
	forUpdateTS uint64 // the ForUpdateTS of the last LockKeys, or 0 if there was none
	newestLock  uint64 // the highest lockedAt among its changes

	awaitsPrimary atomic.Bool // LockKeys is waiting for the first lock, so Heartbeat has nothing to extend

	failed error   // why the transaction can't continue
	end    *commit // set by Commit or Rollback; stays nil if they have no keys to commit or unlock
}

// Change is a key that a transaction has written or locked, and the value the transaction sees for
// it.
type Change struct {
	Key, Value []byte
	Found      bool   // the key has a value
	op         txn.Op // OpPut, OpDelete, or OpLock for a key that the transaction has only locked
	locked     bool   // LockKeys has locked the key or tried to
	lockedAt   uint64 // that lock's ForUpdateTS
	unused     bool   // LockFirst locked the key, and no call has written or locked it since
}

// Begin starts a transaction.
func Begin(ctx context.Context, cluster Cluster) (*Transaction, error) {
	began := cluster.Now()
	startTS, err := cluster.Timestamp(ctx)
	if err != nil {
		return nil, fmt.Errorf("begin a transaction: %w", err)
	}
	return &Transaction{
		Snapshot: Snapshot{Cluster: cluster, TS: startTS},
		began:    began,
		readTS:   startTS,
		changes:  map[string]Change{},
		checked:  map[string]bool{},
	}, nil
}

// BatchGet is like [Snapshot.BatchGet] but sees the transaction's own changes. It doesn't send
// requests for keys the transaction has written or locked.
//
// If the transaction can't continue, BatchGet returns the reason, such as [ErrEnded].
func (t *Transaction) BatchGet(ctx context.Context, keys [][]byte) (map[string][]byte, error) {
	if t.failed != nil {
		return nil, t.failed
	}
	var unchanged [][]byte
	values := map[string][]byte{}
	for _, key := range keys {
		c, known := t.changes[string(key)]
		switch {
		case !known:
			unchanged = append(unchanged, key)
		case c.Found:
			values[string(key)] = bytes.Clone(c.Value) // the caller may modify it
		}
	}
	stored, err := t.Snapshot.BatchGet(ctx, unchanged)
	maps.Copy(values, stored)
	return values, err
}

// Set gives a key a new value when the transaction commits. Errors: ErrTooLarge, ErrEnded, or the
// error of a failed LockKeys.
func (t *Transaction) Set(key, value []byte) error {
	copied := append([]byte{}, value...) // never nil, unlike the result of bytes.Clone
	return t.change(Change{Key: bytes.Clone(key), Value: copied, Found: true, op: txn.OpPut})
}

// Delete removes a key when the transaction commits. It returns the same errors as Set.
func (t *Transaction) Delete(key []byte) error {
	return t.change(Change{Key: bytes.Clone(key), op: txn.OpDelete})
}

// LockAtCommit makes Commit lock keys as if the transaction had written them, but leave their
// values unchanged. It returns the same errors as Set.
func (t *Transaction) LockAtCommit(keys ...[]byte) error {
	if t.failed != nil {
		return t.failed
	}
	for _, key := range keys {
		if c := t.changes[string(key)]; c.unused { // the next attempt should hold this lock too
			c.unused = false
			t.putChange(c)
		}
		if t.checked[string(key)] {
			continue
		}
		if err := checkSize(t.bytes+len(key), len(t.checked)+1); err != nil {
			return err
		}
		t.checked[string(key)] = true
		t.bytes += len(key)
	}
	return nil
}

func checkSize(size, keys int) error {
	switch {
	case size > MaxBytes:
		return fmt.Errorf("%w: more than %d MiB: split it up", ErrTooLarge, MaxBytes>>20)
	case keys > MaxKeys:
		return fmt.Errorf("%w: more than %d keys: split it up", ErrTooLarge, MaxKeys)
	}
	return nil
}

// change records a write. It replaces any earlier change to the key but keeps the key's lock.
func (t *Transaction) change(c Change) error {
	if t.failed != nil {
		return t.failed
	}
	before, known := t.changes[string(c.Key)]
	keys := len(t.changes)
	if !known {
		keys++
	}
	size := t.bytes + len(c.Key) + len(c.Value) - len(before.Key) - len(before.Value)
	if err := checkSize(size, keys); err != nil {
		return err
	}
	c.locked, c.lockedAt = before.locked, before.lockedAt
	t.putChange(c)
	t.bytes = size
	return nil
}

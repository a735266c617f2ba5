// Pessimistic locks, which keep other transactions away from a key ahead of the commit so that the
// commit can't conflict.

package percolator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tinykv/kv/txn"
)

const (
	// lockTTL is how long a transaction keeps its locks without a heartbeat. After that, others
	// assume that its client is dead.
	lockTTL = 3 * time.Second
	// HeartbeatInterval is how often a client must call Heartbeat while its transaction holds
	// locks.
	HeartbeatInterval = time.Second
	// heartbeatTTL is how long the locks live after a heartbeat. It is longer than a Raft election,
	// during which no heartbeat can reach the primary.
	heartbeatTTL = 10 * time.Second
)

// LockKeys locks keys until the transaction ends. It waits for other transactions that have locked
// any of them. From then on, the transaction sees each key's latest value, and no other transaction
// can change it.
//
// The keys are locked in sorted order, so two calls can't deadlock with each other.
//
// The request sets txn.LockRequest.Force, which locks a key even if it has a version newer than the
// request. Without Force, the previous holder's commit would cause a write conflict, and the
// request would lose its place in the store's wait queue.
//
// After an error, the transaction can only be rolled back. Errors: KeyIsLockedError if ctx is done
// while waiting; errors from the cluster, such as a deadlock; ErrTooLarge, because the values of
// locked keys count towards the transaction's size.
//
// If a key may have changed since a recorded read, LockKeys succeeds, but the transaction can no
// longer commit: see [Transaction.Outdated].
func (t *Transaction) LockKeys(ctx context.Context, keys ...[]byte) error {
	if t.failed != nil {
		return t.failed
	}

	// Build a request for the keys that are not locked yet.
	req := txn.LockRequest{StartTS: t.TS, MinCommitTS: t.TS + 1, ReturnValues: true, Force: true}
	for _, key := range slices.SortedFunc(slices.Values(keys), bytes.Compare) {
		c, known := t.changes[string(key)]
		if c.locked {
			c.unused = false
			t.changes[string(key)] = c
			continue
		}
		if !known {
			c = Change{Key: bytes.Clone(key), op: txn.OpLock}
		}
		c.locked = true // set before the request: even after an error, a rollback must release the key
		t.putChange(c)
		req.Keys = append(req.Keys, txn.LockKey{Key: c.Key})
	}
	if len(req.Keys) == 0 {
		return nil
	}
	// A request with several keys may lock the primary and then wait for another key.
	t.awaitsPrimary.Store(t.primary.Load() == nil && len(req.Keys) == 1)
	defer t.awaitsPrimary.Store(false)
	req.Primary = t.choosePrimary(req.Keys[0].Key)

	// Large values arrive in parts, so the transaction stops as soon as it is too large.
	for len(req.Keys) > 0 && t.failed == nil {
		req.First = t.forUpdateTS == 0
		values, err := t.lockKeys(ctx, req)
		if err != nil {
			t.failed = fmt.Errorf("transaction %d can't lock its keys: %w", t.TS, err)
			break
		}
		t.recordLocks(req.Keys[:len(values)], values)
		t.checkReads(req.Keys[:len(values)])
		req.Keys = req.Keys[len(values):]
		t.failed = checkSize(t.bytes, len(t.changes))
	}
	return t.failed
}

// recordLocks records the locks on keys and the values that the transaction sees from now on.
func (t *Transaction) recordLocks(keys []txn.LockKey, values []txn.LockedKey) {
	for i, k := range keys {
		c := t.changes[string(k.Key)]
		// If the key had a newer version, Force locked it at that version's commit timestamp.
		c.lockedAt = max(t.forUpdateTS, values[i].ConflictTS)
		t.newestLock = max(t.newestLock, c.lockedAt)
		if c.op == txn.OpLock { // the transaction has not written the key itself
			c.Value, c.Found = values[i].Value, values[i].Found
			t.bytes += len(c.Key) + len(c.Value)
		}
		t.putChange(c)
	}
}

// lockKeys retries req until no other transaction's lock blocks it. Between attempts, it resolves
// the blocking lock, whose client may be dead.
func (t *Transaction) lockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	// With Force, the store locks the latest version, so the request doesn't need a new timestamp.
	t.forUpdateTS = max(t.forUpdateTS, t.TS)
	for {
		req.ForUpdateTS = t.forUpdateTS
		req.TTL = t.ttl(lockTTL)
		values, err := t.Cluster.LockKeys(ctx, req)
		var locked *txn.KeyIsLockedError
		if !errors.As(err, &locked) {
			return values, err
		}
		// The request has already waited in the store, so pass attempt 0, which has the shortest
		// delay. The empty Read tells resolve that the request is a write.
		if err := resolve(ctx, t.Cluster, 0, &txn.Read{}, []*txn.KeyIsLockedError{locked}); err != nil {
			return nil, err
		}
		// After such a long wait, a higher ForUpdateTS renews the locks the request has taken.
		ts, err := t.Cluster.Timestamp(ctx)
		if err != nil {
			return nil, err
		}
		t.forUpdateTS = ts

		// If the request has several keys, the transaction may hold some of them by now.
		req.First = req.First && len(req.Keys) == 1
	}
}

// Keys returns the keys that the transaction has written, locked or tried to lock. It omits keys
// locked only by LockFirst.
func (t *Transaction) Keys() (keys [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(t.changes)) {
		if !t.changes[key].unused {
			keys = append(keys, []byte(key))
		}
	}
	return keys
}

// choosePrimary returns the transaction's primary. If there is none yet, key becomes the primary.
func (t *Transaction) choosePrimary(key []byte) []byte {
	t.primary.CompareAndSwap(nil, &key)
	return *t.primary.Load()
}

// Heartbeat extends the lifetime of the transaction's locks, if any. It returns TxnNotFoundError if
// other clients have removed them.
func (t *Transaction) Heartbeat(ctx context.Context) error {
	primary := t.primary.Load()
	if primary == nil || t.awaitsPrimary.Load() {
		return nil
	}
	return t.Cluster.Heartbeat(ctx, *primary, t.TS, t.ttl(heartbeatTTL))
}

// ttl returns the TTL, in milliseconds, of a lock that expires fromNow after the current time. A
// TTL is measured from the start of the transaction.
func (t *Transaction) ttl(fromNow time.Duration) uint64 {
	age := t.Cluster.Now().Sub(t.began)
	return uint64((age + fromNow).Milliseconds())
}

// estimatedNow estimates the scheduler's current timestamp without sending a request.
func (t *Transaction) estimatedNow() uint64 { return t.TS + t.ttl(0)<<logicalBits }

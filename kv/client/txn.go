// The API of transactions. Package percolator implements the protocol. This file adds deadlines,
// retries, and the goroutines that send heartbeats and release locks.

package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// CommitMode says how a transaction may commit.
type CommitMode = percolator.Mode

// The modes. By default a transaction uses OnePhase, and falls back to a slower mode if it has to.
const (
	OnePhase    = percolator.OnePhase    // one request, if the transaction has few keys, all in one region
	AsyncCommit = percolator.AsyncCommit // one round trip, if the transaction has few keys
	TwoPhase    = percolator.TwoPhase    // two round trips
)

// maxAge is how long a transaction keeps its locks if its client doesn't end it.
const maxAge = time.Hour

// rollbackWait bounds how long Rollback, or a Commit that has failed, waits for the stores.
const rollbackWait = 250 * time.Millisecond

// Txn is a transaction: it reads one snapshot of all keys, and its writes become visible together
// or not at all. Two transactions that write the same key at the same time conflict, and one of
// them fails. One goroutine may use it at a time.
type Txn struct {
	// Mode may be changed before Commit.
	Mode CommitMode

	c         *Client
	stores    mortalStores
	core      *percolator.Transaction
	snapshot  percolator.Snapshot // at the start timestamp, unless Run has locked keys first
	stopBeats func()              // stops the heartbeats; nil until keepLocks starts them
	released  bool                // finish has released the locks, or does so in the background
	// rollingBack is closed when a rollback in the background ends. It is nil if there is no such
	// rollback to wait for.
	rollingBack <-chan struct{}

	pessimistic bool // see RunOptions
	// readUnlocked is set once the transaction has read keys without locking them. Normally the
	// Commit of a pessimistic transaction begins with LockKeys on the written keys. After such a
	// read it must not: LockKeys succeeds even if another transaction has written the key since the
	// read, so the other transaction's update would be lost.
	readUnlocked bool
}

// Begin starts a transaction. It must be ended with Commit or Rollback.
func (c *Client) Begin(ctx context.Context) (*Txn, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	t := &Txn{c: c}
	t.stores.txnStores = txnStores{c}
	var err error
	if t.core, err = percolator.Begin(ctx, &t.stores); err != nil {
		return nil, err
	}
	t.snapshot = t.core.Snapshot
	return t, nil
}

// RunOptions say how RunWith deals with other transactions.
type RunOptions struct {
	// Pessimistic makes the transaction wait for others instead of conflicting with them, which
	// suits keys that many clients write. Get and BatchGet call LockKeys first, as SQL's SELECT FOR
	// UPDATE does, and Commit locks the keys that were only written. Scan, All and GetCommitted
	// lock nothing; after them, keys that were only written can still conflict. Locking reads are
	// no snapshot: see LockKeys.
	Pessimistic bool
	// Attempts is how often RunWith calls its function at most. With 0, it tries until the context
	// ends. If the last attempt has a conflict, RunWith returns that conflict.
	Attempts int
}

// Run runs f in a transaction and commits it. If that conflicts with another transaction, it begins
// again with a new one, until ctx ends. So f may run several times, and should have no effect
// outside of the transaction. If f returns an error, the transaction is rolled back; f must return
// the errors of the transaction, so that Run can begin again.
//
// After a conflict, Run first locks the keys that the last call of f has written or locked, so that
// the transaction waits for its turn instead of losing again. The snapshot is taken after these
// locks. Every call of f reads one snapshot, even if that attempt never commits.
func (c *Client) Run(ctx context.Context, f func(*Txn) error) error {
	return c.RunWith(ctx, RunOptions{}, f)
}

// RunWith is Run with options.
func (c *Client) RunWith(ctx context.Context, opts RunOptions, f func(*Txn) error) error {
	if opts.Attempts < 0 {
		return fmt.Errorf("run a transaction: %w: %d attempts", ErrRefused, opts.Attempts)
	}
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	var contended [][]byte // the keys that the next attempt locks before it calls f
	for attempt := 0; ; attempt++ {
		t, err := c.Begin(ctx)
		if err != nil {
			return err
		}
		t.pessimistic = opts.Pessimistic
		err = t.run(ctx, contended, f)

		// Decide whether to try again. The old values of locked keys count towards the size, so a
		// transaction that is too large may fit if it doesn't lock the contended keys.
		tooLarge := len(contended) > 0 && errors.Is(err, percolator.ErrTooLarge)
		mayRetry := IsConflict(err) || tooLarge
		if !mayRetry || attempt+1 == opts.Attempts {
			return err
		}

		// The next attempt locks its keys first, in their sort order. Then they can't conflict, and
		// it can't be the victim of a deadlock. It waits in the stores' queues, so it needs a
		// backoff only if locks have not helped: f may write other keys each time.
		lockedInVain := len(contended) > 0
		contended = nil
		if !tooLarge {
			contended = t.core.Keys()
		}
		waitErr := c.ended(ctx)
		if len(contended) == 0 || lockedInVain {
			waitErr = txnStores{c}.Wait(ctx, attempt)
		}
		if waitErr != nil {
			return fmt.Errorf("%w after %d attempts: %w", waitErr, attempt+1, err)
		}
	}
}

// run is one attempt of RunWith.
func (t *Txn) run(ctx context.Context, contended [][]byte, f func(*Txn) error) error {
	defer t.Rollback()
	if len(contended) > 0 {
		t.keepLocks()
		snapshot, err := t.core.LockFirst(ctx, contended)
		if err != nil {
			return t.stores.explain(err)
		}
		t.snapshot = snapshot
	}
	if err := f(t); err != nil {
		return err
	}
	return t.commit(ctx)
}

// reader returns a view for one read: the transaction's own writes over its snapshot.
func (t *Txn) reader() *percolator.Transaction { return t.core.Over(t.snapshot) }

// IsConflict reports whether a transaction has failed because of others, and may succeed when it
// begins again.
func IsConflict(err error) bool {
	if errors.Is(err, ErrUndetermined) { // a second attempt might commit the same writes twice
		return false
	}
	return errors.As(err, new(*txn.WriteConflictError)) || errors.As(err, new(*txn.TxnLockNotFoundError)) ||
		errors.Is(err, ErrDeadlock)
}

// StartTS returns the timestamp of the snapshot. No other transaction has the same one. If Run has
// locked keys before it took the snapshot, the transaction's locks carry an earlier timestamp.
func (t *Txn) StartTS() uint64 { return t.snapshot.TS }

// Get returns the value of key, and whether it has one. An empty value is a value.
func (t *Txn) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	values, err := t.batchGet(ctx, [][]byte{key})
	value, found = values[string(key)]
	return value, found, err
}

// BatchGet returns the values of keys in their order. A key without a value gives nil; an empty
// value is not nil.
func (t *Txn) BatchGet(ctx context.Context, keys [][]byte) ([][]byte, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	found, err := t.batchGet(ctx, keys)
	if err != nil {
		return nil, err
	}
	return valuesOf(keys, found), nil
}

// batchGet returns the values by key. A pessimistic transaction locks the keys first.
func (t *Txn) batchGet(ctx context.Context, keys [][]byte) (map[string][]byte, error) {
	if t.pessimistic {
		if err := t.LockKeys(ctx, keys...); err != nil {
			return nil, err
		}
	}
	values, err := t.reader().BatchGet(ctx, keys)
	return values, t.stores.explain(err)
}

// GetCommitted returns the value of key in the snapshot, without the transaction's own writes, and
// the timestamp at which that value was committed. The timestamp is 0 if the key has no value.
// Every committed Set changes the timestamp, even a Set of the same value. So the timestamp can
// serve as the version in a compare-and-swap that spans two transactions.
func (t *Txn) GetCommitted(ctx context.Context, key []byte) (value []byte, commitTS uint64, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	t.readUnlocked = true
	value, commitTS, err = t.reader().GetCommitted(ctx, key)
	return value, commitTS, t.stores.explain(err)
}

// Set gives key a value when the transaction commits. It fails if the transaction writes too much,
// or has ended.
func (t *Txn) Set(key, value []byte) error { return t.core.Set(key, value) }

// Delete removes key when the transaction commits.
func (t *Txn) Delete(key []byte) error { return t.core.Delete(key) }

// LockAtCommit makes keys that the transaction has only read conflict as if it had written them:
// Commit fails if another transaction has written or locked one of them since this one began. That
// prevents write skew on these keys. The call sends nothing and never waits. It has the same errors
// as Set.
//
// It doesn't keep others from inserting a key into a range that was scanned (a phantom). For that,
// all transactions on the range must lock one key that stands for it.
//
// LockAtCommit has no effect on a key that is also passed to LockKeys. Commit then doesn't notice
// if another transaction wrote the key before LockKeys, so read such a key only after LockKeys.
func (t *Txn) LockAtCommit(keys ...[]byte) error { return t.core.LockAtCommit(keys...) }

// LockKeys locks keys until the transaction ends. It waits for other transactions that have locked
// any of them. Then the transaction sees the newest values of these keys, and they can't cause a
// conflict. After an error, roll the transaction back.
//
// The locks of a client that stalls for seconds expire, and others may then change the keys. So
// only a successful Commit proves that the values of locked keys have existed together.
//
// One call locks its keys in their sort order. A transaction that locks only in that order never
// gets ErrDeadlock: in a deadlock, another transaction gives way.
func (t *Txn) LockKeys(ctx context.Context, keys ...[]byte) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	t.keepLocks() // start the heartbeats now: the first keys may be locked long before the last
	return t.stores.explain(t.core.LockKeys(ctx, keys...))
}

// Commit makes the writes visible, all at once. After an error nothing is written, except after
// ErrUndetermined: then the transaction may be committed, on all keys or on none. Errors:
// txn.WriteConflictError, if another transaction has written a key since this one began; see Run.
// A Commit that fails rolls the transaction back, as Rollback does.
//
// A hot key needs Run or LockKeys. Commit doesn't wait for the locks that they take, so beside
// transactions that queue for a key, a Commit that has not locked that key may never succeed.
func (t *Txn) Commit(ctx context.Context) error {
	err := t.commit(ctx)
	conflict, isConflict := errors.AsType[*txn.WriteConflictError](err)
	if isConflict && conflict.Reason != txn.SelfRolledBack {
		return fmt.Errorf("%w; for a hot key, use Run or LockKeys", err)
	}
	return err
}

// commit is Commit without the advice, which a caller of Run has followed already.
func (t *Txn) commit(ctx context.Context) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	if t.pessimistic && !t.readUnlocked {
		if err := t.LockKeys(ctx, t.core.Keys()...); err != nil {
			t.rollBack(ctx)
			return err
		}
	}
	t.keepLocks()
	if _, err := t.core.Commit(ctx, t.Mode); err != nil {
		t.rollBack(ctx)
		return t.stores.explain(err)
	}
	t.finish()
	return nil
}

// Rollback ends the transaction without a change. After Commit it changes nothing.
//
// It waits for a moment until the transaction's locks are released, because they would be a
// conflict for the caller's next transaction.
func (t *Txn) Rollback() { t.rollBack(context.Background()) }

// rollBack is Rollback. If ctx ends first, a later call goes on waiting.
func (t *Txn) rollBack(ctx context.Context) {
	t.core.Rollback()
	if released := t.finish(); released != nil {
		t.rollingBack = released
	}
	if t.rollingBack == nil {
		return
	}
	select {
	case <-t.rollingBack:
	case <-time.After(rollbackWait):
	case <-ctx.Done():
		return
	}
	t.rollingBack = nil
}

// finish stops the heartbeats, and releases the locks that Commit or Rollback has left. It releases
// them in a goroutine, unless the client already has too many such goroutines. The returned channel
// is closed when the goroutine ends. It is nil if finish has started no goroutine.
func (t *Txn) finish() (released <-chan struct{}) {
	if t.stopBeats != nil {
		t.stopBeats()
	}
	if t.released || !t.core.Unfinished() {
		return nil
	}
	t.released = true
	release := func() {
		ctx, cancel := withDeadline(t.c.ctx)
		defer cancel()
		_ = t.core.Finish(ctx) // if this fails, the next client that meets the locks releases them
	}
	if !t.c.unfinished.TryAcquire(1) {
		release()
		return nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer t.c.unfinished.Release(1)
		release()
	}()
	return done
}

// keepLocks starts the heartbeats, which keep the transaction's locks from expiring. The first one
// is sent after HeartbeatInterval, so a short transaction sends none. Later calls do nothing.
func (t *Txn) keepLocks() {
	if t.stopBeats != nil {
		return
	}
	ctx, cancel := context.WithCancel(t.c.ctx)
	first := time.AfterFunc(percolator.HeartbeatInterval, func() { t.sendHeartbeats(ctx) })
	t.stopBeats = func() {
		first.Stop()
		cancel()
	}
}

// sendHeartbeats sends heartbeats until ctx ends, for at most maxAge.
func (t *Txn) sendHeartbeats(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxAge)
	defer cancel()
	for ctx.Err() == nil {
		_ = t.core.Heartbeat(ctx) // if the locks are gone, Commit will say so
		_ = t.c.sleep(ctx, percolator.HeartbeatInterval)
	}
}

// The transaction API. Package percolator implements the protocol. This file adds deadlines,
// retries, and the goroutines that send heartbeats and release locks.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// CommitMode specifies how a transaction may commit.
type CommitMode = percolator.Mode

// The commit modes. By default a transaction uses OnePhase and falls back to a slower mode if
// necessary.
const (
	OnePhase    = percolator.OnePhase    // one request, if the transaction has few keys, all in one region
	AsyncCommit = percolator.AsyncCommit // one round trip, if the transaction has few keys
	TwoPhase    = percolator.TwoPhase    // two round trips
)

// maxAge is how long a transaction keeps its locks if its client never ends it.
const maxAge = time.Hour

// rollbackWait limits how long Rollback or a failed Commit waits for a background rollback.
const rollbackWait = 250 * time.Millisecond

// Txn is a transaction: it reads from a single snapshot of all keys, and its writes become visible
// together or not at all. If two concurrent transactions write the same key, they conflict and one
// of them fails. Only one goroutine may use a Txn at a time.
type Txn struct {
	// Mode may be changed before Commit.
	Mode CommitMode

	c         *Client
	stores    mortalStores
	core      *percolator.Transaction
	snapshot  percolator.Snapshot // at the start timestamp, unless Run locked keys first
	gaps      gaps
	stopBeats func() // stops the heartbeats; nil until keepLocks or finish
	released  bool   // finish released the locks or is doing so in the background
	// rollingBack is closed when a background rollback completes. It is nil if there is none to
	// wait for.
	rollingBack <-chan struct{}

	inRun       bool // the transaction is an attempt by RunWith
	pessimistic bool // see RunOptions
}

// Begin starts a transaction. The caller must end it with Commit or Rollback.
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

// RunOptions specifies how RunWith deals with other transactions.
type RunOptions struct {
	// Pessimistic makes the transaction wait for others instead of conflicting with them, which
	// suits keys that many clients write. Get, BatchGet and GetCommitted call LockKeys first, like
	// SQL's SELECT FOR UPDATE, and Commit locks the keys that were only written. Scan and All take
	// no locks, so the keys in their ranges can still conflict. Locking reads don't form a
	// snapshot; see LockKeys.
	Pessimistic bool
	// Attempts is the maximum number of times RunWith calls its function. 0 means retry until the
	// context is done. If the last attempt hits a conflict, RunWith returns that conflict,
	// and wraps the function's error too if it returned one.
	Attempts int
}

// Run runs f in a transaction and commits it. If the transaction conflicts with another, Run
// retries with a new one until ctx is done. f may therefore run several times and should have no
// side effects outside the transaction. If f returns an error, the transaction is rolled back. f
// must return any errors from the transaction so that Run can retry.
//
// After a conflict, Run first locks the keys that the previous call to f wrote or locked, so that
// the transaction waits its turn instead of losing again. The snapshot is taken once these locks
// are held. Every call to f reads from a single snapshot, even if that attempt never commits. Only
// the keys that f itself locks are exempt: see LockKeys.
func (c *Client) Run(ctx context.Context, f func(*Txn) error) error {
	return c.RunWith(ctx, RunOptions{}, f)
}

// RunWith is like Run but takes options.
func (c *Client) RunWith(ctx context.Context, opts RunOptions, f func(*Txn) error) error {
	if opts.Attempts < 0 {
		return fmt.Errorf("run a transaction: %w: %d attempts", ErrRefused, opts.Attempts)
	}
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	var contended [][]byte // the keys the next attempt locks before calling f
	for attempt := 0; ; attempt++ {
		t, err := c.Begin(ctx)
		if err != nil {
			return err
		}
		t.inRun = true
		t.pessimistic = opts.Pessimistic
		err = t.run(ctx, contended, f)

		// Decide whether to retry. The old values of locked keys count towards the size, so an
		// oversized transaction may fit if it doesn't lock the contended keys.
		tooLarge := len(contended) > 0 && errors.Is(err, percolator.ErrTooLarge)
		mayRetry := IsConflict(err) || tooLarge
		if !mayRetry || attempt+1 == opts.Attempts {
			return err
		}

		// The next attempt locks its keys first, in sorted order, so they can't conflict and it
		// can't be a deadlock victim. Since it waits in the stores' queues, it needs backoff only
		// if locking didn't help: f may write different keys each time.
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

// run makes a single attempt for RunWith.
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
	err := f(t)
	if outdated := t.core.Outdated(); outdated != nil {
		if err == nil {
			return outdated
		}
		// This is still a conflict, because the outdated value may be why f has failed.
		return fmt.Errorf("%w; the function returned: %w", outdated, err)
	}
	if err != nil {
		return err
	}
	return t.commit(ctx)
}

// reader returns a view for one read: the transaction's own writes on top of its snapshot.
func (t *Txn) reader() *percolator.Transaction { return t.core.Over(t.snapshot) }

// IsConflict reports whether a transaction failed because of other transactions and may succeed if
// retried.
func IsConflict(err error) bool {
	if errors.Is(err, ErrUndetermined) { // a second attempt might commit the same writes twice
		return false
	}
	return errors.As(err, new(*txn.WriteConflictError)) || errors.As(err, new(*txn.TxnLockNotFoundError)) ||
		errors.Is(err, ErrDeadlock)
}

// StartTS returns the snapshot's timestamp. No other transaction has the same one. If Run locked
// keys before taking the snapshot, the transaction's locks carry an earlier timestamp.
func (t *Txn) StartTS() uint64 { return t.snapshot.TS }

// Get returns the value of key, and whether it has one. An empty value is a value.
func (t *Txn) Get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	values, err := t.batchGet(ctx, [][]byte{key})
	value, found = values[string(key)]
	return value, found, err
}

// BatchGet returns the values of keys, in the same order. The result is nil for a key with no
// value; an empty value is non-nil.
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
	if err := t.beginGet(ctx, keys); err != nil {
		return nil, err
	}
	values, err := t.reader().BatchGet(ctx, keys)
	return values, t.stores.explain(err)
}

// beginGet locks the keys that a pessimistic transaction is about to read. In any other
// transaction, it records the read.
func (t *Txn) beginGet(ctx context.Context, keys [][]byte) error {
	if t.pessimistic {
		return t.LockKeys(ctx, keys...)
	}
	t.core.RecordGet(keys)
	return nil
}

// GetCommitted returns the value of key in the snapshot, ignoring the transaction's own writes, and
// the timestamp at which that value was committed. The timestamp is 0 if the key has no value.
// Every committed Set changes the timestamp, even if it writes the same value, so the timestamp can
// serve as the version in a compare-and-swap that spans two transactions. For a key that the
// transaction has locked, GetCommitted returns the latest version instead.
func (t *Txn) GetCommitted(ctx context.Context, key []byte) (value []byte, commitTS uint64, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	if err := t.beginGet(ctx, [][]byte{key}); err != nil {
		return nil, 0, err
	}
	value, commitTS, err = t.reader().GetCommitted(ctx, key)
	return value, commitTS, t.stores.explain(err)
}

// Set sets key to value when the transaction commits. It fails if the transaction writes too much
// or has ended.
func (t *Txn) Set(key, value []byte) error {
	t.gaps.fill(key)
	return t.core.Set(key, value)
}

// Delete removes key when the transaction commits.
func (t *Txn) Delete(key []byte) error {
	if err := t.core.Delete(key); err != nil {
		return err
	}
	t.gaps.clear(key)
	return nil
}

// LockAtCommit makes keys that the transaction has only read conflict as if it had written them:
// Commit fails if another transaction has written or locked any of them since this one began. This
// prevents write skew on those keys. The call sends nothing and never blocks. It returns the same
// errors as Set.
//
// It doesn't stop others from inserting a key into a scanned range (a phantom). To prevent that,
// all transactions on the range must lock a single key that represents it.
//
// LockAtCommit has no effect on a key that is also passed to LockKeys. That key conflicts if it may
// have changed since the transaction read it.
func (t *Txn) LockAtCommit(keys ...[]byte) error { return t.core.LockAtCommit(keys...) }

// LockKeys locks keys until the transaction ends. It waits for other transactions that have locked
// any of them. The transaction then sees the latest values of these keys, and no other transaction
// can change them. After an error, roll the transaction back.
//
// Lock a key before reading it. If the transaction has already read a key, or scanned a range that
// contains it, and the key may have changed since the snapshot was taken, an update could be lost.
// LockKeys then returns txn.WriteConflictError, and Commit fails. Within Run, LockKeys succeeds
// instead, and the attempt fails when its function returns. That way the next attempt can lock all
// of the function's keys first, not just one more.
//
// This check errs on the safe side. A key counts as changed if another transaction has only locked
// it, and all keys count as changed once a call has waited about a second for a lock. All keys
// count as read once the transaction has read more than 1,000 different keys or ranges without
// a lock.
//
// If a client stalls for seconds, its locks expire and others may modify the keys. So only a
// successful Commit proves that the values of the locked keys existed at the same time.
//
// Each call locks its keys in sorted order. A transaction that locks keys only in that order never
// gets ErrDeadlock: in a deadlock, another transaction is the victim.
func (t *Txn) LockKeys(ctx context.Context, keys ...[]byte) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	for _, key := range keys { // a locked key may have a value that the snapshot lacks
		t.gaps.fill(key)
	}
	t.keepLocks() // start the heartbeats now: the first keys may be locked long before the last
	if err := t.core.LockKeys(ctx, keys...); err != nil || t.inRun {
		return t.stores.explain(err)
	}
	return t.stores.explain(t.core.Outdated())
}

// Commit makes the writes visible atomically. If it returns an error, nothing was written, unless
// the error is ErrUndetermined: in that case the transaction may have committed, on all keys or
// none. Commit returns txn.WriteConflictError if another transaction has written a key since this
// one began; see Run. A failed Commit rolls the transaction back, as Rollback does.
//
// A hot key needs Run or LockKeys. Commit doesn't wait for the locks they take, so while other
// transactions are queuing for a key, a Commit that hasn't locked that key may never succeed.
func (t *Txn) Commit(ctx context.Context) error {
	err := t.commit(ctx)
	conflict, isConflict := errors.AsType[*txn.WriteConflictError](err)
	isOutdatedRead := t.core.Outdated() != nil // the caller has used LockKeys, but too late
	if isConflict && conflict.Reason != txn.SelfRolledBack && !isOutdatedRead {
		return fmt.Errorf("%w; for a hot key, use Run or LockKeys", err)
	}
	return err
}

// commit is Commit without the advice, which Run's caller has already followed.
func (t *Txn) commit(ctx context.Context) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	if t.pessimistic {
		// A lock can't save a scanned key that has changed since the snapshot, so scanned keys
		// get none. After a conflict, the next attempt locks them first.
		unread := slices.DeleteFunc(t.core.Keys(), t.core.HasRead)
		if err := t.LockKeys(ctx, unread...); err != nil {
			t.rollBack(ctx)
			return err
		}
	}
	t.keepLocks()
	if _, err := t.core.Commit(ctx, t.Mode); err != nil {
		t.rollBack(ctx)
		return t.stores.explain(err)
	}

	// The client must not commit transactions faster than it can release their locks.
	if released, overLimit := t.finish(); overLimit {
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
	return nil
}

// Rollback ends the transaction without applying its writes. After Commit it changes nothing.
//
// It waits briefly for the transaction's locks to be released, because they would conflict with the
// caller's next transaction.
func (t *Txn) Rollback() { t.rollBack(context.Background()) }

// rollBack implements Rollback. If ctx is done first, a later call resumes the wait.
func (t *Txn) rollBack(ctx context.Context) {
	t.core.Rollback()
	if released, _ := t.finish(); released != nil {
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

// finish stops the heartbeats and releases the locks left by Commit or Rollback. It releases them
// in a goroutine. The returned channel is closed when the goroutine exits. It is nil if finish
// didn't start one. overLimit means that the client already had maxUnfinished such goroutines.
func (t *Txn) finish() (released <-chan struct{}, overLimit bool) {
	if t.stopBeats != nil {
		t.stopBeats()
	}
	t.stopBeats = func() {} // from now on, keepLocks does nothing
	if t.released || !t.core.Unfinished() {
		return nil, false
	}
	t.released = true
	awaited := t.c.closing.Load() == nil // Close doesn't wait for transactions that end after it began
	released, others := t.c.unfinished.start(func() { t.releaseLocks(awaited) })
	return released, others >= maxUnfinished
}

// releaseLocks runs for as long as it makes progress, since a transaction may have millions of
// locks. If it fails, the next client to encounter the locks releases them. If awaited is true,
// that progress also keeps Close waiting.
func (t *Txn) releaseLocks(awaited bool) {
	ctx, cancel := context.WithCancel(t.c.ctx)
	defer cancel()
	timeout := time.AfterFunc(DefaultTimeout, cancel)
	defer timeout.Stop()
	_ = t.core.Finish(withProgress(ctx, func() {
		timeout.Reset(DefaultTimeout)
		if closing := t.c.closing.Load(); closing != nil && awaited {
			closing.Reset(closeTimeout)
		}
	}))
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

// sendHeartbeats sends heartbeats until ctx is done, for at most maxAge.
func (t *Txn) sendHeartbeats(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxAge)
	defer cancel()
	for ctx.Err() == nil {
		_ = t.core.Heartbeat(ctx) // if the locks are gone, Commit will report it
		_ = t.c.sleep(ctx, percolator.HeartbeatInterval)
	}
}

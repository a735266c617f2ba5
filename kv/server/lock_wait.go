// Waiting for the locks of transactions. Package lockwait decides; this file has the goroutines and the clock.

package server

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/kv/txn/mvcc"
	"tinykv/proto/kvrpcpb"
)

const (
	// briefWait bounds how long a read or a prewrite waits for locks. A commit takes milliseconds, and tens of them in a busy store.
	// A lock that stays longer may belong to a dead client: the request's client has to ask the primary.
	briefWait = 100 * time.Millisecond
	// passableWait is the bound for a read whose client can pass the lock by asking the primary (txn.MinCommitTSPushed).
	passableWait = 20 * time.Millisecond
	// detectDelay is how long a request waits before its store checks for deadlocks with requests on other stores. Most waits are shorter.
	detectDelay = 50 * time.Millisecond
	// holderWait is how long a request for a pessimistic lock waits for the same transaction, as in TiKV. The client then checks
	// whether that transaction is alive, and sends the request again.
	holderWait = time.Second
	// queueWait bounds how long such a request keeps its place in a queue that moves.
	queueWait = 10 * time.Second
	// maxQueued bounds the requests that wait for pessimistic locks. If they filled a stream, the commit for which they wait would
	// be stuck behind them.
	maxQueued = streamRequests * 3 / 4
)

// errQueueFull refuses a request that has had no effect.
var errQueueFull = &region.BusyError{Reason: "too many requests wait for locks"}

// lockWaits holds the requests that wait for locks. Its methods may be called from any goroutine.
type lockWaits struct {
	brief, holder time.Duration // briefWait and holderWait, except in tests and with Options.NoBriefWaits
	queued        atomic.Int64  // see maxQueued

	mu    sync.Mutex // guards table
	table *lockwait.Table
}

// with calls f under the mutex.
func (w *lockWaits) with(f func(*lockwait.Table)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w.table)
}

// request returns a request for the table, the channel that wakes it, and the function to call at its end.
func (w *lockWaits) request(startTS uint64, tag []byte) (r *lockwait.Request, woken <-chan struct{}, leave func()) {
	wake := make(chan struct{}, 1)
	r = &lockwait.Request{StartTS: startTS, Tag: tag, Wake: func() {
		select {
		case wake <- struct{}{}:
		default:
		}
	}}
	return r, wake, func() { w.with(func(t *lockwait.Table) { t.Leave(r) }) }
}

// timeout returns how long a request with this wait_timeout may wait: the client gives milliseconds, 0 for the default, or a
// negative number for not at all.
func (w *lockWaits) timeout(millis int64) time.Duration {
	if millis == 0 {
		return w.holder
	}
	return time.Duration(min(max(millis, 0), queueWait.Milliseconds())) * time.Millisecond
}

// waitBriefly runs attempt, which is a read or a prewrite, and returns its error. If attempt returns a lock that is released soon,
// it runs again (doc/optimizations/brief-lock-waits.md). kind is "read" or "prewrite".
func (s *Server) waitBriefly(ctx context.Context, rc *kvrpcpb.Context, kind string, attempt func() (*txn.KeyIsLockedError, error)) error {
	locked, err := attempt()
	if locked == nil || s.lockWaits.brief == 0 {
		return err
	}
	r, woken, leave := s.lockWaits.request(0, nil)
	defer leave()
	timeout := s.lockWaits.brief
	if kind == "read" && !locked.Lock.AsyncCommit && locked.Lock.MinCommitTS > 0 {
		timeout = min(timeout, passableWait)
	}
	limit, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ; locked != nil && limit.Err() == nil && !reservationOf(ctx).held(); locked, err = attempt() {
		s.lockWaits.with(func(t *lockwait.Table) { t.Watch(r, locked.Key) })
		stays, readErr := s.stillLocked(limit, rc, locked)
		if readErr != nil { // such as on a follower, where no command wakes the request
			break
		}
		if !stays {
			continue
		}
		select {
		case <-woken:
			s.metrics.waited(kind, "released")
		case <-limit.Done():
			s.metrics.waited(kind, "timeout")
			return err
		}
	}
	return err
}

// stillLocked reports whether the leader has the lock now. Errors come from readSnapshot.
func (s *Server) stillLocked(ctx context.Context, rc *kvrpcpb.Context, locked *txn.KeyIsLockedError) (stays bool, err error) {
	err = s.readSnapshot(ctx, leaderOnly(rc), func(snap engine.Snapshot) error {
		reader := mvcc.NewReader(snap)
		defer reader.Close()
		lock, err := reader.Lock(mvcc.NewKey(locked.Key))
		stays = lock != nil && lock.StartTS == locked.Lock.StartTS
		return err
	})
	return stays, err
}

// lockKeys executes txn.LockKeys until it succeeds, fails for a reason other than a lock, or has waited long enough. Errors:
// txn.KeyIsLockedError, if the time is over; lockwait.DeadlockError; errQueueFull; any error from execute.
func (s *Server) lockKeys(ctx context.Context, req *kvrpcpb.PessimisticLockRequest, lock txn.LockRequest, keys [][]byte) ([]txn.LockedKey, error) {
	r, woken, leave := s.lockWaits.request(lock.StartTS, req.GetContext().GetResourceGroupTag())
	defer leave()
	begun, timeout := time.Now(), s.lockWaits.timeout(req.GetWaitTimeout())
	var waited time.Duration
	var slowHolder uint64 // the transaction that had the lock before the last wait, if that wait has timed out
	for counted := false; ; counted = true {
		var locked []txn.LockedKey
		var wait *lockwait.Wait
		// The time to live counts from the start of the transaction: without this, a lock might expire before it is granted.
		lock.TTL = max(req.GetLockTtl(), req.GetLockTtl()+uint64(waited.Milliseconds()))
		err := s.execute(ctx, req.GetContext(), lock.Access(), keys, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			var deadlock error
			if locked, batch, err = txn.LockKeys(snap, lock); waited < timeout {
				s.lockWaits.with(func(t *lockwait.Table) { wait, deadlock = t.Enqueue(r, lock.Keys, err) })
			}
			if err = cmp.Or(deadlock, err, checkLockedValues(locked)); err != nil || wait != nil {
				return nil, err
			}
			return batch, nil
		})
		if wait == nil || err != nil && wait.LockedBy == slowHolder {
			return locked, err
		}
		if !counted {
			defer s.lockWaits.queued.Add(-1)
			if s.lockWaits.queued.Add(1) > maxQueued {
				return nil, errQueueFull
			}
		}
		deadlock, stop := s.detectDeadlock(ctx, *wait, lock.First)
		outcome := "released"
		err, slowHolder = nil, 0
		select {
		case <-woken:
		case <-time.After(min(s.lockWaits.holder, timeout-waited)):
			outcome, slowHolder = "timeout", wait.LockedBy
		case err = <-deadlock:
			outcome = "deadlock"
		case <-ctx.Done():
			outcome, err = "timeout", context.Cause(ctx)
		}
		stop()
		s.metrics.waited("lock", outcome)
		if waited = time.Since(begun); err != nil {
			return nil, err
		}
	}
}

// detectDeadlock finds out whether a request is in a deadlock with requests on other stores, until stop is called. If so, the channel gets
// the DeadlockError. No transaction waits for one that asks for its first lock, so that request needs no check.
func (s *Server) detectDeadlock(ctx context.Context, wait lockwait.Wait, firstLock bool) (deadlock <-chan error, stop func()) {
	if s.deadlock == nil || firstLock {
		return nil, func() {}
	}
	found := make(chan error, 1)
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(detectDelay, func() {
		if err := s.deadlock(ctx, wait); errors.As(err, new(*lockwait.DeadlockError)) {
			found <- err
		}
	})
	return found, func() { timer.Stop(); cancel() }
}

// GetLockWaitInfo returns the requests that wait for pessimistic locks in this store.
func (s *Server) GetLockWaitInfo(context.Context, *kvrpcpb.GetLockWaitInfoRequest) (*kvrpcpb.GetLockWaitInfoResponse, error) {
	var waits []lockwait.Wait
	s.lockWaits.with(func(t *lockwait.Table) { waits = t.Waits() })
	return &kvrpcpb.GetLockWaitInfoResponse{Entries: waitsToWire(waits)}, nil
}

// Waiting for the locks of transactions. Package lockwait decides; this file has the goroutines and the clock.

package server

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/kv/txn/mvcc"
)

// detectDelay is how long a request waits before its store checks for deadlocks with requests on other stores. Most waits are shorter.
const detectDelay = 50 * time.Millisecond

// maxLockWait bounds how long a request waits in the store. The client then looks at the lock, whose transaction may be dead,
// and sends the request again.
const maxLockWait = time.Second

// lockWaits holds the requests that wait for locks. Its methods may be called from any goroutine.
type lockWaits struct {
	limit time.Duration // maxLockWait, except in tests

	mu     sync.Mutex // guards all below
	queue  *lockwait.Queue
	lastID uint64
	woken  map[uint64]chan struct{} // closed when the request may try again
}

func newLockWaits() *lockWaits {
	return &lockWaits{limit: maxLockWait, queue: lockwait.New(), woken: map[uint64]chan struct{}{}}
}

// lockWait is a request that waits for a key.
type lockWait struct {
	lockwait.Wait
	lockedBy uint64
	woken    <-chan struct{}
}

// add lets the transaction startTS wait for a locked key. The caller has latched the key, so the lock can't be released before
// the wait is registered.
// Error: lockwait.DeadlockError.
func (w *lockWaits) add(startTS uint64, locked *txn.KeyIsLockedError) (*lockWait, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastID++
	wait := lockwait.Wait{ID: w.lastID, StartTS: startTS, Key: mvcc.NewKey(locked.Key)}
	if err := w.queue.Add(wait, locked.Lock.StartTS); err != nil {
		return nil, err
	}
	woken := make(chan struct{})
	w.woken[wait.ID] = woken
	return &lockWait{Wait: wait, lockedBy: locked.Lock.StartTS, woken: woken}, nil
}

// written tells the waiting requests which locks a batch of the transaction startTS has set or removed.
func (w *lockWaits) written(batch *engine.Batch, startTS uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queue.Len() == 0 {
		return
	}
	for op := range batch.Ops() {
		switch {
		case op.CF != engine.Lock:
		case op.Kind == engine.OpPut:
			w.queue.Locked(op.Key, startTS)
		case op.Kind == engine.OpDelete:
			w.release(op.Key)
		}
	}
}

// release wakes the next request that waits for a key. Needs mu.
func (w *lockWaits) release(key []byte) {
	if id, ok := w.queue.Released(key); ok {
		close(w.woken[id])
		delete(w.woken, id)
	}
}

// leave ends a wait, whether or not the request was woken. If it was woken, and the key is still free, leave wakes the next request.
func (w *lockWaits) leave(wait *lockWait, free bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, waits := w.woken[wait.ID]; waits {
		w.queue.Remove(wait.ID)
		delete(w.woken, wait.ID)
	} else if free {
		w.release(wait.Key)
	}
}

// timeout returns how long a request with this wait_timeout may wait: the client gives milliseconds, 0 for the default, or a
// negative number for not at all.
func (w *lockWaits) timeout(millis int64) time.Duration {
	switch {
	case millis < 0:
		return 0
	case millis == 0 || millis > w.limit.Milliseconds():
		return w.limit
	}
	return time.Duration(millis) * time.Millisecond
}

// lockKeys runs attempt until it locks its keys, fails for a reason other than a lock, or times out. attempt is a
// command that calls onLocked, while it has latched the keys, with the lock that it meets. Errors: txn.KeyIsLockedError, if the
// time is over; lockwait.DeadlockError; those of attempt.
func (s *Server) lockKeys(ctx context.Context, startTS uint64, timeout time.Duration,
	attempt func(onLocked func(*txn.KeyIsLockedError) error) error) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	var last *lockWait // the wait that was woken before this attempt
	for {
		var next *lockWait
		err := attempt(func(locked *txn.KeyIsLockedError) (err error) {
			if timeout > 0 {
				next, err = s.lockWaits.add(startTS, locked)
			}
			return err
		})
		var locked *txn.KeyIsLockedError
		isLocked := errors.As(err, &locked)
		if last != nil {
			s.lockWaits.leave(last, err != nil && !(isLocked && bytes.Equal(mvcc.NewKey(locked.Key), last.Key)))
		}
		if next == nil || !isLocked {
			return err
		}
		deadlock, stop := s.detectDeadlock(ctx, next)
		select {
		case <-next.woken:
			last = next
		case err = <-deadlock:
		case <-timer.C:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		stop()
		if last != next {
			s.lockWaits.leave(next, true)
			return err
		}
	}
}

// detectDeadlock finds out whether a request is in a deadlock with requests on other stores, until stop is called. If so, the channel gets
// the DeadlockError.
func (s *Server) detectDeadlock(ctx context.Context, wait *lockWait) (deadlock <-chan error, stop func()) {
	if s.deadlock == nil {
		return nil, func() {}
	}
	found := make(chan error, 1)
	ctx, stop = context.WithCancel(ctx)
	time.AfterFunc(detectDelay, func() {
		err := s.deadlock(ctx, wait.Wait, wait.lockedBy)
		if errors.As(err, new(*lockwait.DeadlockError)) {
			found <- err
		}
	})
	return found, stop
}

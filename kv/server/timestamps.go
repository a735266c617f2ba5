// When the store asks the scheduler for a timestamp. txn.Timestamps decides whether it needs one.

package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"tinykv/kv/txn"
)

// schedulerTimeout is how long a fast commit waits for the scheduler before it uses two phases.
const schedulerTimeout = 250 * time.Millisecond

var errSchedulerIsSlow = errors.New("the scheduler did not respond in time")

// schedulerLink gets timestamps from the scheduler. It is safe for concurrent use.
type schedulerLink struct {
	timestamp func(context.Context) (uint64, error) // see Options
	expected  func() uint64                         // see Options; may be nil

	slow    atomic.Bool // the last request with schedulerTimeout has failed
	probing atomic.Bool // a request in the background is checking whether the scheduler is still slow
}

// allocator returns the functions with which one request gets timestamps.
func (l *schedulerLink) allocator(ctx context.Context) txn.Allocator {
	return txn.Allocator{
		Allocate:    func() (uint64, error) { return l.timestamp(ctx) },
		TryAllocate: l.tryAllocate,
	}
}

// tryAllocate gets a timestamp for a request that holds latches, and so must not wait long. The
// request can do without the timestamp. After a failure, later calls fail at once, and ask the
// scheduler only in the background. When the scheduler has answered, calls wait for it again.
func (l *schedulerLink) tryAllocate() (uint64, error) {
	if !l.slow.Load() {
		return l.allocateInTime()
	}
	if l.probing.CompareAndSwap(false, true) {
		go func() {
			defer l.probing.Store(false)
			_, _ = l.allocateInTime() // only its effect on l.slow matters
		}()
	}
	return 0, errSchedulerIsSlow
}

// allocateInTime waits at most schedulerTimeout for a timestamp, and records in l.slow whether it
// has failed.
func (l *schedulerLink) allocateInTime() (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), schedulerTimeout)
	defer cancel()
	ts, err := l.timestamp(ctx)
	l.slow.Store(err != nil)
	return ts, err
}

// admit records the timestamps of a command, so that later fast commits get higher timestamps. It
// refuses a command whose timestamps are far in the future. Errors: errRawOnly, and the errors of
// txn.Timestamps.Admit.
func (s *Server) admit(ctx context.Context, access txn.Access) error {
	if s.rawOnly {
		return errRawOnly
	}
	var expected uint64
	if s.scheduler.expected != nil {
		expected = s.scheduler.expected()
	}
	return s.timestamps.Admit(access, expected, s.scheduler.allocator(ctx).Allocate)
}

// checkAllocated returns txn.ErrBadTimestamp if the scheduler has not reached ts.
func (s *Server) checkAllocated(ctx context.Context, ts uint64) error {
	return s.timestamps.CheckAllocated(ts, s.scheduler.allocator(ctx).Allocate)
}

// awaitScheduler returns when the scheduler's next timestamp is at least ts, the timestamp of a
// fast commit. That is certain after wait: see txn.Timestamps.CommitWait. The wait is so short
// that it ignores the end of ctx.
func (s *Server) awaitScheduler(ctx context.Context, ts uint64, wait time.Duration) {
	if wait == 0 {
		return
	}
	waiting, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait)
	defer cancel()

	// Unless a client has read the future, the scheduler is there already. To ask it takes less
	// time than the wait, and its answer also serves the other commits of the moment.
	if s.checkAllocated(waiting, ts-1) != nil {
		<-waiting.Done()
	}
}

// Loop: decides when to run.

package watch

import (
	"context"
	"slices"
	"time"
)

// Quiet is how long there must be no changes before a run starts. It is longer than an editor takes
// to write and rename a file, and long enough for Files to scan once more.
const Quiet = interval + 50*time.Millisecond

// Loop calls run immediately, and again whenever files change. The channel delivers the names of
// those files. Once no new name has arrived for the Quiet period, Loop cancels the context of any
// call in progress and makes the next call with the sorted names. It returns when ctx is cancelled
// or the channel is closed, but only after the last call has returned.
func Loop(ctx context.Context, changes <-chan string, run func(ctx context.Context, changed []string)) {
	r := runner{run: run}
	defer r.stop()
	r.start(ctx, nil)
	var pending []string // the files that have changed since the last call started
	quiet := time.NewTimer(Quiet)
	quiet.Stop() // the first change starts the timer
	for {
		select {
		case <-ctx.Done():
			return
		case name, ok := <-changes:
			if !ok {
				r.wait()
				return
			}
			if !slices.Contains(pending, name) {
				pending = append(pending, name)
			}
			quiet.Reset(Quiet)
		case <-quiet.C:
			slices.Sort(pending)
			r.stop()
			r.start(ctx, pending)
			pending = nil
		}
	}
}

// runner is the call in progress, if any.
type runner struct {
	run    func(context.Context, []string)
	cancel context.CancelFunc
	done   chan struct{}
}

func (r *runner) start(ctx context.Context, changed []string) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	r.cancel, r.done = cancel, done
	go func() {
		defer close(done)
		r.run(ctx, changed)
	}()
}

// stop cancels the call and waits for it to return.
func (r *runner) stop() {
	r.cancel()
	r.wait()
}

// wait waits for the call to return and then releases its context.
func (r *runner) wait() {
	<-r.done
	r.cancel()
}

// Background work that Close waits for.

package client

import (
	"context"
	"maps"
	"sync"
)

// background is a set of running goroutines. The zero value is ready for use.
type background struct {
	mu      sync.Mutex
	running map[chan struct{}]bool // each channel is closed when its goroutine exits
}

// start runs f in a goroutine. It returns a channel that is closed when f has returned, and the
// number of goroutines that were already running.
func (b *background) start(f func()) (exited <-chan struct{}, others int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running == nil {
		b.running = map[chan struct{}]bool{}
	}
	done := make(chan struct{})
	others = len(b.running)
	b.running[done] = true
	go func() {
		defer close(done)
		f()
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.running, done)
	}()
	return done, others
}

// wait waits for the goroutines that are running now, but not for later ones.
func (b *background) wait() {
	b.mu.Lock()
	running := maps.Clone(b.running)
	b.mu.Unlock()
	for done := range running {
		<-done
	}
}

// progressKey is the context key for withProgress.
type progressKey struct{}

// withProgress returns a context in which a transactional command on many keys calls f after each
// successful request. The context carries f through package percolator, as in net/http/httptrace.
func withProgress(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, progressKey{}, f)
}

// reportProgress calls the function passed to withProgress, if there is one.
func reportProgress(ctx context.Context) {
	if f, found := ctx.Value(progressKey{}).(func()); found {
		f()
	}
}

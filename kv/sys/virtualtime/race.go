//go:build race

package virtualtime

import (
	"runtime"
	"sync"
)

var (
	mu      sync.Mutex
	running int // tests in virtual time
	threads int // GOMAXPROCS before the first of them
)

// protectDetector limits the process to one thread, until all callers have called done.
func protectDetector() (done func()) {
	mu.Lock()
	defer mu.Unlock()
	running++
	if running == 1 {
		threads = runtime.GOMAXPROCS(1)
	}
	return func() {
		mu.Lock()
		defer mu.Unlock()
		running--
		if running == 0 {
			runtime.GOMAXPROCS(threads)
		}
	}
}

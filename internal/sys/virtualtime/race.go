//go:build race

package virtualtime

import (
	"runtime"
	"sync"
)

var (
	mu      sync.Mutex
	running int // the number of tests now running in virtual time
	threads int // GOMAXPROCS before the first of these tests began
)

// protectDetector limits the process to one thread until all callers have called done. With more
// threads, synctest's timers can crash the race detector (see the package comment).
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

// Lets a test hold one request until all others have gone as far as they can. A fixed delay would
// be too short on a busy machine, and a bug would then be noticed in some runs but not in others.

package stage1b_test

import (
	"regexp"
	"runtime"
	"sync"
	"time"
)

// The header of a goroutine in a stack dump, and that of one which is waiting for another.
var (
	anyGoroutine     = regexp.MustCompile(`(?m)^goroutine \d+ .*\[`)
	blockedGoroutine = regexp.MustCompile(`(?m)^goroutine \d+ .*\[(chan |select|sync\.|IO wait|sleep)`)
)

// oneWatcher lets one goroutine at a time watch the others. Two would keep seeing each other run.
var oneWatcher sync.Mutex

// waitUntilAllBlocked returns when no other goroutine can run. It gives up after a while, because
// the code under test may wait in a busy loop.
func waitUntilAllBlocked() {
	oneWatcher.Lock()
	defer oneWatcher.Unlock()
	const attempts = 300
	dump := make([]byte, 1<<20)
	for range attempts {
		time.Sleep(time.Millisecond)
		stacks := dump[:runtime.Stack(dump, true)]
		others := len(anyGoroutine.FindAll(stacks, -1)) - 1
		if len(blockedGoroutine.FindAll(stacks, -1)) == others {
			return
		}
	}
}

// steadyClock: a tso.Clock with real time and a lock.

package server

import (
	"sync"
	"time"

	"tinykv/scheduler/tso"
)

// steadyClock follows the wall clock but never goes backwards. It is safe for concurrent use.
type steadyClock struct {
	wall    func() time.Time
	started time.Time // the origin of the monotonic times passed to tso.Clock

	mu    sync.Mutex
	clock tso.Clock
}

func newSteadyClock(wall func() time.Time) *steadyClock {
	return &steadyClock{wall: wall, started: time.Now()}
}

func (c *steadyClock) now() time.Time {
	now, _ := c.read()
	return now
}

// read returns the time and how far ahead of the wall clock it is.
func (c *steadyClock) read() (now time.Time, lead time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall := c.wall()
	elapsed := time.Since(c.started)
	now = time.UnixMilli(c.clock.Now(wall.UnixMilli(), elapsed.Milliseconds()))
	return now, now.Sub(wall.Truncate(time.Millisecond))
}

// advance moves the clock forward to a time given in milliseconds since 1970.
func (c *steadyClock) advance(to int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock.Advance(to, time.Since(c.started).Milliseconds())
}

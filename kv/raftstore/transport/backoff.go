// Backoff between attempts to reach a store.

package transport

import (
	"math/rand/v2"
	"time"
)

// backoff doubles the delay after each failure, from min up to max. Each actual delay is chosen at
// random between half that value and the full value, so that stores that lost the same peer at the
// same time don't all reconnect together.
type backoff struct {
	min, max time.Duration
	current  time.Duration // the latest delay before jitter; 0 means no failure yet
	rand     *rand.Rand
}

// next records a failure and returns the delay before the next attempt.
func (b *backoff) next() time.Duration {
	b.current = min(max(2*b.current, b.min), b.max)
	half := b.current / 2
	return half + time.Duration(b.rand.Int64N(int64(half)+1))
}

// interval returns the delay after the latest failure, without jitter, or min if nothing has
// failed.
func (b *backoff) interval() time.Duration { return max(b.current, b.min) }

// reset forgets all failures.
func (b *backoff) reset() { b.current = 0 }

// Backoff between attempts to reach a store.

package transport

import (
	"math/rand/v2"
	"time"
)

// backoff doubles the delay with each failure, from min to max. Each delay is drawn at random
// between half of that value and all of it, so that stores that lost the same peer at the same time
// don't reconnect at the same time.
type backoff struct {
	min, max time.Duration
	current  time.Duration // the latest delay before the random draw; 0: no failure yet
	rand     *rand.Rand
}

// next counts a failure and returns the delay before the next attempt.
func (b *backoff) next() time.Duration {
	b.current = min(max(2*b.current, b.min), b.max)
	half := b.current / 2
	return half + time.Duration(b.rand.Int64N(int64(half)+1))
}

// interval returns the delay after the latest failure without jitter, or min if there was none.
func (b *backoff) interval() time.Duration { return max(b.current, b.min) }

// reset forgets all failures.
func (b *backoff) reset() { b.current = 0 }

// Backoff between the attempts of a call. This file only computes the delays, from a seed.
// Client.wait does the sleeping.

package client

import (
	"math/rand/v2"
	"time"
)

// retryReason says why a request must be retried. Each reason has its own range of delays in
// backoffRanges. For example, the client waits longer for a busy store than for an outdated region.
//
// A multi-key call sends several requests concurrently. If they fail for different reasons, the
// highest retryReason determines the delay. The highest of all is busy, so an overloaded store
// always gets the long delay.
type retryReason uint8

const (
	staleRegion retryReason = iota // the cached region was out of date and has been updated or dropped
	noLeader                       // an election, or a command that lost its leader
	unreachable                    // no response
	locked                         // another transaction has locked a key
	busy                           // the store is overloaded
	numReasons
)

// maxDoublings keeps a delay from overflowing.
const maxDoublings = 20

// backoffRange holds the initial and maximum delay for a reason.
type backoffRange struct{ min, max time.Duration }

var backoffRanges = [numReasons]backoffRange{
	staleRegion: {2 * time.Millisecond, 500 * time.Millisecond},
	// An election takes a second or two, and the next attempt should come soon after it ends.
	noLeader: {10 * time.Millisecond, 200 * time.Millisecond},
	busy:     {100 * time.Millisecond, 3 * time.Second},
	// An unresponsive store is usually a failed leader, which the other stores keep pointing to
	// until they elect a new one. So the maximum delay is the same as for an election.
	unreachable: {20 * time.Millisecond, 200 * time.Millisecond},
	// A commit takes a few milliseconds; a dead client's locks live for seconds.
	locked: {2 * time.Millisecond, 500 * time.Millisecond},
}

// backoff counts the attempts of one call. The full delay doubles with each retry. The actual delay
// is a random value between half the full delay and the full delay, so that clients that failed
// together don't retry together.
type backoff struct {
	source   rand.PCG
	attempts [numReasons]int // the retries so far, by reason
}

func newBackoff(seed uint64) *backoff { return &backoff{source: *rand.NewPCG(seed, 0)} }

// reset returns the delay for every reason to its minimum.
func (b *backoff) reset() { b.attempts = [numReasons]int{} }

// next returns the delay before the next attempt, which is at least the store's hint.
func (b *backoff) next(reason retryReason, hint time.Duration) time.Duration {
	r := backoffRanges[reason]
	doublings := min(b.attempts[reason], maxDoublings)
	full := min(r.min<<doublings, r.max)
	b.attempts[reason]++

	half := full / 2
	jitter := rand.New(&b.source).Int64N(int64(half) + 1)
	return max(hint, half+time.Duration(jitter))
}

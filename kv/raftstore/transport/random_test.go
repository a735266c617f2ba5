// The scenario for TestEveryMessageIsCountedOnce in virtual_time_test.go.

package transport

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runRandomTraffic sends messages between two stores with random cuts, restarts and slow receivers,
// in virtual time.
func runRandomTraffic(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	cluster := newTestCluster(t, new(Memory))
	o := cluster.options(1)
	o.QueueMessages = 50
	one, two := cluster.startWith(o), cluster.start(2)
	unblock := func() {}

	// Messages are numbered from 1. The variable given is the number of the latest message passed
	// to Send, and last is the number of the latest one received.
	var given, last uint64

	// check verifies that the messages arrived in order and without duplicates, then empties the
	// inbox.
	check := func() {
		two.inbox.mu.Lock()
		defer two.inbox.mu.Unlock()
		for _, n := range numbers(two.messages) {
			require.Greater(t, n, last)
			last = n
		}
		two.messages = nil
	}
	for range 500 {
		switch rng.IntN(12) {
		case 0:
			one.Cut(2)
		case 1:
			one.Heal(2)
		case 2:
			two.Cut(1)
		case 3:
			two.Heal(1)
		case 4: // the receiver becomes slow
			unblock()
			unblock = two.block()
		case 5:
			unblock()
		case 6: // the receiver restarts
			check()
			unblock()
			two.close()
			two = cluster.start(2)
		default:
			for range rng.IntN(30) {
				given++
				one.sendOne(2, given)
			}
		}
		if rng.IntN(3) == 0 {
			time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
		}
	}

	// Clear all faults. The next message must arrive.
	unblock()
	one.Heal(2)
	two.Heal(1)
	time.Sleep(time.Second)
	synctest.Wait()
	check()
	given++
	one.sendOne(2, given)
	synctest.Wait()
	check()
	assert.Equal(t, given, last, "the last message after all faults have ended")

	// Each message is counted exactly once (invariant T5 in doc.go).
	s := one.Stats()
	d := s.Dropped
	assert.Equal(t, given, s.Sent.Messages+d.Full+d.Unreachable+d.Cut+s.WaitingMessages, "%+v", s)
	one.close()
	two.close()
}

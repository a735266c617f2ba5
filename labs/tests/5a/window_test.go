// The window: the limit on in-flight (not yet acknowledged) appends to a follower. A leader that
// never has more than one append in flight passes these tests too.

package stage5a_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// entryOverhead is the number of bytes each entry counts toward the limits, in addition to its
// data.
const entryOverhead = 16

// A window has two limits. A test sets one of them to one of these constants, which it never
// reaches, so that only the other limit matters.
const (
	manyAppends = 256
	manyBytes   = 1 << 20
)

// driveWindow runs a leader whose window holds at most maxCount appends and maxBytes bytes. It
// proposes entries of 100 to 300 bytes while node 2 acknowledges some of them: whole appends, parts
// of appends, and entries it has already acknowledged. The in-flight appends must stay within the
// limits. driveWindow returns the number of steps that left an entry unsent even though the window
// had room.
func driveWindow(t *testing.T, maxCount int, maxBytes uint64) (waits int) {
	t.Helper()
	c, leader := elected(t, window, raft.Config{
		MaxInflightMessages: maxCount,
		MaxInflightBytes:    maxBytes,
		MaxMessageBytes:     300,
	})

	// flying is the test's own list of unacknowledged appends to node 2.
	var flying []raft.Message
	lastIndexOf := func(m raft.Message) uint64 { return m.Index + uint64(len(m.Entries)) }
	bytesInFlight := func() (sum uint64) {
		for _, m := range flying {
			for _, e := range m.Entries {
				sum += uint64(len(e.Data)) + entryOverhead
			}
		}
		return sum
	}
	hasRoom := func() bool { return len(flying) < maxCount && bytesInFlight() < maxBytes }

	rnd := rand.New(rand.NewPCG(1, 2))
	acked, sent := leader.LastIndex(), leader.LastIndex()
	for step := range 300 {
		// Acknowledgements become less frequent, so the window grows after it is already in use.
		proposes := rnd.IntN(2+step/20) > 0
		if proposes {
			entryBytes := 100 * (1 + rnd.IntN(3))
			leader.MustPropose(strings.Repeat("x", entryBytes-entryOverhead))
		} else {
			acked += rnd.Uint64N(sent - acked + 1)
			leader.MustStep(ack(2, leader.Term(), acked))
			flying = slices.DeleteFunc(flying, func(m raft.Message) bool { return lastIndexOf(m) <= acked })
		}

		for _, m := range find(leader.Drain(), raft.MsgApp, 2) {
			if len(m.Entries) > 0 {
				c.Check(hasRoom(),
					fmt.Sprintf("no append while %d appends or %d bytes are in flight", maxCount, maxBytes),
					"one more after %d appends totalling %d bytes", len(flying), bytesInFlight())
				flying = append(flying, m)
				sent = lastIndexOf(m)
			}
		}

		counted := leader.ProgressOf(2).Inflight
		c.Check(counted == len(flying), fmt.Sprintf("inflights.count for node 2 is %d", len(flying)), "%d", counted)
		if sent < leader.LastIndex() && hasRoom() {
			c.Check(len(flying) > 0, "an append for node 2: none is in flight", "no append")
			waits++
		}
	}
	return waits
}

func TestWindowLimitsAppends(t *testing.T) {
	for _, limit := range []int{1, 3, 11} {
		driveWindow(t, limit, manyBytes)
	}
}

func TestWindowLimitsBytes(t *testing.T) { driveWindow(t, manyAppends, 1500) }

func TestEntryLargerThanWindowIsSent(t *testing.T) { driveWindow(t, manyAppends, 1) }

// A solution that allocates space for maxCount appends panics here.
func TestWindowGrowsOnDemand(t *testing.T) { driveWindow(t, math.MaxInt, manyBytes) }

// All appends in a full window are lost, so no acknowledgement can free the window. A heartbeat
// response must do so instead.
func TestLostWindowIsSentAgain(t *testing.T) {
	c, leader := elected(t, recovers, raft.Config{MaxInflightMessages: 3})
	c.Isolate(2, 3)
	for range 6 {
		leader.MustPropose("a")
		c.Run()
	}
	before := leader.ProgressOf(2).Inflight
	leader.MustStep(raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: leader.Term()})
	after := leader.ProgressOf(2).Inflight
	c.Check(after == before-1, "the response frees one slot in the full window",
		"%d of %d are in flight", after, before)
	c.Heal()
	c.Tick(3)
	c.Check(len(c.Node(3).Payloads()) == 6, "node 3 applies all 6 commands", "%q", c.Node(3).Payloads())
}

func TestPipelineUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{Seeds: 10, Rules: map[string]string{"": safety.Headline()},
		Options: rafttest.Options{Extra: 1, Config: raft.Config{MaxInflightMessages: 6, MaxInflightBytes: 400}}})
}

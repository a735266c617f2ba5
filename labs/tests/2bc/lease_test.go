// Published leases: when they start, when they expire, and when they are revoked.
//
// A round is one heartbeat broadcast. A response is a promise: once a quorum has responded, no
// other leader can be elected until leaseTicks (8) ticks after the round started. The leader
// publishes the end of that period in its view, the state it exposes to readers outside the store's
// loop. The LeaseUntil field is a time on the leader's own clock, and 0 means no lease.

package stage2bc_test

import (
	"fmt"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

const tick = storetest.TickInterval

func TestLeaderPublishesALease(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseRead, Regions: 2, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(2)
	for range 30 {
		c.Tick(1)
		for id := uint64(1); id <= 2; id++ {
			v := leader.View(id)
			c.Check(hasLease(leader, id),
				fmt.Sprintf("store 1 has a lease for region %d, because a quorum follows it", id),
				"%s at %v", formatLease(v.LeaseUntil), leader.Clock())
			for _, s := range c.Stores[1:] {
				c.Check(s.View(id).LeaseUntil == 0, fmt.Sprintf("store %d has no lease, because it isn't "+
					"the leader", s.ID),
					"%s", formatLease(s.View(id).LeaseUntil))
			}
		}
	}
}

func TestNoLeaseWithReadIndexMode(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseEnds})
	leader := c.Elect(1)
	c.Tick(5)
	c.Check(leader.View().LeaseUntil == 0, "store 1 has no lease, because ReadMode is ReadQuorum",
		"%s", formatLease(leader.View().LeaseUntil))
}

func TestReadsWithinALeaseSendNothing(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseRead, Config: withLeases})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	c.Tick(3)
	sent := len(c.Sent)
	var reads []*storetest.Request
	for range 10 {
		reads = append(reads, leader.Read("a"))
		c.Run()
	}
	c.Check(len(c.Sent) == sent, "the reads send no messages, because the leader has a lease",
		"%d messages", len(c.Sent)-sent)
	for _, r := range reads {
		checkValue(c, r, "1")
	}
}

// Store 1 is isolated. Its quorum's promise expires 8 ticks after the last round began.
func TestLeaseEndsWithQuorumPromise(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseEnds, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(3)
	mustHaveLease(c, leader)
	latestEnd := leader.Clock() + leaseTicks*tick
	c.Isolate(leader)
	c.Logf("store 1's last round began no later than %v; a lease lasts %d ticks of %v",
		leader.Clock(), leaseTicks, tick)
	for range 30 {
		v := leader.View()
		c.Check(v.LeaseUntil <= latestEnd, fmt.Sprintf("the lease ends by %v", latestEnd),
			"%s", formatLease(v.LeaseUntil))
		c.Tick(1, leader)
	}
	c.Check(leader.View().LeaseUntil == 0, "store 1 has no lease, because it hasn't heard from a quorum for 30 ticks",
		"%s", formatLease(leader.View().LeaseUntil))
}

// The leader's loop stalls for a while and then processes the missed ticks late. The lease must be
// computed from when the ticks were due, not from when they are processed. Most of the pauses end
// between two ticks.
func TestLateTicksDoNotExtendLease(t *testing.T) {
	for _, late := range []time.Duration{
		tick + tick/10, 2*tick + tick/2, 5*tick + 9*tick/10, 7 * tick, 9*tick + tick/2,
	} {
		c := storetest.New(t, storetest.Options{Rule: leaseEnds, Config: withLeases})
		leader := c.Elect(1)
		c.Tick(3)
		mustHaveLease(c, leader)
		latestEnd := leader.Clock() + leaseTicks*tick
		c.Isolate(leader)
		c.Logf("store 1's last round began no later than %v; a lease lasts %d ticks of %v",
			leader.Clock(), leaseTicks, tick)
		leader.Pause(late)
		for range 8 {
			c.Run()
			v := leader.View()
			c.Check(v.LeaseUntil <= latestEnd, fmt.Sprintf("the lease ends by %v", latestEnd),
				"%s", formatLease(v.LeaseUntil))
			leader.Pause(tick/2 + tick/10)
		}
	}
}

// A lease is measured from the start of the round, no matter how late the responses arrive.
func TestLateResponsesDoNotExtendLease(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseEnds, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(3)
	mustHaveLease(c, leader)
	holdResponses(c)
	c.Tick(1)
	latestEnd := leader.Clock() + leaseTicks*tick
	c.Logf("a round begins at %v", leader.Clock())
	c.Isolate(leader)
	c.Tick(5, leader)
	c.DeliverHeld()
	c.Run()
	v := leader.View()
	c.Check(v.LeaseUntil <= latestEnd, fmt.Sprintf("the lease ends by %v", latestEnd),
		"%s", formatLease(v.LeaseUntil))
}

// After a pause of 25.5 ticks, an isolated follower must process the missed ticks in all its
// regions. The pause is longer than any election timeout, so the follower campaigns in every
// region.
func TestAllDueTicksAreProcessed(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: explain.NoRule, Regions: 3, Config: withLeases})
	c.Elect(1)
	c.Tick(2)
	s := c.Store(2)
	c.Isolate(s)
	s.Pause(25*tick + tick/2)
	before := len(c.Sent)
	c.Run()
	campaigns := map[uint64]bool{}
	for _, m := range c.Sent[before:] {
		if m.Raft.Type == raft.MsgPreVote {
			campaigns[m.RegionID] = true
		}
	}
	c.Check(len(campaigns) == 3, "store 2 campaigns in all 3 regions after 25 ticks without a leader",
		"it campaigns in %d", len(campaigns))
	next := s.Core.NextTick()
	want := s.Clock().Truncate(tick) + tick // the next multiple of tick
	c.Check(next == want, fmt.Sprintf("at %v, NextTick returns %v", s.Clock(), want), "%v", next)
}

// A process that was suspended for a day is almost a million ticks behind, so a store processes
// only the most recent missed ticks. The test begins with a short pause of 1000 ticks, so a store
// that processes every tick fails there instead of hanging on the long pause. A loop that merely
// skips a day's ticks is fast enough.
func TestOldTicksAreSkipped(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: leaseEnds, Config: withLeases})
	s := c.Elect(1)
	c.Tick(3)
	c.Isolate(s)
	before := len(c.Sent)
	s.Pause(1000 * tick)
	c.Run()
	sent := len(c.Sent) - before
	c.Citing(explain.NoRule).Check(sent <= 40,
		"store 1 sends at most 40 messages, because it processes only the last 20 of 1000 ticks",
		"%d messages", sent)
	s.Pause(24 * time.Hour)
	c.Run()
	next := s.Core.NextTick()
	c.Check(next > s.Clock() && next <= s.Clock()+tick,
		fmt.Sprintf("at %v, NextTick returns a time within the next %v", s.Clock(), tick),
		"%v", next)
	c.Check(!hasLease(s), "store 1 has no lease after the pause", "%s", formatLease(s.View().LeaseUntil))

	// A single store is its own quorum, so its lease shows the time of the last tick it received.
	c = storetest.New(t, storetest.Options{Rule: leaseRead, Stores: 1, Config: withLeases})
	s = c.Elect(1)
	c.Tick(3)
	for late := tick + tick/2; late < 24*time.Hour; late *= 3 {
		s.Pause(late)
		c.Run()
		end := s.Clock() + leaseTicks*tick
		c.Citing(explain.NoRule).Check(hasLease(s) && s.View().LeaseUntil <= end,
			fmt.Sprintf("store 1 ran the last due ticks, so at %v it has a lease that ends by %v", s.Clock(), end),
			"%s", formatLease(s.View().LeaseUntil))
	}
}

// Before it serves reads, a new leader must apply every write the old one acknowledged. Here it has
// 12 such writes to apply, one per turn, and must not publish a lease until it has applied them.
func TestLeaseWaitsForEntryOfOwnTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: ownTerm, Config: combine(withLeases, applyOnePerTurn)})
	old := c.Elect(1)
	writeAll(c, old, 12)
	next := c.Store(2)
	var r *storetest.Request
	c.After = func(s *storetest.Store, e store.Effect) {
		if _, ok := e.(store.Publish); !ok || s != next {
			return
		}
		if next.Leads() && r == nil {
			r = next.Read("key11") // starts a round, which immediately gives Raft a lease
		}
		if hasLease(next) && next.Get("key11") != "v" {
			c.Fail(
				"store 2 has no lease until it applies an entry from its term: it is missing key11=v, which was "+
					"acknowledged",
				"%s; applied %s, term %d", formatLease(next.View().LeaseUntil),
				storetest.FormatPosition(next.Applied()),
				next.View().Term)
		}
	}
	c.ElectBehind(old, next)
	c.Tick(2, next, c.Store(3))
	c.Rule = leaseRead
	c.Check(hasLease(next), "store 2 has a lease after applying an entry from its term",
		"%s", formatLease(next.View().LeaseUntil))
}

// checkRevocation installs a hook that fails the test if a store holds a lease when it stops or
// when it sends a message that can lead to a new leader: a TimeoutNow, or a message with a later
// term than the store's view.
func checkRevocation(c *storetest.Cluster) {
	c.Before = func(s *storetest.Store, e store.Effect) {
		switch e := e.(type) {
		case store.Send:
			for i := range e.Messages {
				m := &e.Messages[i].Raft
				v := s.View()
				canMakeLeader := m.Type == raft.MsgTimeoutNow || m.Term > v.Term
				if canMakeLeader && hasLease(s) {
					c.Fail("the lease is revoked before this message is sent: "+storetest.FormatMessage(&e.Messages[i]),
						"store %d has a lease for term %d until %v but sends the message at %v",
						s.ID, v.Term, v.LeaseUntil, s.Clock())
				}
			}
		case store.Stopped:
			c.Check(!hasLease(s), "the lease is revoked before the store stops",
				"store %d has a lease until %v", s.ID, s.View().LeaseUntil)
		}
	}
}

func TestLeaseIsRevokedBeforeTransfer(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: revokedFirst, Config: withLeases})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	c.Tick(3)
	mustHaveLease(c, leader)
	checkRevocation(c)
	r := leader.TransferLeader(c.Store(2))
	c.Run()
	c.MustSucceed(r)
	c.Tick(2)
	c.Check(c.Store(2).Leads() && !hasLease(leader), "store 2 is the leader and store 1 has no lease", "%s", c)
	next := c.Store(2)
	c.Check(hasLease(next), "store 2 has a lease", "%s", formatLease(next.View().LeaseUntil))
}

// After a failed transfer, the other peer may still campaign, so the leader doesn't acquire a new
// lease in this term.
func TestFailedTransferDoesNotRestoreLease(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: revokedFirst, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(3)
	mustHaveLease(c, leader)
	checkRevocation(c)
	c.Logf("the network holds TimeoutNow messages")
	c.Network = storetest.HoldTypes(raft.MsgTimeoutNow)
	leader.TransferLeader(c.Store(2))
	c.Run()
	for range 25 {
		sentTimeoutNow := len(c.Held) > 0
		c.Check(!hasLease(leader) || !sentTimeoutNow,
			"store 1 has no lease, because it has sent TimeoutNow to store 2",
			"%s", formatLease(leader.View().LeaseUntil))
		c.Tick(1)
	}
}

func TestLeaseIsRevokedByLaterTerm(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: revokedFirst, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(3)
	checkRevocation(c)
	mustHaveLease(c, leader)
	depose(c, leader)
	c.Run()
	c.Check(leader.View().LeaseUntil == 0, "store 1 has no lease, because store 2 is the leader in a later term",
		"%s", formatLease(leader.View().LeaseUntil))
}

func TestStoppedStoreHasNoLease(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: revokedFirst, Regions: 2, Config: withLeases})
	leader := c.Elect(1)
	c.Tick(3)
	mustHaveLease(c, leader)
	checkRevocation(c)
	c.Logf("store 1 receives Stop")
	leader.Deliver(store.Stop{})
	c.Run()
	for id := uint64(1); id <= 2; id++ {
		c.Check(leader.View(id).LeaseUntil == 0, "a stopped store has no lease",
			"region %d: %s", id, formatLease(leader.View(id).LeaseUntil))
	}
}

// A published view matches the data engine.
func TestViewsMatchDisk(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: viewRule, Config: combine(withLeases, applyOnePerTurn)})
	c.After = func(s *storetest.Store, e store.Effect) {
		p, ok := e.(store.Publish)
		if !ok {
			return
		}
		for _, v := range p.Views {
			c.Check(v.Applied.Index <= s.Applied().Index, "the published applied index is in the data engine",
				"store %d publishes applied index %d; its data has %d", s.ID, v.Applied.Index, s.Applied().Index)
			c.Check(v.Peer == storetest.Peer(1, s.ID), fmt.Sprintf("the view of store %d names its own peer", s.ID),
				"%v", v.Peer)
		}
	}
	leader := c.Elect(1)
	for i := range 5 {
		leader.MustPut("a", fmt.Sprint(i))
	}
	c.Tick(2)
	leader.TransferLeader(c.Store(3))
	c.Run()
	c.Tick(2)
	for _, s := range c.Stores {
		v := s.View()
		matchesDisks := v.Applied == s.Applied() && v.Term == s.LogState().Hard.Term
		c.Check(matchesDisks && v.Leader.StoreID == 3,
			fmt.Sprintf("store %d publishes: term %d, leader on store 3, applied %d",
				s.ID, s.LogState().Hard.Term, s.Applied().Index),
			"%s", s)
	}
}

func TestUnchangedViewIsNotPublished(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: viewRule})
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	c.Tick(3)
	published := 0
	c.After = func(_ *storetest.Store, e store.Effect) {
		if _, ok := e.(store.Publish); ok {
			published++
		}
	}
	c.Tick(20)
	r := leader.Read("a")
	c.Run()
	checkValue(c, r, "1")
	c.Check(published == 0, "no view is published during 20 ticks with only heartbeats and a read",
		"%d views", published)
}

func TestStoppedStoreGivesNoTicks(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: explain.NoRule, Stores: 1})
	s := c.Elect(1)
	s.Deliver(store.Stop{})
	c.Run()
	before := s.Core.Stats().PeerTicks
	c.Check(before > 0, "a running store ticks its peers through Store.tickAwake", "it is never called")
	c.Tick(3)
	ticks := s.Core.Stats().PeerTicks - before
	c.Check(ticks == 0, "a stopped store doesn't tick its peers", "%d ticks", ticks)
}

func TestNothingIsRevokedWithoutALease(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: viewRule})
	leader := c.Elect(1)
	c.After = func(_ *storetest.Store, e store.Effect) {
		c.Check(!simstore.Is[store.Publish](e), "store 1 has no lease to revoke, so it publishes nothing",
			"it publishes a view")
	}
	c.Logf("store 1 receives Stop")
	leader.Deliver(store.Stop{})
	c.Run()
}

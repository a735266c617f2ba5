// Package stage2bc_test grades exercise 2bc: linearizable reads using the read index and leases.
//
// rules_test.go holds the handout's rules and shared helpers. index_test.go and waiting_test.go
// test reads through the loop, lease_test.go tests published leases, readers_test.go tests the
// readers that use them, and simulation_test.go tests whole clusters under faults.
package stage2bc_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The rules from handout 2bc.
var (
	newest = explain.Rule{ID: "INV-2bc.1",
		Says: "a read sees every write that was acknowledged before the read arrived"}
	confirmed = explain.Rule{ID: "INV-2bc.2",
		Says: "a read is answered only after a quorum has confirmed the leader in a round that began after the " +
			"read arrived"}
	appliedFirst = explain.Rule{ID: "INV-2bc.3",
		Says: "a read is answered once its index is applied. It waits for nothing else except older reads"}
	oneAnswer = explain.Rule{ID: "INV-2bc.4",
		Says: "each read gets one answer, even if leadership is lost, the store stops, or the client gives up"}
	oneRound = explain.Rule{ID: "INV-2bc.5",
		Says: "all reads in a turn share one round of messages"}
	refusals = explain.Rule{ID: "INV-2bc.6",
		Says: "a read that can't be served gets the error that identifies the reason"}
	leaseEnds = explain.Rule{ID: "INV-2bc.7",
		Says: "a lease ends when the quorum's promise does, no matter how late the ticks are processed"}
	ownTerm = explain.Rule{ID: "INV-2bc.8",
		Says: "only a leader that has applied an entry from its own term publishes a lease"}
	revokedFirst = explain.Rule{ID: "INV-2bc.9",
		Says: "a lease ends before the store sends a message that could make another peer the leader, and before the " +
			"store stops"}
	viewRule = explain.Rule{ID: "INV-2bc.10",
		Says: "a view is accurate when it is published, and is published only if it has changed"}
	readerRule = explain.Rule{ID: "INV-2bc.11",
		Says: "a reader uses a view that matches its request, does so before the lease ends, and checks the view " +
			"before and after taking a snapshot"}
	leaseRead = explain.Rule{ID: "INV-2bc.12",
		Says: "a leader has a lease while a quorum follows it. During that time, reads send no messages and don't " +
			"wait for the loop"}
	linearizable = explain.Rule{ID: "INV-2bc.13",
		Says: "despite any losses, delays or crashes, clients see what a single copy of the data could have shown"}
)

// leaseTicks is the lease duration in these tests.
const leaseTicks = 8

// withLeases enables lease reads on every store.
func withLeases(cfg *store.Config) {
	cfg.Raft.ReadMode = raft.ReadLease
	cfg.Raft.ElectionTicks = 10
	cfg.Raft.LeaseTicks = leaseTicks
}

// applyOnePerTurn limits every store to applying one entry per turn.
func applyOnePerTurn(cfg *store.Config) { cfg.Raft.MaxApplyBytes = 1 }

// combine returns a function that applies all the given configuration changes.
func combine(changes ...func(cfg *store.Config)) func(cfg *store.Config) {
	return func(cfg *store.Config) {
		for _, change := range changes {
			change(cfg)
		}
	}
}

// isResponse reports whether a message is a follower's response, which may confirm a round.
func isResponse(m *replica.Message) bool {
	return m.Raft.Type == raft.MsgHeartbeatResp || m.Raft.Type == raft.MsgAppResp
}

// holdResponses holds all follower responses until healAndDeliver is called.
func holdResponses(c *storetest.Cluster) {
	c.Logf("the network holds the followers' responses")
	c.Network = storetest.HoldTypes(raft.MsgHeartbeatResp, raft.MsgAppResp)
}

// healAndDeliver heals the network and delivers the held messages.
func healAndDeliver(c *storetest.Cluster) {
	c.Heal()
	c.DeliverHeld()
	c.Run()
}

// depose delivers to s a heartbeat from store 2, the leader of the next term.
func depose(c *storetest.Cluster, s *storetest.Store) {
	m := storetest.Message(2, s.ID, raft.Message{Type: raft.MsgHeartbeat, Term: s.View().Term + 1})
	c.Logf("store %d receives a heartbeat from the next term: %s", s.ID, storetest.FormatMessage(&m))
	c.Deliver(m)
}

// checkValue fails the test unless a single-key read succeeded and returned want.
func checkValue(c *storetest.Cluster, r *storetest.Request, want string) {
	c.T.Helper()
	c.Check(r.OK(), r.Name+" succeeds", "%s", r)
	c.Check(len(r.Values) == 1 && r.Values[0] == want, fmt.Sprintf("%s returns %q", r.Name, want),
		"it returns %q", r.Values)
}

// checkNotLeader fails the test unless the request failed with a NotLeaderError that names the
// leader's store. If leader is 0, any store is accepted.
func checkNotLeader(c *storetest.Cluster, r *storetest.Request, leader uint64) {
	c.T.Helper()
	e, ok := storetest.ErrorAs[*region.NotLeaderError](r)
	c.Check(ok, r.Name+" fails with NotLeaderError", "%s", r)
	c.Check(leader == 0 || e.Leader.StoreID == leader,
		fmt.Sprintf("the NotLeaderError names the leader on store %d", leader),
		"%v", e)
}

// checkCancelled fails the test unless the read failed with ErrCancelled.
func checkCancelled(c *storetest.Cluster, r *storetest.Request) {
	c.T.Helper()
	c.Check(errors.Is(r.Err(), store.ErrCancelled), r.Name+" fails with ErrCancelled", "%s", r)
}

// hasLease reports whether a store's readers may currently rely on its lease.
func hasLease(s *storetest.Store, regionID ...uint64) bool {
	v := s.View(regionID...)
	return s.Running() && v.LeaseUntil > s.Clock()
}

// mustHaveLease fails the test unless the store has a lease. Tests call it before checking that the
// lease ends.
func mustHaveLease(c *storetest.Cluster, s *storetest.Store) {
	c.T.Helper()
	rule := c.Rule
	c.Rule = leaseRead
	c.Check(hasLease(s), fmt.Sprintf("store %d has a lease, because a quorum follows it", s.ID),
		"%s at %v", formatLease(s.View().LeaseUntil), s.Clock())
	c.Rule = rule
}

// formatLease formats a lease's expiry time on the store's clock.
func formatLease(until time.Duration) string {
	if until == 0 {
		return "no lease"
	}
	return fmt.Sprintf("a lease until %v", until)
}

// whileApplying writes n keys (key00, key01 and so on) through a leader that applies one entry per
// turn of its loop. All values are "v". Each time the leader writes a batch to its data engine,
// afterWrite is called with the number of batches so far. All entries are committed by then, so a
// read started by afterWrite must wait for the remaining ones. whileApplying returns the last key.
func whileApplying(
	t *testing.T, c *storetest.Cluster, leader *storetest.Store, n int, afterWrite func(written int),
) (last string) {
	t.Helper()
	written := 0
	c.After = func(s *storetest.Store, e store.Effect) {
		if _, ok := e.(store.WriteData); ok && s == leader {
			written++
			afterWrite(written)
		}
	}
	for i := range n {
		last = fmt.Sprintf("key%02d", i)
		leader.Put(last, "v")
	}
	c.Run()
	c.After = nil
	return last
}

// writeAll writes n keys (key00, key01 and so on) concurrently. All writes are acknowledged. The
// followers have the entries but don't yet know that they are committed.
func writeAll(c *storetest.Cluster, s *storetest.Store, n int) {
	c.T.Helper()
	var writes []*storetest.Request
	for i := range n {
		writes = append(writes, s.Put(fmt.Sprintf("key%02d", i), "v"))
	}
	c.Run()
	for _, w := range writes {
		c.MustSucceed(w)
	}
}

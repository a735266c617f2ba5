// Follower reads in a store. A follower that redirects every client to the leader passes these
// tests.

package stage5c_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// stores starts three stores with leases and returns the cluster, its leader, and the follower on
// store 3. The limits are low: a Ready has only one entry to apply, two reads may be pending, and a
// follower that misses more than 20 entries needs a snapshot.
func stores(t *testing.T, rule explain.Rule) (c *storetest.Cluster, leader, follower *storetest.Store) {
	t.Helper()
	c = storetest.New(t, storetest.Options{Rule: rule, Config: func(cfg *store.Config) {
		cfg.Raft = raft.Config{ReadMode: raft.ReadLease, EagerCommit: true, MaxApplyBytes: 1}
		cfg.Limits = replica.Limits{MaxReads: 2, CompactEntries: 10, MaxLagEntries: 20}
	}})
	leader = c.Elect(1)
	c.Tick(2)
	return c, leader, c.Store(3)
}

// redirected reports whether the follower redirected a read to the leader. A redirect is always
// correct.
func redirected(r *storetest.Request) bool {
	_, ok := storetest.ErrorAs[*region.NotLeaderError](r)
	return ok
}

// checkFails checks that a read failed with an E or was redirected.
func checkFails[E error](c *storetest.Cluster, r *storetest.Request) {
	c.T.Helper()
	c.Run()
	e, ok := storetest.ErrorAs[E](r)
	c.Check(ok || redirected(r), fmt.Sprintf("%s fails with %T", r.Name, e), "%s", r)
}

// pendingRead returns a read whose index never arrives.
func pendingRead(s *storetest.Store) *storetest.Request {
	s.Cluster.T.Helper()
	s.Cluster.Network = storetest.DropTypes(raft.MsgReadIndexResp)
	read := s.ReplicaRead("k")
	s.Cluster.Run()
	return read
}

// The follower has missed a write and receives a read index before the entry arrives. The read must
// wait for the entry.
func TestFollowerReadSeesAcknowledgedWrite(t *testing.T) {
	c, leader, follower := stores(t, fresh)
	c.Isolate(follower)
	leader.MustPut("k", "v")
	c.Heal()
	c.Network = storetest.DropTypes(raft.MsgApp)
	read := follower.ReplicaRead("k")
	c.Tick(2)
	c.Heal()
	c.Tick(3)
	c.Check(redirected(read) || slices.Equal(read.Values, []string{"v"}), "the value v", "%s: %q", read, read.Values)
}

func TestLeaderServesReplicaReads(t *testing.T) {
	c, leader, _ := stores(t, refusals)
	c.MustSucceed(leader.Read("k"), leader.ReplicaRead("k"))
}

func TestFollowerChecksEpoch(t *testing.T) {
	c, _, follower := stores(t, refusals)
	rc := follower.Context()
	rc.Epoch = region.Epoch{ConfVer: 1, Version: 9}
	read := follower.Request("a follower read with a different epoch", func(id uint64) store.Event {
		return store.Read{ID: id, RequestContext: rc, AnyReplica: true}
	})
	checkFails[*region.EpochNotMatchError](c, read)
}

func TestFollowerReadsAreBounded(t *testing.T) {
	c, _, follower := stores(t, refusals)
	c.Logf("MaxReads is 2")
	pendingRead(follower)
	pendingRead(follower)
	checkFails[*region.BusyError](c, pendingRead(follower))
}

func TestReadFailsWithoutLeader(t *testing.T) {
	c, _, follower := stores(t, ends)
	read := pendingRead(follower)
	c.Isolate(follower)
	c.Tick(20)
	checkFails[*region.NotLeaderError](c, read)
	checkFails[*region.NotLeaderError](c, follower.ReplicaRead("k"))
}

// A pending read must fail when the term changes. Here, a second read arrives in the same turn of
// the store's loop as the new leader's first message. The second read must not keep the first one
// pending.
func TestReadFailsInNewTerm(t *testing.T) {
	c, _, follower := stores(t, ends)
	read := pendingRead(follower)
	c.Isolate(follower)
	c.Logf("store 3 receives a heartbeat from store 2 in the next term")
	c.Deliver(storetest.Message(2, 3, raft.Message{Type: raft.MsgHeartbeat, Term: follower.View().Term + 1}))
	follower.ReplicaRead("k")
	checkFails[*region.NotLeaderError](c, read)
}

// The follower falls behind while a read is pending. The read fails when the follower receives a
// snapshot.
func TestReadFailsAtSnapshot(t *testing.T) {
	c, leader, follower := stores(t, ends)
	read := pendingRead(follower)
	c.Isolate(follower)
	for range 30 {
		leader.MustPut("k", "v")
	}
	c.Tick(3)
	c.Isolate() // ends the isolation, but the network still drops the read index
	c.Tick(4)
	checkFails[*region.BusyError](c, read)
}

func TestReadFailsAtRemoval(t *testing.T) {
	c, leader, follower := stores(t, ends)
	read := pendingRead(follower)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	checkFails[*region.NotFoundError](c, read)
}

// putThree writes three entries, which are committed together and applied one by one. It calls
// check after each effect.
func putThree(c *storetest.Cluster, leader *storetest.Store, check func()) {
	c.T.Helper()
	c.After = func(*storetest.Store, store.Effect) { check() }
	c.MustSucceed(leader.Put("k", "1"), leader.Put("k", "2"), leader.Put("k", "3"))
}

// Once followers serve reads, a follower may apply and expose an entry before the leader has
// applied it. A later lease read on the leader would then return an older value. So the leader must
// not publish a lease while a commit index it has sent is above its applied index.
func TestLeaseIsNeverBehindFollower(t *testing.T) {
	c, leader, follower := stores(t, lease)
	read := follower.ReplicaRead("k")
	c.Run()
	putThree(c, leader, func() {
		for _, m := range c.SentBy(leader) {
			followerMayBeAhead := !redirected(read) && m.Raft.Commit > leader.Applied().Index
			hasLease := leader.View().LeaseUntil != 0
			c.Check(!followerMayBeAhead || !hasLease,
				"no lease while followers may serve newer data than the leader",
				"a lease with entries applied up to %d; followers may apply %d",
				leader.Applied().Index, m.Raft.Commit)
		}
	})
	leader.MustPut("k", "4")
	c.Check(leader.View().LeaseUntil > 0, "a lease: the leader has applied all entries", "no lease")
}

// The leader gives up its lease, as in the previous test, only in a term with follower reads. A
// follower read from an earlier term doesn't count. The two transfers make store 1 the leader in a
// new term.
func TestLeaseStaysWithoutFollowerReads(t *testing.T) {
	c, leader, follower := stores(t, lease)
	follower.ReplicaRead("k")
	c.Run()
	c.MustSucceed(leader.TransferLeader(follower))
	c.MustSucceed(follower.TransferLeader(leader))
	c.Tick(2)
	putThree(c, leader, func() {
		c.Check(leader.View().LeaseUntil > 0,
			"a lease: no follower has asked for a read index in this term", "no lease")
	})
}

func TestFollowerReadsUnderFaults(t *testing.T) {
	rules := map[string]string{"fresh": fresh.Headline(), "linearizable": fresh.Headline()}
	sim.RunSeeds(t, sim.Scenario{Seeds: 6, Rules: rules, Options: sim.Options{
		Bias:            sim.BiasSlowDisks,
		FollowerReaders: 2,
		Ticks:           200,
		Raft:            raft.Config{ReadMode: raft.ReadLease, MaxApplyBytes: 100},
	}})
}

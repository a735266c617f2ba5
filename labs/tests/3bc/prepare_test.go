// The source of a merge: when its leader proposes PrepareMerge, and how that command freezes it. A
// frozen region serves no requests until the merge ends.
//
// leader.Merge(2, 1) merges region 2, the source, into region 1, the target. epoch(2, 1) means
// ConfVer 2, Version 1, and applying a PrepareMerge adds 1 to both. lose(1, 1, 2, 3) drops region
// 1's messages to stores 1, 2 and 3, so the target can't commit and the source stays frozen. The
// helpers are in rules_test.go.

package stage3bc_test

import (
	"errors"
	"testing"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The target must be the source's left neighbour and have its peers on the same stores.
func TestImpossibleMergesAreRefused(t *testing.T) {
	refused := func(leader *storetest.Store, source, target uint64, why string) {
		t.Helper()
		c := leader.Cluster
		last := leader.LogState(source).Last
		c.Network = storetest.DropAll // an impossible merge must not commit, because it would stop the stores
		r := leader.Merge(source, target)
		c.Run()
		c.Network = nil
		c.Check(errors.Is(r.Err(), store.ErrBadMerge), "ErrBadMerge: "+why, "%s", r)
		c.Check(leader.LogState(source).Last == last, "the leader proposes nothing", "%s", leader)
	}
	single := storetest.New(t, storetest.Options{Rule: possible})
	refused(single.Elect(1), 1, 1, "the only region has no neighbour")

	c, leader := newCluster(t, possible, storetest.Options{Regions: 3})
	refused(leader, 1, 2, "region 2 is the right neighbour")
	refused(leader, 3, 1, "region 2 is between them")
	refused(leader, 1, 3, "the last region is not a neighbour of the first")
	refused(leader, 2, 2, "a region is not its own neighbour")
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(2, 3), 2))
	refused(leader, 3, 2, "only the source has a peer on store 3")
	refused(leader, 2, 1, "only the target has a peer on store 3")
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 2), 1))
	refused(leader, 2, 1, "both have two peers, but on different stores")
}

// The leader rejects a merge while any peer is missing one of its log entries.
func TestMergeNeedsWholeLogOnAllPeers(t *testing.T) {
	// The peer on store 3, a voter or a learner, misses a write.
	for _, role := range []raft.ConfChangeType{raft.ConfChangeAddNode, raft.ConfChangeAddLearner} {
		c, leader := newCluster(t, possible, storetest.Options{})
		c.MustSucceed(leader.ChangePeer(role, storetest.Peer(2, 3), 2))
		c.MustSucceed(leader.ChangePeer(role, storetest.Peer(1, 3), 1))
		c.Isolate(c.Store(3))
		leader.MustPut("b", "3")
		mustFail[*region.BusyError](leader.Merge(2, 1))
	}

	// The leader has not sent its last entry yet.
	_, leader := newCluster(t, possible, storetest.Options{})
	leader.Put("b", "only the leader has it")
	mustFail[*region.BusyError](leader.Merge(2, 1))
}

// Vote requests are dropped, so the region split off from the source commits nothing.
func TestMergeWaitsForTheLastSplit(t *testing.T) {
	c, leader := newCluster(t, settled, storetest.Options{})
	c.Network = storetest.DropTypes(raft.MsgPreVote, raft.MsgVote)
	c.MustSucceed(leader.Split(2, "g"))
	mustFail[*region.BusyError](leader.Merge(2, 1))
}

func TestMergeDuringLeadershipTransferIsRefused(t *testing.T) {
	c, leader := newCluster(t, possible, storetest.Options{})
	c.Network = storetest.DropAll
	leader.TransferLeader(c.Store(2), 2)
	mustFail[*region.BusyError](leader.Merge(2, 1))
}

// Once PrepareMerge is sent, the other stores may complete the merge and modify the source's keys
// before the leader hears from them, so the leader must give up its lease first.
func TestLeaseEndsBeforePrepareMergeIsSent(t *testing.T) {
	c, leader := newCluster(t, leaseEnds,
		storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease }})
	c.Check(leader.View(2).LeaseUntil > 0, "store 1 has a lease before the merge", "%s", leader)
	sent := false
	c.Network = func(m *replica.Message) storetest.Delivery {
		sent = sent || len(m.Raft.Entries) > 0
		c.Check(!sent || leader.View(2).LeaseUntil == 0,
			"region 2 has no lease from the moment PrepareMerge is sent", "%s", leader)
		return storetest.Drop
	}
	leader.Merge(2, 1)
	c.Tick(2)
	c.Check(sent, "store 1 sends PrepareMerge", "it sends no entries")
}

// PrepareMerge freezes the source only if the source is at the command's epoch and is not in a
// joint configuration.
func TestStalePrepareMergeChangesNothing(t *testing.T) {
	_, s := newFollower(t, stale, 2)
	// First ConfVer differs, then Version.
	restartWith(s, 2, func(rec *replica.Record) { rec.Region.Epoch = epoch(2, 2) })
	commit(s, 2, prepare(epoch(1, 2)), prepare(epoch(2, 1)))
	mustBe(s, epoch(2, 2), wantNotFrozen)

	// The epoch matches, but the configuration is joint.
	restartWith(s, 2, func(rec *replica.Record) { rec.ConfState.VotersOutgoing = []uint64{21, 22} })
	commit(s, 2, prepare(epoch(2, 2)))
	mustBe(s, epoch(2, 2), wantNotFrozen)

	// Nothing prevents the merge.
	restartWith(s, 2, func(rec *replica.Record) { rec.ConfState.VotersOutgoing = nil })
	commit(s, 2, prepare(epoch(2, 2)))
	s.Cluster.Rule = frozen
	s.Cluster.Check(record(s, 2).Merging != nil, "a PrepareMerge that is not stale freezes region 2", "%s", s)
}

func TestEntriesBehindPrepareMergeChangeNothing(t *testing.T) {
	_, s := newFollower(t, frozen, 2)
	commit(s, 2, put(first, "b", "before"), prepare(first), put(first, "b", "behind"), prepare(first))
	mustBe(s, epoch(2, 2), wantFrozen)
	mustHold(s, "b=before")
}

func TestFrozenSourceRefusesRequests(t *testing.T) {
	c, leader := newCluster(t, frozen, storetest.Options{})
	c.Network = lose(1, 1, 2, 3)
	merge := leader.Merge(2, 1)
	c.Run()
	c.Citing(ends).MustWait(merge, "region 1 has no quorum")
	// The second round repeats the checks after a restart.
	for range 2 {
		mustFail[*region.BusyError](leader.Put("b", "3"))
		mustFail[*region.BusyError](leader.Read("b"))
		mustFail[*region.BusyError](leader.Split(2, "bb"))
		leader.Restart(storetest.KeepAll)
		c.Campaign(leader.ID, 2)
	}

	// Once the target regains a quorum, the merge completes and the target serves the key.
	c.Rule = ends
	c.Heal()
	c.Campaign(leader.ID, 1)
	c.Tick(5)
	c.Check(leader.View(2).Removed, "store 1 has finished the merge", "%s", leader)
	mustHaveMerged(leader, `1 ["", end)`)
	leader.MustPut("b", "3")
}

func TestPendingReadsFailAtPrepareMerge(t *testing.T) {
	c, leader := newCluster(t, frozen, storetest.Options{})
	c.Network = storetest.DropAll
	read := leader.Read("b")
	c.Run()
	c.MustWait(read, "no follower confirms the leader")
	c.Network = lose(1, 1, 2, 3)
	leader.Merge(2, 1)
	mustFail[*region.BusyError](read)
}

// Merges that can never be committed, and merges that only appear to have failed.
//
// Region 2 is the source and region 1 the target. epoch(2, 3) means ConfVer 2, Version 3. The
// source starts at 1/1 and moves to 2/2 after PrepareMerge and 2/3 after RollbackMerge. Between the
// two commands it is frozen and serves no requests. lose(1, 1) drops region 1's messages to
// store 1. The helpers are in rules_test.go.

package stage3bc_test

import (
	"errors"
	"testing"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Two leaders may propose the same rollback, and another merge may begin between the two entries. A
// RollbackMerge therefore ends only the merge whose PrepareMerge it refers to, here the entry at
// index 6.
func TestRollbackEndsOnlyItsOwnMerge(t *testing.T) {
	_, s := newFollower(t, stale, 2)
	rollback := command.RollbackMerge{Index: 6, Term: 7}
	commit(s, 2, prepare(first), rollback, rollback)
	mustBe(s, epoch(2, 3), wantNotFrozen)
	commit(s, 2, prepare(epoch(2, 3)), rollback)
	mustBe(s, epoch(3, 4), wantFrozen)
}

// Right after a merge is requested at the target's old epoch, that epoch changes because of a
// split, a membership change or the target's own merge. The requested merge is rolled back, and all
// keys are served again.
func TestMergeIsRolledBackIfTargetChanges(t *testing.T) {
	for _, change := range []func(leader *storetest.Store){
		func(leader *storetest.Store) { leader.Split(1, "am") },
		func(leader *storetest.Store) { leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3), 1) },
	} {
		c, leader := newCluster(t, ends, storetest.Options{})
		change(leader)
		merge := leader.Merge(2, 1)
		current := mustFail[*region.EpochNotMatchError](merge).Current
		c.Check(len(current) > 0 && current[0].Epoch == epoch(2, 3),
			"the error names region 2 at epoch 2/3", "%+v", current)
		leader.MustPut("b", "3")
		leader.MustPut("a", "4")
		mustBe(c.Store(2), epoch(2, 3), wantNotFrozen)
	}

	// Region 2 is the source of one merge and the target of another.
	c, leader := newCluster(t, ends, storetest.Options{Regions: 3})
	earlier, later := leader.Merge(2, 1), leader.Merge(3, 2)
	c.MustSucceed(earlier)
	mustFail[*region.EpochNotMatchError](later)
	mustHaveMerged(leader, `1 ["", "c"), 3 ["c", end)`)
	leader.MustPut("c", "3")
}

// Store 2 misses a membership change in the target and then becomes leader of the frozen source. On
// store 2, the target's epoch is older than the PrepareMerge expects. That doesn't mean the merge
// has failed, so store 2 must wait. The merge succeeds once the target's messages are delivered
// again.
func TestSourceWaitsForLaggingTarget(t *testing.T) {
	c, leader := newCluster(t, decided, storetest.Options{})
	c.Network = lose(1, 2)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 2), 1))
	c.Network = lose(1, 1, 2, 3)
	leader.Merge(2, 1)
	c.Run()
	next := c.CampaignBehind(leader, c.Store(2), 2)
	c.Tick(2)
	mustWaitAsLeader(next)

	c.Rule = ends
	c.Heal()
	c.Tick(5)
	c.Check(next.View(2).Removed, "store 2 has finished the merge", "%s", next)
	mustHaveMerged(next, `1 ["", end)`)
}

// mustWaitAsLeader fails the test unless region 2 is still frozen and the store has not tried to
// transfer leadership.
func mustWaitAsLeader(s *storetest.Store) {
	s.Cluster.T.Helper()
	mustBe(s, epoch(2, 2), wantFrozen)
	s.Cluster.Check(len(s.Cluster.SentBy(s, raft.MsgTimeoutNow)) == 0, "the leader of region 2 waits",
		"it transfers its leadership")
}

// withoutTarget returns the leader of region 2, which is frozen. Its store has only a tombstone for
// the target, with a newer epoch. merged lists the regions the target had taken over, as recorded
// in the tombstone.
func withoutTarget(t *testing.T, merged ...uint64) *storetest.Store {
	t.Helper()
	c, s := newFollower(t, decided, 2)
	restartWith(s, 1, func(rec *replica.Record) {
		rec.Tombstone = true
		rec.Region.Epoch = epoch(2, 3)
		rec.Region.Merged = merged
	})
	restartWith(s, 2, func(rec *replica.Record) {
		rec.Region.Epoch = epoch(2, 2)
		rec.Merging = &replica.Merging{Target: 1, TargetEpoch: first, Prepared: raftlog.Position{Index: 5, Term: 5}}
	})
	c.Heal()
	return c.Campaign(2, 2)
}

// A newer target epoch doesn't prove that the merge has failed, because the target's epoch also
// advances when it takes over this same source (tikv/tikv#6584). The leader therefore rolls the
// merge back only if the target's Merged doesn't list region 2. Region 7 stands for some other
// region.
func TestCommittedMergeIsNotRolledBack(t *testing.T) {
	mustWaitAsLeader(withoutTarget(t, 2, 7))
	mustBe(withoutTarget(t, 7), epoch(2, 3), wantNotFrozen)
}

// The store can't read the target's tombstone. It must stop rather than guess the outcome of the
// merge.
func TestUnreadableTombstoneStopsStore(t *testing.T) {
	mustBe(withoutTarget(t, 7), epoch(2, 3), wantNotFrozen) // a readable tombstone decides the outcome
	s := withoutTarget(t, 2)
	s.MayFail = true
	s.Cluster.Logf("from now on, store 2 can't read its data from disk")
	s.Data.FailRead = errors.New("disk failure")
	s.Cluster.Tick(1)
	s.Cluster.Check(errors.Is(s.Err, s.Data.FailRead), "store 2 stops with the disk error", "error: %v", s.Err)
}

// Store 1 learns from the scheduler that its peer was removed from the target, but not whether the
// merge was committed first. It can't decide the outcome, so it must transfer leadership of the
// source to another store.
func TestAnotherStoreDecidesIfTargetIsGone(t *testing.T) {
	c, leader := newCluster(t, ends, storetest.Options{})
	other := c.Store(2)
	c.MustSucceed(leader.TransferLeader(other, 1))
	c.Network = lose(1, 1)
	c.MustSucceed(other.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 1), 1))
	merge := leader.Merge(2, 1)
	c.Run()
	c.MustWait(merge, "store 1 has not heard that region 1 has changed")
	leader.Deliver(store.CurrentRegion{Region: other.View(1).Region})
	c.Tick(5)
	mustFail[*region.EpochNotMatchError](merge)
	c.Rule = decided
	c.Check(!leader.Leads(2), "another store leads region 2 and rolls the merge back", "store 1 did it")
}

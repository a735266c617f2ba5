// Tests of followers whose disk has lost its last synced write. This happens if the disk reports a
// sync it didn't perform, or if a power failure corrupts the last block.
//
// A peer that detects such a loss retires: it stops working and waits to be replaced.

package store_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// rememberLog saves the current state of the region's log. The returned function simulates lost
// writes by restoring the saved entries and commit index and crashing the store. The term and vote
// keep their latest values.
func rememberLog(t *testing.T, s *storetest.Store, regionID uint64) (crash func()) {
	old := s.LogState(regionID)
	entries := s.Entries(regionID)
	return func() {
		hard := s.LogState(regionID).Hard
		hard.Commit = old.Hard.Commit
		var b raftlog.Batch
		b.Create(regionID, old.Truncated, hard)
		b.Append(regionID, entries)
		require.NoError(t, s.Log.Write(&b, engine.Synced))
		s.CrashDisks(storetest.KeepAll, storetest.LoseUnsynced)
	}
}

// Store 1 is a deposed leader with uncommitted entries at the end of its log. The new leader's
// entries replace them, but the disk then loses that change. Store 1's log is still as long as the
// leader expects, but the old entries are back. The commit index in a heartbeat would commit them.
// The peer must detect that their term is wrong and retire.
func TestForgetfulFollowerDoesNotApplyEntriesThatWereNeverCommitted(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	s1, s2 := c.Elect(1), c.Store(2)
	c.Isolate(s1)
	s1.Put("a", "never committed")
	s1.Put("b", "never committed")
	c.Run()
	c.ElectBehind(s1, s2)
	s2.MustPut("a", "committed")
	forget := rememberLog(t, s1, 1)
	c.Heal()
	c.Tick(5) // one write replaces the tail of store 1
	require.Equal(t, "committed", s1.Get("a"))

	forget()
	s1.Start()
	c.Tick(300)
	read := s1.ReplicaRead("a")
	c.Tick(5)
	assert.ErrorContains(t, s1.View().Retired, "the leader's has term")
	assert.NotEqual(t, "never committed", s1.Get("a"))
	assert.Error(t, read.Err(), "a follower read")
	assert.Equal(t, []uint64{11}, s2.View().Down)

	// Replace the retired peer with a new one on the same store.
	c.MustSucceed(s2.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 1)))
	c.MustSucceed(s2.ChangePeer(raft.ConfChangeAddNode, region.Peer{ID: 21, StoreID: 1}))
	c.Tick(100)
	assert.Equal(t, s2.Pairs(), s1.Pairs(), "its replacement")
}

// lostWrite returns a cluster in which only store 2 (the leader) and store 3 had the acknowledged
// write x, and store 3 has lost it. Store 3 has learned of the loss from a heartbeat, and the
// leader has crashed. Store 1's log ends with uncommitted entries from an old term; stale says how
// many.
func lostWrite(t *testing.T, stale int) (c *storetest.Cluster) {
	c = storetest.New(t, storetest.Options{})
	s1 := c.Elect(1)
	s2 := c.Store(2)
	s3 := c.Store(3)
	c.Isolate(s1)
	for i := range stale {
		s1.Put(fmt.Sprint("stale", i), "v")
	}
	c.Run()
	forget := rememberLog(t, s3, 1)
	c.ElectBehind(s1, s2)
	s2.MustPut("x", "acknowledged")
	forget()
	s3.Start()
	c.Network = storetest.DropTypes(raft.MsgApp)
	c.Sent = nil
	c.Tick(1, s2)
	require.ErrorContains(t, s3.View().Retired, "its log ends at")
	s2.Crash(storetest.KeepAll)
	c.Heal()
	return c
}

// assertWriteSurvives gives stores 1 and 3 time to elect a leader without x, which they must not
// do. It then restarts store 2 and asserts that x can be read.
func assertWriteSurvives(t *testing.T, c *storetest.Cluster) {
	c.Tick(100)
	c.Store(2).Start()
	c.Tick(100)
	read := c.WaitForLeader().Read("x")
	c.MustSucceed(read)
	assert.Equal(t, []string{"acknowledged"}, read.Values)
}

func TestFollowerThatKnowsOfItsLossVotesForNoShorterLog(t *testing.T) {
	assertWriteSurvives(t, lostWrite(t, 0))
}

func TestFollowerThatKnowsOfItsLossVotesForNoStaleLog(t *testing.T) {
	assertWriteSurvives(t, lostWrite(t, 2))
}

// Store 3 loses an acknowledged write and votes before a heartbeat reveals the loss, so the new
// leader doesn't have the write. The old leader has applied it and contradicts the new leader.
func TestReplicaThatHasAppliedALostWriteRetiresAndKeepsItsData(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	s1 := c.Elect(1)
	s2 := c.Store(2)
	s3 := c.Store(3)
	c.Isolate(s2)
	forget := rememberLog(t, s3, 1)
	s1.MustPut("x", "1")
	forget()
	s3.Start()
	c.ElectBehind(s1, s2)
	c.Heal()
	s2.MustPut("y", "2")
	c.Tick(600)
	assert.Error(t, s1.View().Retired)
	assert.Equal(t, "1", s1.Get("x"))
}

// Region 2 is merged into region 1. On store 3, the source's log has lost an entry from before the
// merge. The target on that store must not take over the source's incomplete data.
func TestTargetGetsASnapshotIfItsSourceHasLostAWrite(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	s1, s3 := c.Elect(1), c.Store(3)
	c.Tick(1)
	forget := rememberLog(t, s3, 2)
	s1.MustPut("b", "lost")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == 3 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.MustSucceed(s1.Merge(2, 1))
	c.Tick(3)
	forget()
	s3.Start()
	c.Heal()
	c.Tick(100)
	assert.Equal(t, "lost", s3.Get("b"))
}

// The write that store 1 forgets had replaced a tail of the same length, and the region is merged
// before a heartbeat arrives.
func TestMergeDoesNotCommitTheStaleTailOfAForgetfulSource(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	s1, s2 := c.Elect(1), c.Store(2)
	c.Isolate(s1)
	s1.Put("b", "never committed")
	s1.Put("b", "never committed")
	c.Run()
	c.ElectBehind(s1, s2)
	s2.MustPut("b", "committed")
	forget := rememberLog(t, s1, 2)
	c.Heal()
	c.Tick(5) // one write replaces the tail of store 1
	require.Equal(t, "committed", s1.Get("b"))

	forget()
	c.MustSucceed(s2.Merge(2, 1))
	s1.Start()
	c.Tick(300)
	assert.Equal(t, "committed", s1.Get("b"))
}

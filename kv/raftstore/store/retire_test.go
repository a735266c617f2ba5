// Tests of followers whose disk has lost its last synced write. That happens if the disk reports a
// sync that it has not done, or if a power failure damages the last block.
//
// A peer that notices such a loss retires: it stops working, and waits to be replaced.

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

// rememberLog remembers the region's log as it is now. The returned function simulates lost writes:
// it restores the remembered entries and commit index, and crashes the store. The term and the vote
// keep their newest values.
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
// entries replace them, and the disk then loses that change. The log of store 1 is still as long as
// the leader expects, but it has the old entries again. The commit index of a heartbeat would
// commit them. The peer must notice their wrong term, and retire.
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

	// Replace the retired peer by a new peer on the same store.
	c.MustSucceed(s2.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 1)))
	c.MustSucceed(s2.ChangePeer(raft.ConfChangeAddNode, region.Peer{ID: 21, StoreID: 1}))
	c.Tick(100)
	assert.Equal(t, s2.Pairs(), s1.Pairs(), "its replacement")
}

// lostWrite returns a cluster in which only store 2, the leader, and store 3 had the acknowledged
// write x, and store 3 has lost it. A heartbeat has told store 3 of the loss, and the leader has
// crashed. The log of store 1 ends with uncommitted entries of an old term. The argument stale is
// their number.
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

// assertWriteSurvives gives stores 1 and 3 time to elect a leader that lacks x, which they must not
// do. Then it starts store 2 again, and asserts that x can be read.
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

// Store 3 loses an acknowledged write, and votes before a heartbeat tells it of the loss. So the
// new leader lacks the write. The old leader has applied the write, and contradicts the new leader.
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

// Region 2 is merged into region 1. On store 3 the source's log has lost an entry from before the
// merge. The target must not take over the source's incomplete data there.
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

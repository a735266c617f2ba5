// A follower whose disk has lost its last synced write: a disk that lies, or damage in the last block after a power failure.

package store_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

// rememberLog returns a function that crashes the store, with the region's log as it is now. The term and the vote stay.
func rememberLog(t *testing.T, s *storetest.Store, regionID uint64) (crash func()) {
	old, entries := s.LogState(regionID), s.Entries(regionID)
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

// The lost write had replaced the tail of a deposed leader. So the log is not shorter, and the heartbeat commits the old tail.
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
	assert.Equal(t, s2.Pairs(), s1.Pairs(), "the replicas")
	if read.OK() {
		assert.Equal(t, []string{"committed"}, read.Values, "a follower read")
	}

	c.Store(3).Crash(storetest.KeepAll)
	put := s2.Put("c", "1")
	c.Tick(300)
	assert.True(t, put.OK(), "two of three stores run; the leader calls these peers pending: %v", s2.View().Pending)
}

// lostWrite returns a cluster in which only store 2, the leader, and store 3 had the acknowledged write x, and store 3 has lost it. It has
// then heard of the loss from a heartbeat, and the leader has crashed. Store 1 has a stale tail of this many entries.
func lostWrite(t *testing.T, stale int) (c *storetest.Cluster) {
	c = storetest.New(t, storetest.Options{})
	s1, s2, s3 := c.Elect(1), c.Store(2), c.Store(3)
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
	c.Network, c.Sent = storetest.DropTypes(raft.MsgApp), nil
	c.Tick(1, s2)
	require.True(t, c.SentBy(s3, raft.MsgHeartbeatResp)[0].Raft.Reject, "store 3 has noticed the loss")
	s2.Crash(storetest.KeepAll)
	c.Heal()
	return c
}

func assertWriteSurvives(t *testing.T, c *storetest.Cluster) {
	c.Tick(100)
	c.Store(2).Start()
	c.Tick(100)
	read := c.WaitForLeader().Read("x")
	c.MustSucceed(read)
	assert.Equal(t, []string{"acknowledged"}, read.Values)
}

// Passes: it shows that the guard works in the simplest case.
func TestFollowerThatKnowsOfItsLossVotesForNoShorterLog(t *testing.T) {
	assertWriteSurvives(t, lostWrite(t, 0))
}

func TestFollowerThatKnowsOfItsLossVotesForNoStaleLog(t *testing.T) {
	assertWriteSurvives(t, lostWrite(t, 2))
}

// The guide admits that a write can be lost if an election comes first. The old leader has applied it. It must be repaired, or stop.
func TestReplicaThatContradictsItsLeaderIsRepairedOrStops(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	s1, s2, s3 := c.Elect(1), c.Store(2), c.Store(3)
	c.Isolate(s2)
	forget := rememberLog(t, s3, 1)
	s1.MustPut("x", "1")
	forget()
	s3.Start()
	c.ElectBehind(s1, s2)
	c.Heal()
	s1.MayFail = true
	s2.MustPut("y", "2")
	c.Tick(600)
	if s1.Err == nil {
		assert.Equal(t, s2.Pairs(), s1.Pairs(), "down: %v, pending: %v", s2.View().Down, s2.View().Pending)
	}
}

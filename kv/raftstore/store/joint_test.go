// Joint changes, and changes that would leave no quorum.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// withLearner returns a cluster with voters on stores 1 to 3 and a learner on store 4. Store 1 is
// the leader.
func withLearner(t *testing.T) (*storetest.Cluster, *storetest.Store) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	change(leader, raft.ConfChangeAddLearner, storetest.Peer(1, 4))
	c.Tick(5)
	return c, leader
}

func TestLearnerIsPendingUntilItHasInstalledTheSnapshotAndCaughtUp(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	learner := []uint64{storetest.Peer(1, 4).ID}
	c.Store(4).HoldJobs = simstore.Is[store.Install]
	change(leader, raft.ConfChangeAddLearner, storetest.Peer(1, 4))
	require.Equal(t, learner, leader.View().Learners)
	assert.Equal(t, learner, leader.View().Pending, "in the first view that has the learner")
	c.Tick(15)
	require.True(t, c.Store(4).View().Installing)
	assert.Equal(t, learner, leader.View().Pending, "during the installation")

	// The installation completes, but the learner receives no further entries.
	storetest.Jobs[store.Install](c.Store(4))[0].Finish()
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == 4 && len(m.Raft.Entries) > 0 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	leader.MustPut("k", "v")
	leader.TransferLeader(c.Store(2)) // a new leader knows nothing about the learner
	c.Run()
	require.True(t, c.Store(2).Leads())
	assert.Equal(t, learner, c.Store(2).View().Pending, "in the first view of the next leader")
	c.Tick(15)
	assert.Equal(t, learner, c.Store(2).View().Pending, "while it lacks entries")

	c.Network = nil
	c.Tick(5)
	assert.Empty(t, c.Store(2).View().Pending)
}

// roles returns the roles of a region's peers on stores 1 to 4.
func roles(v replica.View) (all [4]replica.Role) {
	for _, p := range v.Region.Peers {
		all[p.StoreID-1] = v.Role(p.ID)
	}
	return all
}

// The roles on stores 1 to 4 while the vote moves from store 3 to store 4, and afterwards.
var (
	duringMove = [4]replica.Role{replica.Voter, replica.Voter, replica.DemotingVoter, replica.IncomingVoter}
	afterMove  = [4]replica.Role{replica.Voter, replica.Voter, replica.Learner, replica.Voter}
)

// enterJoint moves the vote from store 3 to store 4 and isolates the given stores as soon as the
// leader enters the joint configuration.
func enterJoint(c *storetest.Cluster, isolated ...*storetest.Store) {
	c.After = func(s *storetest.Store, _ store.Effect) {
		if s.View().Joint != nil {
			c.After = nil
			c.Isolate(isolated...)
		}
	}
	c.MustSucceed(c.Store(1).ReplaceVoter(3, 4))
	// The hook removes itself once it sees a joint configuration.
	require.Nil(c.T, c.After, "the configuration was joint")
}

func TestMoveSurvivesLossOfOldAndNewVoter(t *testing.T) {
	c, leader := withLearner(t)
	enterJoint(c, c.Store(3), c.Store(4))
	leader.MustPut("k", "v")
	assert.Equal(t, afterMove, roles(leader.View()))
}

// The old voters are on stores 1, 2 and 3, and the new voters on stores 1, 2 and 4. Without store
// 2, losing store 3 breaks the old majority, and losing store 4 breaks the new one.
func TestJointConfigurationNeedsBothMajorities(t *testing.T) {
	for _, lost := range []uint64{3, 4} {
		c, leader := withLearner(t)
		enterJoint(c, c.Store(2), c.Store(lost))
		put := leader.Put("k", "v")
		c.Tick(2)
		assert.False(t, put.Answered())
		assert.Equal(t, duringMove, roles(leader.View()))
	}
}

// A region splits while in a joint configuration. Both regions must leave that configuration.
func TestRegionsOfSplitLeaveJointConfiguration(t *testing.T) {
	c, leader := withLearner(t)
	c.After = func(s *storetest.Store, _ store.Effect) {
		if s.View().Joint != nil {
			c.After = nil
			s.Split(1, "g")
			s.HandleInbox() // before raft appends the entry that leaves the joint configuration
		}
	}
	c.MustSucceed(leader.ReplaceVoter(3, 4))
	c.Tick(2)
	assert.Contains(t, storetest.FormatEntries(leader.Entries(2)), "membership change")
	assert.Equal(t, afterMove, roles(leader.View(1)))
	assert.Equal(t, afterMove, roles(leader.View(2)))
}

func TestDemotedLeaderTransfersLeadership(t *testing.T) {
	c, leader := withLearner(t)
	c.MustSucceed(leader.ReplaceVoter(1, 4))
	c.Tick(2)
	// There is a leader (not 0), and it is not on store 1.
	assert.NotContains(t, []uint64{0, 1}, c.Store(4).View().Leader.StoreID)
}

// The leader crashes before each effect of a joint change, one per run. Afterwards, no store is in
// a joint configuration, and all stores agree on the roles.
func TestCrashDuringJointChange(t *testing.T) {
	create := func() (*storetest.Cluster, *storetest.Store) { return withLearner(t) }
	run := func(c *storetest.Cluster, s *storetest.Store) {
		s.ReplaceVoter(3, 4)
		c.Run()
	}
	afterCrash := func(c *storetest.Cluster, _ *storetest.Store) {
		leader := c.Elect(2)
		c.Tick(2)
		for _, s := range c.Stores {
			assert.Nil(t, s.View().Joint)
			assert.Equal(t, roles(leader.View()), roles(s.View()))
		}
	}
	storetest.EachCrash(create, run, afterCrash)
}

func TestJointChangeNeedsLearnerAndVoter(t *testing.T) {
	c, leader := withLearner(t)
	// Each pair gives the stores of the supposed voter and the supposed learner. Stores 2 and 3
	// have voters, store 4 has the learner, and store 5 has no peer.
	for _, stores := range [][2]uint64{{3, 2}, {3, 5}, {4, 4}, {5, 4}} {
		r := leader.ReplaceVoter(stores[0], stores[1])
		c.Run()
		assert.ErrorIs(t, r.Err(), raft.ErrBadConfChange, r.Name)
	}
}

func TestChangeThatLeavesNoLiveQuorumIsRefused(t *testing.T) {
	c, leader := withLearner(t)
	c.Isolate(c.Store(3), c.Store(4))
	c.Tick(11) // more than an election timeout, so the leader counts stores 3 and 4 as silent
	last := leader.LogState().Last
	requests := []*storetest.Request{
		leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 2)),
		leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 2)),
		leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4)),
		leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 5)),
		leader.ReplaceVoter(2, 4),
	}
	c.Run()
	for _, r := range requests {
		assert.ErrorIs(t, r.Err(), store.ErrNoQuorum, r.Name)
	}
	assert.Equal(t, last, leader.LogState().Last)

	// Removing a silent voter leaves a majority, so it succeeds.
	change(leader, raft.ConfChangeRemoveNode, storetest.Peer(1, 3))
}

// A removed peer's id can't be added again on any store. This also holds for a later leader that
// saw the removal only as a follower.
func TestIDOfRemovedPeerIsRefused(t *testing.T) {
	c, first := withLearner(t)
	removed := storetest.Peer(1, 4)
	change(first, raft.ConfChangeRemoveNode, removed)
	leader := c.Store(2)
	c.MustSucceed(first.TransferLeader(leader))
	c.Tick(5)
	last := leader.LogState().Last
	elsewhere := removed
	elsewhere.StoreID = 5
	requests := []*storetest.Request{
		leader.ChangePeer(raft.ConfChangeAddLearner, removed),
		leader.ChangePeer(raft.ConfChangeAddNode, removed),
		leader.ChangePeer(raft.ConfChangeAddLearner, elsewhere),
	}
	c.Run()
	for _, r := range requests {
		assert.ErrorIs(t, r.Err(), raft.ErrBadConfChange, r.Name)
	}
	assert.Equal(t, last, leader.LogState().Last)
}

// The learner doesn't acknowledge anything during the installation, but the leader must keep the
// entries that follow the snapshot. Otherwise a busy region would send snapshots forever.
func TestLogIsKeptForALearnerThatInstallsASnapshot(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1, Config: tinyLogs})
	leader, learner := c.Elect(1), c.Store(4)
	fill(c, leader, "k")
	learner.HoldJobs = simstore.Is[store.Install]
	change(leader, raft.ConfChangeAddLearner, storetest.Peer(1, 4))
	c.Tick(5)
	require.True(t, learner.View().Installing)
	installed := storetest.Jobs[store.Install](learner)[0]
	snapshotIndex := leader.View().Applied.Index
	for range 12 { // more than CompactEntries, less than MaxLagEntries
		leader.MustPut("k", "new")
		c.Tick(1)
	}
	assert.LessOrEqual(t, leader.View().Truncated.Index, snapshotIndex)
	installed.Finish()
	c.Tick(5)
	assert.Equal(t, "new", learner.Get("k"), "without another installation")
}

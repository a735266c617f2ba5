package raft_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// An idle leader that has skipped ticks remains leader but loses its lease. It steps down if no
// quorum responds.
func TestLeaderSkipsTicks(t *testing.T) {
	c := newCluster(t, 3, leaseReads)
	p := c.elect(1)
	c.tick(2)
	require.True(t, p.InLease())
	p.SkipTicks(8) // the lease duration
	assert.False(t, p.InLease())

	// However long the pause was, the quorum check comes 10 ticks after it ends. Only node 1 ticks.
	p.SkipTicks(1000)
	c.isolate(1)
	c.tick(9, 1)
	assert.Equal(t, raft.StateLeader, p.role())
	c.tick(1, 1)
	assert.Equal(t, raft.StateFollower, p.role())
}

// After hearing from its leader, a follower doesn't grant any votes until an election timeout has
// passed. Skipped ticks count towards that timeout and towards the follower's own campaign.
func TestFollowerSkipsTicks(t *testing.T) {
	c := newCluster(t, 3)
	c.elect(1)
	p := c.peer(2)
	vote := raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 8}
	p.SkipTicks(9) // one less than ElectionTicks
	assert.Empty(t, p.step(vote))
	p.SkipTicks(1)
	assert.False(t, one(t, p.step(vote), raft.MsgVoteResp).Reject)

	p.SkipTicks(19) // the longest election timeout
	p.Tick()
	assert.Equal(t, raft.StatePreCandidate, p.role())
}

func TestMissedTicksEndTheLease(t *testing.T) {
	c := newCluster(t, 3, leaseReads)
	p := c.elect(1)
	c.tick(2)
	require.True(t, p.InLease())
	for range 8 { // the lease duration
		p.MissTick()
	}
	assert.False(t, p.InLease())
}

func TestMissedTicksCauseNoHeartbeatAndNoElection(t *testing.T) {
	c := newCluster(t, 3)
	leader, follower := c.elect(1), c.peer(2)
	for range 100 {
		leader.MissTick()
		follower.MissTick()
	}
	assert.False(t, leader.HasReady())
	follower.Tick()
	assert.Equal(t, raft.StateFollower, follower.role())
}

// The leader's heartbeats may be waiting in the overloaded caller's queue.
func TestFollowerSticksToItsLeaderAfterMissedTicks(t *testing.T) {
	c := newCluster(t, 3)
	c.elect(1)
	p := c.peer(2)
	for range 100 {
		p.MissTick()
	}
	assert.Empty(t, p.step(raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 8}))
}

// A tick frees the memory held by durable entries, but a group may go idle before its next tick.
func TestIdleGroupReleasesEntriesWithoutATick(t *testing.T) {
	c := newCluster(t, 3)
	leader := c.elect(1)
	require.NoError(t, leader.Propose([]byte("value")))
	c.settle()
	leader.BroadcastCommit() // as a leader does when it hibernates
	c.settle()
	for _, p := range c.peers {
		assert.Equal(t, []string{"value"}, p.payloads(), "node %d", p.cfg.ID)
		assert.Zero(t, p.PinnedBytes(), "node %d", p.cfg.ID)
	}
}

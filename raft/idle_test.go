package raft_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// An idle leader that got no ticks stays the leader, without its lease, and steps down if no quorum
// responds.
func TestLeaderSkipsTicks(t *testing.T) {
	c := newCluster(t, 3, leaseReads)
	p := c.elect(1)
	c.tick(2)
	require.True(t, p.InLease())
	p.SkipTicks(8)
	assert.False(t, p.InLease())
	p.SkipTicks(1000)
	c.isolate(1)
	c.tick(9, 1)
	assert.Equal(t, raft.StateLeader, p.role())
	c.tick(1, 1)
	assert.Equal(t, raft.StateFollower, p.role())
}

// A follower that got no ticks keeps its promise not to vote for an election timeout, and no
// longer. Then it campaigns.
func TestFollowerSkipsTicks(t *testing.T) {
	c := newCluster(t, 3)
	c.elect(1)
	p := c.peer(2)
	vote := raft.Message{Type: raft.MsgVote, From: 3, Term: 9, Index: 9, LogTerm: 8}
	p.SkipTicks(9)
	assert.Empty(t, p.step(vote))
	p.SkipTicks(1)
	assert.False(t, one(t, p.step(vote), raft.MsgVoteResp).Reject)
	p.SkipTicks(19)
	p.Tick()
	assert.Equal(t, raft.StatePreCandidate, p.role())
}

package raft_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

func leaseReads(c *raft.Config) { c.ReadMode = raft.ReadLease }

func ids(reads []raft.ReadState) []uint64 {
	var out []uint64
	for _, r := range reads {
		out = append(out, r.RequestID)
	}
	return out
}

// The leader serves reads once a quorum has responded. One round serves all pending reads
// (dissertation §6.4).
func TestReadIndexAsksQuorum(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	for id := range uint64(5) {
		p.must(p.ReadIndex(id))
	}
	ms := p.drain()
	require.Len(t, ms, 2)
	require.Len(t, find(ms, raft.MsgHeartbeat), 2)
	require.Empty(t, p.reads)
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 3, Term: 1, Context: ms[0].Context})
	require.Equal(t, []uint64{0, 1, 2, 3, 4}, ids(p.reads))
	assert.Equal(t, uint64(1), p.reads[0].Index)
}

// A response to a round that began before the read doesn't confirm it.
func TestReadNeedsALaterRound(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	p.Tick()
	early := one(t, p.drain()[:1], raft.MsgHeartbeat)
	p.must(p.ReadIndex(1))
	p.drain()
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: 1, Context: early.Context})
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 3, Term: 1, Context: early.Context})
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 3, Term: 1, Context: 1 << 50}) // a round that doesn't exist
	assert.Empty(t, p.reads)
}

// Reads wait until the leader has committed an entry from its own term (§8).
func TestReadWaitsForCommitInTerm(t *testing.T) {
	p := newPeer(t, 1, voters(1, 2, 3), noPreVote)
	p.must(p.Campaign())
	p.drain()
	p.step(raft.Message{Type: raft.MsgVoteResp, From: 2, Term: 1})

	// The new leader's empty entry isn't committed, so a heartbeat response doesn't confirm the
	// read.
	p.must(p.ReadIndex(1))
	p.drain()
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: 1, Context: 1})
	require.Empty(t, p.reads)

	// Node 2 acknowledges the entry. Only now does the leader start a round for the read.
	ms := p.step(raft.Message{Type: raft.MsgAppResp, From: 2, Term: 1, Index: 1})
	hb := find(ms, raft.MsgHeartbeat)
	p.step(raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: 1, Context: hb[0].Context})
	require.Len(t, p.reads, 1)
	assert.Equal(t, uint64(1), p.reads[0].Index)
}

// A leader that doesn't know it has been deposed doesn't serve reads (§8).
func TestDeposedLeaderServesNoRead(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	c.isolate(1)
	c.tick(30, 2, 3) // only nodes 2 and 3 tick, and they elect a new leader
	p.must(p.ReadIndex(1))
	c.tick(5, 1)
	require.Empty(t, p.reads)
	c.heal()
	c.tick(5) // the node forwards the read to the new leader
	require.Len(t, p.reads, 1)
	assert.GreaterOrEqual(t, p.reads[0].Index, uint64(2)) // the new leader's empty entry is at 2
}

// A follower sends one request for all its reads and learns the commit index from the response.
func TestFollowerRead(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	p.must(p.Propose([]byte("x")))
	c.settle()
	follower := c.peers[1]
	for id := range uint64(3) {
		follower.must(follower.ReadIndex(id))
	}
	request := one(t, follower.ready().Messages, raft.MsgReadIndex)
	p.must(p.Step(request))
	c.settle()
	require.Len(t, follower.reads, 3)
	assert.Equal(t, uint64(2), follower.reads[0].Index) // "x" follows the leader's empty entry
	assert.Equal(t, uint64(2), follower.Status().Applied)

	// A node with no known leader rejects reads.
	lonely := newPeer(t, 2, voters(1, 2, 3))
	assert.ErrorIs(t, lonely.ReadIndex(1), raft.ErrNoLeader)
}

// A follower resends a request if no response arrives.
func TestFollowerReadIsResent(t *testing.T) {
	c := newCluster(t, 3)
	c.elect(1)
	follower := c.peers[1]
	c.isolate(1)
	follower.must(follower.ReadIndex(7))
	c.settle()
	c.heal()
	c.tick(4)
	assert.Equal(t, []uint64{7}, ids(follower.reads))
}

// A single node serves reads without sending messages.
func TestReadOfSingleNode(t *testing.T) {
	p := newPeer(t, 1, voters(1))
	p.must(p.Campaign())
	p.drain()
	p.must(p.ReadIndex(1))
	p.drain()
	require.Len(t, p.reads, 1)
	assert.Equal(t, uint64(1), p.reads[0].Index)
}

// A restarted voter may have heard from a leader just before the restart, so it doesn't grant any
// votes until an election timeout has passed.
func TestRestartedVoterRespectsLease(t *testing.T) {
	disk := logOf(voters(1, 2, 3), 1)
	p := startPeer(t, 1, disk, leaseReads)
	vote := raft.Message{Type: raft.MsgVote, From: 2, Term: 2, Index: 1, LogTerm: 1}
	assert.Empty(t, p.step(vote))
	for range 10 { // ElectionTicks
		p.Tick()
	}
	assert.False(t, one(t, p.step(vote), raft.MsgVoteResp).Reject, "the vote is rejected after an election timeout")
}

// A voter that has heard from a leader doesn't grant any votes until an election timeout has
// passed, even if a response moves it to a later term in the meantime.
func TestVoterRespectsLeaseInLaterTerm(t *testing.T) {
	c := newCluster(t, 3, leaseReads)
	c.elect(1)
	p := c.peer(2)
	term := p.Status().HardState.Term + 1
	p.step(raft.Message{Type: raft.MsgPreVoteResp, From: 3, Term: term, Reject: true})
	require.Equal(t, term, p.Status().HardState.Term)

	vote := raft.Message{Type: raft.MsgVote, From: 3, Term: term, Index: 9, LogTerm: term - 1}
	assert.Empty(t, p.step(vote), "a vote while the leader of the last term may hold a lease")
	p.SkipTicks(10) // ElectionTicks
	assert.False(t, one(t, p.step(vote), raft.MsgVoteResp).Reject)
}

// A confirmed round grants a lease, measured from the start of the round (dissertation §6.4.1).
func TestLeaseRead(t *testing.T) {
	c := newCluster(t, 3, leaseReads)
	p := c.elect(1)
	// read requests a read and reports whether the leader answers it without receiving any
	// messages.
	read := func(id uint64) bool {
		n := len(p.reads)
		p.must(p.ReadIndex(id))
		p.drain()
		return len(p.reads) > n
	}
	c.tick(1)
	require.True(t, read(1), "no lease after a round")
	require.True(t, p.InLease(), "no lease after a round")

	// The lease lasts 8 ticks, and the isolated leader can't renew it. One tick is left after the
	// loop.
	c.isolate(1)
	for left := 8; left > 1; left-- {
		assert.Equal(t, left, p.LeaseTicks())
		c.tick(1, 1)
	}
	assert.True(t, read(2), "the lease ended early")
	c.tick(1, 1)
	assert.False(t, read(3), "the lease lasts too long")
	assert.False(t, p.InLease(), "the lease lasts too long")
	assert.Zero(t, p.LeaseTicks())
}

func TestRoundWithoutLeaseRenewalOnlyConfirmsReads(t *testing.T) {
	p := newCluster(t, 3, leaseReads).elect(1)
	p.SkipTicks(10) // the first lease expires
	p.must(p.ReadIndex(1))
	heartbeat := p.drain()[0]

	p.SkipLeaseRenewal()
	p.step(raft.Message{
		Type:    raft.MsgHeartbeatResp,
		From:    heartbeat.To,
		To:      heartbeat.From,
		Term:    heartbeat.Term,
		Context: heartbeat.Context,
	})
	assert.Len(t, p.reads, 1)
	assert.False(t, p.InLease())
}

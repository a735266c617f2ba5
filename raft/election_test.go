package raft_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

func noPreVote(c *raft.Config)     { c.DisablePreVote = true }
func noCheckQuorum(c *raft.Config) { c.DisableCheckQuorum = true }

// logOf returns a disk whose log has entries with the given terms, and a matching hard state.
func logOf(conf raft.ConfState, terms ...uint64) *raft.MemoryStorage {
	disk := raft.NewMemoryStorage()
	disk.SetConfState(conf)
	var ents []raft.Entry
	for i, term := range terms {
		ents = append(ents, raft.Entry{Term: term, Index: uint64(i + 1)})
	}
	if err := disk.Append(ents); err != nil {
		panic(err)
	}
	if n := len(terms); n > 0 {
		disk.SetHardState(raft.HardState{Term: terms[n-1]})
	}
	return disk
}

// A leader without a quorum steps down after an election timeout, without changing its term
// (dissertation §6.2).
func TestCheckQuorum(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	c.isolate(1)
	// Only node 1 ticks. Its check after 10 ticks still counts responses from before it was
	// isolated, but its check after 20 ticks fails.
	c.tick(21, 1)
	assert.NotEqual(t, raft.StateLeader, p.role())
	assert.Equal(t, uint64(1), p.Term())

	// Without the quorum check, the isolated node remains leader.
	c = newCluster(t, 3, noCheckQuorum)
	p = c.elect(1)
	c.isolate(1)
	c.tick(50, 1)
	assert.Equal(t, raft.StateLeader, p.role())
}

// Without pre-vote, an isolated node rejoins with a higher term. The cluster then elects a leader
// in a new term.
func TestReturningNodeWithoutPreVote(t *testing.T) {
	c := newCluster(t, 3, noPreVote)
	c.elect(1)
	c.isolate(3)
	c.tick(100)
	c.heal()
	c.tick(60)
	leaders := 0
	for _, p := range c.peers {
		if p.role() == raft.StateLeader {
			leaders++
			assert.Greater(t, p.Term(), uint64(1), "the term of the leader")
		}
	}
	assert.Equal(t, 1, leaders)
}

// When two nodes request pre-votes at the same time, one has priority, so they don't split the
// vote.
func TestSimultaneousPreCandidatesDoNotSplit(t *testing.T) {
	c := newCluster(t, 3)
	c.isolate(1)
	c.peers[1].must(c.peers[1].Campaign())
	c.peers[2].must(c.peers[2].Campaign())
	c.settle()
	require.Equal(t, raft.StateLeader, c.peers[2].role()) // node 3, which has the higher id
	assert.Equal(t, uint64(1), c.peers[2].Term())
}

// Node 1 has the lowest id and is the only one of the four that can reach a quorum. Nodes 2 and 3
// reject it at first because their own campaigns have priority, but grant its next request.
func TestPriorityOfPreCandidateEnds(t *testing.T) {
	c := newCluster(t, 4)
	c.cut = func(m raft.Message) bool {
		between2And3 := m.From != 1 && m.To != 1
		return between2And3 || m.From == 4 || m.To == 4
	}
	for _, id := range []uint64{2, 3, 1} {
		c.peer(id).must(c.peer(id).Campaign())
		c.settle()
		require.NotEqual(t, raft.StateLeader, c.peer(id).role(), "node %d", id)
	}

	// The priority lasts for HeartbeatTicks, which is 1. Tick nodes 2 and 3 twice.
	c.tick(2, 2, 3)
	c.elect(1)
}

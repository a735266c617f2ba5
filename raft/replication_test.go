package raft_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

// entries returns one entry for each of the given terms, starting just after index.
func entries(index uint64, terms ...uint64) []raft.Entry {
	var out []raft.Entry
	for i, term := range terms {
		e := raft.Entry{Term: term, Index: index + 1 + uint64(i)}
		e.Data = fmt.Appendf(nil, "%d.%d", term, e.Index)
		out = append(out, e)
	}
	return out
}

// app returns a message that appends ents after the entry (index, logTerm).
func app(from, term, index, logTerm, commit uint64, ents ...raft.Entry) raft.Message {
	return raft.Message{
		Type: raft.MsgApp, From: from, Term: term, Index: index, LogTerm: logTerm, Commit: commit, Entries: ents,
	}
}

// All proposals since the last Ready are sent in one append per follower.
func TestOneAppendPerFollowerPerReady(t *testing.T) {
	c := newCluster(t, 3)
	p := c.elect(1)
	for range 64 {
		p.must(p.Propose([]byte("x")))
	}
	ms := find(p.ready().Messages, raft.MsgApp)
	require.Len(t, ms, 2)
	require.Len(t, ms[0].Entries, 64)
	assert.Len(t, ms[1].Entries, 64)

	// With EagerAppend, each of 8 proposals gets its own append to each of the two followers.
	c = newCluster(t, 3, func(c *raft.Config) { c.EagerAppend = true })
	p = c.elect(1)
	for range 8 {
		p.must(p.Propose([]byte("x")))
	}
	assert.Len(t, find(p.ready().Messages, raft.MsgApp), 16)
}

// Followers learn the commit index from the next append or heartbeat, or immediately with
// EagerCommit.
func TestEagerCommit(t *testing.T) {
	// run commits a proposal at index 2 and returns a follower's commit index before any tick.
	run := func(opt option) (commit uint64) {
		c := newCluster(t, 3, opt)
		p := c.elect(1)
		p.must(p.Propose([]byte("x")))
		c.settle()
		return c.peers[1].Status().HardState.Commit
	}
	assert.Equal(t, uint64(1), run(func(*raft.Config) {}))
	assert.Equal(t, uint64(2), run(func(c *raft.Config) { c.EagerCommit = true }))
}

// A follower forwards all proposals since the last Ready in one message.
func TestForwarding(t *testing.T) {
	c := newCluster(t, 3)
	c.elect(1)
	p := c.peers[1]
	for _, s := range []string{"a", "b", "c"} {
		p.must(p.Propose([]byte(s)))
	}
	m := one(t, p.ready().Messages, raft.MsgProp)
	require.Len(t, m.Entries, 3)
	require.Equal(t, uint64(1), m.To)
	c.peers[0].step(m)
	c.tick(2)
	assert.Equal(t, []string{"a", "b", "c"}, c.peers[2].payloads())

	// A node with no known leader drops proposals.
	leaderless := newPeer(t, 1, voters(1, 2, 3))
	assert.ErrorIs(t, leaderless.Propose(nil), raft.ErrProposalDropped)
}

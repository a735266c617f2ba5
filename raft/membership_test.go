package raft_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft"
)

func add(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeAddNode, NodeID: id}
}

func learner(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeAddLearner, NodeID: id}
}

func removal(id uint64) raft.ConfChangeSingle {
	return raft.ConfChangeSingle{Type: raft.ConfChangeRemoveNode, NodeID: id}
}

func change(cs ...raft.ConfChangeSingle) raft.ConfChange { return raft.ConfChange{Changes: cs} }

// Encode and DecodeConfChange are inverses. Other input is rejected.
func TestConfChangeEncoding(t *testing.T) {
	for _, cc := range []raft.ConfChange{
		{},
		change(add(1)),
		change(add(1<<60), removal(2), learner(300)),
		{Transition: raft.ConfChangeJointExplicit, Changes: []raft.ConfChangeSingle{add(1)}, Context: []byte("ctx")},
		{Context: []byte("leave")},
	} {
		got, err := raft.DecodeConfChange(cc.Encode())
		require.NoError(t, err)
		assert.Equal(t, cc, got)
	}

	// An encoding holds the transition, the number of changes, and a type and node id per change.
	for _, b := range [][]byte{
		{9},                   // an unknown transition and no change count
		{0},                   // no change count
		{0, 5, 1},             // five changes in one byte
		{0, 1, 1},             // a change without a node id
		{0, 1, 1, 0x80},       // a truncated node id
		{0, 0xff, 0xff, 0xff}, // a truncated change count
	} {
		_, err := raft.DecodeConfChange(b)
		assert.ErrorIs(t, err, raft.ErrBadConfChange, "%v", b)
	}
}

// A node that has yet to apply a committed configuration change doesn't campaign, because its
// configuration is stale.
func TestNoCampaignWithUnappliedChange(t *testing.T) {
	p := newPeer(t, 1, voters(1, 2, 3))
	cc := change(removal(1))
	e := raft.Entry{Term: 1, Index: 1, Type: raft.EntryConfChange, Data: cc.Encode()}
	p.must(p.Step(raft.Message{Type: raft.MsgApp, From: 2, To: 1, Term: 1, Commit: 1, Entries: []raft.Entry{e}}))
	assert.ErrorIs(t, p.Campaign(), raft.ErrNotPromotable)
}

// A removed node with the longest log must campaign, because the others don't know about the
// removal and can't win without its vote. It replicates its log and transfers leadership
// (dissertation §4.2.2, figure 4.6).
func TestRemovedNodeCampaigns(t *testing.T) {
	c := newCluster(t, 2)
	removed := c.elect(1)
	survivor := c.peers[1]

	// The leader's log has its empty entry at index 1, its own removal at 2, and "tail" at 3.
	removed.must(removed.ProposeConfChange(change(removal(1))))
	removed.must(removed.Propose([]byte("tail")))

	// The survivor receives the change but doesn't learn that it is committed.
	c.cut = func(m raft.Message) bool {
		revealsCommit := m.Commit > 1
		carriesTail := len(m.Entries) > 1
		transfersLeadership := m.Type == raft.MsgTimeoutNow
		return m.To == 2 && (revealsCommit || carriesTail || transfersLeadership)
	}
	changeOnly := find(removed.drain(), raft.MsgApp)[0]
	changeOnly.Entries = changeOnly.Entries[:1]
	ack := one(t, survivor.step(changeOnly), raft.MsgAppResp)
	removed.step(ack)
	c.tick(21) // two election timeouts, after which there is no leader
	require.NotEqual(t, raft.StateLeader, removed.role())
	require.Equal(t, uint64(1), survivor.Status().HardState.Commit)

	c.heal()
	c.tick(60)
	assert.Equal(t, raft.StateLeader, survivor.role())
	assert.Equal(t, []string{"tail"}, survivor.payloads())
}

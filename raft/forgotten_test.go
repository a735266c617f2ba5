package raft

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNodeThatHasLostCommittedEntriesVotesForNoLogWithoutThem(t *testing.T) {
	storage := NewMemoryStorage()
	require.NoError(t, storage.ApplySnapshot(Snapshot{Metadata: SnapshotMetadata{Index: 1, Term: 1, ConfState: ConfState{Voters: []uint64{1, 2, 3}}}}))
	r, err := newRaft(Config{ID: 2, Storage: storage, Rand: rand.New(rand.NewPCG(1, 2))})
	require.NoError(t, err)
	require.NoError(t, r.step(&Message{Type: MsgHeartbeat, From: 1, To: 2, Term: 1, Commit: 5}))
	for range 100 {
		r.tick()
	}
	assert.Equal(t, StateFollower, r.role, "it doesn't campaign")
	assert.ErrorIs(t, r.campaignNow(), ErrNotPromotable, "nor on request")
	require.NoError(t, r.step(&Message{Type: MsgTimeoutNow, From: 1, To: 2, Term: 1}))
	assert.Equal(t, StateFollower, r.role, "nor for a leader that still trusts its acknowledgements")
	require.NoError(t, r.step(&Message{Type: MsgVote, From: 3, To: 2, Term: 2, Index: 4, LogTerm: 1}))
	assert.Equal(t, None, r.vote)
	require.NoError(t, r.step(&Message{Type: MsgVote, From: 1, To: 2, Term: 2, Index: 5, LogTerm: 1}))
	assert.EqualValues(t, 1, r.vote)
}

package raft

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storageWithSnapshot returns a storage with entries 1 to 5, each with a term equal to its index,
// and a snapshot at 3.
func storageWithSnapshot(t *testing.T) *MemoryStorage {
	s := NewMemoryStorage()
	for i := uint64(1); i <= 5; i++ {
		require.NoError(t, s.Append([]Entry{{Index: i, Term: i}}))
	}
	require.NoError(t, s.CreateSnapshot(3, ConfState{Voters: []uint64{1}}, nil))
	return s
}

func TestCreateSnapshotCopiesTheConfiguration(t *testing.T) {
	s := storageWithSnapshot(t)
	conf := ConfState{Voters: []uint64{1, 2}, VotersOutgoing: []uint64{1}, Learners: []uint64{3}}
	want := Snapshot{Data: []byte("state"), Metadata: SnapshotMetadata{Index: 4, Term: 4, ConfState: conf.clone()}}
	require.NoError(t, s.CreateSnapshot(4, conf, want.Data))
	clear(conf.Voters)
	clear(conf.VotersOutgoing)
	clear(conf.Learners)
	assert.Equal(t, want, s.snap)
}

func TestCompactKeepsLaterAndReturnedEntries(t *testing.T) {
	s := storageWithSnapshot(t)
	held, err := s.Entries(1, 6, math.MaxUint64)
	require.NoError(t, err)
	before := slices.Clone(held)
	require.NoError(t, s.Compact(2))
	assert.Equal(t, before, held)
	assert.Equal(t, before[1:], s.ents, "entry 2 remains as the dummy")
}

func TestInvalidCompactionChangesNothing(t *testing.T) {
	s := storageWithSnapshot(t)
	require.NoError(t, s.Compact(2))
	before := s.Clone()
	assert.Error(t, s.Compact(4), "beyond the snapshot")
	assert.ErrorIs(t, s.Compact(2), ErrCompacted)
	assert.ErrorIs(t, s.CreateSnapshot(1, ConfState{}, nil), ErrCompacted)
	assert.ErrorIs(t, s.CreateSnapshot(9, ConfState{}, nil), ErrUnavailable)
	for _, old := range []uint64{2, 3} {
		assert.Error(t, s.CreateSnapshot(old, ConfState{}, nil))
		assert.Error(t, s.ApplySnapshot(Snapshot{Metadata: SnapshotMetadata{Index: old, Term: 9}}))
	}
	assert.Equal(t, before, s)
}

func TestApplySnapshotReplacesLog(t *testing.T) {
	for _, index := range []uint64{4, 9} { // within the log and past its end
		s := storageWithSnapshot(t)
		snap := Snapshot{Data: []byte("state"), Metadata: SnapshotMetadata{Index: index, Term: 7}}
		require.NoError(t, s.ApplySnapshot(snap))
		assert.Equal(t, snap, s.snap)
		assert.Equal(t, []Entry{{Index: index, Term: 7}}, s.ents)
	}
}

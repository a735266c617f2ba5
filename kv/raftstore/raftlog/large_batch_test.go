// Entries and batches near and above the engine's limits.

package raftlog_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// large returns n entries starting at index first, each with size bytes of data.
func large(first uint64, n, size int) []raft.Entry {
	list := make([]raft.Entry, n)
	for i := range list {
		index := first + uint64(i)
		list[i] = raft.Entry{Index: index, Term: 2, Data: bytes.Repeat([]byte{byte(index)}, size)}
	}
	return list
}

// largeBatch fills b with 42 MiB, which exceeds engine.MaxBatchSize. Regions 1 to 4 each get two 3
// MiB entries. Region 5 gets nine 2 MiB entries, so its append alone exceeds the limit.
func largeBatch(b *raftlog.Batch) {
	for region := uint64(1); region <= 4; region++ {
		b.Append(region, large(1, 2, 3<<20))
		b.SetHard(region, raft.HardState{Term: 2, Commit: 2})
	}
	b.Append(5, large(1, 9, 2<<20))
	b.SetHard(5, raft.HardState{Term: 2, Commit: 9})
}

func TestLargestCommandFitsIntoEntry(t *testing.T) {
	assert.LessOrEqual(t, command.MaxSize, raftlog.MaxEntryBytes)
	l := openOn(t, newDisk(1), raftlog.Options{})
	write(t, l, engine.Synced, func(b *raftlog.Batch) {
		b.Append(1, []raft.Entry{{Index: 1, Term: 1 << 63, Data: make([]byte, raftlog.MaxEntryBytes)}})
	})
	var b raftlog.Batch
	b.Append(1, large(2, 1, raftlog.MaxEntryBytes+16))
	assert.ErrorIs(t, l.Write(&b, engine.Synced), engine.ErrTooLarge, "an entry that is too large")
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, large(2, 1, 1)) })
}

func TestLargeBatchIsDivided(t *testing.T) {
	disk := newDisk(1)
	l := openOn(t, disk, raftlog.Options{})
	before := disk.Stats()
	write(t, l, engine.Synced, largeBatch)
	after := disk.Stats()
	writes := after.Writes - before.Writes
	syncs := after.Syncs - before.Syncs
	assert.Equal(t, 3, writes) // 42 MiB in parts of at most 16 MiB
	assert.Equal(t, 1, syncs)
	disk.Crash()
	const complete = true
	assertPrefix(t, openOn(t, disk, raftlog.Options{}), complete)
}

// TestCrashBetweenParts uses a disk that fills up after the first part of a batch. The seed
// determines whether that part survives the crash.
func TestCrashBetweenParts(t *testing.T) {
	partSurvived := false
	for seed := range uint64(3) {
		disk := newDisk(seed)
		l := openOn(t, disk, raftlog.Options{})
		disk.SetOptions(mem.Options{Capacity: 20 << 20})
		var b raftlog.Batch
		largeBatch(&b)
		require.ErrorIs(t, l.Write(&b, engine.Synced), mem.ErrDiskFull)
		disk.SetOptions(mem.Options{})
		disk.Crash()

		l = openOn(t, disk, raftlog.Options{})
		const complete = false
		assertPrefix(t, l, complete)
		if len(readAll(t, l, 1)) > 0 {
			partSurvived = true
		}
	}
	assert.True(t, partSurvived, "with some seed, the first part survives")
}

// assertPrefix checks that each log is a prefix of largeBatch and contains its committed entries.
// If complete is true, each log must have all its entries.
func assertPrefix(t *testing.T, l raftlog.Log, complete bool) {
	t.Helper()
	var total uint64
	for region := uint64(1); region <= 5; region++ {
		s, _, err := l.State(region)
		require.NoError(t, err, "region %d", region)
		assert.LessOrEqual(t, s.Hard.Commit, s.Last.Index, "region %d", region)
		entryBytes := 3 << 20
		if region == 5 {
			entryBytes = 2 << 20
		}
		for _, e := range readAll(t, l, region) {
			assert.Equal(t, entryBytes, len(e.Data), "region %d, entry %d", region, e.Index)
		}
		total += s.Last.Index
		if complete {
			assert.Equal(t, s.Last.Index, s.Hard.Commit, "region %d", region)
		}
	}
	if complete {
		assert.Equal(t, uint64(4*2+9), total)
	}
}

// Corrupt logs and log sizes. Appends and compactions are also tested in labs/tests/2ba and 2cb.

package raftlog_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

func newDisk(seed uint64) *mem.Disk {
	return mem.NewDisk(rand.New(rand.NewPCG(seed, 0)), mem.Options{})
}

func openOn(t testing.TB, disk *mem.Disk, opts raftlog.Options) raftlog.Log {
	t.Helper()
	e, err := mem.Open(disk)
	require.NoError(t, err)
	l, err := raftlog.Open(e, opts)
	require.NoError(t, err)
	return l
}

// entries returns consecutive entries starting at index first, one for each element of terms. For
// example, entries(5, 1, 1, 2) returns entries 5 and 6 in term 1 and entry 7 in term 2.
func entries(first uint64, terms ...uint64) []raft.Entry {
	list := make([]raft.Entry, len(terms))
	for i, term := range terms {
		index := first + uint64(i)
		list[i] = raft.Entry{Index: index, Term: term, Data: fmt.Appendf(nil, "%d/%d", index, term)}
	}
	return list
}

func write(t testing.TB, l raftlog.Log, d engine.Durability, fill func(b *raftlog.Batch)) {
	t.Helper()
	var b raftlog.Batch
	fill(&b)
	require.NoError(t, l.Write(&b, d))
}

// readAll reads a log entry by entry and compares the result with reading all entries in one call.
func readAll(t testing.TB, l raftlog.Log, region uint64) []raft.Entry {
	t.Helper()
	s, _, err := l.State(region)
	require.NoError(t, err)
	var singly []raft.Entry
	for i := s.Truncated.Index + 1; i <= s.Last.Index; i++ {
		es, err := l.Entries(region, i, i+1, 0) // even a limit of 0 bytes returns one entry
		require.NoError(t, err, "entry %d", i)
		require.Len(t, es, 1, "entry %d", i)
		term, err := l.Term(region, i)
		require.NoError(t, err, "term of entry %d", i)
		require.Equal(t, es[0].Term, term, "term of entry %d", i)
		singly = append(singly, es[0])
	}
	if len(singly) > 0 {
		whole, err := l.Entries(region, s.Truncated.Index+1, s.Last.Index+1, 1<<30)
		require.NoError(t, err)
		require.Equal(t, singly, whole)
	}
	return singly
}

func TestErrorNamesDamagedEntry(t *testing.T) {
	e, err := mem.Open(newDisk(1))
	require.NoError(t, err)
	l, err := raftlog.Open(e, raftlog.Options{CacheBytes: 1}) // so that every read goes to the engine
	require.NoError(t, err)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(5, entries(1, 1, 1, 1, 1)) })
	key := []byte{'e', 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 2} // region 5, entry 2: see record.go
	var b engine.Batch
	for what, damage := range map[string]func(){
		"a corrupt entry": func() { b.Put(engine.Default, key, []byte("corrupt")) },
		"a missing entry": func() { b.Delete(engine.Default, key) },
	} {
		b.Reset()
		damage()
		require.NoError(t, e.Write(&b, engine.Synced))
		_, readErr := l.Entries(5, 1, 4, 1<<20)
		_, openErr := raftlog.Open(e, raftlog.Options{})
		for _, err := range []error{readErr, openErr} {
			assert.ErrorIs(t, err, raftlog.ErrCorrupt, what)
			assert.ErrorContains(t, err, "entry 2 of region 5", what)
		}
	}
}

func TestBytesOfLog(t *testing.T) {
	disk := newDisk(1)
	l := openOn(t, disk, raftlog.Options{})
	list := entries(1, slices.Repeat([]uint64{1}, 10)...)
	for i := range list {
		list[i].Data = make([]byte, 100)
	}
	const each = 100 + 16 // an entry's data plus its overhead
	want := func(when string, bytes uint64) {
		t.Helper()
		assert.Equal(t, bytes, l.Bytes(1), when)
	}
	want("empty", 0)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, list) })
	want("appended", 10*each)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Compact(1, raftlog.Position{Index: 4, Term: 1}) })
	want("compacted", 6*each)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, list[7:9]) })
	want("replaced", 8*each) // the log has five entries, 5 to 9, but replaced entries still count
	disk.Crash()
	l = openOn(t, disk, raftlog.Options{})
	want("after a restart", 5*each)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Compact(1, raftlog.Position{Index: 9, Term: 1}) })
	want("compacted completely", 0)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, list[9:]) })
	want("one more entry", each)
	write(t, l, engine.Synced, func(b *raftlog.Batch) {
		b.Install(1, raftlog.Position{Index: 20, Term: 2}, raftlog.Install{})
	})
	want("replaced by a snapshot", 0)
}

// A commit index beyond the last entry means that the log has lost entries. Such a log must not be
// opened, because other stores rely on those entries.
func TestCommitAfterLastEntryIsCorrupt(t *testing.T) {
	disk := newDisk(1)
	l := openOn(t, disk, raftlog.Options{})
	write(t, l, engine.Synced, func(b *raftlog.Batch) {
		b.Append(7, entries(1, 1, 1, 1))
		b.SetHard(7, raft.HardState{Term: 1, Commit: 3})
	})
	disk.Crash()
	l = openOn(t, disk, raftlog.Options{})
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.SetHard(7, raft.HardState{Term: 1, Commit: 4}) })
	disk.Crash()
	e, err := mem.Open(disk)
	require.NoError(t, err)
	_, err = raftlog.Open(e, raftlog.Options{})
	assert.ErrorIs(t, err, raftlog.ErrCorrupt)
	assert.ErrorContains(t, err, "region 7")
}

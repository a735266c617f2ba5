// Reading: limits, errors and the cache.

package raftlog_test

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// entryOverhead is how much an entry counts towards a limit in addition to its data.
const entryOverhead = 16

// halfCached returns a log in which region 1 has eight entries of various sizes. Only entries 5 to
// 8 are in the cache, which holds 1000 bytes. The test must not leave any engine resources open.
func halfCached(t *testing.T) (l raftlog.Log, e *simstore.Engine, all []raft.Entry) {
	inner, err := mem.Open(newDisk(1))
	require.NoError(t, err)
	e = &simstore.Engine{Engine: inner}
	t.Cleanup(func() {
		assert.Zero(t, e.OpenSnapshots)
		assert.Zero(t, e.OpenIterators)
	})
	all = entries(1, 1, 1, 2, 2, 3, 3, 4, 4)
	all[2].Data = make([]byte, 40)
	all[5].Data = make([]byte, 40)
	for half := range slices.Chunk(all, 4) {
		l, err = raftlog.Open(e, raftlog.Options{CacheBytes: 1000})
		require.NoError(t, err)
		write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, half) })
	}
	return l, e, all
}

func TestReadReturnsLongestPrefixThatFits(t *testing.T) {
	l, _, all := halfCached(t)
	for lo := uint64(1); lo <= 8; lo++ {
		var size uint64
		for last := lo; last <= 8; last++ {
			size += uint64(len(all[last-1].Data)) + entryOverhead
			for _, tt := range []struct{ hi, limit, wantLast uint64 }{
				{hi: last + 1, limit: math.MaxUint64, wantLast: last},
				{hi: 9, limit: size, wantLast: last},
				{hi: 9, limit: size - 1, wantLast: max(lo, last-1)}, // the first entry doesn't have to fit
			} {
				got, err := l.Entries(1, lo, tt.hi, tt.limit)
				require.NoError(t, err)
				require.Equal(t, all[lo-1:tt.wantLast], got, "from %d: %+v", lo, tt)
			}
		}
	}
}

func TestMissingEntriesAreRefused(t *testing.T) {
	l, _, _ := halfCached(t)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Compact(1, raftlog.Position{Index: 2, Term: 1}) })
	for _, tt := range []struct {
		region, lo, hi, termOf uint64
		want                   error
	}{
		{region: 1, lo: 2, hi: 99, termOf: 1, want: raft.ErrCompacted},
		{region: 1, lo: 3, hi: 10, termOf: 9, want: raft.ErrUnavailable},
		{region: 9, lo: 1, hi: 2, termOf: 1, want: raft.ErrUnavailable},
	} {
		_, err := l.Entries(tt.region, tt.lo, tt.hi, math.MaxUint64)
		assert.ErrorIs(t, err, tt.want, "%+v", tt)
		_, err = l.Term(tt.region, tt.termOf)
		assert.ErrorIs(t, err, tt.want, "%+v", tt)
	}
}

func TestTermsOfTruncatedAndLastNeedNoRead(t *testing.T) {
	l, e, all := halfCached(t)
	write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Compact(1, raftlog.Position{Index: 2, Term: 1}) })
	l, err := raftlog.Open(e, raftlog.Options{})
	require.NoError(t, err)
	e.Snapshots = 0
	for _, want := range []raft.Entry{all[1], all[7]} {
		term, err := l.Term(1, want.Index)
		require.NoError(t, err)
		assert.Equal(t, want.Term, term)
	}
	assert.Zero(t, e.Snapshots)
}

func TestReturnedEntriesNeverChange(t *testing.T) {
	for first := uint64(4); first <= 9; first++ {
		l, _, all := halfCached(t)
		held, err := l.Entries(1, 5, 9, math.MaxUint64)
		require.NoError(t, err)
		write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Append(1, entries(first, 5)) })
		require.Equal(t, slices.Concat(all[:first-1], entries(first, 5)), readAll(t, l, 1))
		write(t, l, engine.Synced, func(b *raftlog.Batch) { b.Compact(1, raftlog.Position{Index: first, Term: 5}) })
		assert.Equal(t, all[4:], held, "after an append at %d", first)
	}
}

func TestCallerMayAppendToReturnedEntries(t *testing.T) {
	l, _, all := halfCached(t)
	got, err := l.Entries(1, 5, 7, math.MaxUint64)
	require.NoError(t, err)
	_ = append(got, raft.Entry{})
	assert.Equal(t, all, readAll(t, l, 1))
}

func TestCacheHoldsOnlyTheNewestEntries(t *testing.T) {
	l, e, _ := halfCached(t)
	for first := uint64(8); first < 200; first += 2 { // each append replaces one entry
		write(t, l, engine.Buffered, func(b *raftlog.Batch) { b.Append(1, entries(first, 5, 5, 5)) })
	}
	e.Snapshots = 0
	_, err := l.Entries(1, 190, 201, math.MaxUint64)
	require.NoError(t, err)
	assert.Zero(t, e.Snapshots)
	_, err = l.Entries(1, 150, 201, math.MaxUint64)
	require.NoError(t, err)
	assert.NotZero(t, e.Snapshots)
}

func TestLostEntryIsCorrupt(t *testing.T) {
	for index := uint64(1); index <= 4; index++ {
		l, e, _ := halfCached(t)
		var b engine.Batch
		key := []byte{0: 'e', 8: 1, 16: byte(index)} // see record.go
		b.Delete(engine.Default, key)
		if index == 2 {
			b.Put(engine.Default, key, []byte("garbage"))
		}
		require.NoError(t, e.Write(&b, engine.Synced))
		for _, limit := range []uint64{0, math.MaxUint64} {
			_, err := l.Entries(1, index, 9, limit)
			assert.ErrorIs(t, err, raftlog.ErrCorrupt, "entry %d", index)
		}
		_, err := l.Term(1, index)
		assert.ErrorIs(t, err, raftlog.ErrCorrupt, "entry %d", index)
	}
}

func TestDiskErrorsAreReturned(t *testing.T) {
	errDisk := errors.New("the disk fails")
	l, e, _ := halfCached(t)
	for _, fault := range []*error{&e.FailRead, &e.FailIterator, &e.FailSnapshot} { // each one fails earlier
		*fault = errDisk
		_, err := l.Entries(1, 1, 9, math.MaxUint64)
		assert.ErrorIs(t, err, errDisk)
		_, err = l.Term(1, 2)
		assert.ErrorIs(t, err, errDisk)
	}
}

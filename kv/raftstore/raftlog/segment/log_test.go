// Corruption, disk space and costs. Package raftlog checks random changes and crashes against a
// model.

package segment

import (
	"bytes"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// segmentBytes is small enough that about seven single-entry writes fill a segment. The tests use
// regions 7 and 8.
const segmentBytes = 1000

func tryOpen(fs vfs.FS) (*Log, error) {
	return Open("/raft", Options{FS: fs, SegmentBytes: segmentBytes})
}

func open(t *testing.T, fs vfs.FS) *Log {
	t.Helper()
	l, err := tryOpen(fs)
	require.NoError(t, err)
	return l
}

// counted returns a file system that counts its operations.
func counted() (vfs.FS, map[errorfs.OpKind]int) {
	counts := map[errorfs.OpKind]int{}
	count := errorfs.InjectorFunc(func(op errorfs.Op) error {
		counts[op.Kind]++
		return nil
	})
	return errorfs.Wrap(vfs.NewMem(), count), counts
}

// entry returns an entry with 100 bytes of data.
func entry(index, term uint64) raft.Entry {
	return raft.Entry{Index: index, Term: term, Data: bytes.Repeat([]byte{byte(index)}, 100)}
}

func batchOf(region uint64, entries ...raft.Entry) *raftlog.Batch {
	var b raftlog.Batch
	b.Append(region, entries)
	return &b
}

// fill appends n entries to a region, each in its own block. It compacts the log as it goes,
// retaining the last keep entries.
func fill(t *testing.T, l *Log, region, n, keep uint64) {
	t.Helper()
	s, _, _ := l.State(region)
	for index := s.Last.Index + 1; index <= s.Last.Index+n; index++ {
		b := batchOf(region, entry(index, 1))
		b.Compact(region, raftlog.Position{Index: index - min(index, keep), Term: 1})
		require.NoError(t, l.Write(b, engine.Synced))
	}
}

func read(t *testing.T, l *Log, region, lo, hi uint64) []raft.Entry {
	t.Helper()
	entries, err := l.Entries(region, lo, hi, math.MaxUint64)
	require.NoError(t, err)
	return entries
}

// flip inverts one byte in a segment.
func flip(t *testing.T, l *Log, segment uint32, offset int) {
	t.Helper()
	content, err := l.files.content(segment)
	require.NoError(t, err)
	file, err := l.files.fs.OpenReadWrite(l.files.path(segment), vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	defer file.Close()
	_, err = file.WriteAt([]byte{^content[offset]}, int64(offset))
	require.NoError(t, err)
}

// The test corrupts each byte of the last block in turn, as a torn write would. Open must drop that
// block, which holds entry 2, and keep entry 1.
func TestTornLastBlockIsDropped(t *testing.T) {
	for torn := 0; ; torn++ {
		l := open(t, vfs.NewMem())
		fill(t, l, 7, 1, 1)
		offset := l.files.offset + torn
		require.NoError(t, l.Write(batchOf(7, entry(2, 1)), engine.Synced))
		if offset == l.files.offset {
			return // every byte of the block has been tested
		}
		flip(t, l, 1, offset)
		// Corrupt the empty block too: after a real torn write, it would never have been written.
		flip(t, l, 1, l.files.offset)

		// The first Open seals the segment. The second must accept the sealed segment.
		open(t, l.files.fs)
		s, _, _ := open(t, l.files.fs).State(7)
		require.EqualValues(t, 1, s.Last.Index, "byte %d of the block is wrong", torn)
	}
}

// The test corrupts each byte of a sealed segment and of the active segment in turn.
func TestDamageInASyncedBlockIsReported(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 10, 100)
	require.Len(t, l.files.sealed, 1)
	// In the sealed segment, the final empty block counts too.
	ends := []int{l.files.sealed[0] + headerBytes, l.files.offset}
	for i, end := range ends {
		for offset := range end {
			segment := uint32(i + 1)
			flip(t, l, segment, offset)
			_, err := tryOpen(l.files.fs)
			require.ErrorIs(t, err, raftlog.ErrCorrupt, "byte %d of segment %d", offset, segment)
			require.ErrorContains(t, err, l.files.path(segment))
			flip(t, l, segment, offset)
		}
	}
}

func TestMissingSegmentIsReported(t *testing.T) {
	for segment, want := range map[uint32]string{
		1: "entry 1 of region 7 is missing",
		2: "0000000002.raftlog is missing",
	} {
		l := open(t, vfs.NewMem())
		fill(t, l, 7, 30, 100)
		require.NoError(t, l.files.fs.Remove(l.files.path(segment)))
		_, err := tryOpen(l.files.fs)
		assert.ErrorIs(t, err, raftlog.ErrCorrupt)
		assert.ErrorContains(t, err, want)
	}
}

func TestDamagedEntryIsNotReturned(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 50, 100)
	flip(t, l, 1, int(l.regions[7].slots[1].offset)+50) // in entry 2's data
	_, err := l.Entries(7, 1, 4, math.MaxUint64)
	assert.ErrorIs(t, err, raftlog.ErrCorrupt)
	assert.ErrorContains(t, err, "entry 2 of region 7")
}

func TestEntriesOutsideTheLog(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 5, 2) // region 7 keeps entries 4 and 5
	_, err := l.Entries(7, 3, 9, 0)
	assert.ErrorIs(t, err, raft.ErrCompacted)
	_, err = l.Entries(7, 4, 7, 0)
	assert.ErrorIs(t, err, raft.ErrUnavailable)
	_, err = l.Term(8, 0) // an unknown region
	assert.ErrorIs(t, err, raft.ErrUnavailable)
}

func TestReturnedEntriesDoNotChange(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 3, 100)
	held := read(t, l, 7, 1, 4)
	want := slices.Clone(held)
	require.NoError(t, l.Write(batchOf(7, entry(2, 2)), engine.Buffered))
	assert.Equal(t, want, held)
}

// Region 7 has two entries in the first segment and stays idle while region 8 writes and compacts.
// Purging must copy those entries so that the files stay within the 14 segments that doc.go allows.
func TestIdleRegionDoesNotKeepOldSegments(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 2, 100)
	fill(t, l, 8, 1000, 5)
	assert.Less(t, l.DiskBytes(), uint64(14*segmentBytes), "of 140 segments that were written")
	assert.Equal(t, []raft.Entry{entry(1, 1), entry(2, 1)}, read(t, open(t, l.files.fs), 7, 1, 3))
}

func TestCompactionFreesTheDisk(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 500, 500)
	fill(t, l, 7, 100, 5)
	segments, err := l.files.list()
	require.NoError(t, err)
	assert.LessOrEqual(t, len(segments), 14) // the bound in doc.go
}

func TestLiveSegmentsAreNotCopied(t *testing.T) {
	l := open(t, vfs.NewMem())
	fill(t, l, 7, 500, 500)
	assert.EqualValues(t, 1, l.regions[7].slots[0].segment)
	const maxEntriesPerSegment = 8
	assert.LessOrEqual(t, len(l.regions[7].cache), 4*maxEntriesPerSegment, "only four segments are cached")
}

func TestTurnCostsOneSyncAndNoRead(t *testing.T) {
	fs, counts := counted()
	l := open(t, fs)
	clear(counts)
	require.NoError(t, l.Write(batchOf(7, entry(1, 1)), engine.Buffered))
	read(t, l, 7, 1, 2)
	assert.Empty(t, counts)
	require.NoError(t, l.Write(batchOf(8, entry(1, 1)), engine.Synced))
	assert.Equal(t, 1, counts[errorfs.OpFileSyncData])
}

func TestFailedSyncIsFinal(t *testing.T) {
	var failure error
	fail := errorfs.InjectorFunc(func(errorfs.Op) error { return failure })
	l := open(t, errorfs.Wrap(vfs.NewMem(), fail))
	require.NoError(t, l.Write(batchOf(7, entry(1, 1)), engine.Buffered))
	failure = errorfs.ErrInjected
	require.ErrorIs(t, l.Sync(), errorfs.ErrInjected)
	failure = nil
	assert.ErrorIs(t, l.Sync(), errorfs.ErrInjected)
	assert.ErrorIs(t, l.Write(batchOf(7, entry(2, 1)), engine.Synced), errorfs.ErrInjected)
}

func TestSyncBesideWrites(t *testing.T) {
	disk := vfs.NewCrashableMem()
	l := open(t, disk)
	var syncs sync.WaitGroup
	for index := range uint64(300) {
		require.NoError(t, l.Write(batchOf(7, entry(index+1, 1)), engine.Buffered))
		syncs.Go(func() { assert.NoError(t, l.Sync()) })
	}
	syncs.Wait()
	afterCrash := open(t, disk.CrashClone(vfs.CrashCloneCfg{}))
	assert.Len(t, read(t, afterCrash, 7, 1, 301), 300)
}

// Tests of snapshot.Receiver: which chunks it refuses and which files it keeps. The fixture is in
// fixture_test.go. In f.stream(), the first chunk is the header, the last is the end chunk with the
// totals, and those in between hold pairs.

package snapshot_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
)

// Once Accept has returned true for the last chunk, the file exists and survives a crash. An
// earlier crash leaves nothing behind.
func TestFileExistsWhenComplete(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	for chunksBeforeCrash := range len(chunks) + 1 {
		storage := f.newStorage()
		r := snapshot.NewReceiver(storage, expected)
		for i, c := range chunks[:chunksBeforeCrash] {
			complete, err := r.Accept(slices.Clone(c))
			require.NoError(t, err, "accepting chunk %d", i)
			isLast := i == len(chunks)-1
			f.check(complete == isLast, fmt.Sprintf("Accept returns true for the last of %d chunks only", len(chunks)),
				"%v for chunk %d", complete, i)
			names, _ := storage.List()
			exists := len(names) > 0
			f.check(exists == complete, "the file exists when the stream is complete, and not before",
				"files after chunk %d: %v", i, names)
		}

		storage.Crash()
		names, _ := storage.List()
		if chunksBeforeCrash < len(chunks) {
			f.check(len(names) == 0 && storage.Used() == 0,
				fmt.Sprintf("no file is left by a crash after %d chunks", chunksBeforeCrash),
				"%v, %d bytes", names, storage.Used())
		} else {
			f.check(slices.Equal(names, []string{r.Name()}), "a complete file survives a crash", "files: %v", names)
			require.NoError(t, r.Close(), "closing the receiver")
			names, _ = storage.List()
			f.check(len(names) == 1, "Close keeps a complete file", "files: %v", names)
		}
	}

	// No crash this time: the receiver is closed mid-stream.
	storage := f.newStorage()
	r := snapshot.NewReceiver(storage, expected)
	for _, c := range chunks[:3] {
		_, err := r.Accept(slices.Clone(c))
		require.NoError(t, err, "accepting a chunk")
	}
	require.NoError(t, r.Close(), "closing the receiver")
	f.check(storage.Used() == 0, "Close discards an incomplete file", "%d bytes are left", storage.Used())
}

// The file contains the chunks that were sent.
func TestFileHoldsTheStream(t *testing.T) {
	f := newFixture(t)
	h, chunks := f.stream()
	storage := f.newStorage()
	r := snapshot.NewReceiver(storage, expected)
	for i, c := range chunks {
		_, err := r.Accept(slices.Clone(c))
		require.NoError(t, err, "accepting a chunk")
		if i == 0 {
			got := r.Header()
			f.check(got.Position == h.Position && got.To == h.To && r.Name() != "",
				"after the first chunk, Header returns the header and Name a name",
				"%+v, name %q", got, r.Name())
		}
	}
	file, err := storage.Open(r.Name())
	require.NoError(t, err, "opening the snapshot file")
	want := joined(chunks)
	got := make([]byte, len(want)+1) // the extra byte detects a file that is too long
	n, _ := file.Read(got)
	f.check(string(got[:n]) == string(want),
		fmt.Sprintf("the file contains the %d bytes of the chunks", len(want)),
		"%d bytes that differ from them", n)
}

// A receiver detects truncated chunks and any flipped bit in any chunk.
func TestDamagedChunkIsRefused(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	for i := range chunks {
		for at := range chunks[i] {
			bad := slices.Clone(chunks)
			bad[i] = slices.Clone(chunks[i])
			bad[i][at] ^= 1 << (at % 8)
			f.checkRefused(fmt.Sprintf("a stream with a flipped bit in byte %d of chunk %d", at, i), expected, bad,
				allRefusals...)
		}
		bad := slices.Clone(chunks)
		bad[i] = chunks[i][:len(chunks[i])-1]
		f.checkRefused(fmt.Sprintf("a stream whose chunk %d is truncated", i), expected, bad, allRefusals...)
		bad[i] = nil
		f.checkRefused(fmt.Sprintf("a stream whose chunk %d is empty", i), expected, bad, allRefusals...)
	}
}

// The chunks are intact, but some are missing, repeated or swapped.
func TestChunksOutOfOrderAreRefused(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	last := len(chunks) - 1
	for i := range last {
		f.checkRefused(fmt.Sprintf("a stream without chunk %d", i), expected,
			slices.Delete(slices.Clone(chunks), i, i+1),
			snapshot.ErrOutOfOrder)
		f.checkRefused(fmt.Sprintf("a stream with chunk %d twice", i), expected,
			slices.Insert(slices.Clone(chunks), i, chunks[i]), snapshot.ErrOutOfOrder)
		swapped := slices.Clone(chunks)
		swapped[i], swapped[i+1] = swapped[i+1], swapped[i]
		f.checkRefused(fmt.Sprintf("a stream with chunks %d and %d exchanged", i, i+1), expected, swapped,
			snapshot.ErrOutOfOrder)
	}

	// More chunks arrive after a complete stream.
	storage := f.newStorage()
	r := snapshot.NewReceiver(storage, expected)
	for _, c := range chunks {
		_, err := r.Accept(slices.Clone(c))
		require.NoError(t, err, "accepting a chunk")
	}
	for _, c := range []snapshot.Chunk{chunks[last], chunks[0], chunks[1]} {
		complete, err := r.Accept(slices.Clone(c))
		f.check(!complete && err != nil, "the receiver refuses a chunk after the last one",
			"complete %v, %v", complete, err)
	}
	names, _ := storage.List()
	f.check(len(names) == 1, "the refused chunks don't affect the complete file", "files: %v", names)
}

// renumbered returns a chunk with a new number and a valid checksum, as a faulty sender would
// produce. The format is in kv/raftstore/snapshot/chunk.go.
func renumbered(c snapshot.Chunk, number int) snapshot.Chunk {
	const numberOffset, checksumBytes = 2, 4
	checksumOffset := len(c) - checksumBytes
	c = slices.Clone(c)
	binary.LittleEndian.PutUint32(c[numberOffset:], uint32(number))
	sum := crc32.Checksum(c[:checksumOffset], crc32.MakeTable(crc32.Castagnoli))
	binary.LittleEndian.PutUint32(c[checksumOffset:], sum)
	return c
}

// The chunks come from different streams, but each is intact and correctly numbered. Only the key
// order and the final totals reveal the error.
func TestMixedStreamsAreRefused(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	last := len(chunks) - 1
	for i := 1; i < last; i++ {
		without := slices.Clone(chunks[:i])
		for j := i + 1; j <= last; j++ {
			without = append(without, renumbered(chunks[j], j-1))
		}
		f.checkRefused(fmt.Sprintf("a stream without chunk %d, with renumbered chunks after it", i), expected, without,
			snapshot.ErrCorrupt)

		repeated := slices.Clone(chunks[:i+1])
		for j := i; j <= last; j++ {
			repeated = append(repeated, renumbered(chunks[j], j+1))
		}
		f.checkRefused(fmt.Sprintf("a stream with chunk %d twice, with renumbered chunks after it", i),
			expected, repeated,
			snapshot.ErrOutOfOrder)
	}

	changed := slices.Clone(chunks)
	changed[2] = slices.Clone(chunks[2])
	changed[2][len(changed[2])-5] ^= 1     // the last byte of a value, just before the 4-byte checksum
	changed[2] = renumbered(changed[2], 2) // only repairs the checksum
	f.checkRefused("a stream with a chunk of another stream, in which one value differs", expected, changed,
		snapshot.ErrCorrupt)
	f.checkRefused("a stream with a second header", expected,
		slices.Insert(slices.Clone(chunks), 1, renumbered(chunks[0], 1)),
		snapshot.ErrOutOfOrder)
}

// Keys outside the region's range would overwrite another region's data. The stream contains the
// keys e00 to e11, and the test gives it a header chunk for a smaller range.
func TestKeysOutsideAreRefused(t *testing.T) {
	for _, keys := range []region.Range{
		{Start: []byte("f"), End: []byte("m")},
		{Start: []byte("d"), End: []byte("e05")},
	} {
		f := newFixture(t)
		_, chunks := f.stream()
		h := headerOf(keys)
		t.Logf("the header says that the region has the range %v", keys)
		emptySnapshot := f.chunks(f.engineWith(), h, defaultSize)
		mixed := slices.Clone(chunks)
		mixed[0] = emptySnapshot[0]
		f.checkRefused("a stream with keys outside of the region", expected, mixed, snapshot.ErrKeyNotInRange)

		e := f.engineWith(pairsAround("old")...)
		_, err := f.install(e, h, joined(mixed))
		f.check(errors.Is(err, snapshot.ErrKeyNotInRange), "the installer refuses the same file with ErrKeyNotInRange",
			"%v", err)
		f.check(!hasRecords(f.pairsOf(e)), "the installer doesn't return the records", "they are written")
	}
}

// The stream is for cluster 7 and store 3. A receiver that expects anything else refuses it as soon
// as the header chunk arrives.
func TestStreamForOtherStoreIsRefused(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	for name, expect := range map[string]snapshot.Expected{
		"of another cluster": {ClusterID: 8, StoreID: 3},
		"for another store":  {ClusterID: 7, StoreID: 2},
	} {
		f.checkRefused("a stream "+name, expect, chunks[:1], snapshot.ErrMismatch)
		f.checkRefused("a stream "+name, expect, chunks, snapshot.ErrMismatch)
	}
	_, complete, err := receive(f.newStorage(), snapshot.Expected{ClusterID: 7, StoreID: 3}, chunks...)
	f.check(complete && err == nil, "the receiver accepts a stream for this cluster and store",
		"complete %v, %v", complete, err)
}

// A faulty sender must not be able to fill the disk. The test sets Expected.MaxBytes to values
// around the stream's size.
func TestLargeStreamIsRefused(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	size := uint64(len(joined(chunks)))
	for _, tt := range []struct {
		most uint64
		fits bool
	}{
		{most: size, fits: true},
		{most: size - 1, fits: false},
		{most: size + 1, fits: true},
		{most: size / 2, fits: false},
		{most: 1, fits: false},
	} {
		if !tt.fits {
			f.checkTooLarge(chunks, tt.most)
			continue
		}
		expect := expected
		expect.MaxBytes = tt.most
		_, complete, err := receive(f.newStorage(), expect, chunks...)
		f.check(complete && err == nil,
			fmt.Sprintf("the receiver accepts %d bytes with a limit of %d", size, tt.most),
			"%v", err)
	}
}

// checkTooLarge checks that a receiver limited to maxBytes refuses the chunks and never stores more
// than that.
func (f *fixture) checkTooLarge(chunks []snapshot.Chunk, maxBytes uint64) {
	expect := expected
	expect.MaxBytes = maxBytes
	storage := f.newStorage()
	r := snapshot.NewReceiver(storage, expect)
	var err error
	for _, chunk := range chunks {
		if uint64(storage.Used())+uint64(len(chunk)) > maxBytes {
			chunk = slices.Clone(chunk)
			chunk[len(chunk)/2] ^= 1 // also corrupt it: the receiver must check the size first
		}
		if _, err = r.Accept(slices.Clone(chunk)); err != nil {
			break
		}
		f.check(uint64(storage.Used()) <= maxBytes, fmt.Sprintf("the receiver stores at most %d bytes", maxBytes),
			"%d bytes", storage.Used())
	}
	f.check(errors.Is(err, snapshot.ErrTooLarge) && storage.Used() == 0,
		"a chunk that exceeds the limit is ErrTooLarge, even if it is corrupt, and the file is discarded",
		"%v, %d bytes are left", err, storage.Used())
}

// After its first error, a receiver discards the file and refuses all further chunks.
func TestReceiverStopsAfterRefusal(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	for i := range chunks {
		storage := f.newStorage()
		r := snapshot.NewReceiver(storage, expected)
		for _, c := range chunks[:i] {
			_, err := r.Accept(slices.Clone(c))
			require.NoError(t, err, "accepting a chunk")
		}
		bad := slices.Clone(chunks[i])
		bad[len(bad)/2] ^= 1
		_, firstErr := r.Accept(bad)
		f.check(firstErr != nil, fmt.Sprintf("the receiver refuses chunk %d with a flipped bit", i),
			"it accepts the chunk")
		for _, c := range chunks[i:] {
			complete, err := r.Accept(slices.Clone(c))
			f.check(!complete && err != nil && err.Error() == firstErr.Error(),
				"Accept returns the first error for each further chunk",
				"complete %v, %v", complete, err)
		}
		require.NoError(t, r.Close(), "closing the receiver")
		names, _ := storage.List()
		f.check(len(names) == 0 && storage.Used() == 0, "the receiver has discarded the file",
			"files %v, %d bytes", names, storage.Used())
	}
}

// The disk may fail or fill up at any chunk.
func TestFailedFileIsDeleted(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	diskErr := errors.New("disk failure")
	for i := range chunks {
		storage := f.newStorage()
		r := snapshot.NewReceiver(storage, expected)
		for j, c := range chunks {
			if j == i {
				t.Logf("the disk fails at chunk %d of %d", i, len(chunks))
				storage.Fail(diskErr)
			}
			complete, err := r.Accept(slices.Clone(c))
			diskHasFailed := j >= i
			f.check(errors.Is(err, diskErr) == diskHasFailed && !complete,
				fmt.Sprintf("Accept returns the disk's error from chunk %d on", i),
				"chunk %d: complete %v, %v", j, complete, err)
		}
		names, _ := storage.List()
		f.check(len(names) == 0 && storage.Used() == 0, "the receiver has discarded the file",
			"files %v, %d bytes", names, storage.Used())
	}

	storage := f.newStorage()
	storage.failCommit = diskErr
	t.Logf("the disk stores all chunks, and fails at Commit")
	_, complete, err := receive(storage, expected, chunks...)
	f.check(errors.Is(err, diskErr) && !complete, "Accept returns the error of Commit",
		"complete %v, %v", complete, err)
}

// A repeated snapshot gets its own file name because the store may be installing the first one.
func TestSameSnapshotTwiceIsTwoFiles(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	storage := f.newStorage()
	first, _, err := receive(storage, expected, chunks...)
	require.NoError(t, err, "receiving a snapshot")
	second, _, err := receive(storage, expected, chunks...)
	require.NoError(t, err, "receiving the same snapshot again")
	names, _ := storage.List()
	f.check(first != second && len(names) == 2, "the two snapshots have two files", "files: %v", names)
}

// The test changes a chunk's kind, which also breaks its checksum. It then repairs the checksum
// with renumbered, so that only the kind is wrong.
func TestWrongChecksumOrKindIsErrCorrupt(t *testing.T) {
	f := newFixture(t)
	_, chunks := f.stream()
	bad := slices.Clone(chunks[1])
	bad[1] = 9 // byte 1 of a chunk is its kind
	f.checkRefused("a chunk with a wrong checksum", expected, []snapshot.Chunk{chunks[0], bad}, snapshot.ErrCorrupt)
	f.checkRefused("a chunk of the unknown kind 9", expected, []snapshot.Chunk{chunks[0], renumbered(bad, 1)},
		snapshot.ErrCorrupt)
}

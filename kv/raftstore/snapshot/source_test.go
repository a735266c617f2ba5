// Tests of snapshot.Source, which turns a region's data into a stream of chunks. To see what a
// stream contains, the tests install it in another engine. The fixture is in fixture_test.go.

package snapshot_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
)

// A stream contains all pairs in the region's range from the transactional and raw column families,
// and nothing from other regions or the store itself.
func TestStreamHoldsTheRegion(t *testing.T) {
	ranges := []region.Range{
		testRange,
		{},
		{Start: testRange.Start},
		{End: testRange.End},
		{Start: []byte("d"), End: []byte("d\x00")},
		{Start: []byte("f"), End: []byte("g")},
	}
	for _, keys := range ranges {
		for _, chunkBytes := range []int{1, 40, 100, defaultSize} {
			f := newFixture(t)
			t.Logf("a source streams a region with the range %v, in chunks of %d bytes (0: the default)",
				keys, chunkBytes)
			all := pairsAround("new")
			h := headerOf(keys)
			chunks := f.chunks(f.engineWith(all...), h, chunkBytes)
			to := f.engineWith()
			_, err := f.install(to, h, joined(chunks))
			require.NoError(t, err, "installing the stream")
			got := f.pairsOf(to)
			f.check(hasRecords(got), "the installation writes the records", "the records are missing")
			// The empty range covers all keys, so a pair outside the region would show up here.
			f.samePairs("the installed region", inside(got, region.Range{}), inside(all, keys))
		}
	}
}

// A source reads a single state regardless of concurrent writes and keeps no iterator open between
// chunks. It must also copy keys and values, because the test engine overwrites the bytes an
// iterator returned when that iterator moves.
func TestStreamIsConsistent(t *testing.T) {
	f := newFixture(t)
	all := pairsAround("old")
	e := f.engineWith(all...)
	snap, err := e.Snapshot()
	require.NoError(t, err, "taking an engine snapshot")
	h := headerOf(testRange)
	const chunkBytes = 1 // each pair gets its own chunk
	source := snapshot.NewSource(snap, h, chunkBytes)

	var file []byte
	for n := 0; ; n++ {
		c, err := source.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err, "reading the next chunk")
		f.check(n < 100, "a few chunks for a few pairs", "%d chunks, and another one", n)
		file = append(file, c...)
		f.check(e.OpenIterators == 0, "no iterator is open between two chunks",
			"%d iterators are open", e.OpenIterators)

		later := new(engine.Batch)
		later.DeleteRange(engine.Lock, []byte("d"), []byte("m"))
		later.Put(engine.Default, fmt.Appendf(nil, "k%d", n), []byte("later"))
		require.NoError(t, e.Write(later, engine.Buffered), "writing between two chunks")
	}
	require.NoError(t, snap.Close(), "closing the engine snapshot")

	to := f.engineWith()
	_, err = f.install(to, h, file)
	require.NoError(t, err, "installing the stream")
	f.samePairs("the installed region", inside(f.pairsOf(to), testRange), inside(all, testRange))
}

// Chunks must be limited in size because the sender and receiver each hold one in memory. They must
// also be reasonably full because each chunk adds overhead.
func TestChunksAreBounded(t *testing.T) {
	const chunkLimit = 4096
	f := newFixture(t)

	// The region has 300 pairs of various sizes below the limit, and one pair ten times the limit.
	var all []pair
	total := 0
	for i := range 300 {
		p := pair{engine.CFs[i%3], fmt.Sprintf("e%03d", i), strings.Repeat("v", 37*(i%23))}
		all = append(all, p)
		total += len(p.key) + len(p.value) + 3 // the two encoded lengths take up to 3 bytes
	}
	all = append(all, pair{engine.Lock, "e100+", strings.Repeat("large", 2*chunkLimit)})
	e := f.engineWith(all...)
	chunks := f.chunks(e, headerOf(testRange), chunkLimit)

	larger := 0
	for i, c := range chunks {
		if len(c) > chunkLimit {
			larger++
			f.check(strings.Contains(string(c), "large"),
				fmt.Sprintf("chunk %d has at most %d bytes", i, chunkLimit),
				"%d bytes", len(c))
			f.check(len(c) < 10*chunkLimit+200, "a pair that is larger than the limit has a chunk of its own",
				"a chunk of %d bytes", len(c))
		}
	}
	f.check(larger == 1, "one chunk exceeds the limit, because its pair does", "%d chunks exceed it", larger)

	// On average, a chunk must be one-third full. The test allows 12 extra chunks, for example for
	// the header, the end chunk and the large pair.
	mostChunks := 3*total/chunkLimit + 12
	f.check(len(chunks) <= mostChunks, fmt.Sprintf("the chunks are well filled: at most %d chunks", mostChunks),
		"%d chunks", len(chunks))

	to := f.engineWith()
	_, err := f.install(to, headerOf(testRange), joined(chunks))
	require.NoError(t, err, "installing the stream")
	f.samePairs("the installed region", inside(f.pairsOf(to), testRange), inside(all, testRange))
}

// A disk error must not look like the end of the region. The test fails the disk after each chunk
// in turn.
func TestEngineErrorEndsStream(t *testing.T) {
	diskErr := errors.New("disk failure")
	f := newFixture(t)
	e := f.engineWith(pairsAround("new")...)
	const chunkBytes = 1 // each pair gets its own chunk
	allChunks := len(f.chunks(e, headerOf(testRange), chunkBytes))
	pairs := inside(pairsAround("new"), testRange)
	want := 1 + len(pairs) + 1
	f.check(allChunks == want, fmt.Sprintf("a header, a chunk for each pair, and an end: %d chunks", want),
		"%d chunks", allChunks)

	for chunksRead := 1; chunksRead < allChunks-1; chunksRead++ {
		snap, err := e.Snapshot()
		require.NoError(t, err, "taking an engine snapshot")
		source := snapshot.NewSource(snap, headerOf(testRange), chunkBytes)
		for range chunksRead {
			_, err := source.Next()
			require.NoError(t, err, "reading the next chunk")
		}

		t.Logf("the disk fails after %d of %d chunks", chunksRead, allChunks)
		e.FailRead = diskErr
		if chunksRead%2 == 0 {
			t.Logf("Iterator itself returns the error")
			e.FailIterator = diskErr
		}

		var nextErr error
		for range allChunks {
			if _, nextErr = source.Next(); nextErr != nil {
				break
			}
		}
		e.FailRead, e.FailIterator = nil, nil
		f.check(errors.Is(nextErr, diskErr), "Next returns the disk's error", "%v", nextErr)
		f.check(e.OpenIterators == 0, "the source has closed its iterators", "%d are open", e.OpenIterators)
		require.NoError(t, snap.Close(), "closing the engine snapshot")
	}
}

// Random regions pass through a source, a receiver and an installer unchanged.
func TestRandomRegionsArrive(t *testing.T) {
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 7))
		f := newFixture(t)
		ranges := []region.Range{testRange, {}, {Start: testRange.Start}, {End: testRange.End}}
		keys := ranges[rng.IntN(len(ranges))]
		h := headerOf(keys)

		// Every tenth seed uses long keys that differ only in their first and last bytes. The key
		// length quadruples from one such seed to the next, reaching engine.MaxKeySize at seed 59.
		middle := ""
		if seed%10 == 9 {
			const longest = engine.MaxKeySize - 3 // a key has one letter before middle and up to two digits after it
			quarterings := 5 - seed/10
			middle = strings.Repeat("-", longest>>(2*quarterings))
		}

		// random returns up to n random pairs whose keys are unique within each column family.
		random := func(n int) (all []pair) {
			seen := map[string]bool{}
			for range n {
				cf := engine.CFs[rng.IntN(len(engine.CFs))]
				key := fmt.Sprintf("%c%s%d", 'a'+rng.IntN(26), middle, rng.IntN(20))
				p := pair{cf, key, strings.Repeat("v", rng.IntN(300))}
				if id := fmt.Sprint(p.cf, p.key); !seen[id] {
					seen[id] = true
					all = append(all, p)
				}
			}
			return all
		}
		sent := random(rng.IntN(200))
		old := random(rng.IntN(200))
		chunkBytes := 30 + rng.IntN(1000)
		t.Logf("seed %d: %d pairs, in chunks of %d bytes, replace %d old ones; range %v",
			seed, len(sent), chunkBytes, len(old),
			keys)
		t.Logf("the keys have up to %d bytes", len(middle)+3)

		chunks := f.chunks(f.engineWith(sent...), h, chunkBytes)
		storage := f.newStorage()
		name, complete, err := receive(storage, expected, chunks...)
		require.NoError(t, err, "receiving the stream")
		f.check(complete, "Accept returns true for the last chunk", "false")
		file, err := storage.Open(name)
		require.NoError(t, err, "opening the snapshot file")
		content, err := io.ReadAll(file)
		require.NoError(t, err, "reading the snapshot file")

		to := f.engineWith(old...)
		_, err = f.install(to, h, content)
		require.NoError(t, err, "installing the file")
		got := f.pairsOf(to)
		f.samePairs("inside the region", inside(got, keys), inside(sent, keys))
		f.samePairs("outside of the region", outside(got, keys),
			append(outside(old, keys), pair{engine.Meta, recordKey, "42"}))
	}
}

// The limit is one byte too small for a chunk holding both pairs. A source that didn't count the
// checksum would put them in one chunk.
func TestChunkLimitIncludesTheChecksum(t *testing.T) {
	f := newFixture(t)
	value := strings.Repeat("v", 100)
	e := f.engineWith(pair{engine.Default, "e1", value}, pair{engine.Default, "e2", value})
	const (
		prefixBytes   = 11              // the fields before the first pair, including the column family
		pairBytes     = 1 + 1 + 2 + 100 // the two lengths, the key and the value
		checksumBytes = 4
		both          = prefixBytes + 2*pairBytes + checksumBytes
	)
	for i, c := range f.chunks(e, headerOf(testRange), both-1) {
		f.check(len(c) < both, fmt.Sprintf("chunk %d has at most %d bytes, with its checksum", i, both-1),
			"%d bytes", len(c))
	}
}

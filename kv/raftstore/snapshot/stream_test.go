// Tests of large pairs, memory use, and streams from faulty senders.

package snapshot

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// newChunk returns a chunk with a valid checksum and arbitrary content.
func newChunk(k kind, number uint32, body []byte) Chunk {
	return finishChunk(append(beginChunk(nil, k, number), body...))
}

// pairsBody returns the body of a chunk with the given pairs: key, value, key, value, and so on.
func pairsBody(cf engine.CF, pairs ...string) []byte {
	b := []byte{byte(cf)}
	for i := 0; i < len(pairs); i += 2 {
		b = appendPair(b, []byte(pairs[i]), []byte(pairs[i+1]))
	}
	return b
}

// TestInvalidStreamsAreRefused covers streams that are invalid even though all their checksums are
// correct. The region covers the keys from "b" up to, but not including, "m".
func TestInvalidStreamsAreRefused(t *testing.T) {
	encoded, err := EncodeHeader(testHeader(keyRange("b", "m")))
	require.NoError(t, err)
	header := newChunk(kindHeader, 0, encoded)
	// Three helpers build streams that begin with the valid header:
	//   - second adds a chunk with any kind and body.
	//   - pairs adds a chunk with the given keys and values.
	//   - next adds a third chunk, containing pairs, to the result of second or pairs.
	second := func(k kind, body []byte) []Chunk { return []Chunk{header, newChunk(k, 1, body)} }
	pairs := func(cf engine.CF, pairs ...string) []Chunk { return second(kindPairs, pairsBody(cf, pairs...)) }
	next := func(stream []Chunk, body []byte) []Chunk { return append(stream, newChunk(kindPairs, 2, body)) }
	for _, test := range []struct {
		name   string
		want   error
		stream []Chunk
	}{
		{"no header", ErrOutOfOrder, []Chunk{newChunk(kindPairs, 0, pairsBody(engine.Default, "c", ""))}},
		{"two headers", ErrOutOfOrder, second(kindHeader, encoded)},
		{"invalid header", ErrCorrupt, []Chunk{newChunk(kindHeader, 0, []byte("header"))}},
		{"newer header", ErrVersion, []Chunk{newChunk(kindHeader, 0, appendChecksum([]byte{headerVersion + 1, 0}))}},
		{"unknown kind", ErrCorrupt, second(9, nil)},
		{"key before the range", ErrKeyNotInRange, pairs(engine.Lock, "a", "")},
		{"key at the end of the range", ErrKeyNotInRange, pairs(engine.Lock, "c", "", "m", "")},
		{"records of the store", ErrKeyNotInRange, pairs(engine.Meta, "c", "")},
		{"unknown column family", ErrKeyNotInRange, pairs(99, "c", "")},
		{"empty key", ErrOutOfOrder, pairs(engine.Lock, "", "")},
		{"descending keys", ErrOutOfOrder, pairs(engine.Lock, "d", "", "c", "")},
		{"repeated key", ErrOutOfOrder, pairs(engine.Lock, "d", "", "d", "")},
		{"descending keys in two chunks",
			ErrOutOfOrder, next(pairs(engine.Lock, "d", ""), pairsBody(engine.Lock, "c", ""))},
		{"descending column families", ErrOutOfOrder,
			next(pairs(engine.Lock, "d", ""), pairsBody(engine.Default, "e", ""))},
		{"no pairs", ErrCorrupt, second(kindPairs, []byte{0})},
		{"empty body", ErrCorrupt, second(kindPairs, nil)},
		{"half a pair", ErrCorrupt, second(kindPairs, pairsBody(engine.Lock, "c", "value")[:5])},
		// The key length is 1 but is encoded in two bytes: 0x81 0x00.
		{"non-canonical integer", ErrCorrupt, second(kindPairs, []byte{0, 0x81, 0x00, 0, 'c'})},
		{"large key", ErrTooLarge, pairs(engine.Lock, "c"+string(make([]byte, engine.MaxKeySize)), "")},
		{"large value", ErrTooLarge, pairs(engine.Lock, "c", string(make([]byte, engine.MaxValueSize+1)))},
		{"large chunk", ErrTooLarge, second(kindPairs, make([]byte, MaxChunkBytes))},
		{"wrong totals", ErrCorrupt, second(kindEnd, make([]byte, endBytes))},
		{"long end", ErrCorrupt, second(kindEnd, make([]byte, endBytes+1))},
	} {
		t.Run(test.name, func(t *testing.T) {
			storage := NewMemory(random(1))
			_, complete, err := receive(storage, expected(), test.stream...)
			assert.ErrorIs(t, err, test.want)
			assert.False(t, complete)
			assertEmpty(t, storage)
		})
	}
}

func TestLargestPairIsTransferred(t *testing.T) {
	key := bytes.Repeat([]byte{'k'}, engine.MaxKeySize)
	value := make([]byte, engine.MaxValueSize)
	var b engine.Batch
	b.Put(engine.Write, key, value)
	h := testHeader(keyRange("", ""))
	snap := snapshotOf(t, newEngine(t, &b))
	chunks := readChunks(t, NewSource(snap, h, 0))
	require.Len(t, chunks, 3) // the header, the pair, the end
	assert.LessOrEqual(t, len(chunks[1]), MaxChunkBytes)
	to := newEngine(t, &engine.Batch{})
	file := slices.Concat(chunks...)
	require.NoError(t, install(t, bytes.NewReader(file), h, to))
	got, err := snapshotOf(t, to).Get(engine.Write, key)
	require.NoError(t, err)
	assert.True(t, bytes.Equal(value, got))
}

// FuzzStream receives streams with arbitrary chunks after a valid header. Any stream that a
// Receiver accepts can be installed and changes only the region.
//
// The fuzzer's input is a script describing a sequence of chunks: one byte for the kind, one byte
// for the body length, then the body. When the script runs out, the test sends a valid end chunk.
func FuzzStream(f *testing.F) {
	h, chunks := smallStream(f)
	var seed []byte
	for _, c := range chunks[1:] {
		k, _, body, err := c.open()
		require.NoError(f, err)
		seed = append(seed, byte(k), byte(len(body)))
		seed = append(seed, body...)
	}
	f.Add(seed)
	f.Add([]byte{byte(kindPairs), 3, 0, 1, 0, byte(kindEnd), 0})
	f.Fuzz(func(t *testing.T, script []byte) {
		storage := NewMemory(random(1))
		r := NewReceiver(storage, expected())
		defer r.Close()
		complete, err := r.Accept(chunks[0])
		for number := uint32(1); err == nil && !complete; number++ {
			if len(script) < 2 {
				complete, err = r.Accept(newChunk(kindEnd, number, r.verifier.totals.appendEnd(nil, 0)))
				continue
			}
			k := kind(script[0])
			n := min(int(script[1]), len(script)-2)
			complete, err = r.Accept(newChunk(k, number, script[2:2+n]))
			script = script[2+n:]
		}
		if err != nil {
			require.True(t, isRefusal(err), "undocumented error: %v", err)
			assertEmpty(t, storage)
			return
		}

		// The Receiver has accepted the stream, so the file must be installable.
		file, err := storage.Open(r.Name())
		require.NoError(t, err)
		in := NewInstaller(file, h, records(), 0)
		for {
			b, err := in.Next()
			if err == io.EOF {
				break
			}
			require.NoError(t, err)
			require.NoError(t, b.Check())
			for op := range b.Ops() {
				require.True(t, op.CF == engine.Meta || h.Region.Range.Contains(op.Key), "%v %q", op.CF, op.Key)
			}
		}
	})
}

// generated is an engine snapshot whose pairs are generated as they are read. They are all in the
// write column family. The key of pair i is i, encoded as 8 big-endian bytes.
type generated struct {
	pairs uint64 // the number of pairs
	value []byte // the value of every pair
}

func (g *generated) Get(engine.CF, []byte) ([]byte, error) { return nil, engine.ErrNotFound }
func (g *generated) Close() error                          { return nil }

func (g *generated) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	it := &generatedIterator{state: g, at: g.pairs} // at the end: other column families are empty
	if cf == engine.Write {
		it.at = 0
		if len(opts.Lower) == len(it.key) { // the source resumes at one of the generated keys
			it.at = binary.BigEndian.Uint64(opts.Lower)
		}
	}
	return it, nil
}

// generatedIterator implements the methods that a Source uses.
type generatedIterator struct {
	engine.Iterator
	state *generated
	at    uint64 // the index of the current pair
	key   [8]byte
}

func (it *generatedIterator) First() bool   { return it.at < it.state.pairs }
func (it *generatedIterator) Next() bool    { it.at++; return it.at < it.state.pairs }
func (it *generatedIterator) Value() []byte { return it.state.value }
func (it *generatedIterator) Err() error    { return nil }
func (it *generatedIterator) Close() error  { return nil }
func (it *generatedIterator) Key() []byte {
	binary.BigEndian.PutUint64(it.key[:], it.at)
	return it.key[:]
}

// discarding is a Storage that drops everything written to it.
type discarding struct{ Storage }

func (discarding) Create(string) (Writer, error) { return discarding{}, nil }
func (discarding) Write(p []byte) (int, error)   { return len(p), nil }
func (discarding) Commit() error                 { return nil }
func (discarding) Discard() error                { return nil }

// TestMemoryIsBounded checks invariant S5 in doc.go. It transfers 64 MiB, and the live heap must
// grow by only a few chunks and batches. The stream is never stored in a file: the receiver
// discards it, and the installer reads the source's chunks through a pipe.
func TestMemoryIsBounded(t *testing.T) {
	const limit = 4*DefaultChunkBytes + 3*DefaultBatchBytes
	for _, valueBytes := range []int{100, 100 << 10} {
		h := testHeader(keyRange("", ""))
		const regionBytes = 64 << 20
		snap := &generated{pairs: uint64(regionBytes / valueBytes), value: make([]byte, valueBytes)}
		source := NewSource(snap, h, 0)
		receiver := NewReceiver(discarding{}, expected())
		reader, writer := io.Pipe()
		go func() { writer.CloseWithError(transfer(source, receiver, writer)) }()
		in := NewInstaller(reader, h, records(), 0)
		before := liveBytes()
		most := int64(0)
		batches := 0
		for {
			_, err := in.Next()
			if err == io.EOF {
				break
			}
			require.NoError(t, err)
			batches++
			if batches%8 == 0 { // each measurement costs a garbage collection
				most = max(most, liveBytes()-before)
			}
		}
		assert.GreaterOrEqual(t, batches, 60) // about one per MiB
		assert.LessOrEqual(t, most, int64(limit), "values of %d bytes", valueBytes)
	}
}

// transfer passes each chunk from a source to a receiver and to w. It returns io.EOF at the end.
func transfer(source *Source, receiver *Receiver, w io.Writer) error {
	for {
		c, err := source.Next()
		if err != nil {
			return err
		}
		if _, err := receiver.Accept(c); err != nil {
			return err
		}
		if _, err := w.Write(c); err != nil {
			return err
		}
	}
}

// liveBytes returns the heap size after a garbage collection.
func liveBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

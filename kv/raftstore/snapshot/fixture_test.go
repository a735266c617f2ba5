// The fixture for whole-stream tests: a region covering the keys from "d" to "m", in an engine that
// also holds other regions' keys and the store's own metadata (its records).

package snapshot_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// fixture creates the engines, streams and files for a test.
type fixture struct {
	t    *testing.T
	disk uint64 // counts the disks created by engineWith; the count seeds each new disk
}

func newFixture(t *testing.T) *fixture { return &fixture{t: t} }

// check stops the test unless ok is true. format and args describe what happened instead.
func (f *fixture) check(ok bool, want, format string, args ...any) {
	f.t.Helper()
	require.True(f.t, ok, "expected: %s; got: %s", want, fmt.Sprintf(format, args...))
}

// testRange is the region's range.
var testRange = region.Range{Start: []byte("d"), End: []byte("m")}

// headerOf returns the header of a snapshot that store 1 sends to store 3. keys is the region's
// range.
func headerOf(keys region.Range) snapshot.Header {
	peers := []region.Peer{storetest.Peer(1, 1), storetest.Peer(1, 2), storetest.Peer(1, 3)}
	return snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  1,
		From:      peers[0],
		To:        peers[2],
		Region:    region.Region{ID: 1, Range: keys, Epoch: region.Epoch{ConfVer: 3, Version: 4}, Peers: peers},
		Position:  raftlog.Position{Index: 42, Term: 6},
		Term:      7,
		ConfState: raft.ConfState{Voters: []uint64{11, 12, 13}},
	}
}

// expected describes the snapshots that store 3 accepts.
var expected = snapshot.Expected{ClusterID: storetest.ClusterID, StoreID: 3}

// pair is a key and its value in a column family.
type pair struct {
	cf         engine.CF
	key, value string
}

func (p pair) String() string {
	return fmt.Sprintf("%v %.40q=%.40q", p.cf, p.key, p.value)
}

func comparePairs(a, b pair) int {
	if a.cf != b.cf {
		return int(a.cf) - int(b.cf)
	}
	return strings.Compare(a.key, b.key)
}

// engineWith returns a new engine that holds the given pairs.
func (f *fixture) engineWith(pairs ...pair) *simstore.Engine {
	f.t.Helper()
	f.disk++
	e, err := storetest.NewDisk(f.disk).Open()
	require.NoError(f.t, err, "opening an engine")
	batch := new(engine.Batch)
	for _, p := range pairs {
		if batch.Size()+len(p.key)+len(p.value)+engine.OpOverhead > engine.MaxBatchSize {
			require.NoError(f.t, e.Write(batch, engine.Synced), "writing pairs")
			batch.Reset()
		}
		batch.Put(p.cf, []byte(p.key), []byte(p.value))
	}
	require.NoError(f.t, e.Write(batch, engine.Synced), "writing pairs")
	return e
}

// pairsOf returns all pairs in an engine, in order.
func (f *fixture) pairsOf(e engine.Engine) []pair {
	f.t.Helper()
	s, err := e.Snapshot()
	require.NoError(f.t, err, "taking an engine snapshot")
	defer s.Close()
	var all []pair
	for _, cf := range engine.CFs {
		it, err := s.Iterator(cf, engine.IterOptions{})
		require.NoError(f.t, err, "opening an iterator")
		for ok := it.First(); ok; ok = it.Next() {
			all = append(all, pair{cf, string(it.Key()), string(it.Value())})
		}
		require.NoError(f.t, it.Close(), "reading all pairs")
	}
	return all
}

// inside returns the pairs that belong to a region.
func inside(all []pair, keys region.Range) (found []pair) {
	for _, p := range all {
		if p.cf != engine.Meta && keys.Contains([]byte(p.key)) {
			found = append(found, p)
		}
	}
	return found
}

// outside returns the pairs that don't belong to a region.
func outside(all []pair, keys region.Range) []pair {
	in := inside(all, keys)
	return slices.DeleteFunc(slices.Clone(all), func(p pair) bool { return slices.Contains(in, p) })
}

// pairsAround returns pairs inside and outside testRange, in all column families. Their values
// start with mark.
func pairsAround(mark string) (all []pair) {
	for _, cf := range engine.CFs {
		for _, key := range []string{
			"\x00", "c", "c\xff\xff", "d", "d\x00", "e", "eee", "h", "l\xff\xff", "m", "m\x00", "z",
		} {
			all = append(all, pair{cf, key, fmt.Sprint(mark, " ", cf, " ", len(all))})
		}
	}
	return all
}

// defaultSize, used as a chunk or batch size, selects the snapshot package's default.
const defaultSize = 0

// chunks returns all the chunks of a snapshot of e. chunkBytes is the chunk size limit, or
// defaultSize.
func (f *fixture) chunks(e engine.Engine, h snapshot.Header, chunkBytes int) []snapshot.Chunk {
	f.t.Helper()
	snap, err := e.Snapshot()
	require.NoError(f.t, err, "taking an engine snapshot")
	defer snap.Close()
	source := snapshot.NewSource(snap, h, chunkBytes)
	var all []snapshot.Chunk
	f.t.Logf("a source reads the region in chunks of %d bytes (0: the default)", chunkBytes)
	for range 100_000 {
		c, err := source.Next()
		if errors.Is(err, io.EOF) {
			f.t.Logf("the stream has %d pairs in %d chunks", len(inside(f.pairsOf(e), h.Region.Range)), len(all))
			return all
		}
		require.NoError(f.t, err, "reading the next chunk")
		all = append(all, c)
	}
	f.check(false, "the stream ends: Next returns io.EOF", "100000 chunks and no io.EOF")
	return nil
}

// stream returns the header and chunks of a small snapshot: 12 keys in each of three column
// families. The chunks are small enough that each column family needs several.
func (f *fixture) stream() (snapshot.Header, []snapshot.Chunk) {
	f.t.Helper()
	var all []pair
	for i := range 12 {
		for _, cf := range engine.CFs[:3] {
			all = append(all, pair{cf, fmt.Sprintf("e%02d", i), fmt.Sprintf("%v %d", cf, i)})
		}
	}
	h := headerOf(testRange)
	const chunkBytes = 80
	chunks := f.chunks(f.engineWith(all...), h, chunkBytes)
	// The minimum is a header, two chunks per column family, and an end chunk.
	if len(chunks) < 8 {
		f.check(false, "a header, several chunks for each of three column families, and an end",
			"%d chunks", len(chunks))
	}
	return h, chunks
}

// testStorage keeps snapshot files in memory. It enforces the snapshot.Writer contract: the
// receiver must finish each file exactly once, with Commit or Discard.
type testStorage struct {
	*snapshot.Memory
	f          *fixture
	failCommit error // if non-nil, returned by Commit
}

func (f *fixture) newStorage() *testStorage {
	return &testStorage{Memory: snapshot.NewMemory(rand.New(rand.NewPCG(1, 2))), f: f}
}

func (s *testStorage) Create(name string) (snapshot.Writer, error) {
	w, err := s.Memory.Create(name)
	if err != nil {
		return nil, err
	}
	return &testWriter{Writer: w, storage: s}, nil
}

// testWriter is a file in a testStorage.
type testWriter struct {
	snapshot.Writer
	storage *testStorage
	ended   bool
}

// end records a call to Commit or Discard and stops the test if it is the second one.
func (w *testWriter) end() {
	w.storage.f.t.Helper()
	w.storage.f.check(!w.ended, "the receiver calls Commit or Discard once for each file", "a second call")
	w.ended = true
}

func (w *testWriter) Commit() error {
	w.end()
	if w.storage.failCommit != nil {
		_ = w.Writer.Discard()
		return w.storage.failCommit
	}
	return w.Writer.Commit()
}

func (w *testWriter) Discard() error {
	w.end()
	return w.Writer.Discard()
}

// receive passes chunks to a new Receiver until one is refused, then closes the Receiver. It
// returns the file name and whether the stream was complete.
func receive(
	storage snapshot.Storage, expect snapshot.Expected, chunks ...snapshot.Chunk,
) (name string, complete bool, err error) {
	r := snapshot.NewReceiver(storage, expect)
	defer r.Close()
	for _, c := range chunks {
		if complete, err = r.Accept(slices.Clone(c)); err != nil {
			return "", false, err
		}
	}
	return r.Name(), complete, nil
}

// checkRefused stops the test unless a receiver refuses the chunks with one of the given errors and
// keeps nothing.
func (f *fixture) checkRefused(what string, expect snapshot.Expected, chunks []snapshot.Chunk, want ...error) {
	f.t.Helper()
	storage := f.newStorage()
	_, complete, err := receive(storage, expect, chunks...)
	f.check(!complete, "the receiver refuses "+what, "it accepts the whole stream")
	for _, kind := range want {
		if errors.Is(err, kind) {
			names, _ := storage.List()
			f.check(len(names) == 0 && storage.Used() == 0, "the receiver keeps nothing of "+what,
				"it keeps the files %v, %d bytes", names, storage.Used())
			return
		}
	}
	f.check(false, fmt.Sprintf("the receiver refuses %s with one of %v", what, want), "%v", err)
}

// joined returns the contents of a file made of the given chunks.
func joined(chunks []snapshot.Chunk) []byte {
	var all []byte
	for _, c := range chunks {
		all = append(all, c...)
	}
	return all
}

// fileOf returns a snapshot file with the given header and pairs, using the default chunk size.
func (f *fixture) fileOf(h snapshot.Header, pairs []pair) []byte {
	f.t.Helper()
	source := f.engineWith(pairs...)
	return joined(f.chunks(source, h, defaultSize))
}

// recordKey is the key that the last batch of an installation writes in these tests.
const recordKey = "record"

// records returns the records that complete an installation. They represent the metadata a real
// store writes to mark the snapshot as its applied state.
func records() *engine.Batch {
	b := new(engine.Batch)
	b.Put(engine.Meta, []byte(recordKey), []byte("42"))
	return b
}

// installation writes an installer's batches to an engine.
type installation struct {
	f         *fixture
	e         *simstore.Engine
	installer *snapshot.Installer
}

// startInstall starts installing a file.
func (f *fixture) startInstall(e *simstore.Engine, h snapshot.Header, file []byte) *installation {
	installer := snapshot.NewInstaller(bytes.NewReader(file), h, records(), defaultSize)
	return &installation{f: f, e: e, installer: installer}
}

// step writes the next batch. It returns false after the last one.
func (i *installation) step() (more bool, err error) {
	batch, err := i.installer.Next()
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	i.f.t.Logf("the installer returns a batch of %d operations, %d bytes: %s", batch.Len(), batch.Size(),
		storetest.FormatBatch(batch))
	return true, i.e.Write(batch, engine.Buffered)
}

// install installs a whole file and returns the number of batches.
func (f *fixture) install(e *simstore.Engine, h snapshot.Header, file []byte) (batches int, err error) {
	f.t.Helper()
	in := f.startInstall(e, h, file)
	for batches = 0; batches < 10_000; batches++ {
		if more, err := in.step(); !more || err != nil {
			return batches, err
		}
	}
	f.check(false, "the installation ends: Next returns io.EOF", "10000 batches and no io.EOF")
	return 0, nil
}

// hasRecords reports whether the pairs include the records that complete an installation.
func hasRecords(all []pair) bool {
	return slices.ContainsFunc(all, func(p pair) bool { return p.cf == engine.Meta && p.key == recordKey })
}

// samePairs stops the test unless two lists contain the same pairs. It sorts both lists in place.
func (f *fixture) samePairs(what string, got, want []pair) {
	f.t.Helper()
	slices.SortFunc(got, comparePairs)
	slices.SortFunc(want, comparePairs)
	for i := range max(len(got), len(want)) {
		switch {
		case i >= len(got):
			f.check(false, fmt.Sprintf("%s: %d pairs, with %v", what, len(want), want[i]),
				"%d pairs, without it", len(got))
		case i >= len(want):
			f.check(false, fmt.Sprintf("%s: %d pairs", what, len(want)), "%d pairs, also %v", len(got), got[i])
		case got[i] != want[i]:
			f.check(false, fmt.Sprintf("%s: %v", what, want[i]), "%v", got[i])
		}
	}
}

// allRefusals lists the errors a receiver or installer may return to refuse a stream.
var allRefusals = []error{snapshot.ErrCorrupt, snapshot.ErrVersion, snapshot.ErrOutOfOrder, snapshot.ErrMismatch,
	snapshot.ErrKeyNotInRange, snapshot.ErrTooLarge}

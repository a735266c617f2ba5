// Helpers shared by several tests.

package snapshot

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The destination of the test snapshots.
const (
	clusterID = 7
	storeID   = 2
	peerID    = 12
)

// testHeader returns a snapshot header for region 5 with the given range.
func testHeader(keys region.Range) Header {
	from := region.Peer{ID: 11, StoreID: 1}
	to := region.Peer{ID: peerID, StoreID: storeID}
	return Header{
		ClusterID: clusterID, RegionID: 5, From: from, To: to,
		Region: region.Region{ID: 5, Range: keys, Epoch: region.Epoch{ConfVer: 3, Version: 4},
			Peers: []region.Peer{from, to}},
		Position: raftlog.Position{Index: 1042, Term: 8}, Term: 9,
		ConfState: raft.ConfState{Voters: []uint64{11, 12}},
	}
}

func keyRange(start, end string) region.Range {
	return region.Range{Start: []byte(start), End: []byte(end)}
}

// expected returns the settings for a Receiver that accepts snapshots built with testHeader.
func expected() Expected { return Expected{ClusterID: clusterID, StoreID: storeID} }

func random(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func randomBytes(rng *rand.Rand, n int) []byte {
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
	return p
}

// newEngine returns an engine that holds the pairs in b.
func newEngine(t testing.TB, b *engine.Batch) *mem.Engine {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(random(1), mem.Options{}))
	require.NoError(t, err)
	require.NoError(t, e.Write(b, engine.Synced))
	return e
}

// snapshotOf returns a snapshot of e that is closed when the test ends.
func snapshotOf(t testing.TB, e engine.Engine) engine.Snapshot {
	t.Helper()
	s, err := e.Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

// records returns the final operations of an installation.
func records() *engine.Batch {
	var b engine.Batch
	b.Put(engine.Meta, []byte("applied"), []byte("1042"))
	return &b
}

// readChunks reads a source to the end.
func readChunks(t testing.TB, s *Source) []Chunk {
	t.Helper()
	var all []Chunk
	for {
		c, err := s.Next()
		if err == io.EOF {
			return all
		}
		require.NoError(t, err)
		all = append(all, c)
	}
}

// receive passes chunks to a new Receiver until it returns an error.
func receive(s Storage, w Expected, chunks ...Chunk) (name string, complete bool, err error) {
	r := NewReceiver(s, w)
	defer r.Close()
	for _, c := range chunks {
		if complete, err = r.Accept(c); err != nil {
			return "", false, err
		}
	}
	return r.Name(), complete, nil
}

// install writes a snapshot file to an engine. It returns the installer's first error.
func install(t testing.TB, file io.Reader, h Header, e engine.Engine) error {
	t.Helper()
	in := NewInstaller(file, h, records(), 0)
	for {
		b, err := in.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		require.NoError(t, e.Write(b, engine.Buffered))
	}
}

// smallStream returns a stream with several chunks per column family.
func smallStream(t testing.TB) (Header, []Chunk) {
	t.Helper()
	var b engine.Batch
	for i := range 9 {
		for _, cf := range engine.CFs {
			b.Put(cf, fmt.Appendf(nil, "k%d", i), fmt.Appendf(nil, "%v %d", cf, i))
		}
	}
	h := testHeader(keyRange("k1", "k8"))
	const chunkBytes = 60 // room for only a few pairs
	snap := snapshotOf(t, newEngine(t, &b))
	chunks := readChunks(t, NewSource(snap, h, chunkBytes))
	require.GreaterOrEqual(t, len(chunks), 8)
	return h, chunks
}

// assertEmpty asserts that m has no files, either committed or still being written.
func assertEmpty(t testing.TB, m *Memory) {
	t.Helper()
	names, err := m.List()
	require.NoError(t, err)
	assert.Empty(t, names)
	assert.Zero(t, m.Used())
}

// isRefusal reports whether err is one of the documented stream errors.
func isRefusal(err error) bool {
	kinds := []error{ErrCorrupt, ErrVersion, ErrOutOfOrder, ErrMismatch, ErrKeyNotInRange, ErrTooLarge}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

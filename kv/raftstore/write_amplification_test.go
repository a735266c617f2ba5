//go:build !race

// Write amplification: the bytes a store writes to disk per byte written by its clients.
//
//	raft log   writes each entry once, plus the zeros used to extend new files
//	data       writes each pair when the memtable is flushed, and again with each compaction
//
// The race detector makes this test very slow.

package raftstore

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

var mebibytes = flag.Int64("mib", 96, "how much TestWriteAmplification writes")

// countingFS counts the bytes written.
type countingFS struct {
	vfs.FS
	bytes atomic.Int64
	wal   atomic.Int64 // bytes written to pebble's write-ahead log, excluded from the field above
}

func (f *countingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	if path.Ext(name) == ".log" {
		return &countingFile{file, &f.wal}, err
	}
	return &countingFile{file, &f.bytes}, err
}

func (f *countingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, c, opts...)
	return &countingFile{file, &f.bytes}, err
}

type countingFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (f *countingFile) Write(p []byte) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.Write(p)
}

func (f *countingFile) WriteAt(p []byte, at int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, at)
}

// SyncData does nothing, because only the byte counts matter here.
func (f *countingFile) SyncData() error { return nil }

// singleStore runs a store with a single-replica region. It writes as many bytes as each store in a
// replicated region would.
func singleStore(t *testing.T, logFS, dataFS vfs.FS) *RaftStore {
	t.Helper()
	data, err := pebble.Open(t.TempDir(),
		pebble.Options{FS: dataFS, Unlogged: true, WriteBuffer: true, SeparateValues: true})
	require.NoError(t, err)
	log, err := segment.Open(t.TempDir(), segment.Options{FS: logFS})
	require.NoError(t, err)
	require.NoError(t, store.Bootstrap(log, data, firstRegion(1), 1))
	var network transport.Memory
	var connection *transport.Transport
	s, err := Open(Options{
		ClusterID:    clusterID,
		StoreID:      1,
		Log:          log,
		Data:         data,
		Snapshots:    snapshot.NewMemory(rand.New(rand.NewPCG(1, 1))),
		TickInterval: tick / 10,
		Connect: func(s *RaftStore) Transport {
			connection = transport.New(transport.Options{
				ClusterID: clusterID,
				StoreID:   1,
				Network:   &network,
				Resolver:  &network,
			}, s)
			return connection
		},
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		s.Close()
		connection.Close()
		assert.NoError(t, log.Close())
		assert.NoError(t, data.Close())
	})
	// Wait until the store is the leader and has applied the first entry of its term.
	require.Eventually(t, func() bool {
		views := s.Views()
		return len(views) == 1 && views[0].Leads() && views[0].Applied.Term == views[0].Term
	}, stepTimeout, time.Millisecond)
	return s
}

// putRandomKeys runs clients that put random values under random keys. It returns the total size of
// the keys and values written, in bytes.
func putRandomKeys(t *testing.T, s *RaftStore, bytes int64) int64 {
	t.Helper()
	const clients, valueBytes = 100, 256
	r := firstRegion(1)
	rc := &kvrpcpb.Context{RegionId: r.ID, RegionEpoch: regionpb.FromEpoch(r.Epoch)}
	var running sync.WaitGroup
	var written atomic.Int64
	for client := range clients {
		random := rand.New(rand.NewPCG(uint64(client), 3))
		running.Go(func() {
			value := make([]byte, valueBytes)
			for written.Load() < bytes {
				for i := range value {
					value[i] = byte(random.Uint32())
				}
				key := fmt.Sprintf("%016x", random.Uint64())
				if !assert.NoError(t, s.Write(t.Context(), rc, put(key, string(value)))) {
					return
				}
				written.Add(int64(len(key) + valueBytes))
			}
		})
	}
	running.Wait()
	return written.Load()
}

// Random new keys are the worst case: no version is ever dropped, and every table overlaps all the
// others.
func TestWriteAmplification(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/raftstore")
	log := &countingFS{FS: vfs.Default}
	data := &countingFS{FS: vfs.Default}
	var clientBytes float64
	// The store is closed when the subtest ends, so the count includes the last flush and any
	// running compactions.
	t.Run("load", func(t *testing.T) {
		s := singleStore(t, log, data)
		clientBytes = float64(putRandomKeys(t, s, *mebibytes<<20))
	})
	ofLog := float64(log.bytes.Load()) / clientBytes
	ofData := float64(data.bytes.Load()) / clientBytes
	t.Logf("%.2f bytes written per client byte: %.2f to the raft log, %.2f to the data engine",
		ofLog+ofData, ofLog, ofData)
	assert.LessOrEqual(t, ofLog+ofData, 4.0)
	assert.Greater(t, min(ofLog, ofData), 0.9, "both must hold every byte")
	assert.Less(t, data.wal.Load(), int64(1<<10), "the data has no write-ahead log")
}

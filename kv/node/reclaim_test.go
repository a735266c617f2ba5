// Tests of reclaimSpace on a single engine whose flushes the test can block.

package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

const (
	reclaimedPairs      = 1024
	reclaimedValueBytes = 4 << 10 // the pairs total 4 MiB
)

// heldTables is a file system that can block the creation of tables.
type heldTables struct {
	vfs.FS
	held     atomic.Bool
	released chan struct{}
}

func (fs *heldTables) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") && fs.held.Load() {
		<-fs.released
	}
	return fs.FS.Create(name, category)
}

// reclaimingStore is the data of a single-region store on which reclaimSpace runs.
type reclaimingStore struct {
	t         *testing.T
	disk      *heldTables
	data      *watchedEngine
	running   sync.WaitGroup
	compacted atomic.Bool // reclaimSpace has reported a compaction
}

// newReclaimingStore must be called in virtual time.
func newReclaimingStore(t *testing.T) *reclaimingStore {
	disk := &heldTables{FS: vfs.NewMem(), released: make(chan struct{})}
	db, err := pebble.Open("data", pebble.Options{FS: disk, Unlogged: true, WriteBuffer: true, SeparateValues: true})
	require.NoError(t, err)
	s := &reclaimingStore{t: t, disk: disk, data: &watchedEngine{Engine: db}}

	// An engine with no tables would measure its memtables exactly.
	var record engine.Batch
	record.Put(engine.Meta, []byte("record"), nil)
	require.NoError(t, db.Write(&record, engine.Synced))

	views := func() []replica.View {
		return []replica.View{{Region: region.Region{ID: 1, Peers: []region.Peer{{ID: 1}}}}}
	}
	resized := func(_ *replica.View, compacted bool) {
		if compacted {
			s.compacted.Store(true)
		}
	}
	n := &Node{cfg: Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}}
	ctx, cancel := context.WithCancel(t.Context())
	s.running.Go(func() { n.reclaimSpace(ctx, s.data, views, resized) })
	t.Cleanup(func() {
		cancel()
		s.running.Wait()
		assert.NoError(t, db.Close())
	})
	return s
}

// addPairs adds incompressible pairs to b.
func addPairs(b *engine.Batch, pairs int) {
	random := rand.NewChaCha8([32]byte{})
	for i := range pairs {
		value := make([]byte, reclaimedValueBytes)
		_, _ = random.Read(value)
		b.Put(engine.Raw, fmt.Append(nil, "key", i), value)
	}
}

func (s *reclaimingStore) put(pairs int) {
	var b engine.Batch
	addPairs(&b, pairs)
	require.NoError(s.t, s.data.Write(&b, engine.Buffered))
}

func (s *reclaimingStore) deleteRange() {
	var b engine.Batch
	b.DeleteRange(engine.Raw, []byte("key"), []byte("kez"))
	require.NoError(s.t, s.data.Write(&b, engine.Buffered))
}

func (s *reclaimingStore) deleteKeys() {
	var b engine.Batch
	for i := range reclaimedPairs {
		b.Delete(engine.Raw, fmt.Append(nil, "key", i))
	}
	require.NoError(s.t, s.data.Write(&b, engine.Buffered))
}

// beginFlush starts a flush that completes after the given duration.
func (s *reclaimingStore) beginFlush(duration time.Duration) {
	s.disk.held.Store(true)
	s.running.Go(func() { assert.NoError(s.t, s.data.Write(&engine.Batch{}, engine.Synced)) })
	time.AfterFunc(duration, func() { close(s.disk.released) })
	synctest.Wait()
}

// tableBytes returns the total size of the tables and blob files on disk.
func (s *reclaimingStore) tableBytes() (sum int64) {
	synctest.Wait()
	names, err := s.disk.List("data")
	require.NoError(s.t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob") {
			info, err := s.disk.Stat(s.disk.PathJoin("data", name))
			require.NoError(s.t, err)
			sum += info.Size()
		}
	}
	return sum
}

func TestDeletionDuringAFlushFreesTheDisk(t *testing.T) {
	deletions := map[string]func(*reclaimingStore){
		"range":       (*reclaimingStore).deleteRange,
		"single keys": (*reclaimingStore).deleteKeys,
		"range that gets a few new pairs": func(s *reclaimingStore) {
			s.deleteRange()
			s.put(4)
		},
		"range in a batch with other writes": func(s *reclaimingStore) {
			var b engine.Batch
			b.Put(engine.Raw, []byte("key before the deletion"), nil)
			b.DeleteRange(engine.Raw, []byte("key"), []byte("kez"))
			b.Put(engine.Raw, []byte("outside the range"), nil)
			b.Put(engine.Meta, []byte("key of a record"), nil)
			require.NoError(s.t, s.data.Write(&b, engine.Buffered))
		},
	}
	for name, deleteAll := range deletions {
		// The second flush is still running when the compaction round begins.
		for _, flushTime := range []time.Duration{time.Second, reclaimInterval + time.Second} {
			t.Run(fmt.Sprint(name, ", flush of ", flushTime), func(t *testing.T) {
				virtualtime.Test(t, func(t *testing.T) {
					s := newReclaimingStore(t)
					s.put(reclaimedPairs)
					s.beginFlush(flushTime)
					require.Zero(t, s.data.measure(engine.Raw, region.Range{}).bytes, "the estimate during the flush")
					deleteAll(s)

					time.Sleep(reclaimInterval + 2*time.Second)
					assert.Less(t, s.tableBytes(), int64(minReclaimBytes), "bytes in tables")
				})
			})
		}
	}
}

// Installing a snapshot deletes an empty range in each column family and fills some of them. The
// others then appear large too, because an estimate counts a whole table block, including its
// values.
func TestInstalledSnapshotIsNotCompacted(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		s := newReclaimingStore(t)
		var b engine.Batch
		for _, cf := range engine.ClientCFs {
			b.DeleteRange(cf, []byte("key"), []byte("kez"))
		}
		addPairs(&b, reclaimedPairs)
		require.NoError(t, s.data.Write(&b, engine.Buffered))
		s.beginFlush(time.Second)

		time.Sleep(reclaimInterval + time.Second)
		require.Greater(t, s.tableBytes(), int64(minReclaimBytes), "bytes in tables")
		assert.False(t, s.compacted.Load(), "the store has compacted a range without deleted pairs")
	})
}

func TestOverlappingDeletionsAreCompactedOnce(t *testing.T) {
	large := func(cf engine.CF, start, end string) deletedRange {
		return deletedRange{cf: cf, keys: region.Range{Start: []byte(start), End: []byte(end)}, bytes: minReclaimBytes}
	}
	d := deletions{ranges: []deletedRange{
		large(engine.Raw, "a", "c"), large(engine.Raw, "a", "b"), large(engine.Raw, "b", "d"),
		large(engine.Raw, "x", "y"), large(engine.Raw, "w", ""), large(engine.Default, "a", "b"),
		{cf: engine.Raw, keys: region.Range{Start: []byte("c")}, bytes: 1},
	}}
	want := []deletedRange{large(engine.Default, "a", "b"), large(engine.Raw, "a", "d"), large(engine.Raw, "w", "")}
	assert.ElementsMatch(t, want, d.toCompact())
}

// slowEngine takes longer to write than reclaimSpace waits between rounds.
type slowEngine struct{ engine.Engine }

func (e slowEngine) Write(b *engine.Batch, d engine.Durability) error {
	time.Sleep(2 * reclaimInterval)
	return e.Engine.Write(b, d)
}

// A compaction before the write would find no tombstones, and no other would follow.
func TestDeletionCountsOnlyAfterItsWrite(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		data := &watchedEngine{Engine: slowEngine{newReclaimingStore(t).data.Engine}}
		var b engine.Batch
		b.Delete(engine.Raw, []byte("a"))
		b.DeleteRange(engine.Raw, []byte("b"), []byte("c"))
		var writer sync.WaitGroup
		writer.Go(func() { assert.NoError(t, data.Write(&b, engine.Buffered)) })

		time.Sleep(reclaimInterval)
		assert.Zero(t, data.takeDeletions(), "deletions during the write")

		writer.Wait()
		d := data.takeDeletions()
		assert.Len(t, d.keys, 1)
		assert.Len(t, d.ranges, 1)
	})
}

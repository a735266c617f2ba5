// Tests for disk usage and ApproximateSize.

package pebble_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/pebble"
)

// TestDeletedEntriesOfALogFreeTheDisk mimics a raft log: it writes keys in order and deletes them
// from the front. The tables barely overlap, so only the table count makes pebble compact them.
func TestDeletedEntriesOfALogFreeTheDisk(t *testing.T) {
	const (
		writes     = 300
		entryBytes = 100 << 10
		kept       = 10       // the number of writes between deletions of all entries before the current one
		boundBytes = 10 << 20 // the entries total 30 MiB
	)
	disk := vfs.NewMem()
	e, err := pebble.Open("store", pebble.Options{FS: disk, Unlogged: true, ShortLived: true})
	require.NoError(t, err)
	entry := make([]byte, entryBytes)
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range writes {
		enginetest.Noise(rng, entry)
		var b engine.Batch
		b.Put(engine.Default, key(i), entry)
		if i > 0 && i%kept == 0 {
			b.DeleteRange(engine.Default, key(i-kept), key(i))
		}
		require.NoError(t, e.Write(&b, engine.Synced)) // flushes a table
	}
	tableBytes := func() (sum int64) {
		names, err := disk.List("store")
		require.NoError(t, err)
		for _, name := range names {
			if info, err := disk.Stat(disk.PathJoin("store", name)); err == nil && isTable(name) {
				sum += info.Size()
			}
		}
		return sum
	}
	assert.Eventually(t, func() bool { return tableBytes() <= boundBytes }, time.Minute, 10*time.Millisecond)
	require.NoError(t, e.Close())
}

// ApproximateSize must count pairs at their uncompressed size. Otherwise a region whose pairs
// compress well would grow far beyond the size at which it should split.
func TestSizeOfCompressiblePairs(t *testing.T) {
	for _, separate := range []bool{false, true} {
		e, err := pebble.Open("store", pebble.Options{FS: vfs.NewMem(), Unlogged: true, SeparateValues: separate})
		require.NoError(t, err)
		var b engine.Batch
		for i := range 20_000 { // all keys have five digits, so they sort numerically
			b.Put(engine.Default, key(10_000+i), make([]byte, 512))
		}
		require.NoError(t, e.Write(&b, engine.Synced)) // flushes a table
		size, err := e.ApproximateSize(engine.Default, key(15_000), key(25_000))
		require.NoError(t, err)
		assert.InEpsilon(t, 10_000*512, size, 0.2, "separate values: %v", separate)
		require.NoError(t, e.Close())
	}
}

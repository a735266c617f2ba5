package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// Pebble subtracts the size of its memtables from the block cache capacity (see Options.cacheSize).
// The test grows the memtables to full size and checks that the cache still retains the blocks that
// were read.
func TestBlocksStayInTheCacheBesideMemtablesOfFullSize(t *testing.T) {
	e, err := Open("store", Options{FS: vfs.NewMem(), Unlogged: true, CacheBytes: 16 << 20})
	require.NoError(t, err)
	defer e.Close()

	// Pebble starts with a small memtable and doubles the size for each new one. After these 75
	// MiB, the memtables are at full size. The keys are two bytes, big-endian.
	for i := range 1200 {
		var b engine.Batch
		b.Put(engine.Default, []byte{byte(i >> 8), byte(i)}, make([]byte, 64<<10))
		require.NoError(t, e.Write(&b, engine.Buffered))
	}
	require.NoError(t, e.db.Flush())

	snap, err := e.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	for i := range 100 {
		_, err := snap.Get(engine.Default, []byte{0, byte(i)})
		require.NoError(t, err)
	}
	assert.GreaterOrEqual(t, e.db.Metrics().BlockCache.Size, int64(100*64<<10),
		"bytes in the cache after 100 reads of 64 KiB")
}

// Tests for engine statistics.

package pebble

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
)

func TestStatsCountFlushesAndCompactions(t *testing.T) {
	e, err := Open(t.TempDir(), Options{})
	require.NoError(t, err)
	defer e.Close()
	for range 2 {
		require.NoError(t, e.db.Set([]byte("k"), []byte("v"), pebble.NoSync))
		require.NoError(t, e.db.Flush())
	}
	const parallelize = false
	require.NoError(t, e.db.Compact(t.Context(), []byte("a"), []byte("z"), parallelize))
	s, err := e.Stats()
	require.NoError(t, err)
	assert.EqualValues(t, 2, s.Flushes)
	assert.NotZero(t, s.Compactions)
	assert.NotZero(t, s.CompactionWrittenBytes)
	assert.Equal(t, []int64{0, 0, 0, 0, 0, 0, 1}, s.Tables) // one table, in the last of seven levels
}

func TestNeededBytesCoverACopyOfTheBlobFiles(t *testing.T) {
	e, err := Open(t.TempDir(), Options{SeparateValues: true})
	require.NoError(t, err)
	defer e.Close()
	value := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	require.NoError(t, e.db.Set([]byte("k"), value, pebble.NoSync))
	require.NoError(t, e.db.Flush())
	s, err := e.Stats()
	require.NoError(t, err)
	assert.GreaterOrEqual(t, s.NeededBytes, e.db.Metrics().MemTable.Size+uint64(len(value)))
}

func TestStallCountsBeforeItEnds(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var e Engine
		// The test needs only the listener, so it uses no directory or lock.
		opts := Options{}.withDefaults("")
		events := e.pebbleOptions(opts).EventListener
		events.WriteStallBegin(pebble.WriteStallBeginInfo{})
		time.Sleep(time.Second)
		assert.Equal(t, time.Second, e.stalls.total())
		events.WriteStallEnd()
		time.Sleep(time.Second)
		assert.Equal(t, time.Second, e.stalls.total())
	})
}

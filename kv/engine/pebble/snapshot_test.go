package pebble

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

const tableKeys = 1000

func numbered(i int) []byte { return fmt.Appendf(nil, "%05d", i) }

// snapshotOfTable returns a snapshot of one table in which each even number is its own value.
func snapshotOfTable(t *testing.T) (hotStore, engine.Snapshot) {
	s := newHotStore(t)
	for i := 0; i < tableKeys; i += 2 {
		s.put(engine.Lock, numbered(i), numbered(i))
	}
	require.NoError(t, s.db.Flush())
	snap, err := s.Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, snap.Close()) })
	return s, snap
}

// tablesOpened returns how often a read has had to find a table.
func (s hotStore) tablesOpened() int64 {
	cache := s.db.Metrics().FileCache
	return cache.Hits + cache.Misses
}

func TestManyGetsOpenATableOnlyAFewTimes(t *testing.T) {
	s, snap := snapshotOfTable(t)
	before := s.tablesOpened()
	for i := range tableKeys {
		value, err := snap.Get(engine.Lock, numbered(i))
		if i%2 == 0 {
			require.NoError(t, err)
			require.Equal(t, numbered(i), value)
		} else {
			require.ErrorIs(t, err, engine.ErrNotFound)
		}
	}
	assert.LessOrEqual(t, s.tablesOpened()-before, int64(tableKeys/10))
}

func TestGetsInAnotherOrderUseNoIterator(t *testing.T) {
	_, snap := snapshotOfTable(t)
	for i := 4 * manyReads; i >= 0; i -= 2 {
		_, err := snap.Get(engine.Lock, numbered(i))
		require.NoError(t, err)
	}
	assert.Nil(t, snap.(*snapshot).series[engine.Lock].spare)
}

func TestManyIteratorsOpenATableOnlyAFewTimes(t *testing.T) {
	s, snap := snapshotOfTable(t)
	before := s.tablesOpened()
	for i := 0; i < tableKeys; i += 2 {
		it, err := snap.Iterator(engine.Lock, engine.IterOptions{Lower: numbered(i), Upper: numbered(i + 2)})
		require.NoError(t, err)
		require.True(t, it.Next())
		require.Equal(t, numbered(i), it.Key())
		require.False(t, it.Next())
		require.NoError(t, it.Close())
	}
	assert.LessOrEqual(t, s.tablesOpened()-before, int64(tableKeys/10))
}

// afterManyGets returns a snapshot that has read a value of this size many times.
func afterManyGets(t *testing.T, valueBytes int) (hotStore, engine.Snapshot) {
	s := newHotStore(t)
	s.put(engine.Default, hotKey, make([]byte, valueBytes))
	snap, err := s.Snapshot()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, snap.Close()) })
	for range 2 * manyReads {
		_, err := snap.Get(engine.Default, hotKey)
		require.NoError(t, err)
	}
	return s, snap
}

func TestIteratorThatHasReadALargeValueIsNotKept(t *testing.T) {
	_, snap := afterManyGets(t, maxSpareValueBytes+1)
	assert.Nil(t, snap.(*snapshot).series[engine.Default].spare)
}

func TestIdleSnapshotLetsGoOfAFlushedMemtable(t *testing.T) {
	s, _ := afterManyGets(t, 1)
	require.NoError(t, s.db.Flush())
	const recycled = 1 // pebble keeps one flushed memtable for reuse, and counts it too
	s.put(engine.Default, hotKey, nil)
	require.NoError(t, s.db.Flush())
	require.Eventually(t, func() bool { return s.db.Metrics().MemTable.ZombieCount <= recycled },
		time.Minute, 10*time.Millisecond)
}

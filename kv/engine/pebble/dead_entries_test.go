package pebble

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// hotStore is an engine with one hot key, configured like a store's data engine.
type hotStore struct {
	*Engine
	t testing.TB
}

var hotKey = []byte("hot")

func newHotStore(t testing.TB) hotStore {
	e, err := Open("store", Options{FS: vfs.NewMem(), Unlogged: true, SeparateValues: true})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, e.Close()) })
	return hotStore{e, t}
}

func (s hotStore) put(cf engine.CF, key, value []byte) {
	var b engine.Batch
	b.Put(cf, key, value)
	require.NoError(s.t, s.Write(&b, engine.Buffered))
}

func (s hotStore) overwrite() { s.put(engine.Lock, hotKey, nil) }

func (s hotStore) lockAndUnlock() {
	s.overwrite()
	var b engine.Batch
	b.Delete(engine.Lock, hotKey)
	require.NoError(s.t, s.Write(&b, engine.Buffered))
}

func (s hotStore) get() {
	snap, err := s.Snapshot()
	require.NoError(s.t, err)
	defer snap.Close()
	_, _ = snap.Get(engine.Lock, hotKey)
}

func (s hotStore) scanForward()  { s.scan(engine.Iterator.Next) }
func (s hotStore) scanBackward() { s.scan(engine.Iterator.Prev) }

func (s hotStore) scan(step func(engine.Iterator) bool) {
	snap, err := s.Snapshot()
	require.NoError(s.t, err)
	defer snap.Close()
	it, err := snap.Iterator(engine.Lock, engine.IterOptions{})
	require.NoError(s.t, err)
	for step(it) {
	}
	require.NoError(s.t, it.Close())
}

// awaitFlush waits for a flush started by a read. Real writes arrive slowly enough for it to
// finish.
func (s hotStore) awaitFlush() {
	for s.dead.flushing.Load() {
		runtime.Gosched()
	}
}

func TestMemtableIsFlushedOnlyIfReadsStepOverDeadEntries(t *testing.T) {
	for _, test := range []struct {
		name        string
		write, read func(hotStore)
		flushes     int64
	}{
		{"get of a released lock", hotStore.lockAndUnlock, hotStore.get, 2},
		{"scan over a released lock", hotStore.lockAndUnlock, hotStore.scanForward, 2},
		{"scan over an overwritten key", hotStore.overwrite, hotStore.scanForward, 1},
		{"reverse scan over an overwritten key", hotStore.overwrite, hotStore.scanBackward, 1},
		{"get of an overwritten key", hotStore.overwrite, hotStore.get, 0},
		{"no reads, as on a follower", hotStore.lockAndUnlock, func(hotStore) {}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newHotStore(t)
			for range 2400 {
				test.write(s)
				test.read(s)
				s.awaitFlush()
			}
			assert.Equal(t, test.flushes, s.db.Metrics().Flush.Count, "flushes")
		})
	}
}

// A follower that becomes the leader already has the dead entries.
func TestReadsAloneCauseOneFlush(t *testing.T) {
	s := newHotStore(t)
	for range 2000 {
		s.lockAndUnlock()
	}
	for range 2000 {
		s.get()
		s.awaitFlush()
	}
	assert.Equal(t, int64(1), s.db.Metrics().Flush.Count, "flushes")
}

// BenchmarkReleasedLock locks one key 30,000 times and reads the lock after each release. It
// compares the last 2,000 reads with the first 2,000.
func BenchmarkReleasedLock(b *testing.B) {
	const locks, window = 30_000, 2000
	var times [locks / window]time.Duration
	for b.Loop() {
		s := newHotStore(b)
		for i := range locks {
			s.lockAndUnlock()
			begun := time.Now()
			s.get()
			times[i/window] += time.Since(begun)
		}
	}
	last := times[len(times)-1]
	b.ReportMetric(float64(last.Microseconds())/float64(b.N*window), "µs/read")
	b.ReportMetric(float64(last)/float64(times[0]), "last/first")
}

// BenchmarkWriteAmplificationOfAHotKey measures the cost of early flushes. While one key is locked
// 30,000 times, a store with 64 MiB of data receives new keys in random order. If the lock is never
// read, there are no early flushes.
func BenchmarkWriteAmplificationOfAHotKey(b *testing.B) {
	for _, puts := range []int{0, 1, 10} {
		for _, reads := range []bool{false, true} {
			b.Run(fmt.Sprintf("puts=%d/reads=%t", puts, reads), func(b *testing.B) {
				for b.Loop() {
					measureWrites(b, puts, reads)
				}
			})
		}
	}
}

func measureWrites(b *testing.B, putsPerLock int, reads bool) {
	const locks, keyBytes, pairBytes = 30_000, 16, 128
	s := newHotStore(b)
	random := rand.NewChaCha8([32]byte{})
	putRandom := func(pairs int) {
		pair := make([]byte, pairBytes)
		for range pairs {
			_, _ = random.Read(pair)
			s.put(engine.Write, pair[:keyBytes], pair[keyBytes:])
		}
	}
	// written flushes, waits for compactions, and returns the total table bytes written so far.
	written := func() (bytes uint64, flushes int64) {
		require.NoError(b, s.db.Flush())
		idle := func() bool { return s.db.Metrics().Compact.NumInProgress == 0 }
		require.Eventually(b, idle, time.Minute, 10*time.Millisecond)
		m := s.db.Metrics()
		for _, level := range m.Levels {
			bytes += level.TableBytesFlushed + level.TableBytesCompacted
		}
		return bytes, m.Flush.Count
	}

	putRandom(64 << 20 / pairBytes)
	require.NoError(b, s.db.Compact(b.Context(), []byte{0}, []byte{0xff}, false))
	bytesBefore, flushesBefore := written()
	for i := range locks {
		s.lockAndUnlock()
		s.put(engine.Write, fmt.Appendf(nil, "%s%08d", hotKey, locks-i), nil) // the committed version
		putRandom(putsPerLock)
		if reads {
			s.get()
			s.awaitFlush()
		}
	}
	bytes, flushes := written()
	b.ReportMetric(float64(bytes-bytesBefore)/(1<<20), "MiB-written")
	b.ReportMetric(float64(flushes-flushesBefore), "flushes")
}

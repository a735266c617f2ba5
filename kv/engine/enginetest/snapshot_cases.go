// Test cases for snapshots, which never change. In WantPairs, Iterator and DeleteRange, the two
// strings after the column family are the range bounds, and "" means no bound.

package enginetest

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// TestSnapshotNeverChanges takes a snapshot after each of three batches. Each snapshot must keep
// showing the state after its batch.
func (suite Suite) TestSnapshotNeverChanges(t *testing.T) {
	h := suite.Begin(t, SnapshotImmutable)
	h.Write(Put(engine.Default, "a", "1"), Put(engine.Default, "b", "1"), Put(engine.Lock, "a", "lock"))
	s1 := h.Snapshot()
	early := s1.Iterator(engine.Default, "", "") // opened before the writes, moved after them
	h.Write(
		Put(engine.Default, "a", "2"), Delete(engine.Default, "b"), Put(engine.Default, "c", "2"),
		Delete(engine.Lock, "a"),
	)
	s2 := h.Snapshot()
	h.Write(DeleteRange(engine.Default, "", ""), Put(engine.Lock, "a", "again"))
	s3 := h.Snapshot()

	for range 2 { // reads don't change a snapshot either
		s1.WantValue(engine.Default, "a", "1")
		s1.WantValue(engine.Default, "b", "1")
		s1.WantMissing(engine.Default, "c")
		s1.WantValue(engine.Lock, "a", "lock")
		s1.WantPairs(engine.Default, "", "", Pair{"a", "1"}, Pair{"b", "1"})

		s2.WantValue(engine.Default, "a", "2")
		s2.WantMissing(engine.Default, "b")
		s2.WantMissing(engine.Lock, "a")
		s2.WantPairs(engine.Default, "", "", Pair{"a", "2"}, Pair{"c", "2"})
		s2.WantPairs(engine.Lock, "", "")

		s3.WantMissing(engine.Default, "a")
		s3.WantPairs(engine.Default, "", "")
		s3.WantValue(engine.Lock, "a", "again")
	}

	// An iterator doesn't see a write made between two moves.
	early.WantPair(early.First(), "a", "1")
	h.Write(Put(engine.Default, "aa", "3"), Delete(engine.Default, "b"))
	early.WantPair(early.Next(), "b", "1")
	early.WantNoPair(early.Next())
	early.WantPair(early.Last(), "b", "1")
	early.WantPair(early.Prev(), "a", "1")
	early.Close()

	// Snapshots can be closed in any order.
	s2.Close()
	s1.WantValue(engine.Default, "a", "1")
	s1.Close()
	s3.WantPairs(engine.Default, "", "")
	s3.Close()
}

func (suite Suite) TestSnapshotOfAnEmptyEngineStaysEmpty(t *testing.T) {
	h := suite.Begin(t, SnapshotImmutable)
	s := h.Snapshot()
	h.Write(Put(engine.Default, "a", "1"))
	s.WantMissing(engine.Default, "a")
	s.WantPairs(engine.Default, "", "")
}

// TestOldSnapshotAfterManyWrites writes 18 MiB of random values after taking a snapshot, so that
// the engine compacts its tables. The snapshot must still show the original values.
func (suite Suite) TestOldSnapshotAfterManyWrites(t *testing.T) {
	h := suite.Begin(t, SnapshotImmutable)
	const keys, rounds, valueBytes = 200, 60, 800
	var want []Pair
	for i := range keys {
		want = append(want, Pair{fmt.Sprintf("%04d", i), "first"})
	}
	h.Write(putAll(engine.Default, want)...)
	s := h.Snapshot()

	rng := rand.New(rand.NewPCG(1, 2))
	overwrite := func(round int) {
		t.Helper()
		var ops []engine.Op
		for i, p := range want {
			if round%10 == 9 && i%7 == 0 { // every tenth round deletes every seventh key
				ops = append(ops, Delete(engine.Default, p.Key))
			} else {
				ops = append(ops, Put(engine.Default, p.Key, noise(rng, valueBytes)))
			}
		}
		h.Write(ops...)
	}
	for range 2 {
		for round := range rounds {
			overwrite(round)
		}
		for _, p := range want {
			s.WantValue(engine.Default, p.Key, p.Value)
		}
		s.WantMissing(engine.Default, "never written")
		s.WantPairs(engine.Default, "", "", want...)
	}
}

// TestReadsDoNotLeakMemory reads from one snapshot for a long time, as a large scan does.
func (suite Suite) TestReadsDoNotLeakMemory(t *testing.T) {
	h := suite.Begin(t, SnapshotConcurrent)
	const keys, rounds, gets = 500, 300, 20
	var ops []engine.Op
	for i := range keys {
		ops = append(ops, Put(engine.Default, fmt.Sprintf("%03d", i), "v"))
	}
	h.Write(ops...)
	s := h.Snapshot()
	w := s.Iterator(engine.Default, "", "")
	// read uses Raw because the harness would record each call, which would use memory.
	read := func() {
		for ok := w.Raw.First(); ok; {
			ok = w.Raw.Next()
		}
		for ok := w.Raw.Last(); ok; {
			ok = w.Raw.Prev()
		}
		for range gets {
			if value, err := s.Raw.Get(engine.Default, []byte("007")); err != nil {
				h.Fail("the value", explain.Value(value, err))
			}
		}
	}
	// The first two rounds perform the one-time allocations.
	read()
	read()
	before := heapBytes()
	h.Step("scan %d pairs %d times forward and backward, and call Get %d times", keys, rounds, gets*rounds)
	for range rounds {
		read()
	}
	const limit = 1 << 20
	if after := heapBytes(); after > before+limit {
		h.Fail("at most 1 MiB more memory in use than before", fmt.Sprintf("%d KiB more", (after-before)>>10))
	}
	w.Close()
	s.Close()
}

// heapBytes returns the number of heap bytes in use.
func heapBytes() uint64 {
	runtime.GC()
	runtime.GC() // a sync.Pool doesn't release its objects until the second collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

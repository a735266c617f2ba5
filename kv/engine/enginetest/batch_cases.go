// Test cases for batches: operation order, reuse, and range deletes. In WantPairs and DeleteRange,
// the two strings are range bounds, and "" means no bound.

package enginetest

import (
	"fmt"
	"strings"
	"testing"

	"tinykv/kv/engine"
)

func (suite Suite) TestBatchAppliesInOrder(t *testing.T) {
	h := suite.Begin(t, BatchInOrder)
	h.Write(Put(engine.Default, "old", "0"))
	h.Write(
		// The later put wins.
		Put(engine.Default, "a", "1"), Put(engine.Default, "a", "2"),
		// A key is put and then deleted.
		Put(engine.Default, "b", "1"), Delete(engine.Default, "b"),
		// A key is deleted and then put.
		Delete(engine.Default, "c"), Put(engine.Default, "c", "3"),
		// Column families are independent.
		Delete(engine.Default, "old"), Put(engine.Lock, "old", "lock"),
		// A key is put, deleted and put again.
		Put(engine.Default, "d", "1"), Delete(engine.Default, "d"), Put(engine.Default, "d", ""),
		Put(engine.Write, "a", "w"), Delete(engine.Lock, "a"),
	)
	s := h.Snapshot()
	s.WantValue(engine.Default, "a", "2")
	s.WantMissing(engine.Default, "b")
	s.WantValue(engine.Default, "c", "3")
	s.WantMissing(engine.Default, "old")
	s.WantValue(engine.Default, "d", "")
	s.WantPairs(engine.Default, "", "", Pair{"a", "2"}, Pair{"c", "3"}, Pair{"d", ""})
	s.WantPairs(engine.Lock, "", "", Pair{"old", "lock"})
	s.WantPairs(engine.Write, "", "", Pair{"a", "w"})
}

// TestBatchCanBeWrittenAgain writes one Batch several times: unchanged, extended, reset and
// refilled, and empty. The engine must not modify the batch or retain its memory.
func (suite Suite) TestBatchCanBeWrittenAgain(t *testing.T) {
	h := suite.Begin(t, BytesOwned)
	b := batchOf(Put(engine.Default, "a", "1"), Put(engine.Default, "b", "2"), Delete(engine.Default, "c"))
	h.Step(`b := batch{put default "a"="1", put default "b"="2", delete default "c"}`)
	again := func() {
		t.Helper()
		h.Step("Write(b)")
		h.wantNoError(h.Engine.Write(b, engine.Buffered))
	}
	again()
	h.Write(Put(engine.Default, "a", "x"), Delete(engine.Default, "b"), Put(engine.Default, "c", "x"))
	again()
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"a", "1"}, Pair{"b", "2"})
	s.Close()

	h.Step(`b.Put(default, "d", "4")`)
	b.Put(engine.Default, []byte("d"), []byte("4"))
	again()
	kept := h.Snapshot() // stays open while the batch is reused
	kept.WantPairs(engine.Default, "", "", Pair{"a", "1"}, Pair{"b", "2"}, Pair{"d", "4"})

	h.Step(`b.Reset(); b.Delete(default, "a"); b.Put(lock, "a", "5")`)
	b.Reset()
	b.Delete(engine.Default, []byte("a"))
	b.Put(engine.Lock, []byte("a"), []byte("5"))
	again()
	s = h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"b", "2"}, Pair{"d", "4"})
	s.WantPairs(engine.Lock, "", "", Pair{"a", "5"})
	s.Close()
	h.Rule = SnapshotImmutable
	kept.WantPairs(engine.Default, "", "", Pair{"a", "1"}, Pair{"b", "2"}, Pair{"d", "4"})
	kept.Close()
	h.Rule = BytesOwned

	h.Step("b.Reset()")
	b.Reset()
	again() // an empty batch is valid
	s = h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"b", "2"}, Pair{"d", "4"})
}

func (suite Suite) TestDeleteRangeIsHalfOpen(t *testing.T) {
	h := suite.Begin(t, BatchInOrder)
	five := []Pair{{"a", "1"}, {"b", "2"}, {"c", "3"}, {"d", "4"}, {"e", "5"}}
	var fill []engine.Op   // puts the five keys into three column families
	var lock, write []Pair // the pairs in Lock and Write, which a range delete on Default must not touch
	for _, p := range five {
		fill = append(fill, Put(engine.Default, p.Key, p.Value))
		fill = append(fill, Put(engine.Lock, p.Key, "lock"), Put(engine.Write, p.Key, "write"))
		lock = append(lock, Pair{p.Key, "lock"})
		write = append(write, Pair{p.Key, "write"})
	}
	for _, c := range []struct {
		start, end string
		left       string // the remaining keys, one letter each
	}{
		{"b", "d", "ade"}, // the range includes its start and excludes its end
		{"b", "c\x00", "ade"},
		{"b\x00", "d", "abde"},
		{"", "c", "cde"},
		{"c", "", "ab"},
		{"", "", ""},
		{"d", "b", "abcde"}, // inverted: no effect
		{"c", "c", "abcde"}, // empty: no effect
		{"bb", "bc", "abcde"},
		{"0", "a", "abcde"},
		{"e", "f", "abcd"},
		{"\xff", "", "abcde"},
	} {
		h.Write(fill...)
		h.Write(DeleteRange(engine.Default, c.start, c.end))
		s := h.Snapshot()
		var left []Pair
		for _, p := range five {
			if strings.Contains(c.left, p.Key) {
				left = append(left, p)
			}
		}
		s.WantPairs(engine.Default, "", "", left...)
		s.WantPairs(engine.Lock, "", "", lock...)
		s.WantPairs(engine.Write, "", "", write...)
		s.Close()
	}
}

func (suite Suite) TestDeleteRangeSeesItsOwnBatch(t *testing.T) {
	h := suite.Begin(t, BatchInOrder)
	h.Write(Put(engine.Default, "a", "old"), Put(engine.Default, "c", "old"), Put(engine.Default, "e", "old"))
	h.Write(
		Put(engine.Default, "b", "before"), Delete(engine.Default, "c"), Put(engine.Default, "d", "before"),
		DeleteRange(engine.Default, "a", "e"),
		Put(engine.Default, "c", "after"),
		Put(engine.Lock, "b", "lock"),
	)
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"c", "after"}, Pair{"e", "old"})
	s.WantPairs(engine.Lock, "", "", Pair{"b", "lock"})
	s.Close()

	// Many keys, and several overlapping ranges in one batch.
	var ops []engine.Op
	for i := range 200 {
		ops = append(ops, Put(engine.Write, fmt.Sprintf("%03d", i), "x"))
	}
	h.Write(ops...)
	h.Write(
		DeleteRange(engine.Write, "010", "100"), DeleteRange(engine.Write, "050", "150"),
		Put(engine.Write, "075", "y"),
		DeleteRange(engine.Write, "190", ""),
	)
	s = h.Snapshot()
	var want []Pair // 000 to 009, 075, and 150 to 189
	for i := range 190 {
		switch {
		case i == 75:
			want = append(want, Pair{"075", "y"})
		case i < 10 || i >= 150:
			want = append(want, Pair{fmt.Sprintf("%03d", i), "x"})
		}
	}
	s.WantPairs(engine.Write, "", "", want...)
	s.WantPairs(engine.Lock, "", "", Pair{"b", "lock"})
}

func (suite Suite) TestLargeDeleteRange(t *testing.T) {
	h := suite.Begin(t, BatchInOrder)
	var ops []engine.Op
	for i := range 3000 {
		ops = append(ops, Put(engine.Default, fmt.Sprintf("%04d", i), "x"))
	}
	h.Write(ops...)
	h.Write(DeleteRange(engine.Default, "0001", "2999"))
	s := h.Snapshot()
	s.WantPairs(engine.Default, "", "", Pair{"0000", "x"}, Pair{"2999", "x"})
	s.Close()
	h.Close() // stage 1a opens another engine in the same test; only one may be open at a time
}

// TestDeleteRangeInANewStore covers a special case in the badger engine. Every write leaves a key
// that sorts after all column families, and a range delete normally stops at or before that key.
// Only in a new store does a range delete run past the store's last key.
func (suite Suite) TestDeleteRangeInANewStore(t *testing.T) {
	h := suite.Begin(t, BatchInOrder)
	h.Write(Put(engine.Default, "a", "1"), DeleteRange(engine.Default, "", ""))
	h.Snapshot().WantMissing(engine.Default, "a")
}

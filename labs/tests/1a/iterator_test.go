// Iterators: ranges, order, seeks, and changes of direction.

package stage1a_test

import (
	"fmt"
	"testing"

	"tinykv/kv/engine"
	"tinykv/labs/tests/explain"
)

// fourPairs writes the keys b, d, f, h to the column family lock, and other pairs to its
// neighbours.
func fourPairs(t *testing.T, rule explain.Rule) (*harness, *snapshot) {
	h := open(t, rule)
	h.write(
		put(engine.Lock, "b", "2"), put(engine.Lock, "d", "4"), put(engine.Lock, "f", "6"), put(engine.Lock, "h", "8"),
		put(engine.Default, "c", "d"), put(engine.Default, "z", "d"), put(engine.Write, "a", "w"),
		put(engine.Write, "g",
			"w"),
	)
	// Deleted and overwritten pairs must not appear.
	h.write(put(engine.Lock, "c", "x"), put(engine.Lock, "e", "x"), put(engine.Lock, "f", "x"),
		put(engine.Lock, "i", "x"))
	h.write(del(engine.Lock, "c"), del(engine.Lock, "e"), put(engine.Lock, "f", "6"), del(engine.Lock, "i"))
	return h, h.snapshot()
}

func TestIteratorYieldsItsRange(t *testing.T) {
	_, s := fourPairs(t, iteratorComplete)
	two := pair{"b", "2"}
	four := pair{"d", "4"}
	six := pair{"f", "6"}
	eight := pair{"h", "8"}
	for _, c := range []struct {
		lower, upper string
		want         []pair
	}{
		{"", "", []pair{two, four, six, eight}},
		{"b", "h", []pair{two, four, six}}, // Lower belongs to the range, Upper does not
		{"b", "h\x00", []pair{two, four, six, eight}},
		{"b\x00", "h", []pair{four, six}},
		{"c", "g", []pair{four, six}},
		{"", "f", []pair{two, four}},
		{"f", "", []pair{six, eight}},
		{"d", "d\x00", []pair{four}},
		{"e", "f", nil},
		{"d", "d", nil},
		{"h", "b", nil}, // inverted
		{"i", "", nil},
		{"", "a", nil},
		{"\xff\xff", "", nil},
	} {
		s.wantPairs(engine.Lock, c.lower, c.upper, c.want...)
	}
}

func TestReverseIteration(t *testing.T) {
	h := open(t, iteratorComplete)
	var want []pair
	for i := range 150 {
		key := fmt.Sprintf("%03d", i)
		h.write(put(engine.Lock, key, "old"))
		if i%3 == 0 {
			h.write(del(engine.Lock, key))
		} else {
			h.write(put(engine.Lock, key, key))
			want = append(want, pair{key, key})
		}
	}
	s := h.snapshot()
	w := s.iterator(engine.Lock, "010", "140")
	at := len(want) - 1
	for want[at].k >= "140" {
		at--
	}
	for ok := w.last(); ok; ok = w.prev() {
		w.wantPair(ok, want[at].k, want[at].v)
		at--
	}
	if want[at+1].k < "010" || want[at].k >= "010" {
		h.fail("the iterator ends at the first key >= \"010\"", fmt.Sprintf("it ended after %q", want[at+1].k))
	}
	w.wantNoPair(w.it.Valid())
	w.close()
}

func TestSeekPosition(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	val := map[string]string{"b": "2", "d": "4", "f": "6", "h": "8"}
	for _, r := range []struct{ lower, upper string }{{"", ""}, {"c", "h"}, {"d", "f\x00"}, {"e", "f"}, {"g", "c"},
		{"d", ""}, {"", "f"}} {
		w := s.iterator(engine.Lock, r.lower, r.upper)
		for _, key := range []string{"", "a", "b", "b\x00", "c", "d", "e", "f", "f\x00", "g", "h", "h\x00", "z", "\xff",
			"\xff\xff\xff"} {
			ge, lt := "", ""
			for _, k := range []string{"b", "d", "f", "h"} {
				if k < r.lower || (r.upper != "" && k >= r.upper) {
					continue
				}
				if k >= key && ge == "" {
					ge = k
				}
				if k < key {
					lt = k
				}
			}
			if moved := w.seekGE(key); ge != "" {
				w.wantPair(moved, ge, val[ge])
			} else {
				w.wantNoPair(moved)
			}
			if moved := w.seekLT(key); lt != "" {
				w.wantPair(moved, lt, val[lt])
			} else {
				w.wantNoPair(moved)
			}
		}
		w.close()
	}
}

func TestSeekThenWalk(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	w := s.iterator(engine.Lock, "", "")
	w.wantPair(w.seekGE("c"), "d", "4")
	w.wantPair(w.next(), "f", "6")
	w.wantPair(w.next(), "h", "8")
	w.wantNoPair(w.next())
	w.wantPair(w.seekLT("f"), "d", "4")
	w.wantPair(w.prev(), "b", "2")
	w.wantNoPair(w.prev())
	w.wantPair(w.seekGE("h"), "h", "8")
	w.wantNoPair(w.next())
	w.wantPair(w.seekGE("b"), "b", "2") // an iterator past its end can be used again
	w.wantPair(w.next(), "d", "4")
	w.wantNoPair(w.seekGE("i"))
	w.wantPair(w.seekLT("z"), "h", "8")
	w.wantNoPair(w.seekLT("b"))
	w.wantPair(w.first(), "b", "2")
	w.close()
}

func TestIteratorChangesDirection(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	w := s.iterator(engine.Lock, "", "")
	w.wantPair(w.first(), "b", "2")
	w.wantPair(w.next(), "d", "4")
	w.wantPair(w.prev(), "b", "2")
	w.wantPair(w.next(), "d", "4")
	w.wantPair(w.next(), "f", "6")
	w.wantPair(w.prev(), "d", "4")
	w.wantPair(w.prev(), "b", "2")
	w.wantPair(w.seekGE("f"), "f", "6")
	w.wantPair(w.prev(), "d", "4")
	w.wantPair(w.seekLT("f"), "d", "4")
	w.wantPair(w.next(), "f", "6")
	w.wantPair(w.last(), "h", "8")
	w.wantPair(w.prev(), "f", "6")
	w.wantPair(w.next(), "h", "8")
	w.close()

	// The same at the bounds, with pairs outside the range.
	w = s.iterator(engine.Lock, "c", "h")
	w.wantPair(w.first(), "d", "4")
	w.wantNoPair(w.prev())
	w.wantPair(w.next(), "d", "4")
	w.wantPair(w.last(), "f", "6")
	w.wantNoPair(w.next())
	w.wantPair(w.prev(), "f", "6")
	w.close()
}

func TestIteratorAtRangeEnds(t *testing.T) {
	_, s := fourPairs(t, iteratorPosition)
	for _, r := range []struct{ lower, upper, first, last string }{{"", "", "b", "h"}, {"c", "g", "d", "f"}, {"d",
		"d\x00", "d", "d"}} {
		val := map[string]string{"b": "2", "d": "4", "f": "6", "h": "8"}
		w := s.iterator(engine.Lock, r.lower, r.upper)
		w.wantNoPair(w.it.Valid()) // unpositioned
		w.wantPair(w.next(), r.first, val[r.first])
		w.close()
		w = s.iterator(engine.Lock, r.lower, r.upper)
		w.wantPair(w.prev(), r.last, val[r.last])
		w.wantPair(w.last(), r.last, val[r.last])
		w.wantNoPair(w.next())
		w.wantNoPair(w.next()) // at the high end it stays
		w.wantNoPair(w.next())
		w.wantPair(w.prev(), r.last, val[r.last])
		w.wantPair(w.first(), r.first, val[r.first])
		w.wantNoPair(w.prev())
		w.wantNoPair(w.prev()) // at the low end it stays
		w.wantPair(w.next(), r.first, val[r.first])
		w.wantNoPair(w.seekGE("i")) // a seek past the end
		w.wantPair(w.prev(), r.last, val[r.last])
		w.wantNoPair(w.seekLT("a"))
		w.wantPair(w.next(), r.first, val[r.first])
		w.close()
	}
	// An empty range has no pairs in either direction.
	w := s.iterator(engine.Lock, "e", "f")
	for range 2 {
		w.wantNoPair(w.next())
		w.wantNoPair(w.prev())
		w.wantNoPair(w.first())
		w.wantNoPair(w.last())
	}
	w.close()
}

func TestIteratorsAreIndependent(t *testing.T) {
	_, s := fourPairs(t, iteratorComplete)
	lock := s.iterator(engine.Lock, "", "")
	write := s.iterator(engine.Write, "", "")
	back := s.iterator(engine.Lock, "", "g")
	lock.wantPair(lock.first(), "b", "2")
	write.wantPair(write.first(), "a", "w")
	back.wantPair(back.last(), "f", "6")
	lock.wantPair(lock.next(), "d", "4")
	back.wantPair(back.prev(), "d", "4")
	write.wantPair(write.next(), "g", "w")
	s.wantValue(engine.Lock, "h", "8")
	lock.wantPair(lock.next(), "f", "6")
	back.wantPair(back.prev(), "b", "2")
	write.wantNoPair(write.next())
	back.close()
	lock.wantPair(lock.next(), "h", "8")
	write.wantPair(write.prev(), "g", "w")
	lock.close()
	write.wantPair(write.prev(), "a", "w")
	write.close()
}

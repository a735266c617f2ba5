// Test cases for iterators: ranges, ordering, seeks, and changes of direction.
//
// s.Iterator(cf, lower, upper) opens an iterator over [lower, upper), where "" means no bound. A
// line such as w.WantPair(w.Next(), "d", "4") moves the iterator and checks that it lands on key d
// with value 4.

package enginetest

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// fourValues holds the pairs that fourPairs writes.
var fourValues = map[string]string{"b": "2", "d": "4", "f": "6", "h": "8"}

// fourPairs returns a snapshot with the pairs b=2, d=4, f=6 and h=8 in the lock column family. The
// neighbouring column families hold other pairs: default has c and z, and write has a and g.
func (suite Suite) fourPairs(t *testing.T, rule explain.Rule) *Snapshot {
	t.Helper()
	h := suite.Begin(t, rule)
	h.Write(
		Put(engine.Lock, "b", "2"), Put(engine.Lock, "d", "4"),
		Put(engine.Lock, "f", "6"), Put(engine.Lock, "h", "8"),
		Put(engine.Default, "c", "d"), Put(engine.Default, "z", "d"),
		Put(engine.Write, "a", "w"), Put(engine.Write, "g", "w"),
	)
	// Deleted and overwritten pairs must not appear.
	h.Write(
		Put(engine.Lock, "c", "x"), Put(engine.Lock, "e", "x"),
		Put(engine.Lock, "f", "x"), Put(engine.Lock, "i", "x"),
	)
	h.Write(Delete(engine.Lock, "c"), Delete(engine.Lock, "e"), Put(engine.Lock, "f", "6"), Delete(engine.Lock, "i"))
	return h.Snapshot()
}

func (suite Suite) TestNewIteratorIsOnNoPair(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	w := s.Iterator(engine.Lock, "", "")
	const moved = false // no move was made, so only the iterator's state is checked
	w.WantNoPair(moved)
	w.Close()
}

func (suite Suite) TestSeekForward(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	w := s.Iterator(engine.Lock, "c", "h")
	w.WantPair(w.First(), "d", "4")
	w.WantPair(w.SeekGE("e"), "f", "6")
	w.WantNoPair(w.SeekGE("g")) // h is outside the range
	w.Close()
}

func (suite Suite) TestForwardIteration(t *testing.T) {
	s := suite.fourPairs(t, IteratorComplete)
	w := s.Iterator(engine.Lock, "c", "")
	w.WantPair(w.Next(), "d", "4")
	w.WantPair(w.Next(), "f", "6")
	w.WantPair(w.Next(), "h", "8")
	w.WantNoPair(w.Next())
	w.WantNoPair(w.Next())
	w.Close()
}

func (suite Suite) TestIteratorYieldsItsRange(t *testing.T) {
	s := suite.fourPairs(t, IteratorComplete)
	two := Pair{"b", "2"}
	four := Pair{"d", "4"}
	six := Pair{"f", "6"}
	eight := Pair{"h", "8"}
	for _, c := range []struct {
		lower, upper string
		want         []Pair
	}{
		{"", "", []Pair{two, four, six, eight}},
		{"b", "h", []Pair{two, four, six}}, // Lower is inclusive, Upper is exclusive
		{"b", "h\x00", []Pair{two, four, six, eight}},
		{"b\x00", "h", []Pair{four, six}},
		{"c", "g", []Pair{four, six}},
		{"", "f", []Pair{two, four}},
		{"f", "", []Pair{six, eight}},
		{"d", "d\x00", []Pair{four}},
		{"e", "f", nil},
		{"d", "d", nil},
		{"h", "b", nil}, // inverted
		{"i", "", nil},
		{"", "a", nil},
		{"\xff\xff", "", nil},
	} {
		s.WantPairs(engine.Lock, c.lower, c.upper, c.want...)
	}
}

// TestReverseIteration iterates backwards over a range in which each key has an older version and
// every third key is deleted.
func (suite Suite) TestReverseIteration(t *testing.T) {
	h := suite.Begin(t, IteratorComplete)
	var want []Pair
	for i := range 150 {
		key := fmt.Sprintf("%03d", i)
		h.Write(Put(engine.Lock, key, "old"))
		if i%3 == 0 {
			h.Write(Delete(engine.Lock, key))
		} else {
			h.Write(Put(engine.Lock, key, key))
			want = append(want, Pair{key, key})
		}
	}
	s := h.Snapshot()
	w := s.Iterator(engine.Lock, "010", "140")

	// want[at] is the pair that the iterator must reach next. Initially it is the last pair
	// below 140.
	at := len(want) - 1
	for want[at].Key >= "140" {
		at--
	}
	for ok := w.Last(); ok; ok = w.Prev() {
		w.WantPair(ok, want[at].Key, want[at].Value)
		at--
	}
	wentTooFar := want[at+1].Key < "010"
	endedEarly := want[at].Key >= "010"
	if wentTooFar || endedEarly {
		h.Fail("the iterator ends at the first key >= \"010\"", fmt.Sprintf("it ended after %q", want[at+1].Key))
	}
	w.WantNoPair(w.Raw.Valid())
	w.Close()
}

// TestSeekPosition seeks to many keys in many ranges, in both directions, and compares each result
// with a model.
func (suite Suite) TestSeekPosition(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	model := Model{engine.Lock: fourValues}
	ranges := []struct{ lower, upper string }{
		{"", ""}, {"c", "h"}, {"d", "f\x00"}, {"e", "f"}, {"g", "c"}, {"d", ""}, {"", "f"},
	}
	targets := []string{
		"", "a", "b", "b\x00", "c", "d", "e", "f", "f\x00", "g", "h", "h\x00", "z", "\xff", "\xff\xff\xff",
	}
	for _, r := range ranges {
		pairs := model.Pairs(engine.Lock, r.lower, r.upper)
		w := s.Iterator(engine.Lock, r.lower, r.upper)
		for _, key := range targets {
			at := countBelow(pairs, key)
			w.wantAt(w.SeekGE(key), pairs, at)
			w.wantAt(w.SeekLT(key), pairs, at-1)
		}
		w.Close()
	}
}

func (suite Suite) TestSeekThenWalk(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	w := s.Iterator(engine.Lock, "", "")
	w.WantPair(w.SeekGE("c"), "d", "4")
	w.WantPair(w.Next(), "f", "6")
	w.WantPair(w.Next(), "h", "8")
	w.WantNoPair(w.Next())
	w.WantPair(w.SeekLT("f"), "d", "4")
	w.WantPair(w.Prev(), "b", "2")
	w.WantNoPair(w.Prev())
	w.WantPair(w.SeekGE("h"), "h", "8")
	w.WantNoPair(w.Next())
	w.WantPair(w.SeekGE("b"), "b", "2") // an exhausted iterator can be reused
	w.WantPair(w.Next(), "d", "4")
	w.WantNoPair(w.SeekGE("i"))
	w.WantPair(w.SeekLT("z"), "h", "8")
	w.WantNoPair(w.SeekLT("b"))
	w.WantPair(w.First(), "b", "2")
	w.Close()
}

func (suite Suite) TestIteratorChangesDirection(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	w := s.Iterator(engine.Lock, "", "")
	w.WantPair(w.First(), "b", "2")
	w.WantPair(w.Next(), "d", "4")
	w.WantPair(w.Prev(), "b", "2")
	w.WantPair(w.Next(), "d", "4")
	w.WantPair(w.Next(), "f", "6")
	w.WantPair(w.Prev(), "d", "4")
	w.WantPair(w.Prev(), "b", "2")
	w.WantPair(w.SeekGE("f"), "f", "6")
	w.WantPair(w.Prev(), "d", "4")
	w.WantPair(w.SeekLT("f"), "d", "4")
	w.WantPair(w.Next(), "f", "6")
	w.WantPair(w.Last(), "h", "8")
	w.WantPair(w.Prev(), "f", "6")
	w.WantPair(w.Next(), "h", "8")
	w.Close()

	// Do the same at the bounds, with pairs outside the range.
	w = s.Iterator(engine.Lock, "c", "h")
	w.WantPair(w.First(), "d", "4")
	w.WantNoPair(w.Prev())
	w.WantPair(w.Next(), "d", "4")
	w.WantPair(w.Last(), "f", "6")
	w.WantNoPair(w.Next())
	w.WantPair(w.Prev(), "f", "6")
	w.Close()
}

// TestIteratorAtRangeEnds moves an iterator past each end of its range and back. first and last are
// the first and last keys in the range.
func (suite Suite) TestIteratorAtRangeEnds(t *testing.T) {
	s := suite.fourPairs(t, IteratorPosition)
	for _, r := range []struct{ lower, upper, first, last string }{
		{"", "", "b", "h"},
		{"c", "g", "d", "f"},
		{"d", "d\x00", "d", "d"},
	} {
		w := s.Iterator(engine.Lock, r.lower, r.upper)
		w.WantNoPair(w.Raw.Valid()) // unpositioned
		w.WantPair(w.Next(), r.first, fourValues[r.first])
		w.Close()
		w = s.Iterator(engine.Lock, r.lower, r.upper)
		w.WantPair(w.Prev(), r.last, fourValues[r.last])
		w.WantPair(w.Last(), r.last, fourValues[r.last])
		w.WantNoPair(w.Next())
		w.WantNoPair(w.Next()) // it stays at the high end
		w.WantNoPair(w.Next())
		w.WantPair(w.Prev(), r.last, fourValues[r.last])
		w.WantPair(w.First(), r.first, fourValues[r.first])
		w.WantNoPair(w.Prev())
		w.WantNoPair(w.Prev()) // it stays at the low end
		w.WantPair(w.Next(), r.first, fourValues[r.first])
		w.WantNoPair(w.SeekGE("i")) // a seek past the end
		w.WantPair(w.Prev(), r.last, fourValues[r.last])
		w.WantNoPair(w.SeekLT("a"))
		w.WantPair(w.Next(), r.first, fourValues[r.first])
		w.Close()
	}
	// An empty range has no pairs in either direction.
	w := s.Iterator(engine.Lock, "e", "f")
	for range 2 {
		w.WantNoPair(w.Next())
		w.WantNoPair(w.Prev())
		w.WantNoPair(w.First())
		w.WantNoPair(w.Last())
	}
	w.Close()
}

// TestIteratorsAreIndependent moves and closes three iterators on the same snapshot in turn.
func (suite Suite) TestIteratorsAreIndependent(t *testing.T) {
	s := suite.fourPairs(t, IteratorComplete)
	lock := s.Iterator(engine.Lock, "", "")
	write := s.Iterator(engine.Write, "", "")
	back := s.Iterator(engine.Lock, "", "g")
	lock.WantPair(lock.First(), "b", "2")
	write.WantPair(write.First(), "a", "w")
	back.WantPair(back.Last(), "f", "6")
	lock.WantPair(lock.Next(), "d", "4")
	back.WantPair(back.Prev(), "d", "4")
	write.WantPair(write.Next(), "g", "w")
	s.WantValue(engine.Lock, "h", "8")
	lock.WantPair(lock.Next(), "f", "6")
	back.WantPair(back.Prev(), "b", "2")
	write.WantNoPair(write.Next())
	back.Close()
	lock.WantPair(lock.Next(), "h", "8")
	write.WantPair(write.Prev(), "g", "w")
	lock.Close()
	write.WantPair(write.Prev(), "a", "w")
	write.Close()
}

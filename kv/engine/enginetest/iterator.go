// Iterator: moves that the harness records and checks.

package enginetest

import (
	"errors"
	"fmt"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// Iterator is an iterator under test.
type Iterator struct {
	Raw engine.Iterator // for calls that are not recorded

	h    *Harness
	name string
}

// Iterator opens an iterator over [lower, upper). The caller closes it.
func (s *Snapshot) Iterator(cf engine.CF, lower, upper string) *Iterator {
	h := s.h
	h.t.Helper()
	h.iterators++
	name := fmt.Sprintf("it%d", h.iterators)
	h.Step("%s := %s.Iterator(%v, [%s, %s))", name, s.name, cf, formatBound(lower), formatBound(upper))
	opts := engine.IterOptions{Lower: []byte(lower), Upper: []byte(upper)}
	raw, err := s.Raw.Iterator(cf, opts)
	clear(opts.Lower) // the engine must have copied the bounds
	clear(opts.Upper)
	if err != nil {
		h.Fail("an iterator", explain.Error(err))
	}
	return &Iterator{Raw: raw, h: h, name: name}
}

func formatBound(bound string) string {
	if bound == "" {
		return "none"
	}
	return quote(bound)
}

// Step records a call on this iterator, such as "Next()".
func (w *Iterator) Step(call string) { w.h.Step("%s.%s", w.name, call) }

// First records and performs the move.
func (w *Iterator) First() bool {
	w.Step("First()")
	return w.Raw.First()
}

// Last records and performs the move.
func (w *Iterator) Last() bool {
	w.Step("Last()")
	return w.Raw.Last()
}

// Next records and performs the move.
func (w *Iterator) Next() bool {
	w.Step("Next()")
	return w.Raw.Next()
}

// Prev records and performs the move.
func (w *Iterator) Prev() bool {
	w.Step("Prev()")
	return w.Raw.Prev()
}

// SeekGE records and performs the move.
func (w *Iterator) SeekGE(key string) bool {
	w.Step("SeekGE(" + quote(key) + ")")
	return w.Raw.SeekGE([]byte(key))
}

// SeekLT records and performs the move.
func (w *Iterator) SeekLT(key string) bool {
	w.Step("SeekLT(" + quote(key) + ")")
	return w.Raw.SeekLT([]byte(key))
}

// Close closes the iterator, which must not report an error.
func (w *Iterator) Close() {
	w.h.t.Helper()
	w.Step("Close()")
	w.h.wantNoError(w.Raw.Close())
}

// WantPair checks that the last move landed on a pair. moved is the result of that move.
func (w *Iterator) WantPair(moved bool, key, value string) {
	w.h.t.Helper()
	onPair := moved && w.Raw.Valid()
	if !onPair || string(w.Raw.Key()) != key || string(w.Raw.Value()) != value {
		w.h.Fail(fmt.Sprintf("true, on the pair %q = %q", key, value), w.Describe(moved))
	}
}

// WantNoPair checks that the last move didn't land on a pair and caused no error. moved is the
// result of that move.
func (w *Iterator) WantNoPair(moved bool) {
	w.h.t.Helper()
	onPair := moved || w.Raw.Valid()
	showsPair := onPair || w.Raw.Key() != nil || w.Raw.Value() != nil
	if showsPair || w.Raw.Err() != nil {
		w.h.Fail("false, on no pair: Valid() false, Key() and Value() nil, Err() nil", w.Describe(moved))
	}
}

// wantAt checks that the last move landed on pairs[at], or on no pair if at is out of range.
func (w *Iterator) wantAt(moved bool, pairs []Pair, at int) {
	w.h.t.Helper()
	if at < 0 || at >= len(pairs) {
		w.WantNoPair(moved)
	} else {
		w.WantPair(moved, pairs[at].Key, pairs[at].Value)
	}
}

// wantSnapshotClosed checks an iterator whose snapshot is closed.
func (w *Iterator) wantSnapshotClosed() {
	w.h.t.Helper()
	// Try each kind of move until one wrongly succeeds.
	moved := w.Raw.Valid() || w.Next() || w.Prev() || w.First() || w.Last()
	if moved || w.Raw.Valid() || !errors.Is(w.Raw.Err(), engine.ErrClosed) {
		w.h.Fail("false, and Err() is engine.ErrClosed: the snapshot is closed", w.Describe(moved))
	}
}

// Describe formats the iterator's state after a move. moved is the result of that move.
func (w *Iterator) Describe(moved bool) string {
	key := explain.Bytes(w.Raw.Key())
	err := explain.Error(w.Raw.Err())
	if !moved && !w.Raw.Valid() {
		return fmt.Sprintf("false, on no pair: Key() %s, %s", key, err)
	}
	value := explain.Bytes(w.Raw.Value())
	return fmt.Sprintf("%v, with Valid() %v, on the pair %s = %s, %s", moved, w.Raw.Valid(), key, value, err)
}

// collect calls start, then calls move until it returns false. It returns copies of the pairs
// visited. It stops early if there are far more pairs than expected, because a buggy iterator may
// never finish.
func (w *Iterator) collect(start, move func() bool, expected int) []Pair {
	w.h.t.Helper()
	const maxSurplus = 20
	var got []Pair
	for ok := start(); ok && len(got) < expected+maxSurplus; ok = move() {
		got = append(got, Pair{string(w.Raw.Key()), string(w.Raw.Value())})
	}
	w.h.wantNoError(w.Raw.Err())
	return got
}

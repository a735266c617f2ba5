// Snapshot: reads that the harness records and checks.

package enginetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// Snapshot is a snapshot under test.
type Snapshot struct {
	Raw engine.Snapshot // for calls that are not recorded

	h      *Harness
	name   string
	closed bool
}

// Snapshot takes a snapshot. If the test doesn't close it, it is closed when the test ends.
func (h *Harness) Snapshot() *Snapshot {
	h.t.Helper()
	h.snapshots++
	name := fmt.Sprintf("s%d", h.snapshots)
	h.Step("%s := Snapshot()", name)
	raw, err := h.Engine.Snapshot()
	if err != nil {
		h.Fail("a snapshot", explain.Error(err))
	}
	s := &Snapshot{Raw: raw, h: h, name: name}
	h.t.Cleanup(func() {
		if !s.closed && !h.t.Failed() {
			h.closeAtEnd(name+".Close()", raw.Close)
		}
	})
	return s
}

// Close closes the snapshot, which must succeed.
func (s *Snapshot) Close() {
	s.h.t.Helper()
	s.closed = true
	s.h.Step("%s.Close()", s.name)
	s.h.wantNoError(s.Raw.Close())
}

// Get reads a key and returns the engine's result.
func (s *Snapshot) Get(cf engine.CF, key string) ([]byte, error) {
	s.h.Step("%s.Get(%v, %s)", s.name, cf, quote(key))
	return s.Raw.Get(cf, []byte(key))
}

// WantValue checks the value of a key.
func (s *Snapshot) WantValue(cf engine.CF, key, want string) {
	s.h.t.Helper()
	got, err := s.Get(cf, key)
	if err != nil || string(got) != want {
		s.h.Fail("the value "+quote(want), explain.Value(got, err))
	}
}

// WantMissing checks that a key has no value.
func (s *Snapshot) WantMissing(cf engine.CF, key string) {
	s.h.t.Helper()
	got, err := s.Get(cf, key)
	if !errors.Is(err, engine.ErrNotFound) {
		s.h.Rule = ReadsNewest
		s.h.Fail("an error matching engine.ErrNotFound", explain.Value(got, err))
	}
}

// wantClosed checks that every call on a closed snapshot returns ErrClosed.
func (s *Snapshot) wantClosed() {
	h := s.h
	h.t.Helper()
	_, err := s.Get(engine.Default, "a")
	h.WantError(err, engine.ErrClosed)

	h.Step("%s.Iterator(default)", s.name)
	_, err = s.Raw.Iterator(engine.Default, engine.IterOptions{})
	h.WantError(err, engine.ErrClosed)

	h.Step("%s.Close() a second time", s.name)
	h.WantError(s.Raw.Close(), engine.ErrClosed)
}

// WantPairs checks that cf contains exactly the given pairs in [lower, upper). An empty bound means
// no bound. WantPairs iterates over the range both forward and backward.
func (s *Snapshot) WantPairs(cf engine.CF, lower, upper string, want ...Pair) {
	s.h.t.Helper()
	w := s.Iterator(cf, lower, upper)
	s.h.Step("collect it forward: for ok := First(); ok; ok = Next()")
	s.h.wantEqual(want, w.collect(w.Raw.First, w.Raw.Next, len(want)))

	reversed := slices.Clone(want)
	slices.Reverse(reversed)
	s.h.Step("collect it backward: for ok := Last(); ok; ok = Prev()")
	s.h.wantEqual(reversed, w.collect(w.Raw.Last, w.Raw.Prev, len(want)))
	w.Close()
}

// wantEqual compares two lists of pairs and reports the first difference.
func (h *Harness) wantEqual(want, got []Pair) {
	h.t.Helper()
	if slices.Equal(want, got) {
		return
	}
	at := 0 // the index of the first difference
	for at < len(want) && at < len(got) && want[at] == got[at] {
		at++
	}
	note := fmt.Sprintf("the lists first differ at pair %d", at+1)
	h.Fail(formatPairs(want, at), formatPairs(got, at), note)
}

// formatPairs formats a list's length and the pairs around index at.
func formatPairs(pairs []Pair, at int) string {
	if len(pairs) == 0 {
		return "0 pairs: none"
	}
	const shownBefore, shownFrom = 2, 6 // pairs to show before index at, and starting from it
	from := max(0, at-shownBefore)
	to := min(len(pairs), at+shownFrom)
	var texts []string
	if from > 0 {
		texts = append(texts, "…")
	}
	for _, p := range pairs[from:to] {
		texts = append(texts, quote(p.Key)+"="+quote(p.Value))
	}
	if to < len(pairs) {
		texts = append(texts, "…")
	}
	return fmt.Sprintf("%d pairs: %s", len(pairs), strings.Join(texts, " "))
}

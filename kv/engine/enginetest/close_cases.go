// Test cases for closing and reopening. In WantPairs and Iterator, the two strings after the column
// family are range bounds, and "" means no bound.

package enginetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

func (suite Suite) TestSnapshotClosesOnce(t *testing.T) {
	h := suite.Begin(t, ErrorsNamed)
	s := h.Snapshot()
	s.Close()
	h.Step("%s.Close()", s.name)
	h.WantError(s.Raw.Close(), engine.ErrClosed)
	h.Close()
}

// TestUseAfterCloseIsErrClosed closes an iterator, a snapshot and the engine, and uses each of them
// afterwards. The write rejected by the closed engine must not be visible after a restart.
func (suite Suite) TestUseAfterCloseIsErrClosed(t *testing.T) {
	h := suite.Begin(t, ErrorsNamed)
	h.Write(Put(engine.Default, "a", "1"))
	s := h.Snapshot()
	w := s.Iterator(engine.Default, "", "")
	w.WantPair(w.First(), "a", "1")
	w.Close()
	w.Step("Close() a second time")
	if err := w.Raw.Close(); err != nil {
		h.Fail("nil: closing an iterator a second time does nothing", explain.Error(err))
	}
	// A closed iterator is not on a pair.
	w.WantNoPair(w.First())
	w.WantNoPair(w.Last())
	w.WantNoPair(w.Next())
	w.WantNoPair(w.Prev())
	w.WantNoPair(w.SeekGE("a"))
	w.WantNoPair(w.SeekLT("z"))
	s.WantValue(engine.Default, "a", "1")

	s.Close()
	s.wantClosed()

	e := h.Engine
	h.Close()
	h.wantClosed(e)
	h.Step("ApproximateSize(default)")
	_, err := e.ApproximateSize(engine.Default, nil, nil)
	h.WantError(err, engine.ErrClosed)
	h.Step("Close() a second time")
	h.WantError(e.Close(), engine.ErrClosed)

	h.Reopen()
	h.Snapshot().WantValue(engine.Default, "a", "1")
}

// wantClosed checks that e, which has started closing, rejects snapshots and writes.
func (h *Harness) wantClosed(e engine.Engine) {
	h.t.Helper()
	h.Step("Snapshot()")
	_, err := e.Snapshot()
	h.WantError(err, engine.ErrClosed)

	h.Step(`Write{put default "a"="2"}`)
	h.WantError(e.Write(batchOf(Put(engine.Default, "a", "2")), engine.Buffered), engine.ErrClosed)

	h.Step("Write{}, Synced")
	h.WantError(e.Write(batchOf(), engine.Synced), engine.ErrClosed)
}

// TestCloseWaitsForOpenSnapshots closes the engine while two snapshots are open. The engine rejects
// new calls immediately, but Close returns only after both snapshots are closed.
func (suite Suite) TestCloseWaitsForOpenSnapshots(t *testing.T) {
	h := suite.Begin(t, SnapshotHoldsEngine)
	h.Write(Put(engine.Default, "a", "1"))
	s1 := h.Snapshot()
	s2 := h.Snapshot()
	h.Snapshot().Close()                         // Close must not wait for this snapshot
	early := s2.Iterator(engine.Default, "", "") // opened before Close begins

	e := h.Engine
	h.Step("Close() in another goroutine")
	closed := h.startClose()
	h.awaitRefusal(e)
	h.wantClosed(e)

	// Open snapshots stay readable.
	s1.WantValue(engine.Default, "a", "1")
	s1.Close()
	s2.WantPairs(engine.Default, "", "", Pair{"a", "1"})
	early.WantPair(early.First(), "a", "1")
	early.Close()
	select {
	case err := <-closed:
		h.Fail("Close waits: s2 is still open", "Close returned ("+explain.Error(err)+")")
	case <-time.After(20 * time.Millisecond):
	}
	s2.WantValue(engine.Default, "a", "1")
	s2.Close()
	h.awaitClose(closed)

	h.Reopen()
	h.Snapshot().WantPairs(engine.Default, "", "", Pair{"a", "1"})
}

// awaitRefusal waits until e refuses to take a snapshot, which is the only sign that Close has
// begun.
func (h *Harness) awaitRefusal(e engine.Engine) {
	h.t.Helper()
	deadline := time.Now().Add(h.suite.waitTimeout())
	for {
		s, err := e.Snapshot()
		if errors.Is(err, engine.ErrClosed) {
			return
		}
		if err != nil || time.Now().After(deadline) {
			h.Fail("Snapshot returns engine.ErrClosed once Close has been called", explain.Error(err))
		}
		s.Close()
	}
}

func (suite Suite) TestSnapshotClosesItsIterators(t *testing.T) {
	h := suite.Begin(t, SnapshotHoldsEngine)
	h.Write(Put(engine.Default, "a", "1"), Put(engine.Default, "b", "2"))
	s := h.Snapshot()
	forward := s.Iterator(engine.Default, "", "")
	forward.WantPair(forward.First(), "a", "1")
	backward := s.Iterator(engine.Default, "", "")
	backward.WantPair(backward.Last(), "b", "2")
	s.Close()
	for _, w := range []*Iterator{forward, backward} {
		w.wantSnapshotClosed()
		w.Raw.Close()
	}
	h.Close() // must not wait
}

func (suite Suite) TestReopenKeepsData(t *testing.T) {
	h := suite.Begin(t, Durable)
	long := strings.Repeat("long ", 2000)
	h.Write(Put(engine.Default, "a", "1"), Put(engine.Lock, "a", "lock"), Put(engine.Write, "empty", ""))
	h.WriteSynced(Put(engine.Default, "b", long), Put(engine.Default, "gone", "x"))
	h.Write(Delete(engine.Default, "gone"), DeleteRange(engine.Lock, "", ""))
	for range 3 {
		h.Restart()
		s := h.Snapshot()
		s.WantValue(engine.Default, "a", "1")
		s.WantValue(engine.Default, "b", long)
		s.WantMissing(engine.Default, "gone")
		s.WantPairs(engine.Lock, "", "")
		s.WantPairs(engine.Write, "", "", Pair{"empty", ""})
		s.Close()
	}

	// New writes replace older data, even after another restart.
	h.Write(Put(engine.Default, "a", "2"), Delete(engine.Write, "empty"), Put(engine.Lock, "z", "9"))
	wantNewData := func() {
		t.Helper()
		s := h.Snapshot()
		s.WantValue(engine.Default, "a", "2")
		s.WantPairs(engine.Write, "", "")
		s.WantPairs(engine.Lock, "", "", Pair{"z", "9"})
		s.Close()
	}
	wantNewData()
	h.Restart()
	wantNewData()
}

func (suite Suite) TestReopenEmptyEngine(t *testing.T) {
	h := suite.Begin(t, Durable)
	h.WriteSynced() // an empty batch is valid
	h.Restart()
	h.Snapshot().WantPairs(engine.Default, "", "")
}

// TestReopenKeepsMuchData writes more data than fits in an engine's memtables.
func (suite Suite) TestReopenKeepsMuchData(t *testing.T) {
	h := suite.Begin(t, Durable)
	const keys, rounds = 300, 5
	padding := strings.Repeat("v", 10<<10)
	pairs := make([]Pair, keys)
	for round := range rounds {
		for i := range pairs {
			pairs[i] = Pair{fmt.Sprintf("k%04d", i), fmt.Sprint(round) + padding}
		}
		h.Write(putAll(engine.Default, pairs)...)
	}
	h.Restart()
	s := h.Snapshot()
	for _, p := range pairs {
		s.WantValue(engine.Default, p.Key, p.Value)
	}
}

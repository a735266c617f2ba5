// Snapshots: immutability, concurrent reads, closing.

package stage1a_test

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"tinykv/kv/engine"
	"tinykv/labs/tests/explain"
)

func TestSnapshotNeverChanges(t *testing.T) {
	h := open(t, snapshotImmutable)
	h.write(put(engine.Default, "a", "1"), put(engine.Default, "b", "1"), put(engine.Lock, "a", "lock"))
	s1 := h.snapshot()
	early := s1.iterator(engine.Default, "", "") // opened before the writes, moved after them
	h.write(put(engine.Default, "a", "2"), del(engine.Default, "b"), put(engine.Default, "c", "2"),
		del(engine.Lock, "a"))
	s2 := h.snapshot()
	h.write(delRange(engine.Default, "", ""), put(engine.Lock, "a", "again"))
	s3 := h.snapshot()

	for range 2 { // reads don't change a snapshot either
		s1.wantValue(engine.Default, "a", "1")
		s1.wantValue(engine.Default, "b", "1")
		s1.wantMissing(engine.Default, "c")
		s1.wantValue(engine.Lock, "a", "lock")
		s1.wantPairs(engine.Default, "", "", pair{"a", "1"}, pair{"b", "1"})

		s2.wantValue(engine.Default, "a", "2")
		s2.wantMissing(engine.Default, "b")
		s2.wantMissing(engine.Lock, "a")
		s2.wantPairs(engine.Default, "", "", pair{"a", "2"}, pair{"c", "2"})
		s2.wantPairs(engine.Lock, "", "")

		s3.wantMissing(engine.Default, "a")
		s3.wantPairs(engine.Default, "", "")
		s3.wantValue(engine.Lock, "a", "again")
	}
	early.wantPair(early.first(), "a", "1")
	h.write(put(engine.Default, "aa", "3"), del(engine.Default, "b"))
	early.wantPair(early.next(), "b", "1")
	early.wantNoPair(early.next())
	early.wantPair(early.last(), "b", "1")
	early.wantPair(early.prev(), "a", "1")
	early.close()

	// Snapshots can be closed in any order.
	s2.close()
	s1.wantValue(engine.Default, "a", "1")
	s1.close()
	s3.wantPairs(engine.Default, "", "")
	s3.close()
}

// TestOldSnapshotAfterManyWrites writes so much after a snapshot that the engine compacts its
// tables.
func TestOldSnapshotAfterManyWrites(t *testing.T) {
	h := open(t, snapshotImmutable)
	const keys = 200
	var want []pair
	var ops []engine.Op
	for i := range keys {
		key := fmt.Sprintf("%04d", i)
		want = append(want, pair{key, "first"})
		ops = append(ops, put(engine.Default, key, "first"))
	}
	h.write(ops...)
	s := h.snapshot()
	overwrite := func(rounds int) {
		t.Helper()
		for round := range rounds {
			for i := range ops {
				ops[i] = put(engine.Default, want[i].k, strings.Repeat(fmt.Sprintf("round %03d ", round), 50))
				if round%10 == 9 && i%7 == 0 {
					ops[i] = del(engine.Default, want[i].k)
				}
			}
			h.write(ops...)
		}
	}
	for range 2 {
		overwrite(60)
		for _, p := range want {
			s.wantValue(engine.Default, p.k, p.v)
		}
		s.wantMissing(engine.Default, "never written")
		s.wantPairs(engine.Default, "", "", want...)
	}
}

func TestSnapshotIsSharedByGoroutines(t *testing.T) {
	defer moreThreads()()
	h := open(t, snapshotConcurrent)
	const keys = 60
	var ops []engine.Op
	for i := range keys {
		ops = append(ops, put(engine.Default, fmt.Sprintf("%02d", i), "v"))
	}
	h.write(ops...)
	s := h.snapshot()
	h.step("four goroutines read %s at the same time, a fifth one writes", s.name)
	results := make(chan string, 4)
	for range 4 {
		go func() { results <- readAll(s.s, keys) }()
	}
	for range 20 {
		h.write(del(engine.Default, "30"), put(engine.Default, "00", "new"))
	}
	for range 4 {
		select {
		case bad := <-results:
			if bad != "" {
				h.fail("each goroutine sees the 60 pairs of the snapshot", bad)
			}
		case <-time.After(waitLimit):
			h.fail("four goroutines end", fmt.Sprintf("one still reads after %v", waitLimit))
		}
	}
	h.step("four goroutines open iterators of %s and close them, 200000 each", s.name)
	for range 4 {
		go func() { results <- openMany(s.s, 200_000) }()
	}
	for range 4 {
		if bad := <-results; bad != "" {
			h.fail("800000 iterators", bad)
		}
	}
	s.close()
}

// moreThreads lets the operating system interrupt goroutines at any instruction, even on one
// processor, until end is called.
func moreThreads() (end func()) {
	before := runtime.GOMAXPROCS(8)
	return func() { runtime.GOMAXPROCS(before) }
}

func openMany(s engine.Snapshot, n int) string {
	for range n {
		it, err := s.Iterator(engine.Default, engine.IterOptions{})
		if err == nil {
			err = it.Close()
		}
		if err != nil {
			return err.Error()
		}
	}
	return ""
}

// TestCloseSnapshotDuringReads: each read returns the value or ErrClosed.
func TestCloseSnapshotDuringReads(t *testing.T) {
	defer moreThreads()()
	h := open(t, snapshotConcurrent)
	h.write(put(engine.Default, "a", "1"))
	h.snapshot().wantValue(engine.Default, "a", "1")
	h.step("2000 times: take a snapshot, let two goroutines Get(default, \"a\") repeatedly, and close it meanwhile")
	for range 2000 {
		s, err := h.e.Snapshot()
		if err != nil {
			h.fail("a snapshot", explain.Error(err))
		}
		results := make(chan string, 2)
		reading := make(chan struct{}, 2)
		for range 2 {
			go func() { results <- readUntilClosed(s, reading) }()
		}
		for range 2 {
			<-reading
		}
		if bad := errorOrPanic(s.Close); bad != "" {
			h.fail("the snapshot is closed", bad)
		}
		for range 2 {
			if bad := <-results; bad != "" {
				h.fail(`the value "1" before Close, and engine.ErrClosed after it`, bad)
			}
		}
	}
}

// readUntilClosed reads until the snapshot is closed, and returns the first wrong result. It
// signals its first read.
func readUntilClosed(s engine.Snapshot, reading chan<- struct{}) (bad string) {
	for i := 0; bad == ""; i++ {
		var v []byte
		err := errors.New("")
		bad = errorOrPanic(func() error { v, err = s.Get(engine.Default, []byte("a")); return nil })
		if i == 0 {
			reading <- struct{}{}
		}
		runtime.Gosched()
		switch {
		case bad == "" && errors.Is(err, engine.ErrClosed):
			return ""
		case bad == "" && (err != nil || string(v) != "1"):
			bad = explain.Value(v, err)
		}
	}
	return bad
}

// errorOrPanic calls f and describes its error or panic.
func errorOrPanic(f func() error) (bad string) {
	defer func() {
		if p := recover(); p != nil {
			bad = fmt.Sprintf("a panic: %v", p)
		}
	}()
	if err := f(); err != nil {
		return explain.Error(err)
	}
	return ""
}

// TestReadsDoNotLeakMemory reads one snapshot for a long time, as a large scan does.
func TestReadsDoNotLeakMemory(t *testing.T) {
	h := open(t, snapshotConcurrent)
	const keys, rounds = 500, 300
	var ops []engine.Op
	for i := range keys {
		ops = append(ops, put(engine.Default, fmt.Sprintf("%03d", i), "v"))
	}
	h.write(ops...)
	s := h.snapshot()
	w := s.iterator(engine.Default, "", "")
	read := func(rounds int) {
		for range rounds {
			for ok := w.it.First(); ok; ok = w.it.Next() {
			}
			for ok := w.it.Last(); ok; ok = w.it.Prev() {
			}
			for range 20 {
				if v, err := s.s.Get(engine.Default, []byte("007")); err != nil {
					h.fail("the value", explain.Value(v, err))
				}
			}
		}
	}
	read(2) // makes the one-time allocations
	before := heapBytes()
	h.step("walk over %d pairs %d times forward and backward, and Get %d times", keys, rounds, 20*rounds)
	read(rounds)
	const limit = 1 << 20
	if after := heapBytes(); after > before+limit {
		h.fail("at most 1 MiB more memory in use than before", fmt.Sprintf("%d KiB more", (after-before)>>10))
	}
	w.close()
	s.close()
}

// heapBytes returns the bytes in use on the heap.
func heapBytes() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// readAll reads every key by Get and by iterator, and returns the first wrong result.
func readAll(s engine.Snapshot, keys int) string {
	for i := range keys {
		if v, err := s.Get(engine.Default, fmt.Appendf(nil, "%02d", i)); err != nil || string(v) != "v" {
			return fmt.Sprintf("key %02d: %s", i, explain.Value(v, err))
		}
	}
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	if err != nil {
		return err.Error()
	}
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		n++
	}
	if err := it.Close(); err != nil {
		return err.Error()
	}
	if n != keys {
		return fmt.Sprintf("an iterator with %d pairs", n)
	}
	return ""
}

func TestUseAfterCloseIsErrClosed(t *testing.T) {
	h := open(t, errorsNamed)
	h.write(put(engine.Default, "a", "1"))
	s := h.snapshot()
	w := s.iterator(engine.Default, "", "")
	w.wantPair(w.first(), "a", "1")
	w.close()
	if err := w.it.Close(); err != nil {
		w.step("Close() a second time")
		h.fail("nil: the second Close of an iterator does nothing", explain.Error(err))
	}
	for _, move := range []func() bool{w.first, w.last, w.next, w.prev, func() bool { return w.seekGE("a") },
		func() bool { return w.seekLT("z") }} {
		w.wantNoPair(move()) // a closed iterator is on no pair
	}
	s.close()

	closed := func(what string, err error) {
		t.Helper()
		h.step("%s", what)
		if !errors.Is(err, engine.ErrClosed) {
			h.fail("an error that is engine.ErrClosed", explain.Error(err))
		}
	}
	_, err := s.s.Get(engine.Default, []byte("a"))
	closed(s.name+`.Get(default, "a")`, err)
	_, err = s.s.Iterator(engine.Default, engine.IterOptions{})
	closed(s.name+`.Iterator(default)`, err)
	closed(s.name+`.Close() a second time`, s.s.Close())

	e := h.e
	h.close()
	_, err = e.Snapshot()
	closed("Snapshot()", err)
	closed(`Write{put default "a"="2"}`, e.Write(batchOf(put(engine.Default, "a", "2")), engine.Buffered))
	_, err = e.ApproximateSize(engine.Default, nil, nil)
	closed("ApproximateSize(default)", err)
	closed("Close() a second time", e.Close())
	h.reopen()
	s = h.snapshot()
	s.wantValue(engine.Default, "a", "1")
}

func TestCloseWaitsForOpenSnapshots(t *testing.T) {
	h := open(t, snapshotHoldsEngine)
	h.write(put(engine.Default, "a", "1"))
	s1, s2 := h.snapshot(), h.snapshot()
	s3 := h.snapshot()
	s3.close()
	end := make(chan error, 1)
	h.step("Close() in another goroutine")
	e := h.e
	h.e = nil
	go func() { end <- e.Close() }()

	// Close has begun when Snapshot returns an error.
	deadline := time.Now().Add(waitLimit)
	for {
		s, err := e.Snapshot()
		if errors.Is(err, engine.ErrClosed) {
			break
		}
		if err != nil || time.Now().After(deadline) {
			h.fail("Snapshot returns engine.ErrClosed once Close was called", explain.Error(err))
		}
		s.Close()
	}
	s1.wantValue(engine.Default, "a", "1") // open snapshots stay readable
	s1.close()
	s2.wantPairs(engine.Default, "", "", pair{"a", "1"})
	select {
	case err := <-end:
		h.fail("Close waits: s2 is still open", "Close returned ("+explain.Error(err)+")")
	case <-time.After(20 * time.Millisecond):
	}
	s2.wantValue(engine.Default, "a", "1")
	s2.close()
	select {
	case err := <-end:
		if err != nil {
			h.fail("Close returns nil", explain.Error(err))
		}
	case <-time.After(waitLimit):
		h.fail("Close returns: every snapshot is closed", fmt.Sprintf("Close still waits after %v", waitLimit))
	}
}

func TestSnapshotClosesItsIterators(t *testing.T) {
	h := open(t, snapshotHoldsEngine)
	h.write(put(engine.Default, "a", "1"), put(engine.Default, "b", "2"))
	s := h.snapshot()
	w := s.iterator(engine.Default, "", "")
	w.wantPair(w.first(), "a", "1")
	back := s.iterator(engine.Default, "", "")
	back.wantPair(back.last(), "b", "2")
	s.close()
	for _, w := range []*iterator{w, back} {
		if w.step("Next()"); w.it.Next() || w.it.Valid() || !errors.Is(w.it.Err(), engine.ErrClosed) {
			h.fail("false, and Err() is engine.ErrClosed: the snapshot is closed", w.describe(w.it.Valid()))
		}
		w.it.Close()
	}
	h.close() // must not wait
}

// Badger keeps every version that an open transaction may read. That shows only after many
// compactions, so the test looks at the transaction itself.
func TestClosedSnapshotDiscardsItsTransaction(t *testing.T) {
	h := open(t, snapshotHoldsEngine)
	s := h.snapshot()
	txn := reflect.ValueOf(s.s).Elem().FieldByName("txn").Elem().FieldByName("raw").Elem()
	s.close()
	if !txn.FieldByName("discarded").Bool() {
		h.fail("the snapshot's transaction is discarded", "it is still open, so badger can never delete old versions")
	}
}

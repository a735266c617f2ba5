// Test cases with multiple goroutines. Only the test's own goroutine uses the harness. The others
// call the engine directly and return an error describing the first wrong result.

package enginetest

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
)

// startAll calls f in n new goroutines. Each channel receives the result of one call.
func startAll(n int, f func(i int) error) (results []<-chan error) {
	for i := range n {
		results = append(results, inBackground(func() error { return f(i) }))
	}
	return results
}

// awaitAll waits for the goroutines and fails if any of them returns an error. want describes what
// they should have seen.
func (h *Harness) awaitAll(results []<-chan error, want string) {
	h.t.Helper()
	for _, result := range results {
		select {
		case err := <-result:
			if err != nil {
				h.Fail(want, err.Error())
			}
		case <-time.After(longWait):
			h.Fail("the goroutines exit", fmt.Sprintf("one is still running after %v", longWait))
		}
	}
}

// useMoreThreads lets the operating system preempt goroutines at any instruction, even on a single
// CPU, until the test ends.
func useMoreThreads(t *testing.T) {
	before := runtime.GOMAXPROCS(8)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

// twoDigits returns the key numbered i.
func twoDigits(i int) string { return fmt.Sprintf("%02d", i) }

// TestReadersSeeWholeBatches writes batches while other goroutines read. Each batch sets all keys
// to a single number.
func (suite Suite) TestReadersSeeWholeBatches(t *testing.T) {
	useMoreThreads(t)
	h := suite.Begin(t, BatchAtomic)
	const keys, rounds, readers = 24, 300, 2
	// setAll writes number to all keys, which are spread over the first three column families.
	setAll := func(number int) {
		t.Helper()
		var ops []engine.Op
		for i := range keys {
			ops = append(ops, Put(engine.CFs[i%3], twoDigits(i), strconv.Itoa(number)))
		}
		h.Write(ops...)
	}
	setAll(0)

	var stopped atomic.Bool
	defer stopped.Store(true) // even if a write fails
	e := h.Engine
	hasRead := make(chan struct{}, 1)
	results := startAll(readers, func(int) error {
		for !stopped.Load() {
			err := readEqualValues(e, keys)
			stopped.CompareAndSwap(false, err != nil)
			select {
			case hasRead <- struct{}{}:
			default:
			}
			if err != nil {
				return err
			}
			runtime.Gosched()
		}
		return nil
	})
	// The writer waits for the readers, or on a busy machine it might finish before they begin.
	for round := 1; round <= rounds && !stopped.Load(); round++ {
		setAll(round)
		select {
		case <-hasRead:
		case <-time.After(longWait):
			stopped.Store(true) // awaitAll reports the reader that is stuck
		}
	}
	stopped.Store(true)

	h.steps = nil // a failure shows this summary instead of every write
	h.Step("one goroutine: Write batches that each set %d keys to the same number: 0, 1, 2, …", keys)
	h.Step("others: take a snapshot, read all keys, close it, repeatedly")
	h.awaitAll(results, "all keys in a snapshot hold the same number")
}

// readEqualValues reads all keys from one snapshot and returns an error if any two values differ.
func readEqualValues(e engine.Engine, keys int) error {
	s, err := e.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	var first []byte
	for i := range keys {
		key := twoDigits(i)
		value, err := s.Get(engine.CFs[i%3], []byte(key))
		switch {
		case err != nil:
			return fmt.Errorf("key %q: %w", key, err)
		case i == 0:
			first = value
		case !bytes.Equal(value, first):
			return fmt.Errorf(`number %s in key "00", number %s in key %q`, first, value, key)
		}
	}
	return nil
}

func (suite Suite) TestConcurrentWritesAreNotLost(t *testing.T) {
	h := suite.Begin(t, ReadsNewest)
	const writers, rounds = 16, 12
	h.Step("%d goroutines write %d batches each (every third Synced) and read back what they wrote", writers, rounds)
	e := h.Engine
	results := startAll(writers, func(writer int) error {
		for round := range rounds {
			if err := writeAndReadBack(e, writer, round); err != nil {
				return fmt.Errorf("writer %d, round %d: %w", writer, round, err)
			}
		}
		return nil
	})
	h.awaitAll(results, "each goroutine reads its own value")

	s := h.Snapshot()
	for writer := range writers {
		for round := range rounds {
			s.WantValue(engine.Write, twoDigits(writer)+twoDigits(round), strconv.Itoa(round))
		}
		s.WantValue(engine.Lock, twoDigits(writer), strconv.Itoa(rounds-1))
	}
}

// writeAndReadBack writes the round number to a new key and to the writer's own key, then reads the
// latter back.
func writeAndReadBack(e engine.Engine, writer, round int) error {
	own, value := twoDigits(writer), strconv.Itoa(round)
	durability := engine.Buffered
	if round%3 == 0 {
		durability = engine.Synced
	}
	b := batchOf(Put(engine.Write, own+twoDigits(round), value), Put(engine.Lock, own, value))
	if err := e.Write(b, durability); err != nil {
		return err
	}
	s, err := e.Snapshot()
	if err != nil {
		return err
	}
	defer s.Close()
	if got, err := s.Get(engine.Lock, []byte(own)); err != nil || string(got) != value {
		return fmt.Errorf("it wrote %q, but a later snapshot returned %s", value, explain.Value(got, err))
	}
	return nil
}

// TestSnapshotIsSharedByGoroutines shares one snapshot among several goroutines. First they read it
// while the engine is being written to. Then they open and close many iterators, to expose a data
// race on the snapshot's record of its iterators.
func (suite Suite) TestSnapshotIsSharedByGoroutines(t *testing.T) {
	useMoreThreads(t)
	h := suite.Begin(t, SnapshotConcurrent)
	const keys, readers = 60, 4
	var ops []engine.Op
	for i := range keys {
		ops = append(ops, Put(engine.Default, twoDigits(i), "v"))
	}
	h.Write(ops...)
	s := h.Snapshot()
	overwrite := func() { h.Write(Delete(engine.Default, "30"), Put(engine.Default, "00", "new")) }
	overwrite() // or the readers might finish before the first write

	h.Step("four goroutines read %s concurrently while a fifth writes", s.name)
	results := startAll(readers, func(int) error { return readAll(s.Raw, keys) })
	for range 20 {
		overwrite()
	}
	h.awaitAll(results, "each goroutine sees the snapshot's 60 pairs")

	iterators := explain.Cases(200_000)
	h.Step("four goroutines open and close iterators on %s, %d each", s.name, iterators)
	results = startAll(readers, func(int) error { return openIterators(s.Raw, iterators) })
	for _, result := range results { // no timeout suits this much work on every machine
		if err := <-result; err != nil {
			h.Fail(fmt.Sprintf("%d iterators", readers*iterators), err.Error())
		}
	}
	s.Close()
}

// readAll reads every key with Get and with an iterator.
func readAll(s engine.Snapshot, keys int) error {
	for i := range keys {
		if value, err := s.Get(engine.Default, []byte(twoDigits(i))); err != nil || string(value) != "v" {
			return fmt.Errorf("key %02d: %s", i, explain.Value(value, err))
		}
	}
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	if err != nil {
		return err
	}
	pairs := 0
	for ok := it.First(); ok; ok = it.Next() {
		pairs++
	}
	if err := it.Close(); err != nil {
		return err
	}
	if pairs != keys {
		return fmt.Errorf("an iterator with %d pairs", pairs)
	}
	return nil
}

// openIterators opens and closes n iterators.
func openIterators(s engine.Snapshot, n int) error {
	for range n {
		it, err := s.Iterator(engine.Default, engine.IterOptions{})
		if err != nil {
			return err
		}
		if err := it.Close(); err != nil {
			return err
		}
	}
	return nil
}

// TestCloseSnapshotDuringReads checks that each read returns the value or ErrClosed.
func (suite Suite) TestCloseSnapshotDuringReads(t *testing.T) {
	useMoreThreads(t)
	h := suite.Begin(t, SnapshotConcurrent)
	h.Write(Put(engine.Default, "a", "1"))
	h.Snapshot().WantValue(engine.Default, "a", "1")
	const readers = 2
	rounds := explain.Cases(2000)
	h.Step(`%d times: take a snapshot, and close it while two goroutines call Get(default, "a") repeatedly`, rounds)
	for range rounds {
		s, err := h.Engine.Snapshot()
		if err != nil {
			h.Fail("a snapshot", explain.Error(err))
		}
		var reading sync.WaitGroup // done when each reader has made its first read
		reading.Add(readers)
		results := startAll(readers, func(int) error { return readUntilClosed(s, reading.Done) })
		reading.Wait()
		if err := catchPanic(s.Close); err != nil {
			h.Fail("the snapshot is closed", err.Error())
		}
		h.awaitAll(results, `the value "1" before Close, and engine.ErrClosed after it`)
	}
}

// readUntilClosed reads the key "a" until the snapshot is closed. It calls started after its first
// read.
func readUntilClosed(s engine.Snapshot, started func()) error {
	read := func() error {
		value, err := s.Get(engine.Default, []byte("a"))
		if err == nil && string(value) != "1" {
			return errors.New(explain.Value(value, nil))
		}
		return err
	}
	err := catchPanic(read)
	started()
	for err == nil {
		runtime.Gosched()
		err = catchPanic(read)
	}
	if errors.Is(err, engine.ErrClosed) {
		return nil
	}
	return err
}

// catchPanic calls f and turns a panic into an error.
func catchPanic(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("a panic: %v", p)
		}
	}()
	return f()
}

// Package stage1a_test grades exercise 1a: the engine on badger, through its exported functions.
//
// The harness calls the engine and records each call. A failure names the rule of the handout and
// shows the last calls.
package stage1a_test

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tinykv/kv/engine"
	"tinykv/labs/tests/explain"
)

// The rules of the handout 1a.
var (
	readsNewest = explain.Rule{
		ID:   "INV-1a.1",
		Says: "a read returns the newest value written before its snapshot",
	}
	emptyIsValue = explain.Rule{
		ID:   "INV-1a.2",
		Says: "an empty value is a value; only a key without a value is ErrNotFound",
	}
	familiesIndependent = explain.Rule{ID: "INV-1a.3",
		Says: "column families are independent: each has its own key space"}
	batchAtomic = explain.Rule{ID: "INV-1a.4",
		Says: "every snapshot, also after a crash, sees all of a batch or nothing of it"}
	batchInOrder = explain.Rule{ID: "INV-1a.5",
		Says: "the operations of a batch take effect in order, and a range is [start, end)"}
	snapshotImmutable = explain.Rule{ID: "INV-1a.6", Says: "a snapshot never changes"}
	iteratorComplete  = explain.Rule{ID: "INV-1a.7",
		Says: "an iterator returns each pair of its family in [Lower, Upper) once, in the order of bytes, " +
			"and nothing else"}
	iteratorPosition = explain.Rule{
		ID:   "INV-1a.8",
		Says: "each move of an iterator ends on the pair that the contract of engine.Iterator names",
	}
	bytesOwned = explain.Rule{ID: "INV-1a.9",
		Says: "the engine shares no memory with its caller, except what Iterator documents"}
	errorsNamed = explain.Rule{
		ID:   "INV-1a.10",
		Says: "an invalid call returns the documented error and changes nothing",
	}
	durable = explain.Rule{
		ID:   "INV-1a.11",
		Says: "acknowledged data is there when the engine is opened again",
	}
	snapshotHoldsEngine = explain.Rule{
		ID:   "INV-1a.12",
		Says: "Close of the engine waits for open snapshots, and only for those",
	}
	damageReported = explain.Rule{ID: "INV-1a.13",
		Says: "reading a damaged pair returns ErrCorrupt; other pairs stay readable"}
	snapshotConcurrent = explain.Rule{ID: "INV-1a.14",
		Says: "goroutines may share a snapshot, even while one of them closes it, and reads don't leak memory"}
	encodingOrdered = explain.Rule{ID: "INV-1a.15",
		Says: "encoded keys keep their order, and an encoded range has exactly the keys of [start, end)"}
)

// waitLimit bounds every wait for another goroutine. A correct engine needs far less.
const waitLimit = 8 * time.Second

// harness is an engine under test, with a record of the calls.
type harness struct {
	t         testing.TB
	rule      explain.Rule // broken by the next failure
	dir       string
	e         engine.Engine
	steps     []string
	snapshots int
	iterators int
}

// open opens an engine in a new directory, and closes it at the end of the test.
func open(t testing.TB, rule explain.Rule) *harness {
	t.Helper()
	return openIn(t, rule, filepath.Join(t.TempDir(), "db"))
}

func openIn(t testing.TB, rule explain.Rule, dir string) *harness {
	t.Helper()
	needEngine(t)
	h := &harness{t: t, rule: rule, dir: dir}
	h.reopen()
	t.Cleanup(func() {
		if h.e != nil && !t.Failed() { // after a failure a snapshot may be open, and Close would wait for it
			h.closeAtEnd("Close()", h.e.Close)
		}
	})
	return h
}

func (h *harness) reopen() {
	h.t.Helper()
	e, err := openEngine(h.dir)
	if err != nil {
		h.fail("an engine", explain.Error(err),
			"the engine could not be opened: was it closed, or is its data damaged?")
	}
	h.e = e
}

// close closes the engine, which must return in time.
func (h *harness) close() {
	h.t.Helper()
	e := h.e
	h.e = nil
	h.step("Close()")
	end := make(chan error, 1)
	go func() { end <- e.Close() }()
	select {
	case err := <-end:
		if err != nil {
			h.fail("no error", explain.Error(err))
		}
	case <-time.After(waitLimit):
		h.rule = snapshotHoldsEngine
		h.fail("Close returns: every snapshot is closed", fmt.Sprintf("Close still waits after %v", waitLimit))
	}
}

// closeAtEnd closes what the test left open. It reports a failure without ending the test, so it
// hides no panic.
func (h *harness) closeAtEnd(step string, closing func() error) {
	h.t.Helper()
	h.step("%s", step)
	end := make(chan error, 1)
	go func() { end <- closing() }()
	select {
	case err := <-end:
		if err != nil {
			h.t.Error(h.rule.Message(lastSteps(h.steps), "no error", explain.Error(err)))
		}
	case <-time.After(waitLimit):
		h.t.Error(snapshotHoldsEngine.Message(lastSteps(h.steps), "it returns",
			fmt.Sprintf("it still waits after %v", waitLimit)))
	}
}

// step records a call.
func (h *harness) step(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
	if c, ok := h.t.(*explain.Case); ok {
		c.Logf("%s", h.steps[len(h.steps)-1])
	}
}

// fail ends the test: the last call broke the rule.
func (h *harness) fail(want, got string, notes ...string) {
	h.t.Helper()
	h.rule.Broken(h.t, lastSteps(h.steps), want, got, notes...)
}

// lastSteps formats the last steps; earlier ones rarely matter.
func lastSteps(steps []string) string {
	const last = 14
	if n := len(steps); n > last {
		steps = append([]string{fmt.Sprintf("(%d steps before these)", n-last)}, steps[n-last:]...)
	}
	return strings.Join(steps, "\n")
}

// put, del and delRange make the operations of a batch.
func put(cf engine.CF, key, value string) engine.Op {
	return engine.Op{Kind: engine.OpPut, CF: cf, Key: []byte(key), Value: []byte(value)}
}

func del(cf engine.CF, key string) engine.Op {
	return engine.Op{Kind: engine.OpDelete, CF: cf, Key: []byte(key)}
}

func delRange(cf engine.CF, start, end string) engine.Op {
	return engine.Op{Kind: engine.OpDeleteRange, CF: cf, Key: []byte(start), Value: []byte(end)}
}

// batchOf builds a batch from operations.
func batchOf(ops ...engine.Op) *engine.Batch {
	var b engine.Batch
	for _, op := range ops {
		switch op.Kind {
		case engine.OpPut:
			b.Put(op.CF, op.Key, op.Value)
		case engine.OpDelete:
			b.Delete(op.CF, op.Key)
		case engine.OpDeleteRange:
			b.DeleteRange(op.CF, op.Key, op.Value)
		}
	}
	return &b
}

// show formats operations.
func show(ops []engine.Op) string {
	var s []string
	for _, op := range ops {
		if len(s) == 4 && len(ops) > 5 {
			s = append(s, fmt.Sprintf("… %d more", len(ops)-4))
			break
		}
		switch op.Kind {
		case engine.OpPut:
			s = append(s, fmt.Sprintf("put %v %s=%s", op.CF, explain.Bytes(op.Key), explain.Bytes(op.Value)))
		case engine.OpDelete:
			s = append(s, fmt.Sprintf("delete %v %s", op.CF, explain.Bytes(op.Key)))
		case engine.OpDeleteRange:
			s = append(s, fmt.Sprintf("delete %v [%s, %s)", op.CF, explain.Bytes(op.Key), explain.Bytes(op.Value)))
		}
	}
	return strings.Join(s, ", ")
}

// write writes one batch, which must succeed.
func (h *harness) write(ops ...engine.Op) {
	h.t.Helper()
	if err := h.try(engine.Buffered, ops...); err != nil {
		h.fail("no error: the batch is valid", explain.Error(err))
	}
}

// try writes one batch and returns the error of Write.
func (h *harness) try(how engine.Durability, ops ...engine.Op) error {
	mode := ""
	if how == engine.Synced {
		mode = ", Synced"
	}
	h.step("Write{%s}%s", show(ops), mode)
	return h.e.Write(batchOf(ops...), how)
}

// snapshot is a snapshot under test.
type snapshot struct {
	h      *harness
	name   string
	s      engine.Snapshot
	closed bool
}

// snapshot takes a snapshot. It is closed at the end of the test, if the test doesn't do it.
func (h *harness) snapshot() *snapshot {
	h.t.Helper()
	h.snapshots++
	v := &snapshot{h: h, name: fmt.Sprintf("s%d", h.snapshots)}
	h.step("%s := Snapshot()", v.name)
	s, err := h.e.Snapshot()
	if err != nil {
		h.fail("a snapshot", explain.Error(err))
	}
	v.s = s
	h.t.Cleanup(func() {
		if !v.closed && !h.t.Failed() {
			h.closeAtEnd(v.name+".Close()", v.s.Close)
		}
	})
	return v
}

func (v *snapshot) close() {
	v.h.t.Helper()
	v.closed = true
	v.h.step("%s.Close()", v.name)
	if err := v.s.Close(); err != nil {
		v.h.fail("no error", explain.Error(err))
	}
}

func (v *snapshot) get(cf engine.CF, key string) ([]byte, error) {
	v.h.step("%s.Get(%v, %s)", v.name, cf, explain.Bytes([]byte(key)))
	return v.s.Get(cf, []byte(key))
}

// wantValue checks the value of a key.
func (v *snapshot) wantValue(cf engine.CF, key, want string) {
	v.h.t.Helper()
	got, err := v.get(cf, key)
	if err != nil || string(got) != want {
		v.h.fail("the value "+explain.Bytes([]byte(want)), explain.Value(got, err))
	}
}

// wantMissing checks that a key has no value.
func (v *snapshot) wantMissing(cf engine.CF, key string) {
	v.h.t.Helper()
	got, err := v.get(cf, key)
	if err == nil || !errors.Is(err, engine.ErrNotFound) {
		v.h.fail("an error that is engine.ErrNotFound", explain.Value(got, err))
	}
}

// iterator is an iterator under test.
type iterator struct {
	s    *snapshot
	name string
	it   engine.Iterator
}

// iterator opens an iterator. The caller closes it.
func (v *snapshot) iterator(cf engine.CF, lower, upper string) *iterator {
	v.h.t.Helper()
	v.h.iterators++
	w := &iterator{s: v, name: fmt.Sprintf("it%d", v.h.iterators)}
	v.h.step("%s := %s.Iterator(%v, [%s, %s))", w.name, v.name, cf, bound(lower), bound(upper))
	opts := engine.IterOptions{Lower: []byte(lower), Upper: []byte(upper)}
	it, err := v.s.Iterator(cf, opts)
	clear(opts.Lower) // the engine has copied them
	clear(opts.Upper)
	if err != nil {
		v.h.fail("an iterator", explain.Error(err))
	}
	w.it = it
	return w
}

func bound(s string) string {
	if s == "" {
		return "none"
	}
	return explain.Bytes([]byte(s))
}

// The moves of an iterator, recorded.
func (w *iterator) first() bool { w.step("First()"); return w.it.First() }
func (w *iterator) last() bool  { w.step("Last()"); return w.it.Last() }
func (w *iterator) next() bool  { w.step("Next()"); return w.it.Next() }
func (w *iterator) prev() bool  { w.step("Prev()"); return w.it.Prev() }
func (w *iterator) seekGE(key string) bool {
	w.step("SeekGE(%s)", explain.Bytes([]byte(key)))
	return w.it.SeekGE([]byte(key))
}
func (w *iterator) seekLT(key string) bool {
	w.step("SeekLT(%s)", explain.Bytes([]byte(key)))
	return w.it.SeekLT([]byte(key))
}
func (w *iterator) step(format string, args ...any) {
	w.s.h.step("%s.%s", w.name, fmt.Sprintf(format, args...))
}

// wantPair checks that the last move, which returned moved, ended on a pair.
func (w *iterator) wantPair(moved bool, key, value string) {
	w.s.h.t.Helper()
	want := fmt.Sprintf("true, on the pair %q = %q", key, value)
	if !moved || !w.it.Valid() {
		w.s.h.fail(want, w.describe(moved))
	}
	if string(w.it.Key()) != key || string(w.it.Value()) != value {
		w.s.h.fail(want, w.describe(moved))
	}
}

// wantNoPair checks that the last move, which returned moved, ended on no pair, without an error.
func (w *iterator) wantNoPair(moved bool) {
	w.s.h.t.Helper()
	if moved || w.it.Valid() || w.it.Key() != nil || w.it.Value() != nil || w.it.Err() != nil {
		w.s.h.fail("false, on no pair: Valid() false, Key() and Value() nil, Err() nil", w.describe(moved))
	}
}

// describe formats the state of the iterator.
func (w *iterator) describe(moved bool) string {
	if !moved && !w.it.Valid() {
		return fmt.Sprintf("false, on no pair: Key() %s, %s", explain.Bytes(w.it.Key()), explain.Error(w.it.Err()))
	}
	return fmt.Sprintf("%v, with Valid() %v, on the pair %s = %s, %s", moved, w.it.Valid(),
		explain.Bytes(w.it.Key()), explain.Bytes(w.it.Value()), explain.Error(w.it.Err()))
}

// close closes the iterator, which must have no error.
func (w *iterator) close() {
	w.s.h.t.Helper()
	w.step("Close()")
	if err := w.it.Close(); err != nil {
		w.s.h.fail("no error", explain.Error(err))
	}
}

// pair is a key and its value.
type pair struct{ k, v string }

// wantPairs checks the pairs of cf in [lower, upper), forward and backward.
func (v *snapshot) wantPairs(cf engine.CF, lower, upper string, want ...pair) {
	v.h.t.Helper()
	w := v.iterator(cf, lower, upper)
	v.h.step("collect it forward: for ok := First(); ok; ok = Next()")
	v.wantEqual(want, collect(w, w.it.First, w.it.Next, len(want)))
	v.h.step("collect it backward: for ok := Last(); ok; ok = Prev()")
	back := collect(w, w.it.Last, w.it.Prev, len(want))
	reversed := make([]pair, len(want))
	for i, p := range want {
		reversed[len(want)-1-i] = p
	}
	v.wantEqual(reversed, back)
	w.close()
}

// collect copies the pairs of an iterator. It stops early if there are far too many.
func collect(w *iterator, start, move func() bool, expect int) []pair {
	var got []pair
	for ok := start(); ok && len(got) < expect+20; ok = move() {
		got = append(got, pair{string(w.it.Key()), string(w.it.Value())})
	}
	if err := w.it.Err(); err != nil {
		w.s.h.fail("no error", explain.Error(err))
	}
	return got
}

// wantEqual compares two lists of pairs, and reports the first difference.
func (v *snapshot) wantEqual(want, got []pair) {
	v.h.t.Helper()
	at := 0
	for at < len(want) && at < len(got) && want[at] == got[at] {
		at++
	}
	if at == len(want) && at == len(got) {
		return
	}
	v.h.fail(fmt.Sprintf("%d pairs: %s", len(want), pairs(want, at)), fmt.Sprintf("%d pairs: %s", len(got),
		pairs(got, at)),
		fmt.Sprintf("the lists differ first at pair number %d", at+1))
}

// pairs formats a list of pairs around position at.
func pairs(list []pair, at int) string {
	var s []string
	from, to := max(0, at-2), min(len(list), at+6)
	if from > 0 {
		s = append(s, "…")
	}
	for _, p := range list[from:to] {
		s = append(s, explain.Bytes([]byte(p.k))+"="+explain.Bytes([]byte(p.v)))
	}
	if to < len(list) {
		s = append(s, "…")
	}
	if len(s) == 0 {
		return "none"
	}
	return strings.Join(s, " ")
}

// copyDir copies the files of the engine, as a crash of the process would leave them, and returns
// the copy's directory.
func (h *harness) copyDir() string {
	h.t.Helper()
	to := filepath.Join(h.t.TempDir(), "copy")
	err := filepath.WalkDir(h.dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(h.dir, path)
		if e.IsDir() {
			return os.MkdirAll(filepath.Join(to, rel), 0o755)
		}
		if strings.EqualFold(e.Name(), "LOCK") {
			return nil
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), data, 0o644)
	})
	if err != nil {
		h.t.Fatalf("copying the engine's files: %v", err)
	}
	return to
}

// equal is bytes.Equal, named for reading.
func equal(a, b []byte) bool { return bytes.Equal(a, b) }

// The harness of a case: an engine, and a record of the calls, which a failure shows.

package enginetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"tinykv/kv/engine"
)

// Open opens or reopens an engine, always in the same location.
type Open func() (engine.Engine, error)

// Factory returns an Open for a new, empty location, which is removed after the test.
type Factory func(t testing.TB) Open

// waitLimit bounds every wait for another goroutine.
const waitLimit = 2 * time.Minute

// harness belongs to the goroutine of its case.
type harness struct {
	t         testing.TB
	open      Open
	e         engine.Engine
	steps     []string
	snapshots int
}

// begin opens a new engine, and closes it after the test.
func begin(t testing.TB, fresh Factory) *harness {
	t.Helper()
	h := &harness{t: t, open: fresh(t)}
	t.Cleanup(func() {
		if h.e != nil && !t.Failed() { // after a failure a snapshot may be open, and Close would wait for it
			_ = h.e.Close()
		}
	})
	h.reopen()
	return h
}

// reopen opens the engine again.
func (h *harness) reopen() {
	h.t.Helper()
	h.step("Open()")
	e, err := h.open()
	if err != nil {
		h.fail("an engine", err)
	}
	h.e = e
}

func (h *harness) close() {
	h.t.Helper()
	h.step("Close()")
	h.wantErr(h.e.Close(), nil)
	h.e = nil
}

func (h *harness) step(format string, args ...any) {
	h.steps = append(h.steps, fmt.Sprintf(format, args...))
}

// fail ends the test, and shows the last steps.
func (h *harness) fail(want, got any) {
	h.t.Helper()
	const most = 12
	var b strings.Builder
	steps := h.steps
	if len(steps) > most {
		fmt.Fprintf(&b, "\n  (%d steps before)", len(steps)-most)
		steps = steps[len(steps)-most:]
	}
	for _, step := range steps {
		fmt.Fprintf(&b, "\n  %s", step)
	}
	h.t.Fatalf("the engine was called in this order:%s\n"+
		"want from the last call\n  %v\ngot\n  %v", b.String(), want, got)
}

// wantErr checks the error of the last step.
func (h *harness) wantErr(got, want error) {
	h.t.Helper()
	if !errors.Is(got, want) {
		h.fail(name(want), name(got))
	}
}

func name(err error) string {
	if err == nil {
		return "no error"
	}
	return fmt.Sprintf("the error %q", err)
}

// write writes a valid batch.
func (h *harness) write(d engine.Durability, ops ...engine.Op) {
	h.t.Helper()
	h.wantErr(h.tryWrite(d, ops...), nil)
}

func (h *harness) tryWrite(d engine.Durability, ops ...engine.Op) error {
	h.t.Helper()
	h.step("Write(%s, %s)", showOps(ops), showDurability(d))
	return h.e.Write(batchOf(ops...), d)
}

// put writes a pair in the default column family.
func (h *harness) put(key, value string) {
	h.t.Helper()
	h.write(engine.Buffered, put(key, value))
}

// snapshot takes a snapshot, and closes it after the test if the case doesn't.
func (h *harness) snapshot() *snapshot {
	h.t.Helper()
	h.snapshots++
	s := &snapshot{h: h, name: fmt.Sprintf("s%d", h.snapshots)}
	h.step("%s = Snapshot()", s.name)
	var err error
	if s.Snapshot, err = h.e.Snapshot(); err != nil {
		h.fail("a snapshot", err)
	}
	h.t.Cleanup(func() { _ = s.Snapshot.Close() }) // a second Close only returns an error
	return s
}

// wantGet checks a value in a new snapshot.
func (h *harness) wantGet(cf engine.CF, key, want string) {
	h.t.Helper()
	s := h.snapshot()
	s.wantGet(cf, key, want)
	s.close()
}

// wantMissing checks in a new snapshot that a key has no value.
func (h *harness) wantMissing(cf engine.CF, key string) {
	h.t.Helper()
	s := h.snapshot()
	s.wantMissing(cf, key)
	s.close()
}

// wantPairs checks all pairs of cf in a new snapshot.
func (h *harness) wantPairs(cf engine.CF, want ...string) {
	h.t.Helper()
	s := h.snapshot()
	s.wantPairs(cf, engine.IterOptions{}, want...)
	s.close()
}

// snapshot is a snapshot with a name for the record.
type snapshot struct {
	engine.Snapshot
	h    *harness
	name string
}

func (s *snapshot) close() {
	s.h.t.Helper()
	s.h.step("%s.Close()", s.name)
	s.h.wantErr(s.Close(), nil)
}

func (s *snapshot) wantGet(cf engine.CF, key, want string) {
	s.h.t.Helper()
	s.h.step("%s.Get(%v, %s)", s.name, cf, show(key))
	got, err := s.Get(cf, []byte(key))
	if err != nil {
		s.h.fail(show(want), name(err))
	}
	if string(got) != want {
		s.h.fail(show(want), show(string(got)))
	}
	if got == nil {
		s.h.fail("[]byte{} (an empty value is not nil)", "nil")
	}
}

func (s *snapshot) wantMissing(cf engine.CF, key string) {
	s.h.t.Helper()
	s.h.step("%s.Get(%v, %s)", s.name, cf, show(key))
	got, err := s.Get(cf, []byte(key))
	if err == nil {
		s.h.fail(name(engine.ErrNotFound), "the value "+show(string(got)))
	}
	s.h.wantErr(err, engine.ErrNotFound)
}

// iterator opens an iterator, and closes it after the test if the case doesn't.
func (s *snapshot) iterator(cf engine.CF, opts engine.IterOptions) engine.Iterator {
	s.h.t.Helper()
	s.h.step("it = %s.Iterator(%v, %s)", s.name, cf, showBounds(opts))
	it, err := s.Iterator(cf, opts)
	if err != nil {
		s.h.fail("an iterator", err)
	}
	s.h.t.Cleanup(func() { _ = it.Close() })
	return it
}

// wantPairs checks the pairs of a range in both directions. A pair is "key=value".
func (s *snapshot) wantPairs(cf engine.CF, opts engine.IterOptions, want ...string) {
	s.h.t.Helper()
	it := s.iterator(cf, opts)
	s.h.step("walk it forward: First, then Next until false")
	s.wantWalk(it, it.First(), it.Next, want)
	s.h.step("walk it backward: Last, then Prev until false")
	backward := make([]string, 0, len(want))
	for i := range want {
		backward = append(backward, want[len(want)-1-i])
	}
	s.wantWalk(it, it.Last(), it.Prev, backward)
	s.h.step("it.Close()")
	s.h.wantErr(it.Close(), nil)
}

func (s *snapshot) wantWalk(it engine.Iterator, ok bool, step func() bool, want []string) {
	s.h.t.Helper()
	got := []string{}
	for ; ok && len(got) <= len(want)+3; ok = step() {
		got = append(got, string(it.Key())+"="+string(it.Value()))
	}
	if err := it.Err(); err != nil {
		s.h.fail("no error", err)
	}
	if strings.Join(got, "\x00") != strings.Join(want, "\x00") {
		s.h.fail(showList(want), showList(got))
	}
}

func (h *harness) await(what string, done <-chan error) error {
	h.t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(waitLimit):
		h.step("%s", what)
		h.fail("a result", fmt.Sprintf("none after %v", waitLimit))
		return nil
	}
}

func put(key, value string) engine.Op { return putIn(engine.Default, key, value) }

func putIn(cf engine.CF, key, value string) engine.Op {
	return engine.Op{Kind: engine.OpPut, CF: cf, Key: []byte(key), Value: []byte(value)}
}

func del(key string) engine.Op {
	return engine.Op{Kind: engine.OpDelete, CF: engine.Default, Key: []byte(key)}
}

func delRange(start, end string) engine.Op { return delRangeIn(engine.Default, start, end) }

func delRangeIn(cf engine.CF, start, end string) engine.Op {
	return engine.Op{Kind: engine.OpDeleteRange, CF: cf, Key: []byte(start), Value: []byte(end)}
}

func bounds(lower, upper string) engine.IterOptions {
	return engine.IterOptions{Lower: []byte(lower), Upper: []byte(upper)}
}

func batchOf(ops ...engine.Op) *engine.Batch {
	b := &engine.Batch{}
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
	return b
}

func show(s string) string {
	if len(s) > 40 {
		return fmt.Sprintf("%q… (%d bytes)", s[:24], len(s))
	}
	return fmt.Sprintf("%q", s)
}

func showList(list []string) string {
	if len(list) == 0 {
		return "no pairs"
	}
	shown := make([]string, 0, len(list))
	for i, s := range list {
		if i == 20 {
			shown = append(shown, fmt.Sprintf("… (%d pairs)", len(list)))
			break
		}
		shown = append(shown, show(s))
	}
	return strings.Join(shown, " ")
}

func showOps(ops []engine.Op) string {
	shown := make([]string, 0, len(ops))
	for i, op := range ops {
		if i == 6 {
			shown = append(shown, fmt.Sprintf("… %d operations", len(ops)))
			break
		}
		family := ""
		if op.CF != engine.Default {
			family = op.CF.String() + " "
		}
		key := show(string(op.Key))
		value := show(string(op.Value))
		switch op.Kind {
		case engine.OpPut:
			shown = append(shown, "Put "+family+key+" = "+value)
		case engine.OpDelete:
			shown = append(shown, "Delete "+family+key)
		case engine.OpDeleteRange:
			shown = append(shown, "DeleteRange "+family+"["+key+", "+value+")")
		}
	}
	return "{" + strings.Join(shown, "; ") + "}"
}

func showBounds(o engine.IterOptions) string {
	return "[" + show(string(o.Lower)) + ", " + show(string(o.Upper)) + ")"
}

func showDurability(d engine.Durability) string {
	if d == engine.Synced {
		return "Synced"
	}
	return "Buffered"
}

// Noise fills p with bytes that don't compress.
func Noise(rng *rand.Rand, p []byte) {
	for ; len(p) >= 8; p = p[8:] {
		binary.LittleEndian.PutUint64(p, rng.Uint64())
	}
	for i := range p {
		p[i] = byte(rng.Uint32())
	}
}

func fill(n int, c byte) string { return string(bytes.Repeat([]byte{c}, n)) }

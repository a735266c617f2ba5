// Package stage4a_test grades exercise 4a: multiple versions of each key in an engine.
//
// The tests store records the way transactions do and read them through package mvcc. The snapshot
// counts iterator moves, fails on demand, and reuses its memory as early as the contract allows.
package stage4a_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/txn/mvcc"
	"tinykv/labs/tests/spy"
)

// The rules from handout 4a.
var (
	sorted = explain.Rule{ID: "INV-4a.1",
		Says: "encoded keys sort in the same order as the original keys, even with a suffix"}
	decoded = explain.Rule{ID: "INV-4a.2",
		Says: "Decode returns the key and whatever follows it, and rejects any input that Encode can't produce"}
	newestFirst = explain.Rule{ID: "INV-4a.3",
		Says: "the versions of a key are adjacent, newest first"}
	asOf = explain.Rule{ID: "INV-4a.4",
		Says: "a read at a timestamp returns the newest put at or below it, unless a delete is newer"}
	invisible = explain.Rule{ID: "INV-4a.5",
		Says: "lock records and rollback records are invisible to readers"}
	cheap = explain.Rule{ID: "INV-4a.6",
		Says: "the number of steps a read takes doesn't depend on how many newer versions the key has, or on how " +
			"many transactions have failed on it"}
	ended = explain.Rule{ID: "INV-4a.7",
		Says: "a key's write records show how each transaction ended on that key"}
	lastChange = explain.Rule{ID: "INV-4a.8",
		Says: "a record that changes nothing points to the last change"}
	reported = explain.Rule{ID: "INV-4a.9",
		Says: "corrupt records and storage errors are reported, and are never mistaken for a missing version"}
	copies = explain.Rule{ID: "INV-4a.10",
		Says: "results belong to the caller, because an iterator reuses its memory"}
)

// harness is a store under test.
type harness struct {
	explain.History
	engine engine.Engine
	disk   *spy.Snapshot // the reader's snapshot; nil before the first read
	reader *mvcc.Reader  // sees everything stored before the first read
}

func newHarness(t testing.TB, rule explain.Rule) *harness {
	t.Helper()
	e, err := mem.Open(mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	return &harness{History: explain.History{T: t, Rule: rule}, engine: e}
}

// store writes a batch filled in by add. It closes the reader so that the next call to h.read
// returns a new reader that sees the batch.
func (h *harness) store(add func(*engine.Batch)) {
	h.T.Helper()
	batch := new(engine.Batch)
	add(batch)
	h.Must("a write to the engine", h.engine.Write(batch, engine.Buffered))
	h.close()
}

// write stores a write record.
func (h *harness) write(key string, commitTS uint64, w mvcc.Write) {
	h.T.Helper()
	text := fmt.Sprintf("%s@%d: %v, started at %d", name(key), commitTS, w.Kind, w.StartTS)
	if w.ShortValue != nil {
		text += fmt.Sprintf(", value %q", w.ShortValue)
	}
	if w.OverlappedRollback {
		text += ", also a rollback of the transaction that started then"
	}
	if w.LastChange.Records > 0 {
		text += fmt.Sprintf(", last change at %d", w.LastChange.CommitTS)
	}
	h.Logf("%s", text)
	h.store(func(b *engine.Batch) { mvcc.PutWrite(b, mvcc.NewKey([]byte(key)), commitTS, w) })
}

// put stores the write record for a committed put with a short value.
func (h *harness) put(key string, startTS, commitTS uint64, value string) {
	h.T.Helper()
	h.write(key, commitTS, mvcc.Write{Kind: mvcc.KindPut, StartTS: startTS, ShortValue: []byte(value)})
}

// remove stores the write record for a committed delete.
func (h *harness) remove(key string, startTS, commitTS uint64) {
	h.T.Helper()
	h.write(key, commitTS, mvcc.Write{Kind: mvcc.KindDelete, StartTS: startTS})
}

// rollback stores the write record for a rollback, at the start timestamp.
func (h *harness) rollback(key string, startTS uint64) {
	h.T.Helper()
	h.write(key, startTS, mvcc.Write{Kind: mvcc.KindRollback, StartTS: startTS})
}

// read returns a reader that sees everything stored so far.
func (h *harness) read() *mvcc.Reader {
	h.T.Helper()
	if h.reader == nil {
		snap, err := h.engine.Snapshot()
		h.Must("a snapshot of the engine", err)
		h.disk = &spy.Snapshot{Snapshot: snap}
		h.reader = mvcc.NewReader(h.disk)
	}
	return h.reader
}

// close closes the reader and its snapshot, if there is one.
func (h *harness) close() {
	if h.reader != nil {
		h.reader.Close()
		_ = h.disk.Close()
		h.reader, h.disk = nil, nil
	}
}

// requireValue checks a key's value at a timestamp. A nil want means that the key has no value.
func (h *harness) requireValue(key string, ts uint64, want []byte) {
	h.T.Helper()
	value, found, err := h.read().Get(mvcc.NewKey([]byte(key)), ts)
	h.Logf("Get(%s, %d)", key, ts)
	expected := "no value and no error"
	if want != nil {
		expected = "the value " + explain.Bytes(want)
	}
	exists := want != nil
	rightValue := string(value) == string(want) && (value != nil) == exists
	h.Check(err == nil && found == exists && rightValue, expected, "%s", describe(value, found, err))
}

func describe(value []byte, found bool, err error) string {
	if err != nil {
		return explain.Error(err)
	}
	return fmt.Sprintf("the value %s, found %v", explain.Bytes(value), found)
}

// name returns a key unchanged if it consists only of lowercase letters, and quoted otherwise.
func name(key string) string {
	if key == "" || strings.Trim(key, "abcdefghijklmnopqrstuvwxyz") != "" {
		return strconv.Quote(key)
	}
	return key
}

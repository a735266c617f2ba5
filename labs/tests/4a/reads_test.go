// Reads at a timestamp.
//
// h.put("a", 10, 12, "v") stores a put that started at 10 and committed at 12. h.write takes the
// commit timestamp. h.requireValue("a", 11, nil) checks that a read at 11 finds no value.

package stage4a_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
	"tinykv/labs/tests/spy"
)

func TestGetReturnsTheNewestPutAtItsTimestamp(t *testing.T) {
	h := newHarness(t, asOf)
	h.put("a", 10, 12, "first")
	h.put("a", 15, 20, "second")
	h.requireValue("a", 11, nil)
	h.requireValue("a", 12, []byte("first"))
	h.requireValue("a", 19, []byte("first"))
	h.requireValue("a", 20, []byte("second"))
	h.requireValue("a", math.MaxUint64, []byte("second"))
}

func TestDeleteHidesOlderPuts(t *testing.T) {
	h := newHarness(t, asOf)
	h.put("a", 10, 12, "old")
	h.remove("a", 15, 20)
	h.put("a", 25, 30, "new")
	h.requireValue("a", 19, []byte("old"))
	h.requireValue("a", 20, nil)
	h.requireValue("a", 29, nil)
	h.requireValue("a", 30, []byte("new"))
}

func TestGetStaysWithItsKey(t *testing.T) {
	h := newHarness(t, asOf)
	for _, neighbour := range []string{"a\x00", "ab", "abcdefgh", "b"} {
		h.put(neighbour, 10, 12, "of "+neighbour)
	}
	for _, key := range []string{"", "a", "a\x00\x00", "aa", "abcdefg", "abcdefgh\x00", "c"} {
		h.requireValue(key, 20, nil)
	}
	h.requireValue("abcdefgh", 20, []byte("of abcdefgh"))
	h.requireValue("abcdefgh", 11, nil)
}

func TestEmptyValueIsFound(t *testing.T) {
	h := newHarness(t, asOf)
	h.put("a", 10, 12, "")
	h.requireValue("a", 12, []byte{})
}

func TestLongValueIsRead(t *testing.T) {
	h := newHarness(t, asOf)
	long := strings.Repeat("long", 100)
	h.Logf("a@10 in the default column family: a value of %d bytes", len(long))
	h.store(func(b *engine.Batch) { mvcc.PutValue(b, mvcc.NewKey([]byte("a")), 10, []byte(long)) })
	h.write("a", 12, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10})
	h.requireValue("a", 12, []byte(long))
}

func TestLocksAndRollbacksAreInvisible(t *testing.T) {
	h := newHarness(t, invisible)
	h.put("a", 10, 12, "old")
	h.rollback("a", 20)
	h.write("a", 26, mvcc.Write{Kind: mvcc.KindLock, StartTS: 25})
	h.rollback("a", 30)
	h.requireValue("a", 40, []byte("old"))
	h.requireValue("a", 25, []byte("old"))
	h.rollback("b", 20)
	h.requireValue("b", 40, nil)

	h.Logf("c: garbage collection has removed a delete at 12")
	h.rollback("c", 5)
	removed := mvcc.LastChange{CommitTS: 12, Records: 1}
	h.write("c", 26, mvcc.Write{Kind: mvcc.KindLock, StartTS: 25, LastChange: removed})
	h.Logf("Change(c, 40)")
	h.requireVersion("nothing")(h.read().Change(mvcc.NewKey([]byte("c")), 40))
}

func TestNewestRecordIsOfAnyKind(t *testing.T) {
	h := newHarness(t, asOf)
	h.put("a", 10, 12, "old")
	h.rollback("a", 20)
	for ts, want := range explain.InOrder(map[uint64]string{
		11: "nothing",
		12: "put at 12",
		19: "put at 12",
		20: "rollback at 20",
		40: "rollback at 20",
	}) {
		h.Logf("Newest(a, %d)", ts)
		h.requireVersion(want)(h.read().Newest(mvcc.NewKey([]byte("a")), ts))
	}
	for ts, want := range explain.InOrder(map[uint64]string{11: "nothing", 12: "put at 12", 40: "put at 12"}) {
		h.Logf("Change(a, %d)", ts)
		h.requireVersion(want)(h.read().Change(mvcc.NewKey([]byte("a")), ts))
	}
}

// requireVersion returns a function that checks the results of Newest or Change.
func (h *harness) requireVersion(want string) func(mvcc.Version, bool, error) {
	return func(v mvcc.Version, found bool, err error) {
		h.T.Helper()
		got := "nothing"
		if found {
			got = fmt.Sprintf("%v at %d", v.Kind, v.CommitTS)
		}
		h.Check(err == nil && got == want, want, "%s, %s", got, explain.Error(err))
	}
}

// A read skips a lock record at timestamp 0. Code that continues at 0 minus 1 would wrap around to
// the highest timestamp and find the put at 12.
func TestFirstTimestampHasNothingBelow(t *testing.T) {
	h := newHarness(t, invisible)
	h.write("a", 0, mvcc.Write{Kind: mvcc.KindLock})
	h.put("a", 10, 12, "new")
	h.requireValue("a", 5, nil)
}

// requireMoves checks how many iterator moves a read takes.
func (h *harness) requireMoves(most int) {
	h.T.Helper()
	h.Check(h.disk.Moves <= most, fmt.Sprintf("at most %d iterator moves", most), "%d", h.disk.Moves)
}

func TestNewerVersionsCostNoSteps(t *testing.T) {
	h := newHarness(t, cheap)
	h.put("a", 10, 12, "old")
	h.Logf("a: 1,000 more puts, committed at 1001 to 2000")
	h.store(func(b *engine.Batch) {
		for ts := uint64(1001); ts <= 2000; ts++ {
			mvcc.PutWrite(b, mvcc.NewKey([]byte("a")), ts,
				mvcc.Write{Kind: mvcc.KindPut, StartTS: ts - 1, ShortValue: []byte("new")})
		}
	})
	h.requireValue("a", 1000, []byte("old"))
	h.requireMoves(4)
}

// Each rollback record has a LastChange that points to the newest put or delete below it, so a read
// skips all 1,000 rollbacks.
func TestRollbacksCostNoSteps(t *testing.T) {
	h := newHarness(t, cheap)
	h.put("a", 10, 12, "old")
	h.Logf("a: 1,000 rollbacks at 1001 to 2000, last change at 12")
	h.store(func(b *engine.Batch) {
		for ts := uint64(1001); ts <= 2000; ts++ {
			last := mvcc.LastChange{CommitTS: 12, Records: ts - 1000}
			mvcc.PutWrite(b, mvcc.NewKey([]byte("a")), ts,
				mvcc.Write{Kind: mvcc.KindRollback, StartTS: ts, LastChange: last})
			last.CommitTS = 0 // there is none
			mvcc.PutWrite(b, mvcc.NewKey([]byte("never")), ts,
				mvcc.Write{Kind: mvcc.KindRollback, StartTS: ts, LastChange: last})
		}
	})
	h.requireValue("a", 3000, []byte("old"))
	h.requireMoves(6)
	h.Logf("key never: the same, but with no last change")
	h.disk.Moves = 0
	h.requireValue("never", 3000, nil)
	h.requireMoves(4)
}

// The LastChange in the record at 20 points to the record itself or above it. A client that
// violates the protocol may store such a record. The read must return the right value and must not
// loop.
func TestLastChangeAboveItsRecordIsIgnored(t *testing.T) {
	for _, wrong := range []uint64{20, 25, math.MaxUint64} {
		h := newHarness(t, cheap)
		h.put("a", 10, 12, "old")
		h.write("a", 20, mvcc.Write{
			Kind:       mvcc.KindLock,
			StartTS:    15,
			LastChange: mvcc.LastChange{CommitTS: wrong, Records: 1},
		})
		h.requireValue("a", 30, []byte("old"))
	}
}

// calls holds a read of key "a" for each of five reader methods. Each function reports whether it
// found anything.
var calls = map[string]func(*mvcc.Reader, mvcc.Key) (bool, error){
	"Get(a, 40)": func(r *mvcc.Reader, a mvcc.Key) (bool, error) {
		_, found, err := r.Get(a, 40)
		return found, err
	},
	"Newest(a, 40)": func(r *mvcc.Reader, a mvcc.Key) (bool, error) {
		_, found, err := r.Newest(a, 40)
		return found, err
	},
	"Change(a, 40)": func(r *mvcc.Reader, a mvcc.Key) (bool, error) {
		_, found, err := r.Change(a, 40)
		return found, err
	},
	"Outcome(a, 10)": func(r *mvcc.Reader, a mvcc.Key) (bool, error) {
		o, _, err := r.Outcome(a, 10)
		return o != mvcc.Unknown, err
	},
	"LastChange(a, 40)": func(r *mvcc.Reader, a mvcc.Key) (bool, error) {
		last, err := r.LastChange(a, 40)
		return err == nil && last.Records > 0, err
	},
}

func TestDamagedRecordsAreReported(t *testing.T) {
	// A record begins with one byte for its kind, followed by the start timestamp.
	for name, record := range explain.InOrder(map[string]string{
		"is empty":                "",
		"has kind X":              "X\x0a",
		"is a truncated rollback": "R",
	}) {
		for what, call := range calls {
			h := newHarness(t, reported)
			h.put("a", 5, 6, "old")
			h.Logf("a@12: the record %s", name)
			h.store(func(b *engine.Batch) { b.Put(engine.Write, mvcc.NewKey([]byte("a")).At(12), []byte(record)) })
			h.Logf("%s", what)
			found, err := call(h.read(), mvcc.NewKey([]byte("a")))
			h.Check(errors.Is(err, engine.ErrCorrupt), "engine.ErrCorrupt", "found %v, %s", found,
				explain.Mismatch(err, engine.ErrCorrupt))
		}
	}
}

func TestMissingValueIsReported(t *testing.T) {
	h := newHarness(t, reported)
	h.write("a", 12, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10})
	h.Logf("the value is in neither the record nor the default column family")
	h.Logf("Get(a, 20)")
	value, found, err := h.read().Get(mvcc.NewKey([]byte("a")), 20)
	h.Check(errors.Is(err, engine.ErrCorrupt), "engine.ErrCorrupt", "%s", describe(value, found, err))
}

// TestErrorsOfTheStorageAreReported fails each of a call's disk reads in turn.
func TestErrorsOfTheStorageAreReported(t *testing.T) {
	for what, call := range calls {
		for failAt := 1; ; failAt++ {
			h := newHarness(t, reported)
			h.store(func(b *engine.Batch) { mvcc.PutValue(b, mvcc.NewKey([]byte("a")), 10, []byte("a long value")) })
			h.write("a", 12, mvcc.Write{Kind: mvcc.KindPut, StartTS: 10})
			h.rollback("a", 20)
			reader := h.read()
			h.disk.FailAt, h.disk.Once = failAt, true
			h.Logf("%s; disk read %d fails", what, failAt)
			found, err := call(reader, mvcc.NewKey([]byte("a")))
			if !h.disk.Failed {
				break // the call makes fewer than failAt reads
			}
			h.Check(errors.Is(err, spy.ErrDisk), "the disk error", "found %v, %s", found,
				explain.Mismatch(err, spy.ErrDisk))
		}
	}
}

func TestValuesAreCopies(t *testing.T) {
	h := newHarness(t, copies)
	h.put("a", 10, 12, "of a")
	h.put("b", 10, 12, "of b")
	h.Logf("value := Get(a, 20); Get(b, 20)")
	value, _, err := h.read().Get(mvcc.NewKey([]byte("a")), 20)
	h.Must("Get", err)
	h.requireValue("b", 20, []byte("of b"))
	h.Check(string(value) == "of a", "value stays the same", "%q", value)
}

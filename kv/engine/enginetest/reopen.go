// Cases about closing and reopening.

package enginetest

import (
	"errors"
	"fmt"
	"time"

	"tinykv/kv/engine"
)

var lifeCases = []Case{
	{"reopen", "data survives Close and Open", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("b", ""), putIn(engine.Lock, "l", "1"))
		h.write(engine.Synced, put("c", "1"), putIn(engine.Write, "w", "1"))
		h.write(engine.Buffered, del("c"), delRangeIn(engine.Write, "", ""), put("d", "1"))
		for range 3 {
			h.close()
			h.reopen()
			h.wantPairs(engine.Default, "a=1", "b=", "d=1")
			h.wantPairs(engine.Lock, "l=1")
			h.wantPairs(engine.Write)
		}
		h.put("a", "2")
		h.close()
		h.reopen()
		h.wantPairs(engine.Default, "a=2", "b=", "d=1")
	}},
	{"reopen_empty", "an engine without data opens again", func(h *harness) {
		h.close()
		h.reopen()
		h.wantPairs(engine.Default)
	}},
	{"reopen_much",
		"data survives Close and Open, also when it exceeds the memory tables",
		func(h *harness) {
			const keys, rounds = 300, 5
			value := fill(10<<10, 'v')
			for round := range rounds {
				var b engine.Batch
				for i := range keys {
					b.Put(engine.Default, fmt.Appendf(nil, "k%04d", i), []byte(fmt.Sprint(round)+value))
				}
				h.step("Write %d keys with values of 10 KiB", keys)
				h.wantErr(h.e.Write(&b, engine.Buffered), nil)
			}
			h.close()
			h.reopen()
			s := h.snapshot()
			for i := range keys {
				s.wantGet(engine.Default, fmt.Sprintf("k%04d", i), fmt.Sprint(rounds-1)+value)
			}
		}},
	{"snapshot_closed", "a closed snapshot returns ErrClosed", func(h *harness) {
		h.put("a", "1")
		s := h.snapshot()
		s.close()
		h.step("%s.Get(default, \"a\")", s.name)
		_, err := s.Get(engine.Default, []byte("a"))
		h.wantErr(err, engine.ErrClosed)
		h.step("%s.Iterator(default, …)", s.name)
		_, err = s.Iterator(engine.Default, engine.IterOptions{})
		h.wantErr(err, engine.ErrClosed)
		h.step("%s.Close() again", s.name)
		h.wantErr(s.Close(), engine.ErrClosed)
		h.wantGet(engine.Default, "a", "1")
	}},
	{"closed", "after Close every call returns ErrClosed", func(h *harness) {
		h.put("a", "1")
		e := h.e
		h.close()
		h.step("Snapshot()")
		_, err := e.Snapshot()
		h.wantErr(err, engine.ErrClosed)
		h.step("Write({Put \"b\" = \"1\"})")
		h.wantErr(e.Write(batchOf(put("b", "1")), engine.Synced), engine.ErrClosed)
		h.step("Write({})")
		h.wantErr(e.Write(batchOf(), engine.Synced), engine.ErrClosed)
		h.step("ApproximateSize(default, nil, nil)")
		_, err = e.ApproximateSize(engine.Default, nil, nil)
		h.wantErr(err, engine.ErrClosed)
		h.step("Close() again")
		h.wantErr(e.Close(), engine.ErrClosed)
		h.reopen()
		h.wantPairs(engine.Default, "a=1")
	}},
	{"close_waits_for_snapshots",
		"Close waits until every snapshot is closed and refuses new ones meanwhile", closeWaits},
}

func closeWaits(h *harness) {
	h.put("a", "1")
	one, two := h.snapshot(), h.snapshot()
	it := two.iterator(engine.Default, engine.IterOptions{})
	e := h.e
	h.e = nil
	h.step("Close() in another goroutine")
	done := make(chan error, 1)
	go func() { done <- e.Close() }()

	h.step("Snapshot(), until it returns ErrClosed")
	// Only the error of Snapshot shows that Close has begun.
	for deadline := time.Now().Add(waitLimit); ; time.Sleep(100 * time.Microsecond) {
		s, err := e.Snapshot()
		if errors.Is(err, engine.ErrClosed) {
			break
		}
		if err == nil {
			_ = s.Close()
		}
		if time.Now().After(deadline) {
			h.fail(name(engine.ErrClosed), name(err))
		}
	}
	h.step("Write({Put \"b\" = \"1\"})")
	h.wantErr(e.Write(batchOf(put("b", "1")), engine.Synced), engine.ErrClosed)
	stillWaiting := func() {
		h.t.Helper()
		h.step("is Close() still waiting?")
		select {
		case err := <-done:
			h.fail("yes: a snapshot is open", "no: it returned "+name(err))
		default:
		}
	}
	stillWaiting()
	one.wantGet(engine.Default, "a", "1")
	one.close()
	stillWaiting()
	two.wantGet(engine.Default, "a", "1")
	h.walk(it, "next next prev", "a - a")
	h.step("it.Close()")
	h.wantErr(it.Close(), nil)
	two.close()
	h.wantErr(h.await("Close() returns once the last snapshot is closed", done), nil)
	h.reopen()
	h.wantPairs(engine.Default, "a=1")
}

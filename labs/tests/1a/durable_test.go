// Durability: reopening after a close, and after a crash.

package stage1a_test

import (
	"fmt"
	"strings"
	"testing"

	"tinykv/kv/engine"
)

func TestReopenKeepsData(t *testing.T) {
	h := open(t, durable)
	h.write(put(engine.Default, "a", "1"), put(engine.Lock, "a", "lock"), put(engine.Write, "empty", ""))
	h.write(put(engine.Default, "b", strings.Repeat("long ", 2000)), put(engine.Default, "gone", "x"))
	h.write(del(engine.Default, "gone"), delRange(engine.Lock, "", ""))
	for range 3 {
		h.close()
		h.step("open the directory again")
		h.reopen()
		s := h.snapshot()
		s.wantValue(engine.Default, "a", "1")
		s.wantValue(engine.Default, "b", strings.Repeat("long ", 2000))
		s.wantMissing(engine.Default, "gone")
		s.wantPairs(engine.Lock, "", "")
		s.wantPairs(engine.Write, "", "", pair{"empty", ""})
		s.close()
	}
	// New writes replace older data.
	h.write(put(engine.Default, "a", "2"), del(engine.Write, "empty"), put(engine.Lock, "z", "9"))
	s := h.snapshot()
	s.wantValue(engine.Default, "a", "2")
	s.wantPairs(engine.Write, "", "")
	s.wantPairs(engine.Lock, "", "", pair{"z", "9"})
}

// TestSyncedWritesSurviveACrash copies the files of a running engine, as a killed process would
// leave them.
func TestSyncedWritesSurviveACrash(t *testing.T) {
	h := open(t, durable)
	model := newModel()
	for i := range 5 {
		ops := []engine.Op{put(engine.Default, fmt.Sprint("key ", i), "v"), put(engine.Lock, "last", fmt.Sprint(i))}
		if i == 3 {
			ops = append(ops, delRange(engine.Default, "key 1", "key 3"))
		}
		if err := h.try(engine.Synced, ops...); err != nil {
			h.fail("no error", err.Error())
		}
		for _, op := range ops {
			model.apply(op)
		}
		c := &harness{
			t:    t,
			rule: durable,
			dir:  h.copyDir(),
			steps: append(append([]string{}, h.steps...), "kill the process",
				"open the directory again"),
		}
		c.reopen()
		s := c.snapshot()
		for _, cf := range engine.CFs {
			s.wantPairs(cf, "", "", model.pairs(cf, "", "")...)
		}
		s.close()
		c.close()
	}
	// An empty synced batch makes earlier buffered writes durable.
	h.write(put(engine.Write, "buffered", "1"))
	if err := h.try(engine.Synced); err != nil {
		h.fail("no error: an empty batch with Synced is a sync", err.Error())
	}
	c := &harness{
		t:    t,
		rule: durable,
		dir:  h.copyDir(),
		steps: append(append([]string{}, h.steps...), "kill the process",
			"open the directory again"),
	}
	c.reopen()
	s := c.snapshot()
	s.wantValue(engine.Write, "buffered", "1")
	s.close()
	c.close()
}

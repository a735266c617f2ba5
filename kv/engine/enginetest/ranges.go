// Cases about ranges: delete, size.

package enginetest

import (
	"fmt"
	"math/rand/v2"

	"tinykv/kv/engine"
)

var rangeCases = []Case{
	{"delete_range", "DeleteRange deletes every key of the column family in [start, end)", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("b", "1"), put("bb", "1"), put("c", "1"), put("d", "1"))
		before := h.snapshot()
		h.write(engine.Buffered, delRange("b", "c"))
		h.wantPairs(engine.Default, "a=1", "c=1", "d=1")
		h.wantMissing(engine.Default, "b")
		h.put("b", "2")
		h.wantPairs(engine.Default, "a=1", "b=2", "c=1", "d=1")
		h.write(engine.Buffered, delRange("b\x00", "d"))
		h.wantPairs(engine.Default, "a=1", "b=2", "d=1")
		before.wantPairs(engine.Default, engine.IterOptions{}, "a=1", "b=1", "bb=1", "c=1", "d=1")
	}},
	{"delete_range_open_ends", "an empty start means from the first key, and an empty end means to the last key",
		func(h *harness) {
			all := []engine.Op{put("\x00", "1"), put("a", "1"), put("b", "1"), put("\xff\xff", "1")}
			h.write(engine.Buffered, all...)
			h.write(engine.Buffered, delRange("b", ""))
			h.wantPairs(engine.Default, "\x00=1", "a=1")
			h.write(engine.Buffered, all...)
			h.write(engine.Buffered, delRange("", "b"))
			h.wantPairs(engine.Default, "b=1", "\xff\xff=1")
			h.write(engine.Buffered, delRange("", ""))
			h.wantPairs(engine.Default)
		}},
	{"delete_range_of_nothing", "an inverted or empty range deletes nothing", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("b", "1"), put("c", "1"))
		h.write(engine.Buffered, delRange("c", "a"), delRange("b", "b"), delRange("x", "y"), delRange("d", ""))
		h.wantPairs(engine.Default, "a=1", "b=1", "c=1")
	}},
	{"delete_range_one_family", "a range delete does not affect other column families", func(h *harness) {
		for _, cf := range engine.CFs {
			h.write(engine.Buffered, putIn(cf, "\x00", "1"), putIn(cf, "m", "1"), putIn(cf, "\xff", "1"))
		}
		h.write(engine.Buffered, delRangeIn(engine.Lock, "", ""))
		h.wantPairs(engine.Default, "\x00=1", "m=1", "\xff=1")
		h.wantPairs(engine.Lock)
		h.wantPairs(engine.Write, "\x00=1", "m=1", "\xff=1")
		h.write(engine.Buffered, delRangeIn(engine.Default, "m", ""), delRangeIn(engine.Write, "", "m"))
		h.wantPairs(engine.Default, "\x00=1")
		h.wantPairs(engine.Write, "m=1", "\xff=1")
	}},
	{"delete_range_of_many", "a range delete of many keys is atomic with its batch", func(h *harness) {
		const keys = 5000
		var b engine.Batch
		for i := range keys {
			b.Put(engine.Default, fmt.Appendf(nil, "k%05d", i), []byte("v"))
		}
		h.step("Write %d keys k00000 …", keys)
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
		h.write(engine.Synced, delRange("k00001", "k04999"), put("k02500", "back"))
		h.wantPairs(engine.Default, "k00000=v", "k02500=back", "k04999=v")
	}},
	{"approximate_size", "ApproximateSize estimates the bytes of a range", func(h *harness) {
		const half = 1 << 20
		rng := rand.New(rand.NewPCG(3, 4))
		for _, first := range []string{"a", "m"} {
			var b engine.Batch
			for i := range half >> 10 {
				value := make([]byte, 1<<10)
				Noise(rng, value)
				b.Put(engine.Default, fmt.Appendf(nil, "%s%05d", first, i), value)
			}
			h.step("Write 1 MiB of keys that begin with %s", first)
			h.wantErr(h.e.Write(&b, engine.Synced), nil)
		}
		h.wantSize(engine.Default, "", "", half, 6*half)
		h.wantSize(engine.Default, "a", "b", half/4, 4*half)
		h.wantSize(engine.Default, "m", "", half/4, 4*half)
		h.wantSize(engine.Default, "x", "z", 0, half/2)
		h.wantSize(engine.Lock, "", "", 0, half/2)
		h.wantSize(engine.Default, "m", "a", 0, 0)
		h.close()
		h.reopen()
		h.wantSize(engine.Default, "", "", half, 6*half)
		h.wantSize(engine.Default, "a", "b", half/4, 4*half)
	}},
}

func (h *harness) wantSize(cf engine.CF, start, end string, least, most uint64) {
	h.t.Helper()
	h.step("ApproximateSize(%v, %q, %q)", cf, start, end)
	got, err := h.e.ApproximateSize(cf, []byte(start), []byte(end))
	h.wantErr(err, nil)
	if got < least || got > most {
		h.fail(fmt.Sprintf("between %d and %d", least, most), got)
	}
}

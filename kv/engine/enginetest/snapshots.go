// Cases about snapshots.

package enginetest

import (
	"fmt"
	"math/rand/v2"

	"tinykv/kv/engine"
)

var snapshotCases = []Case{
	{"snapshot_is_unchanging", "a snapshot shows nothing written after it", func(h *harness) {
		h.write(engine.Buffered, put("a", "1"), put("b", "1"), put("c", "1"))
		s := h.snapshot()
		h.write(engine.Synced, put("a", "2"), del("b"), put("d", "2"))
		h.write(engine.Synced, delRange("c", "d"))
		s.wantGet(engine.Default, "a", "1")
		s.wantGet(engine.Default, "b", "1")
		s.wantGet(engine.Default, "c", "1")
		s.wantMissing(engine.Default, "d")
		s.wantPairs(engine.Default, engine.IterOptions{}, "a=1", "b=1", "c=1")
		h.wantPairs(engine.Default, "a=2", "d=2")
	}},
	{"snapshot_of_nothing", "a snapshot of an empty engine stays empty", func(h *harness) {
		s := h.snapshot()
		h.put("a", "1")
		s.wantMissing(engine.Default, "a")
		s.wantPairs(engine.Default, engine.IterOptions{})
	}},
	{"snapshots_are_independent", "each snapshot shows its own state", func(h *harness) {
		var snaps []*snapshot
		for i := range 5 {
			h.put("k", fmt.Sprint(i))
			snaps = append(snaps, h.snapshot())
		}
		for _, i := range []int{3, 0, 4, 1, 2} {
			snaps[i].wantGet(engine.Default, "k", fmt.Sprint(i))
			snaps[i].close()
		}
		h.wantGet(engine.Default, "k", "4")
	}},
	{"old_snapshot_survives_a_flood", "compactions don't change a snapshot", oldSnapshot},
}

// oldSnapshot overwrites and deletes much more than an engine keeps in memory, so that it compacts
// tables.
func oldSnapshot(h *harness) {
	const keys, rounds, valueSize = 400, 24, 2 << 10
	rng := rand.New(rand.NewPCG(1, 2))
	key := func(i int) string { return fmt.Sprintf("key-%04d", i) }
	var b engine.Batch
	for i := range keys {
		b.Put(engine.Default, []byte(key(i)), []byte("old"+key(i)))
	}
	h.step("Write %d keys", keys)
	h.wantErr(h.e.Write(&b, engine.Buffered), nil)
	s := h.snapshot()
	value := make([]byte, valueSize)
	for round := range rounds {
		b.Reset()
		for i := range keys {
			Noise(rng, value)
			if round%5 == 4 && i%3 == 0 {
				b.Delete(engine.Default, []byte(key(i)))
			} else {
				b.Put(engine.Default, []byte(key(i)), value)
			}
		}
		h.wantErr(h.e.Write(&b, engine.Buffered), nil)
	}
	h.step("overwrite or delete all of them %d times, %d MiB in all", rounds, rounds*keys*valueSize>>20)
	for i := range keys {
		s.wantGet(engine.Default, key(i), "old"+key(i))
	}
	it := s.iterator(engine.Default, engine.IterOptions{})
	h.step("walk it")
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		if want := "old" + key(n); string(it.Value()) != want {
			h.fail(show(want), show(string(it.Value())))
		}
		n++
	}
	if n != keys || it.Err() != nil {
		h.fail(fmt.Sprintf("%d pairs", keys), fmt.Sprintf("%d pairs and the error %v", n, it.Err()))
	}
}

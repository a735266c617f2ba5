// The keys used in a case, and the batches that write them.

package storemodel

import (
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

var (
	// fewKeys are the keys used by all writes and splits in a small case.
	fewKeys = []string{"a", "a0", "b", "b0", "c", "d", "e"}
	// families are the first and last client column families.
	families = [...]engine.CF{engine.Default, engine.ClientCFs[len(engine.ClientCFs)-1]}
)

// allKeys returns the case's keys in sorted order. They include the start key of every region but
// the first, so that each region has at least one key.
func (w *world) allKeys() []string {
	all := slices.Clone(fewKeys)
	for i := range w.size.keys {
		all = append(all, fmt.Sprintf("a-%04d", i))
	}
	for _, r := range w.Regions()[1:] {
		all = append(all, string(r.Range.Start))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// keysIn returns the bounds of a range in w.keys: w.keys[from:to] are the keys in the range.
func (w *world) keysIn(keys region.Range) (from, to int) {
	from, _ = slices.BinarySearch(w.keys, string(keys.Start))
	to = len(w.keys)
	if len(keys.End) > 0 {
		to, _ = slices.BinarySearch(w.keys, string(keys.End))
	}
	return from, max(from, to)
}

// ownKeys returns the keys that a region currently owns.
func (w *world) ownKeys(h *regionmodel.History) []string {
	from, to := w.keysIn(h.Last().Range)
	return w.keys[from:to]
}

// splitKeys returns the keys at which a region can be split: all its keys but the first.
func (w *world) splitKeys(h *regionmodel.History) []string { return w.ownKeys(h)[1:] }

// batchFor returns a batch that writes a new value to the region's last key.
func (w *world) batchFor(h *regionmodel.History) *engine.Batch {
	w.serial++
	own := w.ownKeys(h)
	return storetest.PutBatch(own[len(own)-1], fmt.Sprint(w.serial))
}

// drawBatch returns a batch that writes a new value to one of the given keys, which belong to
// region h. Half the time, the batch has one more operation, which may touch keys in other regions.
func (w *world) drawBatch(h *regionmodel.History, own []string) *engine.Batch {
	w.serial++
	value := fmt.Sprint(w.serial)
	b := storetest.PutBatch(explain.Pick(w.c, own...), value)
	more := min(len(own), w.c.Scale(0, w.size.keys)) // 0 in a small case
	for _, key := range own[:more] {
		b.Put(families[0], []byte(key), []byte(value))
	}

	key := []byte(explain.Pick(w.c, own...))
	cf := explain.Pick(w.c, families[:]...)
	switch w.c.IntN(10) {
	case 5, 6: // an empty value
		b.Put(families[1], key, nil)
	case 7:
		b.Delete(cf, key)
	case 8: // to the end of the region or the key space
		b.DeleteRange(cf, key, explain.Pick(w.c, h.Last().Range.End, nil))
	case 9: // a key in any region
		b.Delete(cf, []byte(explain.Pick(w.c, w.keys...)))
	}
	return b
}

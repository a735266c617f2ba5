// Keeping range deletes cheap.
//
// Pebble cuts a memtable's range tombstones at each other's bounds, and does so again for the first
// read after each new one. If n tombstones overlap, as they do when a log is trimmed with
// [log/, log/N) for a rising N, the result is n*n/2 fragments. A flush keeps only the newest
// fragment of each piece of the key space, so tables don't have this problem.
//
// The engine therefore starts a new memtable after too many overlaps, and counts the cutting as
// work that reads waste (dead_entries.go). A batch can't be divided between memtables, so its own
// range deletes are merged until they don't overlap.

package pebble

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/petar/GoLLRB/llrb"

	"tinykv/kv/engine"
)

const (
	// maxOverlaps limits the pairs of overlapping tombstones in a memtable. It allows about 128
	// tombstones that all overlap.
	maxOverlaps = 128 * 128 / 2
	// stepsPerFragment is the cost of cutting a fragment, in the unit of flushSteps.
	stepsPerFragment = 10
)

// span is the range [lower, upper) of encoded keys.
type span struct {
	lower, upper string
	deletes      int // the number of range deletes that were merged into it
}

// Less implements llrb.Item.
func (s span) Less(other llrb.Item) bool { return s.lower < other.(span).lower }

// spanSet is a union of spans. The spans in its tree don't overlap.
type spanSet struct{ tree llrb.LLRB }

// before returns the last span that begins before key.
func (s *spanSet) before(key string) (found span, ok bool) {
	s.tree.DescendLessOrEqual(span{lower: key}, func(item llrb.Item) bool {
		found = item.(span)
		ok = found.lower < key
		return !ok
	})
	return found, ok
}

func (s *spanSet) contains(key []byte) bool {
	found, ok := s.before(string(key) + "\x00")
	return ok && string(key) < found.upper
}

// add adds a range delete. It returns an upper bound on the number of earlier ones it overlaps.
func (s *spanSet) add(lower, upper string) (overlaps int) {
	for {
		other, ok := s.before(upper)
		if !ok || other.upper <= lower {
			s.tree.ReplaceOrInsert(span{lower, upper, overlaps + 1})
			return overlaps
		}
		s.tree.Delete(other)
		lower, upper = min(lower, other.lower), max(upper, other.upper)
		overlaps += other.deletes
	}
}

func (s *spanSet) spans() (all []span) {
	s.tree.AscendGreaterOrEqual(span{}, func(item llrb.Item) bool {
		all = append(all, item.(span))
		return true
	})
	return all
}

// separateRangeDeletes returns the union of the ranges that b deletes, and the puts and deletes
// that no later range covers. Applying the ranges and then those has the same effect as b.
func separateRangeDeletes(b *engine.Batch) (ranges []span, rest []engine.Op) {
	ops := slices.AppendSeq(make([]engine.Op, 0, b.Len()), b.Ops())
	if !slices.ContainsFunc(ops, func(op engine.Op) bool { return op.Kind == engine.OpDeleteRange }) {
		return nil, ops
	}
	var deleted spanSet // by the operations after op
	for _, op := range slices.Backward(ops) {
		if op.Kind != engine.OpDeleteRange {
			if !deleted.contains(encodeKey(op.CF, op.Key)) {
				rest = append(rest, op)
			}
		} else if lower, upper, ok := encodeRange(op.CF, op.Key, op.Value); ok {
			deleted.add(string(lower), string(upper))
		}
	}
	slices.Reverse(rest)
	return deleted.spans(), rest
}

// tombstones describes the range deletes since the last flush began.
type tombstones struct {
	outdated atomic.Bool  // a flush has begun since the last range delete
	uncut    atomic.Int64 // the fragments that the next read has to cut

	mu              sync.Mutex // guards the fields below; held while the memtable is replaced
	deleted         spanSet
	count, overlaps int
	flushed         <-chan struct{} // closed once the last memtable with too many overlaps is flushed
}

// admitTombstones counts range deletes that are about to be written. If the memtable has too many
// overlaps already, it first starts a new one.
func (e *Engine) admitTombstones(ranges []span) error {
	if len(ranges) == 0 {
		return nil
	}
	t := &e.tombstones
	t.mu.Lock()
	defer t.mu.Unlock()
	full := t.overlaps >= maxOverlaps
	if full {
		// Pebble flushes all waiting memtables together and cuts their tombstones as one set, so
		// they must not pile up.
		if t.flushed != nil {
			<-t.flushed
		}
		var err error
		if t.flushed, err = e.db.AsyncFlush(); err != nil {
			return err
		}
	}
	if t.outdated.Swap(false) || full {
		t.deleted = spanSet{}
		t.count = 0
		t.overlaps = 0
	}
	for _, r := range ranges {
		t.count++
		t.overlaps += t.deleted.add(r.lower, r.upper)
	}
	t.uncut.Store(int64(t.count + t.overlaps))
	return nil
}

// countFragments counts the steps that a read is about to waste on cutting tombstones.
func (e *Engine) countFragments() {
	if t := &e.tombstones; t.uncut.Load() > 0 && !t.outdated.Load() {
		e.waste(t.uncut.Swap(0) * stepsPerFragment)
	}
}

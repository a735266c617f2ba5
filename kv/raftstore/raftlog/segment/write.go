// Writing: turning a batch's changes into records and updating the index.

package segment

import (
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// cachedSegments is the number of sealed segments whose entries stay in memory, in addition to
// those of the active segment.
const cachedSegments = 3

// Write implements raftlog.Log. A batch of any size is atomic.
func (l *Log) Write(b *raftlog.Batch, d engine.Durability) error {
	if l.failure == nil {
		addRecords := func() { b.Replay(writer{l}) }
		l.failure = l.write(addRecords, d)
	}
	if l.failure == nil && l.shouldPurge() {
		l.failure = l.purge()
	}
	return l.failure
}

// Sync makes every completed Write durable. Any goroutine may call it.
func (l *Log) Sync() error { return l.files.sync() }

// write writes the records that fill adds, followed by the states of the regions it changes.
func (l *Log) write(fill func(), d engine.Durability) error {
	blockBytes, segmentBytes := l.files.atomically(func() {
		fill()
		l.addStates()
	})
	switch {
	case segmentBytes >= l.segmentBytes:
		defer l.shrinkCaches()
		return l.files.rotate() // rotate also syncs
	case d == engine.Synced || blockBytes >= bufferBytes:
		return l.files.sync()
	}
	return nil
}

// change returns a region's in-memory index and notes that its state must be written. It creates an
// empty log for an unknown region.
func (l *Log) change(region uint64) *regionLog {
	r, ok := l.regions[region]
	if !ok {
		r = &regionLog{id: region}
		l.regions[region] = r
	}
	if !r.changed {
		r.changed = true
		l.changed = append(l.changed, r)
	}
	return r
}

// addStates adds a state record for each region in l.changed and clears the list.
func (l *Log) addStates() {
	for _, r := range l.changed {
		if r.changed { // otherwise it was removed
			at := l.files.add(&record{kind: stateRecord, region: r.id, state: r.state})
			l.liveBytes += int(at.size) - int(r.stateAt.size)
			r.stateAt = at
			r.changed = false
		}
	}
	l.changed = l.changed[:0]
}

// shrinkCaches evicts the cached entries that belong to old segments.
func (l *Log) shrinkCaches() {
	for _, r := range l.regions {
		n := len(r.cache) // the number of entries to keep; they belong to the last n slots
		for n > 0 {
			oldestCached := r.slots[len(r.slots)-n]
			if oldestCached.segment+cachedSegments >= l.files.active {
				break
			}
			n--
		}
		r.limitCache(n)
	}
}

// limitCache keeps at most the last n entries. It copies them, because the old array would keep the
// dropped entries in memory.
func (r *regionLog) limitCache(n int) {
	if n < len(r.cache) {
		r.cache = append([]raft.Entry(nil), r.cache[len(r.cache)-n:]...)
	}
}

// count adds the sizes of slots to the live byte count, or subtracts them if sign is -1.
func (l *Log) count(r *regionLog, slots []slot, sign int) {
	for _, s := range slots {
		r.bytes += sign * int(s.size)
		l.liveBytes += sign * int(s.size)
	}
}

// writer implements raftlog.Writer. Its methods update the index immediately and add entry and
// removal records to the next block. addStates adds the state records afterwards.
type writer struct{ *Log }

func (w writer) Append(region uint64, entries []raft.Entry) {
	r := w.change(region)

	// Drop the old entries that the new ones replace.
	kept := r.countUpTo(entries[0].Index - 1)
	if replaced := r.slots[kept:]; len(replaced) > 0 {
		w.count(r, replaced, -1)
		r.slots = r.slots[:kept]
		stillCached := max(0, len(r.cache)-len(replaced))
		r.cache = slices.Clip(r.cache[:stillCached]) // callers may hold the replaced entries, so append must copy
	}

	r.slots = withRoom(r.slots, len(entries))
	r.cache = withRoom(r.cache, len(entries))
	for _, e := range entries {
		at := w.files.add(&record{kind: entryRecord, region: region, entry: e})
		r.slots = append(r.slots, slot{location: at, term: e.Term})
		r.state.Last = raftlog.Position{Index: e.Index, Term: e.Term}
	}
	w.count(r, r.slots[kept:], 1)
	r.cache = append(r.cache, entries...)
}

// withRoom returns list with room for n more elements. It doubles the capacity of a full list,
// because append would grow it by only a quarter and so copy each element of a long log about five
// times.
func withRoom[E any](list []E, n int) []E {
	if len(list)+n <= cap(list) {
		return list
	}
	return slices.Grow(list, max(n, len(list)+1))
}

// countUpTo returns the number of entries up to and including index. It panics if index is outside
// the log.
func (r *regionLog) countUpTo(index uint64) int {
	if s := &r.state; index < s.Truncated.Index || index > s.Last.Index {
		panic(fmt.Sprintf("segment: index %d is outside the log of region %d, which spans %d to %d", index, r.id,
			s.Truncated.Index, s.Last.Index))
	}
	return int(index - r.state.Truncated.Index)
}

func (w writer) SetHard(region uint64, h raft.HardState) { w.change(region).state.Hard = h }

func (w writer) Compact(region uint64, upTo raftlog.Position) {
	if r := w.change(region); upTo.Index > r.state.Truncated.Index {
		w.truncate(r, r.countUpTo(upTo.Index))
		r.state.Truncated = upTo
	}
}

// truncate drops the first n entries from the index.
func (w writer) truncate(r *regionLog, n int) {
	w.count(r, r.slots[:n], -1)
	r.slots = append([]slot(nil), r.slots[n:]...)
	r.limitCache(len(r.slots))
}

func (w writer) Install(region uint64, at raftlog.Position, in raftlog.Install) {
	r := w.change(region)
	w.Create(region, at, r.state.Hard)
	r.state.Install = &in
}

func (w writer) SetOwner(region, peer uint64) { w.change(region).state.Owner = peer }

func (w writer) Installed(region uint64) { w.change(region).state.Install = nil }

func (w writer) Create(region uint64, at raftlog.Position, h raft.HardState) {
	r := w.change(region)
	w.truncate(r, len(r.slots))
	r.state = raftlog.State{Hard: h, Truncated: at, Last: at}
}

func (w writer) Remove(region uint64) {
	if r, ok := w.regions[region]; ok {
		w.truncate(r, len(r.slots))
		w.liveBytes -= int(r.stateAt.size)
		r.changed = false
		delete(w.regions, region)
		w.files.add(&record{kind: removalRecord, region: region})
	}
}

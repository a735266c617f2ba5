// Writing: changes to many regions are combined into one engine batch.
//
// A write has two phases. The stage methods add operations to the engine batch and track each
// region's future state in regionLog.staged. Once the engine has accepted the batch, the apply
// methods make the same changes in memory, where readers can see them. doc.go lists the invariants,
// such as G2.

package raftlog

import (
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/raft"
)

// Write implements Log.
func (l *engineLog) Write(b *Batch, d engine.Durability) error {
	all := splitUpdates(b.updates)
	last := len(all) - 1
	for _, part := range all[:last] {
		if err := l.writePart(part, engine.Buffered); err != nil {
			return err
		}
	}
	return l.writePart(all[last], d)
}

// writePart writes updates that fit in one engine batch. It changes the in-memory state only after
// the engine has accepted the batch.
func (l *engineLog) writePart(updates []update, d engine.Durability) error {
	l.batch.Reset()
	touched := l.stage(updates)
	err := l.engine.Write(&l.batch, d)
	for _, r := range touched {
		r.touched = false
	}
	if err != nil {
		return fmt.Errorf("write the raft log: %w", err)
	}
	for i := range updates {
		l.apply(&updates[i])
	}
	l.cacheShrink()
	return nil
}

// stage adds the updates to l.batch and returns the regions they change. A region's state is
// written once, and only if it differs from the state on disk, since most turns only append
// entries.
func (l *engineLog) stage(updates []update) (touched []*regionLog) {
	touched = l.touched[:0]
	for i := range updates {
		u := &updates[i]
		r := l.region(u.region)
		if !r.touched {
			r.touched = true
			r.staged = r.state
			touched = append(touched, r)
		}
		l.stageUpdate(r, u)
	}
	for _, r := range touched {
		if !l.isRemoved(r) {
			l.stageState(r)
		}
	}
	l.touched = touched
	return touched
}

// isRemoved reports whether the batch being staged removes the region.
func (l *engineLog) isRemoved(r *regionLog) bool { return r.staged.Last == removedLast }

// removedLast is an impossible position. While a batch is being staged, a region whose staged.Last
// is removedLast has been removed by that batch.
var removedLast = Position{Index: ^uint64(0)}

// stageUpdate stages one change. If the region was removed earlier in the batch, the change starts
// from an empty log.
func (l *engineLog) stageUpdate(r *regionLog, u *update) {
	if l.isRemoved(r) {
		r.staged = State{}
	}
	switch u.kind {
	case appendEntries:
		l.stageAppend(r, u.entries)
	case setHard:
		r.staged.Hard = u.hard
	case setOwner:
		r.staged.Owner = u.owner
	case compact:
		l.stageCompact(r, u.at)
	case beginInstall:
		l.stageInstall(r, u.at, &u.install)
	case endInstall:
		r.staged.Install = nil
		l.batch.Delete(engine.Default, regionKey(installPrefix, r.id))
	case create:
		l.stageRemove(r)
		r.staged = State{Hard: u.hard, Truncated: u.at, Last: u.at}
	case remove:
		l.stageRemove(r)
		l.batch.Delete(engine.Default, regionKey(statePrefix, r.id))
		r.staged = State{Last: removedLast}
		r.stored = false
	}
}

// stageAppend adds an append to l.batch and updates r.staged. entries must be non-empty and have
// consecutive indexes. Once the batch is written, the region's log ends with these entries, even
// after a restart (G2 in doc.go).
//
// stageAppend panics if the entries would leave a gap or replace a compacted entry. The message
// names the region, the first new index, and the log's first and last index.
//
// See [entryKey], [encodeEntry], [engineLog.put] and [engineLog.deleteEntries].
func (l *engineLog) stageAppend(r *regionLog, entries []raft.Entry) {
	first := entries[0].Index
	last := &entries[len(entries)-1]
	if first <= r.staged.Truncated.Index || first > r.staged.Last.Index+1 {
		panic(fmt.Sprintf("raftlog: append of entry %d to the log of region %d, which spans %d to %d", first, r.id,
			r.staged.Truncated.Index+1, r.staged.Last.Index))
	}
	for i := range entries {
		key := entryKey(r.id, entries[i].Index)
		l.put(key, encodeEntry(key, &entries[i]))
	}
	// A restart treats the last key as the end of the log, so a longer old tail must be deleted.
	if last.Index < r.staged.Last.Index {
		l.deleteEntries(r.id, last.Index+1, r.staged.Last.Index)
	}
	r.staged.Last = Position{Index: last.Index, Term: last.Term}
}

// stageInstall resets the log to the snapshot's position and writes the snapshot's description.
func (l *engineLog) stageInstall(r *regionLog, at Position, in *Install) {
	l.deleteEntries(r.id, r.staged.Truncated.Index+1, r.staged.Last.Index)
	r.staged.Truncated = at
	r.staged.Last = at
	r.staged.Owner = 0
	r.staged.Install = &Install{File: in.File, Header: in.Header}
	key := regionKey(installPrefix, r.id)
	l.put(key, encodeInstall(key, in))
}

// stageRemove deletes all of a region's records except its state.
func (l *engineLog) stageRemove(r *regionLog) {
	l.batch.DeleteRange(engine.Default, entryKey(r.id, 0), regionKey(entryPrefix, r.id+1))
	l.batch.Delete(engine.Default, regionKey(installPrefix, r.id))
}

// deleteEntries deletes the entries in [first, last].
func (l *engineLog) deleteEntries(region, first, last uint64) {
	l.batch.DeleteRange(engine.Default, entryKey(region, first), entryKey(region, last+1))
}

// stageState adds the region's state record to the batch, unless the engine already has an
// identical one. The record doesn't include Last, so an append alone doesn't change it.
func (l *engineLog) stageState(r *regionLog) {
	before, after := &r.state, &r.staged
	unchanged := after.Hard == before.Hard && after.Truncated == before.Truncated && after.Owner == before.Owner
	if r.stored && unchanged {
		return
	}
	r.stored = true
	key := regionKey(statePrefix, r.id)
	l.put(key, encodeState(key, &r.staged))
}

// put adds a record to l.batch. The batch retains both slices, so the caller must not modify them.
func (l *engineLog) put(key, value []byte) {
	l.batch.Take(engine.Op{Kind: engine.OpPut, CF: engine.Default, Key: key, Value: value})
}

// apply makes one written update visible in memory.
func (l *engineLog) apply(u *update) {
	r := l.region(u.region)
	s := &r.state
	switch u.kind {
	case appendEntries:
		last := u.entries[len(u.entries)-1]
		l.cacheAppend(r, s.Last.Index, u.entries)
		s.Last = Position{Index: last.Index, Term: last.Term}
		r.bytes += sizeOfAll(u.entries) // an estimate: replaced entries are not subtracted
	case setHard:
		s.Hard = u.hard
	case setOwner:
		s.Owner = u.owner
	case compact:
		entriesBefore := s.Last.Index - s.Truncated.Index
		l.applyCompact(r, u.at)
		entriesAfter := s.Last.Index - s.Truncated.Index
		r.bytes = proportion(r.bytes, entriesAfter, entriesBefore)
	case beginInstall:
		l.cacheDrop(r)
		s.Truncated = u.at
		s.Last = u.at
		s.Owner = 0
		r.bytes = 0
		s.Install = &Install{File: u.install.File, Header: u.install.Header}
	case endInstall:
		s.Install = nil
	case create:
		l.cacheDrop(r)
		r.bytes = 0
		*s = State{Hard: u.hard, Truncated: u.at, Last: u.at}
	case remove:
		l.cacheDrop(r)
		l.removeRegion(r)
	}
}

// proportion estimates the size of a subset of the entries from their total size.
func proportion(bytes, part, whole uint64) uint64 {
	if whole == 0 {
		return 0
	}
	return uint64(float64(bytes) * float64(part) / float64(whole))
}

// region returns a region's log, creating an empty one if the region is unknown.
func (l *engineLog) region(id uint64) *regionLog {
	r, ok := l.regions[id]
	if !ok {
		r = &regionLog{id: id}
		l.regions[id] = r
		at, _ := slices.BinarySearchFunc(l.ordered, id, compareID)
		l.ordered = slices.Insert(l.ordered, at, r)
	}
	return r
}

func (l *engineLog) removeRegion(r *regionLog) {
	delete(l.regions, r.id)
	if at, ok := slices.BinarySearchFunc(l.ordered, r.id, compareID); ok {
		l.ordered = slices.Delete(l.ordered, at, at+1)
	}
}

// Batch: the changes from one turn of the store's loop.

package raftlog

import "tinykv/raft"

// Batch collects changes to the logs of many regions. The zero value is an empty batch. It doesn't
// copy entries, since they are immutable (raft, "Ownership").
type Batch struct{ updates []update }

// update is a single change to one region's log. Its kind determines which other fields are set.
type update struct {
	region  uint64
	kind    updateKind
	entries []raft.Entry
	hard    raft.HardState
	at      Position
	install Install
	owner   uint64
}

type updateKind uint8

const (
	appendEntries updateKind = iota + 1
	setHard
	setOwner
	compact
	beginInstall
	endInstall
	create
	remove
)

// Append adds consecutive entries. The first new entry must directly follow State.Truncated or an
// entry in the log. All old entries at or after the first new entry's index are deleted, even if
// there are fewer new entries than old ones.
func (b *Batch) Append(region uint64, entries []raft.Entry) {
	if len(entries) > 0 {
		b.updates = append(b.updates, update{region: region, kind: appendEntries, entries: entries})
	}
}

// SetHard replaces the hard state.
func (b *Batch) SetHard(region uint64, h raft.HardState) {
	b.updates = append(b.updates, update{region: region, kind: setHard, hard: h})
}

// SetOwner replaces State.Owner.
func (b *Batch) SetOwner(region, peer uint64) {
	b.updates = append(b.updates, update{region: region, kind: setOwner, owner: peer})
}

// Compact deletes the entries up to and including upTo, which must be an entry in the log. A
// position at or before Truncated has no effect.
func (b *Batch) Compact(region uint64, upTo Position) {
	b.updates = append(b.updates, update{region: region, kind: compact, at: upTo})
}

// Install replaces the whole log with a snapshot at the given position. No entries remain, and
// State.Truncated and State.Last are set to that position. State.Install holds the last argument
// until Installed is called.
func (b *Batch) Install(region uint64, at Position, in Install) {
	b.updates = append(b.updates, update{region: region, kind: beginInstall, at: at, install: in})
}

// Installed records that the snapshot is durable in the data engine.
func (b *Batch) Installed(region uint64) {
	b.updates = append(b.updates, update{region: region, kind: endInstall})
}

// Create creates an empty log that begins after the given position. It replaces any existing log
// for the region.
func (b *Batch) Create(region uint64, at Position, h raft.HardState) {
	b.updates = append(b.updates, update{region: region, kind: create, at: at, hard: h})
}

// Remove deletes everything stored for a region.
func (b *Batch) Remove(region uint64) {
	b.updates = append(b.updates, update{region: region, kind: remove})
}

// Len returns the number of changes.
func (b *Batch) Len() int { return len(b.updates) }

// Reset empties the batch but keeps its memory.
func (b *Batch) Reset() {
	clear(b.updates)
	b.updates = b.updates[:0]
}

// Writer receives the changes in a batch. Each method has the same meaning as the Batch method of
// the same name.
type Writer interface {
	Append(region uint64, entries []raft.Entry)
	SetHard(region uint64, h raft.HardState)
	SetOwner(region, peer uint64)
	Compact(region uint64, upTo Position)
	Install(region uint64, at Position, in Install)
	Installed(region uint64)
	Create(region uint64, at Position, h raft.HardState)
	Remove(region uint64)
}

// Replay passes the changes to w in order. Implementations of Log in other packages use it to read
// a batch.
func (b *Batch) Replay(w Writer) {
	for i := range b.updates {
		switch u := &b.updates[i]; u.kind {
		case appendEntries:
			w.Append(u.region, u.entries)
		case setHard:
			w.SetHard(u.region, u.hard)
		case setOwner:
			w.SetOwner(u.region, u.owner)
		case compact:
			w.Compact(u.region, u.at)
		case beginInstall:
			w.Install(u.region, u.at, u.install)
		case endInstall:
			w.Installed(u.region)
		case create:
			w.Create(u.region, u.at, u.hard)
		case remove:
			w.Remove(u.region)
		}
	}
}

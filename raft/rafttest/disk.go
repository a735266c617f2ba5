// A node's simulated disk, and what a crash does to it.

package rafttest

import (
	"math"
	"slices"

	"tinykv/raft"
)

// Disk is the durable state of one node. Writes are ordered, as package raft requires. A crash may
// lose any suffix of the unsynced writes, as well as the hard state of the last surviving write.
//
//	live     what the running node reads: all writes
//	durable  what survives any crash: synced writes
type Disk struct {
	live     *raft.MemoryStorage
	durable  *raft.MemoryStorage
	unsynced []raft.Ready // writes that are in live but not in durable

	app app // the application's state at its last flush
}

// app is the state of the application running on top of Raft. Instead of data, it keeps a hash of
// all applied entries, which makes it easy to compare two nodes' states.
type app struct {
	applied uint64 // the index of the last applied entry
	chain   uint64 // the hash of all applied entries, in order
	conf    raft.ConfState
}

// newDisk returns the disk for a new node. An initial voter starts with a snapshot at index 1 that
// holds conf. If conf has no voters, the disk is empty, and the node joins the group later.
func newDisk(conf raft.ConfState) *Disk {
	d := &Disk{live: raft.NewMemoryStorage(), durable: raft.NewMemoryStorage()}
	if len(conf.Voters) > 0 {
		d.live.Bootstrap(conf)
		d.durable.Bootstrap(conf)
		d.app = app{applied: 1, conf: conf}
	}
	return d
}

// InitialState implements raft.Storage. It returns the configuration as of the application's last
// flush.
func (d *Disk) InitialState() (raft.HardState, raft.ConfState, error) {
	hard, conf, err := d.live.InitialState()
	if d.app.applied > 0 {
		conf = d.app.conf
	}
	return hard, conf, err
}

// Entries implements raft.Storage.
func (d *Disk) Entries(lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	return d.live.Entries(lo, hi, maxBytes)
}

// Term implements raft.Storage.
func (d *Disk) Term(index uint64) (uint64, error) { return d.live.Term(index) }

// FirstIndex implements raft.Storage.
func (d *Disk) FirstIndex() (uint64, error) { return d.live.FirstIndex() }

// LastIndex implements raft.Storage.
func (d *Disk) LastIndex() (uint64, error) { return d.live.LastIndex() }

// Snapshot implements raft.Storage.
func (d *Disk) Snapshot() (raft.Snapshot, error) { return d.live.Snapshot() }

// changesAfter returns the indexes of the configuration changes in the log after index.
func (d *Disk) changesAfter(index uint64) []uint64 {
	first, _ := d.live.FirstIndex()
	last, _ := d.live.LastIndex()
	entries, _ := d.live.Entries(max(index+1, first), last+1, math.MaxUint64)
	var changes []uint64
	for _, e := range entries {
		if e.Type == raft.EntryConfChange {
			changes = append(changes, e.Index)
		}
	}
	return changes
}

// writesChange reports whether any unsynced write contains a configuration change.
func (d *Disk) writesChange() bool {
	isChange := func(e raft.Entry) bool { return e.Type == raft.EntryConfChange }
	hasChange := func(rd raft.Ready) bool { return slices.ContainsFunc(rd.Entries, isChange) }
	return slices.ContainsFunc(d.unsynced, hasChange)
}

// write performs a Ready's write without syncing it.
func (d *Disk) write(rd *raft.Ready) error {
	if rd.Snapshot == nil && len(rd.Entries) == 0 && rd.HardState.IsEmpty() {
		return nil
	}
	d.unsynced = append(d.unsynced, raft.Ready{Snapshot: rd.Snapshot, Entries: rd.Entries, HardState: rd.HardState})
	return writeTo(d.live, rd)
}

// writeTo stores a Ready's snapshot, hard state and entries in s.
func writeTo(s *raft.MemoryStorage, rd *raft.Ready) error {
	if rd.Snapshot != nil {
		if err := s.ApplySnapshot(*rd.Snapshot); err != nil {
			return err
		}
	}
	if !rd.HardState.IsEmpty() {
		s.SetHardState(rd.HardState)
	}
	return s.Append(rd.Entries)
}

// sync makes the n oldest unsynced writes durable. If one of them contains a snapshot, the snapshot
// also replaces the application's durable state.
func (d *Disk) sync(n int) error {
	for i := range d.unsynced[:n] {
		if err := writeTo(d.durable, &d.unsynced[i]); err != nil {
			return err
		}
		if s := d.unsynced[i].Snapshot; s != nil {
			d.app = appOf(s)
		}
	}
	d.unsynced = append(d.unsynced[:0], d.unsynced[n:]...)
	return nil
}

// crash keeps the oldest crash.Keep unsynced writes and discards the rest. With crash.Torn, part of
// the next write survives too. It returns the number of lost writes, including any torn write.
func (d *Disk) crash(crash *Crash) (lost int, err error) {
	kept := min(crash.Keep, len(d.unsynced))
	lost = len(d.unsynced) - kept
	if err := d.sync(kept); err != nil {
		return 0, err
	}
	if lost > 0 && crash.Torn {
		if err := d.tear(); err != nil {
			return 0, err
		}
	}
	d.unsynced = nil
	d.live = d.durable.Clone()
	return lost, nil
}

// tear makes the oldest unsynced write durable without its hard state. A store that can't write
// atomically writes the snapshot, the entries and the hard state in that order, and package raft
// tolerates losing the trailing parts.
func (d *Disk) tear() error {
	half := raft.Ready{Snapshot: d.unsynced[0].Snapshot, Entries: d.unsynced[0].Entries}
	d.unsynced[0] = half
	return d.sync(1)
}

// flushApp saves a as the application's durable state, creates a snapshot of it, and compacts the
// log. keep is the number of applied entries to leave in the log for followers that are slightly
// behind.
func (d *Disk) flushApp(a app, keep uint64) error {
	d.app = a
	for _, s := range []*raft.MemoryStorage{d.live, d.durable} {
		snap, _ := s.Snapshot()
		last, _ := s.LastIndex()
		if a.applied <= snap.Metadata.Index || a.applied > last {
			continue // s already has a recent enough snapshot or is missing the last applied entry
		}
		if err := s.CreateSnapshot(a.applied, a.conf, encodeChain(a.chain)); err != nil {
			return err
		}
		first, _ := s.FirstIndex()
		if a.applied > keep && a.applied-keep >= first {
			if err := s.Compact(a.applied - keep); err != nil {
				return err
			}
		}
	}
	return nil
}

// appOf returns the application state stored in a snapshot.
func appOf(s *raft.Snapshot) app {
	return app{applied: s.Metadata.Index, chain: decodeChain(s.Data), conf: s.Metadata.ConfState}
}

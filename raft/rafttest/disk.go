package rafttest

import "tinykv/raft"

// Disk is the durable state of one node. Writes are ordered, as package raft demands. A crash may
// lose any suffix of the unsynced writes, and also the hard state of the last surviving write.
//
//	live     what the running node reads: all writes
//	durable  what survives any crash: synced writes
type Disk struct {
	live     *raft.MemoryStorage
	durable  *raft.MemoryStorage
	unsynced []raft.Ready // writes that live has and durable doesn't

	app app // the application's state at its last flush
}

// app is the application: a hash chain of all applied entries, and the configuration.
type app struct {
	applied uint64
	chain   uint64
	conf    raft.ConfState
}

func newDisk(conf raft.ConfState) *Disk {
	d := &Disk{live: raft.NewMemoryStorage(), durable: raft.NewMemoryStorage()}
	if len(conf.Voters) > 0 {
		d.live.Bootstrap(conf)
		d.durable.Bootstrap(conf)
		d.app = app{applied: 1, conf: conf}
	}
	return d
}

// InitialState implements raft.Storage. It returns the configuration that the application had at
// its last flush.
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

// write stores the write of a Ready without syncing it.
func (d *Disk) write(rd *raft.Ready) error {
	if rd.Snapshot == nil && len(rd.Entries) == 0 && rd.HardState.IsEmpty() {
		return nil
	}
	d.unsynced = append(d.unsynced, raft.Ready{Snapshot: rd.Snapshot, Entries: rd.Entries, HardState: rd.HardState})
	return writeTo(d.live, rd)
}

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

// sync makes the n oldest writes durable. The application's state is replaced together with a
// received snapshot.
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

// crash loses a suffix of the unsynced writes. It returns the number of lost writes.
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

// tear keeps the oldest lost write without its hard state. A store that can't write atomically
// writes the snapshot, the entries and the hard state in this order, and package raft tolerates
// losing the last parts.
func (d *Disk) tear() error {
	half := raft.Ready{Snapshot: d.unsynced[0].Snapshot, Entries: d.unsynced[0].Entries}
	d.unsynced[0] = half
	return d.sync(1)
}

// flushApp makes the application's state durable, creates a snapshot of it, and compacts the log.
// It keeps some entries for followers that lag a little.
func (d *Disk) flushApp(a app, keep uint64) error {
	d.app = a
	for _, s := range []*raft.MemoryStorage{d.live, d.durable} {
		snap, _ := s.Snapshot()
		last, _ := s.LastIndex()
		if a.applied <= snap.Metadata.Index || a.applied > last {
			continue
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

func appOf(s *raft.Snapshot) app {
	return app{applied: s.Metadata.Index, chain: decodeChain(s.Data), conf: s.Metadata.ConfState}
}

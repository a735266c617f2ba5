// Opening a store. Open reads what the log and the data engine know about each region and checks
// that the two are consistent.

package store

import (
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
)

// Open opens a store from its disks without writing to them. Everything that was acknowledged is
// recovered: entries missing from the data engine are reapplied, and accepted snapshots are
// installed. Errors: ErrCorrupt, replica.ErrCorrupt, raftlog.ErrCorrupt, errors from the engine.
// The error message names the region.
func Open(cfg Config) (*Store, error) {
	if cfg.TickInterval == 0 {
		cfg.TickInterval = 100 * time.Millisecond
	}
	if cfg.Raft.ElectionTicks == 0 {
		cfg.Raft.ElectionTicks = 10
	}
	if cfg.Raft.HeartbeatTicks == 0 {
		cfg.Raft.HeartbeatTicks = 1
	}
	s := &Store{
		cfg: cfg, nextTick: cfg.TickInterval,
		slots:        slots{byRegion: map[uint64]*slot{}},
		index:        peerIndex{parents: map[uint64]uint64{}},
		newestSplits: map[uint64]*snapshot.Origin{},

		// Heartbeats between stores are half as frequent as Raft's. They don't renew leases, so
		// they can be infrequent, and they make up most of an idle store's work.
		heartbeatTicks: 2 * cfg.Raft.HeartbeatTicks,
	}
	if cfg.HibernateTicks > 0 {
		s.incarnation = cfg.Rand.Uint64() | 1 // an incarnation must not be 0
	}
	limits := cfg.Limits.WithDefaults()
	s.shared = replica.Config{
		ClusterID:      cfg.ClusterID,
		StoreID:        cfg.StoreID,
		Log:            cfg.Log,
		Data:           cfg.Data,
		Rand:           cfg.Rand,
		AsyncApply:     cfg.AsyncApply,
		TickInterval:   cfg.TickInterval,
		Raft:           cfg.Raft,
		Limits:         limits,
		HibernateTicks: cfg.HibernateTicks,
		Outgoing:       replica.NewOutgoingSnapshots(limits.MaxSnapshots),
	}
	s.shared.Superseded = s.superseded
	s.shared.HasCommitted = s.hasCommitted
	s.shared.IsDown = s.isDown
	s.shared.Peer = func(id uint64) *replica.Replica {
		if p := s.peer(id); p != nil {
			return p.Replica
		}
		return nil
	}
	if err := s.openRegions(); err != nil {
		return nil, fmt.Errorf("opening store %d: %w", cfg.StoreID, err)
	}
	return s, nil
}

// openRegions opens all regions found in the log or the data engine.
func (s *Store) openRegions() error {
	data, err := s.cfg.Data.Snapshot()
	if err != nil {
		return err
	}
	defer data.Close()
	logged, err := s.cfg.Log.Regions()
	if err != nil {
		return err
	}
	recorded, err := replica.RecordedRegions(data)
	if err != nil {
		return err
	}
	ids := slices.Concat(logged, recorded)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if err := s.openRegion(data, id); err != nil {
			return err
		}
	}
	return s.checkWaiting()
}

// openRegion opens one region. Its state is determined by the log and by its record in the data
// engine. A "live" record is one that is not a tombstone.
//
//	record             log                             state
//	live               some                            normal
//	live               none                            corrupt: the log is lost
//	none or tombstone  a snapshot for a later peer     normal: its first installation restarts
//	none or tombstone  none, or only a term and vote   absent: the next message creates the peer again (targetPeer)
//	none               any other                       waiting. If no split can come, corrupt: the data is lost
//	                                                   (checkWaiting)
//	tombstone          any other                       destroyed
func (s *Store) openRegion(data engine.Snapshot, id uint64) error {
	state, logged, err := s.cfg.Log.State(id)
	if err != nil {
		return err
	}
	rec, recorded, err := replica.ReadRecord(data, id)
	if err != nil {
		return err
	}
	origin, err := replica.ReadOrigin(data, id)
	if err != nil {
		return err
	}
	sl := &slot{regionID: id}
	s.rememberOrigin(sl, origin)
	if state.Owner > 0 {
		sl.removed = state.Owner - 1 // the log names its peer, and all peers with lower ids were removed
	}
	if rec.Tombstone {
		sl.removed = max(sl.removed, rec.Peer.ID)
	}
	s.slots.byRegion[id] = sl
	toInstall, err := installs(&state, &rec)
	if err != nil {
		return fmt.Errorf("region %d: recorded snapshot: %w", id, err)
	}
	alive := recorded && !rec.Tombstone
	switch {
	case alive && !logged:
		return fmt.Errorf("%w: region %d has data but no log: the log directory was lost or belongs to another store",
			ErrCorrupt, id)
	case alive:
		return s.opened(replica.Open(&s.shared, data, rec))
	case toInstall:
		return s.opened(replica.OpenInstalling(&s.shared, id, state))
	case state.Last == (raftlog.Position{}):
		// The log has at most a term and a vote. The region stays absent.
	case recorded: // the record is a tombstone
		s.setState(sl, destroyed)
	default:
		s.setState(sl, waiting)
	}
	return nil
}

// installs reports whether the log has a snapshot to install. A snapshot for a peer that has since
// been removed does not count, because clearing the install record and removing the log may have
// been undone by a crash.
func installs(state *raftlog.State, rec *replica.Record) (bool, error) {
	if state.Install == nil {
		return false, nil
	}
	if !rec.Tombstone {
		return true, nil
	}
	header, err := snapshot.DecodeHeader(state.Install.Header)
	if err != nil {
		return false, err
	}
	return header.To.ID > rec.Peer.ID, nil
}

// opened takes the results of a function that opens a replica, and starts that replica.
func (s *Store) opened(r *replica.Replica, err error) error {
	if err != nil {
		return err
	}
	if r.Peer().StoreID != s.cfg.StoreID {
		return fmt.Errorf("%w: region %d belongs to store %d, but this is store %d: start it with its previous id",
			ErrCorrupt, r.RegionID(), r.Peer().StoreID, s.cfg.StoreID)
	}
	overloaded := s.isOverloaded()
	p := s.add(r)
	if r.IsOnlyVoter() {
		p.Campaign() // no other peer can lead
	} else if overloaded {
		s.setActivity(p, waitingWithoutLeader)
	}
	return nil
}

// SnapshotFiles returns the files of snapshots that are accepted but not yet installed. Any other
// snapshot files found at startup are left over from a crash; the driver deletes them.
func (s *Store) SnapshotFiles() []string {
	var names []string
	for _, p := range s.peers {
		if name := p.SnapshotFile(); name != "" {
			names = append(names, name)
		}
	}
	return names
}

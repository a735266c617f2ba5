// A single store's part in recovering from quorum loss (package recovery): inspecting and modifying
// its disks while it isn't running.
//
// A follower often has acknowledged writes at the end of its log without knowing that they are
// committed, so Rebuild applies more than Raft would. It does this by raising the commit indexes in
// the logs and having the store's normal code apply the entries (replay.go).
//
// In this file, a "source" is a replica whose data goes into a new region. A "spare" keeps another
// copy of the same keys but doesn't serve requests.

package raftstore

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// tailBytes limits how much of a log is held in memory at once.
const tailBytes = 4 << 20

// Inspect applies the committed entries of a store that is not open and returns its replicas. It
// does only what the store would do after a restart. The only options it uses are the ids, Log,
// Data and Snapshots.
func Inspect(disks Options) (replicas []recovery.Replica, err error) {
	var noSources map[uint64]bool
	peers, err := applyLogs(disks, noSources)
	if err != nil {
		return nil, err
	}
	for _, p := range peers {
		isFrozen := p.Merging != nil
		isSpare := p.SpareUntil != 0
		hasUnappliedChange := p.rangeChange > 0 || p.confChange
		changing := isFrozen || isSpare || hasUnappliedChange
		replicas = append(replicas, recovery.Replica{
			Peer:     p.Peer,
			Region:   p.Region,
			Conf:     p.ConfState,
			Last:     p.log.Last,
			Changing: changing,
		})
	}
	return replicas, nil
}

// Rebuild durably carries out the store's part of a plan. It uses the same options as Inspect.
func Rebuild(disks Options, plan recovery.Plan) error {
	own := ownRegions(plan, disks.StoreID)
	if err := completeSources(disks, own); err != nil {
		return err
	}

	// Create the logs for the new regions.
	var logs raftlog.Batch
	for _, r := range own {
		logs.Create(r.ID, r.start, raft.HardState{Term: r.start.Term, Commit: r.start.Index})
	}
	if err := disks.Log.Write(&logs, engine.Synced); err != nil {
		return err
	}

	// Keep the peers of new and kept regions, and turn all others into tombstones.
	stay := map[uint64]bool{} // by region id
	for _, r := range own {
		stay[r.ID] = true
	}
	for _, id := range plan.Keep {
		stay[id] = true
	}
	peers, err := readPeers(disks)
	if err != nil {
		return err
	}
	for _, p := range peers {
		if stay[p.Region.ID] {
			continue
		}
		if err := disks.Data.Write(tombstoneBatch(p.Record, own), engine.Buffered); err != nil {
			return err
		}
	}

	// Record the new regions. Their keys are already in the engine.
	for _, r := range own {
		if err := disks.Data.Write(recordsBatch(r), engine.Buffered); err != nil {
			return err
		}
	}
	return disks.Data.Write(new(engine.Batch), engine.Synced) // makes the buffered writes durable
}

// ownRegion is a new region or a spare that this store creates.
type ownRegion struct {
	recovery.NewRegion
	version    uint64
	start      raftlog.Position // the start of its empty log
	spareUntil uint64           // see replica.Record
}

// ownRegions returns a store's part of a plan, in key order.
func ownRegions(plan recovery.Plan, storeID uint64) (own []ownRegion) {
	for _, r := range plan.Rebuild {
		own = append(own, ownRegion{NewRegion: r, version: plan.Version, start: replica.InitialPosition})
	}
	for _, s := range plan.Spares {
		own = append(own, ownRegion{
			NewRegion:  s.NewRegion,
			version:    s.Version,
			start:      s.Last,
			spareUntil: s.Until,
		})
	}
	own = slices.DeleteFunc(own, func(r ownRegion) bool { return r.StoreID != storeID })
	slices.SortFunc(own, func(a, b ownRegion) int { return bytes.Compare(a.Range.Start, b.Range.Start) })
	return own
}

// completeSources applies the entire log of each replica that supplies data for a new region.
//
// It does nothing if a new region already has a log, which means that an earlier Rebuild completed
// the sources and was then interrupted. That Rebuild may have written only some of its records, so
// replay must not run on these disks.
func completeSources(disks Options, own []ownRegion) error {
	sources := map[uint64]bool{}
	for _, r := range own {
		_, hasLog, err := disks.Log.State(r.ID)
		if err != nil {
			return err
		}
		if hasLog {
			return nil // an interrupted Rebuild already completed the sources
		}
		sources[r.From] = true
	}
	if len(sources) == 0 {
		return nil
	}
	_, err := applyLogs(disks, sources)
	return err
}

// tombstoneBatch returns a batch that turns a peer into a tombstone and deletes its keys, except
// those taken over by a new region on the store. The store removes the log the next time it runs.
func tombstoneBatch(rec replica.Record, own []ownRegion) *engine.Batch {
	b := new(engine.Batch)
	rec.Tombstone = true
	replica.PutRecord(b, &rec)
	deleteKeys := func(keys region.Range) {
		for _, cf := range engine.ClientCFs {
			b.DeleteRange(cf, keys.Start, keys.End)
		}
	}

	// Walk the new regions in key order and delete the gaps between them. rest is the part of the
	// peer's range that comes after the regions seen so far.
	rest := rec.Region.Range
	for _, r := range own {
		if !r.Range.Overlaps(rest) {
			continue
		}
		if bytes.Compare(rest.Start, r.Range.Start) < 0 {
			deleteKeys(region.Range{Start: rest.Start, End: r.Range.Start})
		}
		rest.Start = r.Range.End
		if len(rest.Start) == 0 || rest.IsEmpty() {
			return b // the new region reaches the end of the peer's range
		}
	}
	deleteKeys(rest)
	return b
}

// recordsBatch returns a batch that writes a new region's records.
func recordsBatch(r ownRegion) *engine.Batch {
	peer := region.Peer{ID: r.ID, StoreID: r.StoreID}
	b := new(engine.Batch)
	replica.PutRecord(b, &replica.Record{
		Peer:       peer,
		ConfState:  raft.ConfState{Voters: []uint64{peer.ID}},
		SpareUntil: r.spareUntil,
		Region: region.Region{
			ID:    r.ID,
			Range: r.Range,
			Epoch: region.Epoch{ConfVer: 1, Version: r.version},
			Peers: []region.Peer{peer},
		},
	})
	replica.PutApplied(b, r.ID, r.start)
	return b
}

// applyLogs applies every peer's committed entries and returns the peers. For the regions in
// sources, it also applies uncommitted entries. It calls replay repeatedly until no peer makes
// progress. One round is not enough: a merge target waits for the region being merged into it, and
// commitIndex may advance in steps.
func applyLogs(disks Options, sources map[uint64]bool) ([]storedPeer, error) {
	var before map[uint64]uint64 // each region's progress after the previous round
	for {
		if err := replay(disks); err != nil {
			return nil, err
		}
		peers, err := readPeers(disks)
		if err != nil {
			return nil, err
		}

		// Raise the sources' commit indexes for the next round.
		var commits raftlog.Batch
		reached := map[uint64]uint64{}
		for _, p := range peers {
			reached[p.Region.ID] = p.progress()
			hard := p.log.Hard
			if sources[p.Region.ID] && p.commitIndex() > max(hard.Commit, p.applied) {
				hard.Commit = p.commitIndex()
				commits.SetHard(p.Region.ID, hard)
			}
		}
		if commits.Len() == 0 && maps.Equal(reached, before) {
			return peers, nil
		}
		if err := disks.Log.Write(&commits, engine.Synced); err != nil {
			return nil, err
		}
		before = reached
	}
}

// storedPeer is the on-disk state of a replica that has data.
type storedPeer struct {
	replica.Record
	log     raftlog.State
	applied uint64

	// These fields describe the entries after the applied index.
	rangeChange uint64       // index of the first split or merge entry, or 0 if there is none
	changeEpoch region.Epoch // the only epoch at which that entry takes effect
	confChange  bool         // whether there is a membership change
}

// progress returns a number that keeps changing as long as replay advances the peer. Usually this
// is the applied index. But a region's sole voter elects itself and applies a new entry in every
// round, so its applied index would grow forever. For such a peer, progress returns the region's
// version instead.
func (p *storedPeer) progress() uint64 {
	if len(p.ConfState.Voters) == 1 {
		return p.Region.Epoch.Version
	}
	return p.applied
}

// commitIndex returns the index up to which a source should apply its log in the next round.
//
// The index stops short of a split or merge that would take effect, because the plan has already
// decided the ranges. No data is lost: a later write with the old version would have no effect, and
// the log contains no writes with the new version. A leader proposes such a write only after the
// change is committed, so this peer would have received a commit index covering the change and
// would already have applied it.
func (p *storedPeer) commitIndex() uint64 {
	switch {
	case p.rangeChange == 0:
		return p.log.Last.Index
	case p.rangeChange == p.applied+1 && p.changeEpoch != p.Region.Epoch:
		return p.rangeChange // the change has no effect, so the writes after it still count
	}
	return p.rangeChange - 1
}

// readPeers returns the peers that have data, ordered by region id.
func readPeers(disks Options) (peers []storedPeer, err error) {
	data, err := disks.Data.Snapshot()
	if err != nil {
		return nil, err
	}
	defer data.Close()
	ids, err := replica.RecordedRegions(data)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		rec, _, err := replica.ReadRecord(data, id)
		if err != nil {
			return nil, fmt.Errorf("region %d: %w", id, err)
		}
		if rec.Tombstone {
			continue
		}
		p := storedPeer{Record: rec}
		if err := p.readLog(disks.Log, data); err != nil {
			return nil, fmt.Errorf("region %d: %w", id, err)
		}
		peers = append(peers, p)
	}
	return peers, nil
}

// readLog reads the peer's applied index and log state, and calls p.note for each unapplied entry.
func (p *storedPeer) readLog(log raftlog.Log, data engine.Snapshot) error {
	applied, _, err := replica.ReadApplied(data, p.Region.ID)
	if err != nil {
		return err
	}
	p.applied = applied.Index
	if p.log, _, err = log.State(p.Region.ID); err != nil {
		return err
	}
	for next := p.applied + 1; next <= p.log.Last.Index; {
		entries, err := log.Entries(p.Region.ID, next, p.log.Last.Index+1, tailBytes)
		if err != nil {
			return err
		}
		for i := range entries {
			if err := p.note(&entries[i]); err != nil {
				return err
			}
		}
		next += uint64(len(entries))
	}
	return nil
}

// note records whether an unapplied entry changes the membership or the range.
func (p *storedPeer) note(e *raft.Entry) error {
	if e.Type == raft.EntryConfChange {
		p.confChange = true
	}
	if e.Type != raft.EntryNormal || len(e.Data) == 0 {
		return nil
	}
	c, err := command.Decode(e.Data)
	if err != nil {
		return err
	}
	var epoch region.Epoch
	switch c := c.(type) {
	case command.Split:
		epoch = c.Epoch
	case command.PrepareMerge:
		epoch = c.Epoch
	case command.CommitMerge:
		epoch = c.Epoch
	default:
		return nil // the command doesn't change the range
	}
	if p.rangeChange == 0 {
		p.rangeChange = e.Index
		p.changeEpoch = epoch
	}
	return nil
}

// The store's part in a region merge. See kv/raftstore/replica/merge.go for the protocol and what
// can go wrong.
//
//	MergeRegion ──► source: PrepareMerge applied, on every store
//	                   │
//	                   │ advanceMerge, on every store, after each turn of the source's peer
//	                   ├──► the target's peer here leads: it proposes CommitMerge
//	                   └──► the target has a newer epoch, and has not taken over this source:
//	                        the source's leader proposes RollbackMerge
//
//	target: CommitMerge applied ──► removeMerged: the source's peer is destroyed
//	                                  └─► sync of the data ──► gcLogs: its log is removed
//
// The source and target leaders may be on different stores. The source's peer on the target
// leader's store ensures that the merge is committed.
//
// Until the merge is durable in the data engine, a crash may bring back the source and its log. The
// target then reapplies CommitMerge, so that entry must still be in its log. The target therefore
// accepts no snapshot until the merge is durable (checkDurable), and compacts its log only below
// what is durable.
//
// A store that was offline during the merge may receive a snapshot of the target instead of
// CommitMerge. The source's peer is destroyed in the turn that accepts the snapshot. A crash may
// undo the destruction, but not the accepted snapshot, whose region lists the source
// (Region.Merged). So the peer is destroyed again after the restart, before the snapshot is
// installed.

package store

import (
	"fmt"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
)

// merge proposes merging a region into its left neighbour, using the neighbour's state as applied
// on this store.
func (s *Store) merge(p *peer, e *MergeRegion) error {
	if err := p.CheckLeader(&e.RequestContext); err != nil {
		return err
	}
	target := s.peer(e.Target)
	if target == nil || !target.Initialized() {
		return fmt.Errorf("%w: this store has no peer for region %d", ErrBadMerge, e.Target)
	}
	into := target.Region()
	return p.Merge(e.ID, &into)
}

// advanceMerges takes the next step in every merge whose peer had work in this turn. Ticks give
// these peers work.
func (s *Store) advanceMerges() {
	for _, p := range s.turn.processed {
		s.resumeMerge(p)
		if p.Merging() == nil {
			continue
		}
		if err := s.advanceMergeIfSafe(p); err != nil {
			s.fail(err)
		}
	}
}

// advanceMergeIfSafe calls advanceMerge, unless doing so could roll back a committed merge.
//
// A target lists its merge sources in Merged. advanceMerge rolls back a merge if the target has
// changed and doesn't list the source. But the list keeps only the most recent sources, so after
// many more merges a missing source proves nothing (MayBeForgottenBy).
//
// In that case, the source's peers reveal whether the merge was committed. If it was, some store
// has destroyed its source peer, which no longer responds. So the source proceeds only if all its
// peers respond.
func (s *Store) advanceMergeIfSafe(p *peer) error {
	target, err := s.lastRegion(p.Merging().Target)
	if err != nil {
		return err
	}
	if p.Merging().MayBeForgottenBy(&target) && !p.AllRespond() {
		return nil
	}
	return s.advanceMerge(p)
}

// advanceMerge runs after each turn of p, this store's peer of a frozen source. It requests a
// commit of the merge if the target's local peer can still commit it. It requests a rollback if
// this store can prove that the merge has not happened and never will. p gives up leadership only
// if this store doesn't know the outcome of the merge and has no peer that could learn it.
//
// The target's peer may be lagging, hibernating or gone. A proposal proceeds without waiting for a
// tick ([Store.wake], [Store.enqueueReady]). Errors come from [Store.lastRegion].
//
// See [replica.Replica.CommitMerge], [replica.Replica.RollbackMerge] and
// [replica.Replica.PassLeadership]. They do nothing on a follower and may be called repeatedly.
func (s *Store) advanceMerge(p *peer) error {
	m := p.Merging()
	target := s.peer(m.Target)
	if target != nil && target.Region().Epoch == m.TargetEpoch {
		s.wake(target)
		target.CommitMerge(p.Replica)
		s.enqueueReady(target)
		return nil
	}
	current, err := s.lastRegion(m.Target)
	if err != nil {
		return err
	}
	outdated := m.TargetEpoch.OlderThan(current.Epoch)
	switch {
	case outdated && !slices.Contains(current.Merged, p.RegionID()):
		p.RollbackMerge()
	case target == nil && !outdated:
		p.PassLeadership() // the target has left this store, and only other stores know what happened to it
	}
	return nil
}

// resumeMerge continues a merge in which p, the target's peer, is waiting for the source's peer to
// apply its log. It queues the source for a turn, followed by p. If the source has nothing to do
// yet, a later tick retries.
//
// If this store no longer has the source's peer, or that peer can't apply its log, p can never
// apply the merge, so it requests a snapshot.
func (s *Store) resumeMerge(p *peer) {
	id := p.AwaitedSource()
	if id == 0 {
		p.RequestSnapshot(false) // p isn't waiting for a source, so it needs no snapshot
		return
	}
	source := s.slot(id)
	if source.peer == nil || source.peer.Stuck() {
		p.RequestSnapshot(!source.pending()) // a pending source will run soon, so p can wait for it
		return
	}
	if source.peer.HasReady() {
		s.enqueue(source.peer)
		s.enqueue(p)
	}
}

// lastRegion returns a region as this store last knew it, from either its running peer or the
// peer's tombstone. It returns the zero Region if the region never had a peer on this store.
func (s *Store) lastRegion(id uint64) (region.Region, error) {
	if p := s.peer(id); p != nil {
		return p.Region(), nil
	}
	data, err := s.cfg.Data.Snapshot()
	if err != nil {
		return region.Region{}, err
	}
	defer data.Close()
	rec, _, err := replica.ReadRecord(data, id)
	return rec.Region, err
}

// removeMerged runs after a Ready from p and destroys the peers that p has replaced: those whose
// regions were merged into p's region and, if p has accepted a snapshot, its spare copies (see
// replacedBySnapshot).
func (s *Store) removeMerged(p *peer, w *replica.Work) {
	version := p.Region().Epoch.Version
	if version == p.mergedSeen {
		return // a merge increases the Version, so there has been none since the last check
	}
	p.mergedSeen = version
	replaced := p.Region().Merged
	if p.HasSnapshot() {
		replaced = s.replacedBySnapshot(p.Region())
	}
	for _, id := range replaced {
		sl := s.slot(id)
		switch {
		case sl.peer == nil: // this store has no peer to destroy
		case sl.peer.Ended(): // p has taken over its data and written its tombstone
			s.rangeChanged(sl.peer.Region().Range)
			s.rangeChanged(p.Region().Range)
			sl.removed = sl.peer.Peer().ID
			s.setState(sl, destroyed)
		case sl.peer.Overlaps(p.Region().Range): // p has accepted a snapshot and needs the keys now to install it
			s.destroyPeer(sl.peer, w)
		case !sl.peer.Removed(): // its keys aren't needed now, so it is destroyed like any removed peer
			s.removeStale(sl.peer)
		}
	}
}

// replacedBySnapshot returns the regions whose local peers are destroyed when a snapshot of r is
// accepted: r's merge sources and the spare copies of its keys. They keep their data until then. A
// spare copy is a peer that a recovery leaves in place until its keys have enough replicas again.
func (s *Store) replacedBySnapshot(r region.Region) []uint64 {
	ids := slices.Clip(r.Merged)
	for _, p := range s.index.overlapping(r.Range) {
		if p.IsSpareOf(&r) {
			ids = append(ids, p.RegionID())
		}
	}
	return ids
}

// checkMerged returns a RefusedError if a snapshot can't replace the regions that were merged into
// its region, because one of their peers has itself received a snapshot or is installing one.
func (s *Store) checkMerged(header *snapshot.Header) error {
	for _, id := range header.Region.Merged {
		if source := s.peer(id); source != nil && source.HasSnapshot() {
			return refusal(replica.Installing, fmt.Errorf("region %d, which was merged into it", id))
		}
	}
	return nil
}

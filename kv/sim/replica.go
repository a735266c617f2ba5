// What the simulator knows about a region on a store: the state on its disks and the last view.
// Checks of logs and data.

package sim

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// replicaState is a region on a store, whether or not the store has a peer of it.
type replicaState struct {
	p  *process
	id uint64 // the id of the region

	peer    uint64     // the peer that made the last promise, or was found at the start
	durable durable    // survives every crash
	written []logState // the log is in one of these states after a crash; nil: unknown, because a write has failed

	removed     []removedPeer // the peers whose logs were removed, ascending
	everApplied uint64        // the highest applied index that the data store has had, even if a crash has undone it

	// The fields below are reset when the process starts.

	exists      bool   // the data store has an applied position
	member      bool   // the peer was not removed, as far as it knows
	tombstone   uint64 // the last destroyed peer
	state       regionState
	applied     uint64
	checksum    uint64       // the checksum of the pairs in dataRange
	installing  bool         // the data is incomplete
	dataRange   region.Range // the range of state, or of the snapshot that is being installed
	truncated   uint64
	compactable uint64 // the log may be compacted up to here, according to the applied entries
	view        replica.View
	leased      replica.View // the last view with a lease: a slow reader may still rely on it
}

// durable is what a store has made durable, so other stores may rely on it.
type durable struct {
	hard    raft.HardState
	last    raftlog.Position
	applied uint64
}

// logState is the state of a region's log.
type logState struct {
	exists, installing bool
	hard               raft.HardState
	truncated, last    raftlog.Position
}

// replica returns the state of a region on this store.
func (p *process) replica(regionID uint64) *replicaState {
	i, ok := slices.BinarySearchFunc(p.replicas, regionID, func(r *replicaState, id uint64) int {
		return cmp.Compare(r.id, id)
	})
	if !ok {
		r := &replicaState{p: p, id: regionID, written: []logState{{}}}
		if p.logFailed {
			r.written = nil
		}
		p.replicas = slices.Insert(p.replicas, i, r)
	}
	return p.replicas[i]
}

// restart resets all fields that don't describe the disks. It also resets the tombstone, which a
// crash may have lost; read loads it again.
func (r *replicaState) restart(p *process) {
	*r = replicaState{p: p, id: r.id, peer: r.peer, durable: r.durable, written: r.written, removed: r.removed,
		everApplied: r.everApplied}
}

func (r *replicaState) model() *regionModel { return r.p.c.model.regions[r.id] }

// published returns the view that readers find; nil if there is none.
func (r *replicaState) published() *replica.View {
	if r.view.Peer.ID == 0 || r.view.Removed {
		return nil
	}
	return &r.view
}

// hasData reports whether the store has data of the region, or is installing a snapshot of it.
func (r *replicaState) hasData() bool { return r.exists || r.installing }

// fail ends the run with a broken invariant of this region on this store.
func (r *replicaState) fail(invariant, format string, args ...any) {
	r.p.c.fail(invariant, "store %d, region %d: %s", r.p.id, r.id, fmt.Sprintf(format, args...))
}

func (r *replicaState) logState() logState {
	state, exists, err := r.p.Log.State(r.id)
	if err != nil {
		r.fail("disk", "state of the log: %v", err)
	}
	return logState{exists, state.Install != nil, state.Hard, state.Truncated, state.Last}
}

// read reads the applied position and the record of the region.
func (r *replicaState) read(s engine.Snapshot) {
	applied, exists, err := replica.ReadApplied(s, r.id)
	rec, known, err2 := replica.ReadRecord(s, r.id)
	if err = errors.Join(err, err2); err != nil && !r.p.corrupted {
		r.fail("disk", "records: %v", err)
	}
	if rec.Tombstone {
		r.tombstone = rec.Peer.ID
	} else if known {
		r.checkNotRemoved(rec.Peer.ID, "has a live record")
		r.peer = rec.Peer.ID
	}
	r.exists = exists
	r.member = exists && known && !rec.Tombstone
	r.applied = applied.Index
	r.everApplied = max(r.everApplied, r.applied)
	r.state = regionState{region: rec.Region, conf: rec.ConfState, merging: rec.Merging}
	r.dataRange = rec.Region.Range
}

// findNewLogs adds the regions whose first write to the log has failed, but reached the disk.
func (p *process) findNewLogs() {
	regions, err := p.Log.Regions()
	if err != nil && !p.corrupted {
		p.c.fail("disk", "store %d: regions of the log: %v", p.id, err)
	}
	for _, id := range regions {
		if !slices.ContainsFunc(p.replicas, func(r *replicaState) bool { return r.id == id }) {
			p.replica(id).written = nil
		}
	}
}

// checkStart compares what a starting store finds with what it had made durable.
func (r *replicaState) checkStart() {
	found := r.logState()
	switch known := slices.Contains(r.written, found); {
	case r.written != nil && !known && !r.p.corrupted:
		r.fail("durable", "the log is %+v after a restart; the last written one was %+v",
			found, r.written[len(r.written)-1])
	case known && !found.exists:
		r.logRemoved()
	case r.written == nil && !found.exists && r.tombstone != 0 && r.tombstone >= r.peer:
		r.logRemoved() // the write that removed its log has failed, but reached the disk
	}
	r.written = []logState{found}
	r.truncated = found.truncated.Index
	was := r.durable
	forgot := found.hard.Term == was.hard.Term && was.hard.Vote != raft.None && found.hard.Vote != was.hard.Vote
	if found.hard.Term < was.hard.Term || forgot || found.hard.Commit < was.hard.Commit {
		r.fail("durable", "the hard state is %+v after a restart, durable was %+v", found.hard, was.hard)
	}
	if found.last.Term == was.last.Term && found.last.Index < was.last.Index {
		r.fail("durable", "the log ends at %v after a restart, durable was %v", found.last, was.last)
	}
	if r.applied < was.applied {
		r.fail("durable", "the data is at %d after a restart, durable was %d", r.applied, was.applied)
	}
	r.durable = durable{hard: found.hard, last: found.last, applied: r.applied}
}

// checkLog checks the log after a write. It must contain every entry that the data store may lose.
func (r *replicaState) checkLog(how engine.Durability) {
	found := r.logState()
	if r.written != nil && how == engine.Buffered {
		r.written = append(r.written, found)
	}
	if how == engine.Synced {
		r.written = append(r.written[:0], found)
	}
	if !found.exists {
		r.logRemoved()
		return
	}
	// A leader's entry or a snapshot may replace entries, but nothing else removes them.
	if was := r.durable.last; found.last == found.truncated && found.last.Index < was.Index && 0 < found.last.Index &&
		found.truncated.Index <= r.truncated && !found.installing && !r.p.corrupted {
		r.fail("durable",
			"a write empties the log, which had durable entries up to %d/%d: the leader may have counted on them",
			was.Index, was.Term)
	}
	if found.truncated.Index > max(r.durable.applied, replica.InitialPosition.Index) && !found.installing && r.member {
		r.fail("log-kept", "the log is compacted up to %d, but the data is only durable up to %d",
			found.truncated.Index,
			r.durable.applied)
	}
	if found.truncated.Index > r.truncated {
		if r.truncated > 0 && !found.installing {
			r.p.c.cover("log compacted")
		}
		r.truncated = found.truncated.Index
	}
	if how == engine.Synced {
		r.durable.hard, r.durable.last = found.hard, found.last
	}
}

// loadData reads all data of the store: after a start, after an installation and at the end of a
// run.
func (p *process) loadData() {
	s, err := p.Data.Uncounted()
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer s.Close()
	recorded, err := replica.RecordedRegions(s)
	if err != nil && !p.corrupted {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	for _, id := range recorded {
		p.replica(id)
	}
	p.pairs = nil
	for _, cf := range userCFs {
		it, err := s.Iterator(cf, engine.IterOptions{})
		if err != nil {
			p.c.fail("disk", "store %d: %v", p.id, err)
		}
		for ok := it.First(); ok; ok = it.Next() {
			p.pairs.apply(&engine.Op{Kind: engine.OpPut, CF: cf, Key: it.Key(), Value: it.Value()})
		}
		if err := it.Close(); err != nil && !p.corrupted {
			p.c.fail("disk", "store %d: %v", p.id, err)
		}
	}
	for _, r := range p.replicas {
		r.read(s)
		r.installing = false
	}
	for _, r := range p.replicas {
		r.resumeInstall()
	}
	p.checkData(p.replicas)
}

// resumeInstall finds out whether the store will install a snapshot again. It won't if the snapshot
// was for a peer that is destroyed. If it has no record of the region, but another region has its
// keys, that one is the source of a merge, and must be destroyed again first.
func (r *replicaState) resumeInstall() {
	if !r.accepted() {
		return
	}
	log, _, _ := r.p.Log.State(r.id)
	header, err := snapshot.DecodeHeader(log.Install.Header)
	if err != nil {
		r.fail("disk", "snapshot in the log: %v", err)
	}
	if header.To.ID <= r.tombstone {
		return
	}
	if !r.exists {
		r.dataRange = header.Region.Range
	}
	if r.exists || r.p.overlapping(r, r.dataRange) == nil {
		r.installing, r.peer = true, header.To.ID
	}
}

// accepted reports whether the store has accepted a snapshot that is not installed yet.
func (r *replicaState) accepted() bool {
	log := r.logState()
	return log.installing && r.applied < log.truncated.Index
}

// overlapping returns another region with keys of a range on this store, or nil.
func (p *process) overlapping(r *replicaState, keys region.Range) *replicaState {
	for _, o := range p.replicas {
		if o != r && o.hasData() && o.dataRange.Overlaps(keys) {
			return o
		}
	}
	return nil
}

// checkWrite checks what a store has written to its data: for each region the entries up to the
// applied position, in order, and nothing else.
func (p *process) checkWrite(b *engine.Batch) {
	var changed []*replicaState
	for op := range b.Ops() {
		if op.RaisesSafePoint() {
			continue
		}
		if op.CF != engine.Meta {
			p.pairs.apply(&op)
			continue
		}
		// Records of a region have keys that end with its id (kv/raftstore/replica/record.go).
		r := p.replica(binary.BigEndian.Uint64(op.Key[len(op.Key)-8:]))
		if !slices.Contains(changed, r) {
			changed = append(changed, r)
		}
	}
	s, err := p.Data.Uncounted()
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	defer s.Close()
	released := len(p.released)
	for _, r := range changed {
		r.checkApplied(s)
	}
	for _, k := range p.released[released:] {
		k.by.checkViewWithdrawn()
	}
	p.checkData(changed)
}

// checkApplied checks the entries that a write has applied.
func (r *replicaState) checkApplied(s engine.Snapshot) {
	before := r.applied
	existed := r.exists
	keys := r.dataRange
	r.read(s)
	if existed && !(r.exists && r.dataRange.Intersect(keys).Equal(keys)) {
		r.p.released = append(r.p.released, released{r, keys, r.p.c.counts.DataWrites})
	}
	switch {
	case !r.exists:
		if existed && r.model().state().merging == nil {
			r.p.c.cover("peer destroyed")
		}
		r.compactable, r.durable.applied = 0, 0
		return
	case !existed:
		before = replica.InitialPosition.Index // a split has created the region
		r.p.c.cover("region created")
		r.p.c.logf(r.p, "creates region %d by a split", r.id)
	}
	if r.applied < before {
		r.fail("apply-order", "applied %d after %d", r.applied, before)
	}
	for next := before + 1; next <= r.applied; {
		entries, err := r.p.Log.Entries(r.id, next, r.applied+1, math.MaxUint64)
		if err != nil {
			if r.p.corrupted {
				return
			}
			r.fail("log-kept", "applied the entries %d to %d, which are not in the log: %v", next, r.applied, err)
		}
		for i := range entries {
			r.model().apply(r, &entries[i], &r.state)
			r.compactable = max(r.compactable, r.model().at(entries[i].Index).compactTo)
		}
		next += uint64(len(entries))
	}
	r.p.c.hashEvent(r.p, "applied", r.id, r.applied)
}

// checkData compares the regions that have changed with the model. All pairs of the store must be
// in the range of one region, and no other region may have changed.
func (p *process) checkData(changed []*replicaState) {
	if p.corrupted {
		return
	}
	for _, r := range changed {
		r.checksum = 0
		if r.hasData() {
			r.checksum = p.pairs.in(r.dataRange).checksum()
			r.compare()
		}
	}
	sum := uint64(0)
	for _, r := range p.replicas {
		sum += r.checksum
	}
	switch {
	case sum == p.pairs.checksum():
	case len(changed) < len(p.replicas):
		p.checkData(p.replicas)
	default:
		p.findPairWithoutRegion()
	}
}

// compare compares the store's data and region state with the model.
func (r *replicaState) compare() {
	if o := r.p.overlapping(r, r.dataRange); o != nil {
		r.fail("coverage", "has the keys %v, but region %d on the same store has %v", r.dataRange, o.id, o.dataRange)
	}
	if r.accepted() {
		return
	}
	if r.model() == nil || r.model().at(r.applied) == nil {
		r.fail("apply-order", "applied %d, which no store has applied before", r.applied)
	}
	switch want := r.model().at(r.applied); {
	case !slices.Contains(want.state.region.Peers, region.Peer{ID: r.peer, StoreID: r.p.id}):
		// a removed peer takes part in no merge
	case !want.state.region.Range.Equal(r.dataRange):
		r.fail("coverage", "has the keys %v at %d, want %v", r.dataRange, r.applied, want.state.region.Range)
	case want.checksum != r.checksum:
		r.fail("replicas-equal", "the data at %d differs from the model", r.applied)
	case !want.state.equal(&r.state):
		r.fail("replicas-equal", "the region at %d is %+v, want %+v", r.applied, r.state, *want.state)
	default:
		r.checkSafePoint(want.safePoint)
	}
}

// findPairWithoutRegion fails with a pair that is in no region of this store.
func (p *process) findPairWithoutRegion() {
	for i := range p.pairs {
		key := p.pairs[i].key
		has := func(r *replicaState) bool { return r.hasData() && r.dataRange.Contains(key) }
		had := func(r *replicaState) bool { return r.tombstone != 0 && r.state.region.Range.Contains(key) }
		switch {
		case slices.ContainsFunc(p.replicas, has):
		case slices.ContainsFunc(p.replicas, had):
			p.c.fail("data-removed", "store %d still has the key %q of a destroyed peer", p.id, key)
		default:
			p.c.fail("range", "store %d has the key %q, but no peer of its region", p.id, key)
		}
	}
}

// logLength returns the number of entries in the log.
func (r *replicaState) logLength() uint64 {
	state, _, _ := r.p.Log.State(r.id)
	return state.Last.Index - state.Truncated.Index
}

// checkDurableQuorum checks, before an entry is applied for the first time, that a majority has it
// durably. The leader may not have applied the last change of the members yet.
func (r *replicaState) checkDurableQuorum(e *raft.Entry, state *regionState) {
	hasEntry := func(q *replicaState, removed *durable) bool {
		if removed != nil {
			return removed.last.Index >= e.Index && removed.last.Term >= e.Term
		}
		if q.durable.last.Index < e.Index {
			return false
		}
		if !q.p.Running() {
			return q.durable.last.Term >= e.Term
		}
		term, err := q.p.Log.Term(q.id, e.Index)
		return errors.Is(err, raft.ErrCompacted) || err != nil && q.p.corrupted || err == nil && term == e.Term
	}
	if !r.hasQuorum(state, hasEntry) {
		r.fail("durable-quorum", "applied entry %d of term %d, which no majority of %v has",
			e.Index, e.Term, state.region.Peers)
	}
}

// checkVotes checks that a majority has voted for a new leader, or has gone on to a later term
// since.
func (r *replicaState) checkVotes(term uint64) {
	entry := r.model().at(max(r.applied, r.truncated))
	if entry == nil || r.model().isMerged() {
		return
	}
	hasVoted := func(q *replicaState, removed *durable) bool {
		hard := cmp.Or(removed, &q.durable).hard
		return hard.Term > term || hard.Term == term && hard.Vote == r.view.Peer.ID
	}
	if !r.hasQuorum(entry.state, hasVoted) {
		r.fail("election-quorum", "peer %d leads term %d without the votes of a majority of %v", r.view.Peer.ID, term,
			entry.state.region.Peers)
	}
}

// hasQuorum reports whether a majority satisfies a condition, in the given configuration or in the
// one before the last change. Only the peers that the configuration names count, and no later or
// earlier peer on the same store.
//
// If a peer's log was removed, the condition gets what the peer had made durable until then: a slow
// leader may act on its votes and acknowledgements much later. That is safe only because such a
// peer never takes part in another quorum (checkNotRemoved).
func (r *replicaState) hasQuorum(state *regionState, condition func(q *replicaState, removed *durable) bool) bool {
	named := func(peer region.Peer) bool {
		q := r.p.c.process(peer.StoreID).replica(r.id)
		if i := slices.IndexFunc(q.removed, func(p removedPeer) bool { return p.id == peer.ID }); i >= 0 {
			return condition(q, &q.removed[i].durable)
		}
		return q.peer == peer.ID && condition(q, nil)
	}
	return state.quorum(named) || state.previous != nil && state.previous.quorum(named)
}

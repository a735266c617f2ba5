// Checks on the data, which must match the model after every write.

package sim

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
)

// dataSnapshot returns a snapshot of the store's data. The caller must close it.
func (p *process) dataSnapshot() engine.Snapshot {
	s, err := p.Data.Uncounted()
	if err != nil {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	return s
}

// loadData reads all of the store's data. It runs at startup, after an installation and at the end
// of a run.
func (p *process) loadData() {
	s := p.dataSnapshot()
	defer s.Close()
	recorded, recordsErr := replica.RecordedRegions(s)
	pairs, pairsErr := regionmodel.ReadPairs(s, engine.ClientCFs...)
	if err := errors.Join(recordsErr, pairsErr); err != nil && !p.corrupted {
		p.c.fail("disk", "store %d: %v", p.id, err)
	}
	p.pairs = pairs
	for _, id := range recorded {
		p.replica(id) // adds the region if it is new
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

// resumeInstall handles a snapshot that the store accepted but didn't install, for example before a
// crash. It sets r.installing if the store will now install the snapshot. There are two exceptions:
//   - The snapshot was for a destroyed peer. The store never installs it.
//   - The store has no record of the region, and another region holds the snapshot's keys. That
//     other region is a merge source whose destruction was undone by a crash. The store must first
//     destroy it again.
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
		r.installing = true
		r.peer = header.To.ID
	}
}

// checkWrite checks what a store has written to its data: each region's entries up to the applied
// position, in order, and nothing else.
func (p *process) checkWrite(b *engine.Batch) {
	var changed []*replicaState
	for op := range b.Ops() {
		if op.RaisesSafePoint() {
			continue
		}
		if op.CF != engine.Meta {
			p.pairs.Apply(&op)
			continue
		}
		// A region's record keys end with its id (kv/raftstore/replica/record.go).
		regionID := binary.BigEndian.Uint64(op.Key[len(op.Key)-8:])
		r := p.replica(regionID)
		if !slices.Contains(changed, r) {
			changed = append(changed, r)
		}
	}

	// checkRecordsWritten appends to p.released if the write took keys away from a region.
	s := p.dataSnapshot()
	defer s.Close()
	releasedBefore := len(p.released)
	for _, r := range changed {
		r.checkRecordsWritten(s)
	}
	for _, k := range p.released[releasedBefore:] {
		k.by.checkViewWithdrawn()
	}
	p.checkData(changed)
}

// checkRecordsWritten reads the region's records after a write has changed them.
func (r *replicaState) checkRecordsWritten(s engine.Snapshot) {
	c := r.p.c
	appliedBefore := r.applied
	existed := r.exists
	keysBefore := r.dataRange
	r.read(s)
	keepsAllKeys := r.exists && r.dataRange.Intersect(keysBefore).Equal(keysBefore)
	if existed && !keepsAllKeys {
		r.p.released = append(r.p.released, released{by: r, keys: keysBefore, write: c.counts.DataWrites})
	}
	switch {
	case !r.exists: // the peer was destroyed, or its region was merged into another
		if existed && r.history().Last().Merging == nil {
			c.cover("peer destroyed")
		}
		r.compactable = 0
		r.durable.applied = 0
	case !existed:
		c.cover("region created")
		c.logf(r.p, "creates region %d in a split", r.id)
		r.checkAppliedAfter(replica.InitialPosition.Index)
	default:
		r.checkAppliedAfter(appliedBefore)
	}
}

// checkAppliedAfter passes the entries from index+1 to r.applied to the model, which checks them.
func (r *replicaState) checkAppliedAfter(index uint64) {
	if r.applied < index {
		r.fail("apply-order", "applied %d after %d", r.applied, index)
	}
	for next := index + 1; next <= r.applied; {
		entries, err := r.p.Log.Entries(r.id, next, r.applied+1, math.MaxUint64)
		if err != nil && r.p.corrupted {
			return
		}
		if err != nil {
			r.fail("log-kept", "applied entries %d to %d, which are not in the log: %v", next, r.applied, err)
		}
		for i := range entries {
			r.applyToModel(&entries[i])
		}
		next += uint64(len(entries))
	}
	r.p.c.hashEvent(r.p, "applied", r.id, r.applied)
}

// checkData compares the regions in changed with the model. It also checks that no other region has
// changed and that every pair on the store is in some region's range. It does so by checking that
// the regions' checksums add up to the store's.
func (p *process) checkData(changed []*replicaState) {
	if p.corrupted {
		return
	}
	for _, r := range changed {
		r.checksum = 0
		if r.hasData() {
			r.checksum = p.pairs.In(r.dataRange).Checksum()
			r.compareWithModel()
		}
	}
	var sum uint64
	for _, r := range p.replicas {
		sum += r.checksum
	}
	if sum == p.pairs.Checksum() {
		return
	}
	// Compare all regions with the model to find the one that changed unexpectedly.
	if len(changed) < len(p.replicas) {
		p.checkData(p.replicas)
		return
	}
	p.findPairWithoutRegion()
}

// compareWithModel compares the region's record and pairs with the model.
func (r *replicaState) compareWithModel() {
	if o := r.p.overlapping(r, r.dataRange); o != nil {
		r.fail("coverage", "has keys %v, but region %d on the same store has %v", r.dataRange, o.id, o.dataRange)
	}
	if r.accepted() {
		return // a snapshot is about to replace the data
	}
	want := r.history().At(r.applied)
	if want == nil {
		r.fail("apply-order", "applied %d, which no store has applied before", r.applied)
	}
	if !slices.Contains(want.Peers, region.Peer{ID: r.peer, StoreID: r.p.id}) {
		return // a removed peer doesn't take part in merges, so it may differ from the model
	}
	r.require(r.history().CheckRecord(r.applied, &r.record))
	// With arrivals, each write is small and there are many pairs, so this check would be
	// quadratic. Such a measurement only samples it, and can miss a pair that is soon overwritten.
	if c := r.p.c; c.meter == nil || c.meter.Rate == 0 || c.counts.DataWrites%16 == 0 {
		r.require(want.CheckPairs(r.p.pairs))
	}
	r.checkSafePoint(want)
}

// findPairWithoutRegion fails the run, reporting a pair outside all regions on this store.
func (p *process) findPairWithoutRegion() {
	for _, pair := range p.pairs {
		has := func(r *replicaState) bool { return r.hasData() && r.dataRange.Contains(pair.Key) }
		had := func(r *replicaState) bool { return r.tombstone != 0 && r.record.Region.Range.Contains(pair.Key) }
		if slices.ContainsFunc(p.replicas, has) {
			continue
		}
		if slices.ContainsFunc(p.replicas, had) {
			p.c.fail("data-removed", "store %d still has key %q from a destroyed peer", p.id, pair.Key)
		}
		p.c.fail("range", "store %d has key %q, but no peer for its region", p.id, pair.Key)
	}
}

// written describes a store's data at one moment: how far each peer has applied. A sync that starts
// at that moment makes this state durable.
type written struct {
	peers []appliedBy
	write int // sequence number of the last write
}

// appliedBy is a peer's applied index.
type appliedBy struct {
	r           *replicaState
	peer, index uint64
}

// written returns the current state of the store's data.
func (p *process) written() written {
	w := written{write: p.c.counts.DataWrites}
	for _, r := range p.replicas {
		if r.exists {
			w.peers = append(w.peers, appliedBy{r: r, peer: r.peer, index: r.applied})
		}
	}
	return w
}

// synced records that an earlier state of the data is durable.
func (p *process) synced(w written) {
	for _, a := range w.peers {
		if r := a.r; r.exists && r.peer == a.peer {
			r.durable.applied = max(r.durable.applied, a.index)
		}
	}
	p.released = slices.DeleteFunc(p.released, func(k released) bool { return k.write <= w.write })
}

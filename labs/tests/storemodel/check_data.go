// Data engine checks. The model executes each entry when the first store applies it. Every store
// must then have the same records and pairs as the model at that store's applied position.
//
// A string such as "3bb.9" lists the rules that a failed check cites; see report.go.

package storemodel

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// checkDataWrite checks the data after a WriteData effect. If the write created a record for a new
// peer without a snapshot, the cause must be a split.
func (n *node) checkDataWrite() {
	before := n.records
	n.checkData()
	for _, h := range n.model.All {
		r, exists := n.records[h.ID]
		isNewPeer := exists && !r.Tombstone && r.Peer != before[h.ID].Peer
		if !isNewPeer || n.installing(h.ID) != nil {
			continue
		}
		parentPeer := n.records[h.Parent.ID].Peer // this store's peer in the region that was split
		n.check(slices.Contains(h.Parent.Peers, parentPeer), "3bb.9",
			"peer %v was removed before the split, so it doesn't create region %d", parentPeer, h.ID)
		n.check(n.durableLogs[h.ID].Last.Index > 0, "3bb.10",
			"region %d has a durable log before it has a record", h.ID)
	}
}

// checkData compares the data engine with the model. Each region must be as it was after the entry
// at its applied position, and there must be no other keys. The exception is the range of a
// snapshot that the store has yet to install, where keys may have any value.
func (n *node) checkData() {
	snap, err := n.Data.Uncounted()
	n.Must("taking a snapshot of the data", err)
	defer snap.Close()
	before := n.records
	ids := n.readRecords(snap)
	installs := n.acceptedSnapshots()

	// Bring the model up to date.
	for _, id := range ids {
		h := n.model.Region(id)
		n.check(h != nil, "3bb.4", "it has no record of region %d, which no split has created", id)
		n.learn(h, n.records[id].applied)
	}

	// Check each record and collect the expected pairs.
	var states []*regionmodel.State // the model's state for each region on the store
	var undefined []region.Range    // the ranges whose keys may have any value
	for _, header := range installs {
		undefined = append(undefined, header.Region.Range)
	}
	for _, id := range ids {
		r := n.records[id]
		if r.Tombstone {
			n.checkTombstone(id)
			continue
		}
		s := n.checkRecord(id, before[id])
		if s == nil {
			undefined = append(undefined, r.Region.Range)
			continue
		}
		n.checkNotOverwritten(s, installs)
		states = append(states, s)
	}
	n.findOwners(states, undefined)
	n.checkPairs(snap, states, undefined)
}

// readRecords reads all region records and returns their ids.
func (n *node) readRecords(snap engine.Snapshot) []uint64 {
	ids, err := replica.RecordedRegions(snap)
	n.Must("listing the records", err)
	n.records = make(map[uint64]record, len(ids))
	for _, id := range ids {
		r, _, err := replica.ReadRecord(snap, id)
		n.Must("reading a record", err)
		applied, _, err := replica.ReadApplied(snap, id)
		n.Must("reading an applied position", err)
		n.records[id] = record{Record: r, applied: applied.Index}
	}
	return ids
}

// installing returns the header of the snapshot that the store has accepted for a region but not
// yet installed, or nil if there is none.
func (n *node) installing(id uint64) *snapshot.Header {
	log := n.logs[id]
	r := n.records[id]
	if log.Install == nil || r.applied >= log.Truncated.Index {
		return nil
	}
	header, err := snapshot.DecodeHeader(log.Install.Header)
	n.Must("decoding the recorded snapshot", err)
	if r.Tombstone && r.Peer.ID >= header.To.ID {
		return nil // the snapshot was for a peer that has since been destroyed
	}
	return &header
}

// acceptedSnapshots returns the snapshots that the store has yet to install. They must not overlap.
func (n *node) acceptedSnapshots() (headers []*snapshot.Header) {
	for _, h := range n.model.All {
		header := n.installing(h.ID)
		if header == nil {
			continue
		}
		for _, other := range headers {
			n.checkInvariant("install-alone", !other.Region.Range.Overlaps(header.Region.Range), "",
				"it doesn't accept a snapshot of region %d that overlaps another installation", h.ID)
		}
		headers = append(headers, header)
	}
	return headers
}

// checkNotOverwritten checks that no accepted snapshot overlaps the region in state s, unless that
// region was merged into the snapshot's region.
func (n *node) checkNotOverwritten(s *regionmodel.State, installs []*snapshot.Header) {
	for _, header := range installs {
		if header.Region.Range.Overlaps(s.Range) && !slices.Contains(header.Region.Merged, s.ID) {
			n.failInvariant("install-alone", "3ba.5",
				"it doesn't accept a snapshot of region %d while region %d holds some of its keys",
				header.RegionID, s.ID)
		}
	}
}

// checkTombstone checks that a tombstone's peer has left its region and that no applied position
// remains.
func (n *node) checkTombstone(id uint64) {
	r := n.records[id]
	n.check(!n.model.Region(id).HasMember(r.Peer), "3ba.12",
		"peer %v is a member of region %d, so it gets no tombstone", r.Peer, id)
	n.checkInvariant("data-removed", r.applied == 0, "3ba.9 3bc.7 5d.4",
		"the destroyed peer of region %d leaves no applied position", id)
}

func (n *node) checkNotDestroyed(id uint64, p region.Peer) {
	if p.ID <= n.gone[id] {
		n.failInvariant("data-removed", "3ba.6", "the destroyed peer %v never comes back", p)
	}
}

// checkRecord compares a live peer's record with its previous record and with the model. It returns
// the state that the peer's pairs must match, or nil if they may be anything.
func (n *node) checkRecord(id uint64, old record) *regionmodel.State {
	if n.installing(id) != nil {
		return nil
	}
	r := n.records[id]
	s := n.stateAt(id, r.applied)
	n.checkNotDestroyed(id, r.Peer)
	if old.Peer == r.Peer && r.applied < old.applied {
		n.failInvariant("apply-order", "2bb.9 5d.2", "region %d's applied position never decreases", id)
	}
	if !slices.Contains(s.Peers, r.Peer) && len(s.Merged) > len(r.Region.Merged) {
		return nil // a removed peer doesn't apply a merge
	}
	if v := n.model.Region(id).CheckRecord(r.applied, &r.Record); v != nil {
		n.require(v, rulesOfRecord(s, &r.Region))
	}
	return s
}

// rulesOfRecord returns the rules that a record of the region got breaks by differing from s.
func rulesOfRecord(s *regionmodel.State, got *region.Region) string {
	_, isSplit := s.Command.(command.Split)
	_, isMerge := s.Command.(command.CommitMerge)
	isChange := s.Entry.Type == raft.EntryConfChange
	switch {
	case isChange && s.Effective && !s.IsRegion(got):
		return "3ba.2"
	case isSplit && !s.Effective:
		return "3bb.4"
	case isMerge && !s.Effective:
		return "3bc.4"
	case isMerge:
		return "3bc.5"
	case !s.Range.Equal(got.Range):
		return "3bb.2"
	case isSplit && s.Epoch != got.Epoch:
		return "3bb.3"
	}
	return ""
}

// findOwners records in n.owners which of the states holds each key. The states must not overlap.
func (n *node) findOwners(states []*regionmodel.State, undefined []region.Range) {
	n.owners = make([]*regionmodel.State, len(n.keys))
	for _, s := range states {
		from, to := n.keysIn(s.Range)
		for k := from; k < to; k++ {
			if n.owners[k] != nil {
				n.failInvariant("coverage", "3bb.2", "key %s is in only one region", n.keys[k])
			}
			n.owners[k] = s
		}
	}
	for _, keys := range undefined {
		from, to := n.keysIn(keys)
		clear(n.owners[from:to])
	}
}

// checkPairs checks that the store has exactly the pairs in these states. Keys in the undefined
// ranges may have any value.
func (n *node) checkPairs(snap engine.Snapshot, states []*regionmodel.State, undefined []region.Range) {
	pairs, err := regionmodel.ReadPairs(snap, families[:]...)
	n.Must("reading the pairs", err)
	for _, s := range states {
		n.requirePairs(s, pairs, undefined)
	}
	for _, p := range pairs.Without(undefined...) {
		holds := func(s *regionmodel.State) bool { return s.Range.Contains(p.Key) }
		if !slices.ContainsFunc(states, holds) {
			want := named("range", fmt.Sprintf("no key %s: it isn't in any of the store's regions", p.Key))
			n.failf("2cc.10 3ba.9 5d.4", want, "the value %q in %v", p.Value, p.CF)
		}
	}
}

// requirePairs fails the case unless the pairs in a state's range match that state. If the state's
// entry is a write from another epoch, the mistake is probably in the epoch check.
func (n *node) requirePairs(s *regionmodel.State, pairs regionmodel.Pairs, undefined []region.Range) {
	violation := s.CheckPairs(pairs, undefined...)
	rules := "2bb.9 5d.2"
	if write, isWrite := s.Command.(command.Write); violation != nil && isWrite && write.Epoch != s.Epoch {
		rules = ""
		if write.Epoch.Version != s.Epoch.Version {
			rules = "2bb.10"
		}
		violation.Got += fmt.Sprintf("\nthe entry was proposed at epoch %v and applied at %v", write.Epoch, s.Epoch)
	}
	n.require(violation, rules)
}

// stateAt returns the model's state of a region after the entry at index. The store claims to have
// that entry, so the case fails if no store has applied it.
func (n *node) stateAt(id, index uint64) *regionmodel.State {
	s := n.model.Region(id).At(index)
	if s == nil {
		n.fail("2ba.5 2bc.10 5d.1",
			"it doesn't show entry %d of region %d, which no store has written", index, id)
	}
	return s
}

// hasApplied reports whether the data engine has an entry or had it until the region left the
// store.
func (n *node) hasApplied(id, index uint64) bool {
	return n.records[id].applied >= index || n.records[id].Tombstone
}

// learn gives the model the entries that this store is the first to apply.
func (n *node) learn(h *regionmodel.History, applied uint64) {
	known := h.Last().Entry.Index
	if applied <= known {
		return
	}
	entries, err := n.Log.Entries(h.ID, known+1, applied+1, math.MaxUint64)
	n.checkInvariant("log-kept", err == nil, "2ba.1 2cb.9",
		"its log has the entries up to %d, which it has applied: %v", applied, err)
	for _, e := range entries {
		before := h.Last()
		if v := n.model.Apply(h, &e); v != nil {
			v.Got = storetest.FormatEntry(&e) + ": " + v.Got
			n.require(v, rulesOfEntry(&e))
		}
		if after := h.Last(); after.Effective {
			n.checkProposal(before, after)
		}
	}
}

// rulesOfEntry returns the rules that govern when this kind of entry may be proposed.
func rulesOfEntry(e *raft.Entry) string {
	if e.Type == raft.EntryConfChange {
		return "3ba.1"
	}
	decoded, _ := command.Decode(e.Data)
	switch decoded.(type) {
	case command.Split:
		return "3bb.1"
	case command.CommitMerge:
		return "3bc.4"
	case command.RollbackMerge:
		return "3bc.8"
	}
	return "2bb.3"
}

// checkProposal checks that the leader was allowed to propose the entry between two states. Package
// regionmodel can't check that, because the answer depends on the request and on other stores.
func (n *node) checkProposal(before, after *regionmodel.State) {
	switch c := after.Command.(type) {
	case command.Write:
		n.recordVersions(c.Batch, after)
		n.checkWasRequested(&c, after)
	case command.PrepareMerge:
		for _, p := range after.Peers {
			hasEntries := n.nodeOf(p).logs[after.ID].Last.Index >= before.Entry.Index
			n.check(hasEntries, "3bc.1", "no PrepareMerge while store %d is missing entries", p.StoreID)
		}
	case command.RollbackMerge:
		target := n.model.Region(before.Merging.Target).Last()
		n.check(target.Epoch != before.Merging.TargetEpoch, "3bc.8", "no RollbackMerge of region %d", after.ID)
	}
}

// checkWasRequested checks that a write that has taken effect came from a client request.
func (n *node) checkWasRequested(c *command.Write, after *regionmodel.State) {
	var w *write // the request, identified by its first known value
	for op := range c.Batch.Ops() {
		w = cmp.Or(w, n.writes[string(op.Value)])
	}
	if w == nil {
		n.fail("", "every entry is a client write, but %s isn't", storetest.FormatEntry(&after.Entry))
	}
	if w.outcome.Applied != nil {
		return // the Repeat event appended it to the log again
	}
	n.require(w.outcome.RecordEffect(w.Name, after), "")

	// A request with term 0 accepts any term, and one with the zero epoch any epoch.
	inTerm := w.term == 0 || w.term == after.Entry.Term
	atEpoch := w.epoch == region.Epoch{} || w.epoch == c.Epoch
	n.check(atEpoch, "2bb.1", "%s is proposed only in the epoch it specifies", w.Name)
	n.check(inTerm, "2bb.2", "%s is proposed only in the term it specifies", w.Name)
}

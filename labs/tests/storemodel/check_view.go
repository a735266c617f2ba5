// Checks on views and the reads that rely on them. A view is the copy of a peer's state that the
// store publishes for code outside its loop.

package storemodel

import (
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// destroyed reports whether a view is its peer's last: the one that marks the peer as destroyed.
func destroyed(v *replica.View) bool { return v.Removed && v.Term == 0 && v.Applied.Index == 0 }

// checkUnchanged tests View.Unchanged on a new view and the view it replaces. The method must
// return true if and only if the epoch, the number of installations and the term are the same and
// the new view has a lease.
func (n *node) checkUnchanged(v *replica.View) {
	old := n.Views[v.Region.ID]
	if !n.has("2bc.11") || len(old.Region.Peers) == 0 || v.Removed {
		return
	}
	same := old.Installs == v.Installs && old.Region.Epoch == v.Region.Epoch
	same = same && old.Term == v.Term && v.LeaseUntil > 0
	if old.Unchanged(v) != same {
		want := fmt.Sprintf("Unchanged is %v from epoch %v and %d installations to epoch %v and %d",
			same, old.Region.Epoch, old.Installs, v.Region.Epoch, v.Installs)
		n.failf("2bc.11", want, "%v", !same)
	}

	// A store rarely changes just one of these fields, so the test also does so itself.
	installed, splitAndMerged := *v, *v
	installed.Installs++
	splitAndMerged.Region.Epoch.Version += 2
	if v.Unchanged(&installed) {
		n.failf("2bc.11", "Unchanged is false if only Installs differs", "true")
	}
	if v.Unchanged(&splitAndMerged) {
		n.failf("2bc.11", "Unchanged is false if only the epoch differs", "true")
	}
}

// checkView checks a view that the store has published.
func (n *node) checkView(v *replica.View) {
	id := v.Region.ID
	h := n.model.Region(id)
	n.checkInvariant("address", h != nil, "2ba.5", "no view of region %d before a store has its record", id)
	if destroyed(v) {
		n.checkLastView(h, v)
		return
	}
	n.checkNotDestroyed(id, v.Peer)
	if v.Leads() {
		n.require(h.RecordLeader(v.Term, v.Peer), "")
	}
	if v.LeaseUntil > 0 {
		n.checkMayHaveLease(v)
	}
	if header := n.installing(id); v.Installing && header != nil {
		n.check(v.Region.Epoch == header.Region.Epoch, "",
			"once it accepts the snapshot, the peer has the snapshot's epoch %v", header.Region.Epoch)
	}
	if !v.Installing && len(v.Region.Peers) > 0 {
		n.checkViewShowsData(v)
	}
}

// checkLastView checks the view of a destroyed peer.
func (n *node) checkLastView(h *regionmodel.History, v *replica.View) {
	if len(v.Region.Peers) == 0 && h.IsMerged() {
		return // if its region was merged, a peer that never had data may be dropped without a tombstone
	}
	r := n.records[h.ID]
	n.check(r.Tombstone && r.Peer == v.Peer, "3ba.9 3bc.7", "a tombstone for peer %v of region %d", v.Peer, h.ID)
	n.gone[h.ID] = v.Peer.ID
}

// checkMayHaveLease checks a view that has a lease. Its peer must be a leader that has applied an
// entry from its own term and has applied every split or PrepareMerge it has sent.
func (n *node) checkMayHaveLease(v *replica.View) {
	id := v.Region.ID
	serves := v.Leads() && v.Applied.Term == v.Term && !v.Installing && !v.Removed
	n.check(serves, "2bc.8 3ba.11", "no lease for region %d", id)
	n.check(!n.mayLoseKeys(v), "3bb.8 3bc.3", "no lease for region %d until entry %d is applied", id, n.sent[id].Index)
}

// checkViewShowsData compares a view with the state at its applied position.
func (n *node) checkViewShowsData(v *replica.View) {
	id := v.Region.ID
	s := n.stateAt(id, v.Applied.Index)
	applied := n.hasApplied(id, v.Applied.Index) && s.Entry.Term == v.Applied.Term
	n.checkInvariant("published-applied", applied, "2ba.5 2bc.10 5d.1",
		"the view of region %d shows only entries that are in the data engine", id)

	// A member's view shows the region. Any other peer's view says that the peer was removed.
	correct := v.Removed
	if slices.Contains(s.Peers, v.Peer) {
		correct = s.IsRegion(&v.Region) && slices.Equal(s.Conf.Learners, v.Learners)
	}
	n.check(correct, "2bc.10", "the view shows %v, and whether the peer was removed", s)
}

// versions holds one version per key in world.keys. A key's version is the number of writes to it
// that a state includes.
type versions []int

// recordVersions records in w.writesTo which keys a write changed. b is the write's batch, and s is
// the state after it.
func (w *world) recordVersions(b *engine.Batch, s *regionmodel.State) {
	for op := range b.Ops() {
		from, to := w.keysIn(regionmodel.KeysOf(&op))
		for k := from; k < to; k++ {
			w.writesTo[k] = append(w.writesTo[k], s.LastWrite)
		}
	}
}

// version returns how many writes to the k-th key a state includes.
func (w *world) version(s *regionmodel.State, k int) int {
	included, _ := slices.BinarySearch(w.writesTo[k], s.LastWrite+1)
	return included
}

// see records that a client has seen a state. Later reads must not return older versions of its
// keys.
func (w *world) see(s *regionmodel.State) {
	from, to := w.keysIn(s.Range)
	for k := from; k < to; k++ {
		w.seen[k] = max(w.seen[k], w.version(s, k))
	}
}

// checkRead checks a read of a key range from the data engine in its current state. seen holds the
// versions that clients had seen when the read began, and the read must not find an older one. name
// describes the read in failure messages.
func (n *node) checkRead(name, rules string, within region.Range, seen versions) {
	from, to := n.keysIn(within)
	for k := from; k < to; k++ {
		s := n.owners[k]
		if s == nil || n.version(s, k) < seen[k] {
			n.failInvariant("fresh", rules, "%s finds key %s and its first %d writes: a client has seen them",
				name, n.keys[k], seen[k])
		}
		n.seen[k] = max(n.seen[k], n.version(s, k))
	}
}

// checkLeases simulates and checks a read on every peer whose view has a valid lease.
func (w *world) checkLeases() {
	if w.cfg.Raft.ReadMode != raft.ReadLease {
		return
	}
	for _, n := range w.nodes {
		for _, h := range w.model.All {
			if n.Running() && n.Views[h.ID].LeaseUntil > n.Clock() {
				n.checkRead("a lease read",
					"2bc.7 3bb.8 3bc.3 5c.7 5e.6", n.Views[h.ID].Region.Range, w.seen)
			}
		}
	}
}

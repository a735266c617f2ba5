// Three invariants about a peer's lifecycle: removed-peer, install-alone and view-withdrawn. Each
// check fails as soon as a store takes an unsafe step, even if no later crash or slow reader makes
// that step harmful.

package sim

import (
	"slices"

	"tinykv/kv/region"
)

// removedPeer is a peer whose log was removed, along with what it had made durable.
type removedPeer struct {
	id      uint64
	durable durable
}

// logRemoved records that the region has no log. If it had a durable one, its peer is gone
// permanently.
func (r *replicaState) logRemoved() {
	if r.durable == (durable{}) {
		return
	}
	id := max(r.tombstone, r.peer)
	// A crash may undo a removal, and the store then repeats it. Record each peer only once.
	if id > r.lastRemoved() {
		r.removed = append(r.removed, removedPeer{id, r.durable})
	}
	r.durable = durable{}
}

// lastRemoved returns the id of the last peer whose log was removed, or 0.
func (r *replicaState) lastRemoved() uint64 {
	if len(r.removed) == 0 {
		return 0
	}
	return r.removed[len(r.removed)-1].id
}

// checkNotRemoved checks that an active peer still has its log. Without it, the peer has forgotten
// its votes and the entries it acknowledged. Later peers on a store have higher ids, so every id up
// to the last removed one counts as removed. The does argument describes the peer's action for the
// failure message.
func (r *replicaState) checkNotRemoved(peerID uint64, does string) {
	if peerID <= r.lastRemoved() {
		r.fail("removed-peer", "peer %d %s, but peer %d's log was removed", peerID, does, r.lastRemoved())
	}
}

// released records that a region has given up keys on a store in a write that isn't durable yet. A
// crash may undo the write, which gives the keys back to the region.
type released struct {
	by    *replicaState
	keys  region.Range // the region's whole range before the write
	write int          // sequence number of the write
}

// checkInstallsAlone checks two things when a snapshot installation starts:
//   - No other peer on the store has keys in the snapshot's range.
//   - No other peer would get such keys back after a crash. Regions that were merged into the
//     installed region are exempt, because the store destroys them again after a restart.
func (r *replicaState) checkInstallsAlone(installed *region.Region) {
	if o := r.p.overlapping(r, installed.Range); o != nil {
		r.fail("install-alone", "installs keys %v, but region %d has %v", installed.Range, o.id, o.dataRange)
	}
	for _, k := range r.p.released {
		exempt := k.by == r || slices.Contains(installed.Merged, k.by.id)
		if !exempt && k.keys.Overlaps(installed.Range) {
			r.fail("install-alone", "installs keys %v, but after a crash region %d may have %v again",
				installed.Range, k.by.id, k.keys)
		}
	}
}

// checkViewWithdrawn runs when a peer has given up keys or starts replacing them. A slow reader may
// have seen the peer's lease long ago and be reading only now. It then compares its old view with
// the published one (View.Unchanged). If that shows no change, the store must still have all the
// keys in the old view.
func (r *replicaState) checkViewWithdrawn() {
	if r.leased.LeaseUntil == 0 || !r.leased.Unchanged(r.published()) {
		return
	}
	keyspace := &r.p.c.keyspace
	for _, key := range keyspace.in(r.leased.Region.Range) {
		name := keyspace.name(key)
		hasKey := func(o *replicaState) bool { return o.exists && !o.installing && o.dataRange.Contains(name) }
		if !slices.ContainsFunc(r.p.replicas, hasKey) {
			r.fail("view-withdrawn", "key %q is gone, but a reader with the lease from term %d would not notice",
				name, r.leased.Term)
		}
	}
}

// Three invariants about the life of a peer. Each fails as soon as a store takes
// a step that is unsafe, even if no crash or slow reader follows to make that step harmful.

package sim

import (
	"slices"

	"tinykv/kv/region"
)

// removedPeer is a peer whose log was removed, with what it had made durable.
type removedPeer struct {
	id      uint64
	durable durable
}

// logRemoved records that the region has no log. If it had a durable one, its peer is gone for
// good.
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

func (r *replicaState) lastRemoved() uint64 {
	if len(r.removed) == 0 {
		return 0
	}
	return r.removed[len(r.removed)-1].id
}

// checkNotRemoved checks that a peer which does something still has its log, and with it all its
// promises.
func (r *replicaState) checkNotRemoved(peerID uint64, does string) {
	if peerID <= r.lastRemoved() {
		r.fail("removed-peer", "peer %d %s, but the log of peer %d was removed", peerID, does, r.lastRemoved())
	}
}

// released is a range that a region had on a store until a write to the data. A crash may undo the
// write.
type released struct {
	by    *replicaState
	keys  region.Range
	write int // the number of the write
}

// checkInstallsAlone checks, when an installation starts, that no other peer of the store has keys
// of its range, and that no crash can give them back to one. The sources of the region's merges are
// exempt from the second part: a restart destroys them again.
func (r *replicaState) checkInstallsAlone(installed *region.Region) {
	if o := r.p.overlapping(r, installed.Range); o != nil {
		r.fail("install-alone", "installs the keys %v, but region %d has %v", installed.Range, o.id, o.dataRange)
	}
	for _, k := range r.p.released {
		if k.by != r && k.keys.Overlaps(installed.Range) && !slices.Contains(installed.Merged, k.by.id) {
			r.fail("install-alone", "installs the keys %v, but after a crash region %d may have %v again",
				installed.Range, k.by.id, k.keys)
		}
	}
}

// checkViewWithdrawn checks, when a peer has given up keys or begins to replace them, that no
// reader can rely on a lease for keys that are gone. A reader may have checked the lease at any
// time before.
func (r *replicaState) checkViewWithdrawn() {
	if r.leased.LeaseUntil == 0 || !r.leased.Unchanged(r.published()) {
		return
	}
	keyspace := &r.p.c.keyspace
	for _, key := range keyspace.in(r.leased.Region.Range) {
		name := keyspace.name(key)
		hasKey := func(o *replicaState) bool { return o.exists && !o.installing && o.dataRange.Contains(name) }
		if !slices.ContainsFunc(r.p.replicas, hasKey) {
			r.fail("view-withdrawn", "the key %q is gone, but a reader with the lease of term %d would not notice",
				name, r.leased.Term)
		}
	}
}

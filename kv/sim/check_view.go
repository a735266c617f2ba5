// Checks on the views that a store publishes and on the reads that rely on them. A view
// (replica.View) is a copy of a peer's state for readers outside the store's loop: its region,
// leader, term, applied position and lease.

package sim

import (
	"slices"

	"tinykv/kv/raftstore/replica"
)

// Publish checks the views that the store publishes and makes them visible to readers.
func (p *process) Publish(views []replica.View) {
	for i := range views {
		v := &views[i]
		sameRegion := func(later replica.View) bool { return later.Region.ID == v.Region.ID }
		if slices.ContainsFunc(views[i+1:], sameRegion) {
			continue // a later view of the same region replaces this one before any reader sees it
		}
		if p.c.model.Region(v.Region.ID) == nil {
			p.c.fail("address", "store %d publishes a view of unknown region %d", p.id, v.Region.ID)
		}
		r := p.replica(v.Region.ID)
		r.checkView(v)
		r.publish(v)
	}
}

// checkView compares a new view with the previous one and with the store's disks.
func (r *replicaState) checkView(v *replica.View) {
	last := &r.view
	samePeer := last.Peer == v.Peer
	appliedFalls := v.Installs == last.Installs && v.Applied.Index < last.Applied.Index
	goesBack := v.Term < last.Term || appliedFalls
	if samePeer && !v.Removed && goesBack {
		r.fail("monotone", "published term %d and applied %v, and now term %d and applied %v",
			last.Term, last.Applied, v.Term, v.Applied)
	}
	if samePeer && v.Region.Epoch.OlderThan(last.Region.Epoch) {
		r.fail("epoch", "published epoch %v, and now %v", last.Region.Epoch, v.Region.Epoch)
	}
	// A retired peer has stopped working and must be replaced. Only a corrupt disk justifies that.
	if v.Retired != nil && !r.p.corrupted {
		r.fail("durable", "retires although its disk has lost nothing: %v", v.Retired)
	}
	if !r.hasApplied(v.Applied.Index) && !v.Installing {
		r.fail("published-applied", "publishes that it has applied %d, but it has applied %d",
			v.Applied.Index, r.applied)
	}
	wasDestroyed := v.Peer.ID != 0 && v.Peer.ID <= r.tombstone
	if wasDestroyed && !v.Removed {
		r.fail("data-removed", "has peer %d, but has already destroyed peer %d", v.Peer.ID, r.tombstone)
	}
}

// publish makes v the view that readers see.
func (r *replicaState) publish(v *replica.View) {
	c := r.p.c
	last := &r.view
	ledBefore := last.Peer == v.Peer && last.Leads() && last.Term == v.Term
	elected := v.Leads() && !ledBefore
	worthReporting := elected || v.Region.Epoch != last.Region.Epoch || len(v.Pending) != len(last.Pending) ||
		v.ShouldReport() != last.ShouldReport()
	if c.meter != nil {
		c.meter.published(r, v)
	}
	r.view = *v
	if v.LeaseUntil > 0 {
		r.leased = *v
	}
	// Report to the scheduler immediately, because the next step in moving a peer waits for the
	// report. Peers move only if there are extra stores.
	if worthReporting && c.opts.ExtraStores > 0 {
		r.report()
	}
	if c.opts.LogEvents {
		c.logf(r.p, "publishes region %d: %s", r.id, describeView(v))
	}
	if elected {
		r.checkElection(v)
	}
	r.checkOnlyLease()
	r.checkLeaseFresh()
}

// checkElection checks a new leader's first view.
func (r *replicaState) checkElection(v *replica.View) {
	c := r.p.c
	c.cover("elected")
	if v.Joint != nil {
		c.cover("elected in a joint configuration")
	}
	r.require(r.history().RecordLeader(v.Term, v.Peer))
	r.checkVotes(v.Term)
	c.annotate("store %d leads region %d in term %d", r.p.id, r.id, v.Term)
}

// anyTerm makes View.Serves accept a view from any term.
const anyTerm = 0

// holdsLease reports whether readers may currently rely on the published view.
func (r *replicaState) holdsLease() bool {
	if !r.p.Running() || r.published() == nil {
		return false
	}
	return r.view.Serves(replica.RequestContext{}, clusterID, anyTerm, r.p.Now())
}

// checkOnlyLease checks that a region has at most one lease.
func (r *replicaState) checkOnlyLease() {
	if !r.holdsLease() {
		return
	}
	for _, other := range r.p.c.replicas[r.id] {
		if other != r && other.holdsLease() {
			r.fail("one-lease", "its lease in term %d overlaps store %d's lease in term %d",
				r.view.Term, other.p.id, other.view.Term)
		}
	}
}

// checkLeases checks every store with a lease on the region, because it may serve reads now.
func (c *Cluster) checkLeases(regionID uint64) {
	for _, r := range c.replicas[regionID] {
		r.checkLeaseFresh()
	}
}

// checkLeaseFresh checks that a store with a lease has applied every acknowledged write. It also
// checks that the region still owns all the keys in the store's view. After a split or merge,
// another region's leader may write those keys, and this store would serve stale values.
func (r *replicaState) checkLeaseFresh() {
	if !r.holdsLease() || r.p.paused() {
		return
	}
	term := r.view.Term
	keys := r.view.Region.Range
	if acked := r.p.c.model.ackedIndex(r.id); r.applied < acked {
		r.fail("fresh", "holds a lease in term %d and has applied %d, but %d is acknowledged", term, r.applied, acked)
	}
	if now := r.history().Last(); now.Merging != nil || !now.Range.Intersect(keys).Equal(keys) {
		r.fail("fresh", "holds a lease in term %d for keys %v, but the state is now %v", term, keys, now)
	}
}

// checkFresh checks that a read sees every write acknowledged before the read arrived. The store
// must have applied those writes in the regions that owned the keys at the time.
func (p *process) checkFresh(a *attempt) {
	for _, acked := range a.ackedBefore {
		if r := p.replica(acked.region); !r.hasApplied(acked.index) || r.installing {
			r.fail("fresh", "serves %s at %d, but %d was already acknowledged",
				p.c.describeCall(a), r.applied, acked.index)
		}
	}
	// Later reads must see what this read could return, whichever peer serves them.
	p.c.acknowledge(a.region, p.replica(a.region).applied)
}

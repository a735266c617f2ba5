// Views. A View (work.go) is the state that a peer publishes for code outside the store's loop. It
// includes a lease: the time until which readers may use the data engine without asking the peer.

package replica

import (
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/raft"
)

// publish stores the peer's current view in r.next, and adds that view to w if it differs from
// r.published, the view that readers have now. publish runs at the end of the peer's work in each
// turn. It doesn't change r.published; [Replica.Done] does that.
//
// When this turn's messages are sent, readers must not have a longer lease than r.next grants.
//
// See [Replica.view], [sameView] and [Replica.RevokeLease].
func (r *Replica) publish(w *Work) {
	r.next = r.view()
	// w.Views would be too late: it follows the messages, which can make another peer the leader.
	if r.next.LeaseUntil < r.published.LeaseUntil {
		r.RevokeLease(w)
	}
	if !sameView(&r.next, &r.published) {
		w.Views = append(w.Views, r.next)
	}
}

// RevokeLease adds a copy of r.published without its lease to Work.Revoked. If there is no lease,
// it does nothing.
func (r *Replica) RevokeLease(w *Work) {
	if r.published.LeaseUntil > 0 {
		v := r.published
		v.LeaseUntil = 0
		w.Revoked = append(w.Revoked, v)
	}
}

// withdrawView stops all reads that rely on the published view, before this turn writes data.
// A reader may have checked the lease long ago, and may take its engine snapshot only now. So
// withdrawView revokes the lease and raises View.Installs. The reader looks at both after it has
// taken the snapshot (View.Unchanged).
func (r *Replica) withdrawView(w *Work) {
	if r.published.Peer.ID == raft.None || r.published.Installs != r.next.Installs {
		return // no view is published yet, or this turn has withdrawn the view already
	}
	r.install.started = max(r.install.started, r.published.Installs+1)
	r.published.Installs = r.install.started
	r.published.LeaseUntil = 0
	w.Revoked = append(w.Revoked, r.published)
}

// view returns the state of the peer after this turn.
func (r *Replica) view() View {
	lease := r.leaseUntil()
	// The contracts of splitPending and followersMayShow say why readers get no lease in these
	// cases. A frozen region serves nothing at all.
	if r.splitPending() || r.merging != nil || r.followersMayShow(r.applied.Index) {
		lease = 0
	}
	return View{
		Region:     r.region,
		Peer:       r.peer,
		Leader:     r.peers.get(r.node.Lead()),
		Term:       r.node.Term(),
		State:      r.node.State(),
		LeaseUntil: lease,
		Applied:    r.applied,
		Truncated:  r.compact.truncated,
		Last:       r.node.LastIndex(),
		Committed:  r.node.HardState().Commit,
		Installs:   r.install.started,
		Installing: r.installing(),
		Removed:    r.removed != nil,
		Down:       r.followers.down,
		Pending:    r.pendingPeers(),
		Leaderless: r.Leaderless(),
		Retired:    r.retired,
		Learners:   r.conf.Learners,
		Joint:      r.joint(),
		SplitOff:   r.splitOff(),
	}
}

// leaseUntil returns the time until which readers may use the data engine without asking this peer,
// or 0 if they may not. Until then no other peer can lead, except by a leadership transfer, and the
// data has every write that any leader has acknowledged. A removed peer has no lease.
//
// See [raft.RawNode.LeaseTicks], r.tickedAt and r.applied.
func (r *Replica) leaseUntil() time.Duration {
	ticks := r.node.LeaseTicks()
	// Until an entry of this term is applied, the data can lack writes of earlier leaders.
	if ticks == 0 || r.applied.Term != r.node.Term() || r.removed != nil {
		return 0
	}
	return r.tickedAt + time.Duration(ticks)*r.cfg.TickInterval
}

// Serves reports whether a reader may rely on the lease of this view at the time now, on a store of
// the cluster clusterID:
//
//   - the request matches in cluster, store, peer and epoch. A zero field matches everything. The
//     epoch is zero only if both of its numbers are;
//   - term is 0 or the view's term;
//   - the peer leads, does not install a snapshot, and its lease (LeaseUntil) has not ended.
func (v *View) Serves(rc RequestContext, clusterID, term uint64, now time.Duration) bool {
	return (rc.ClusterID == 0 || rc.ClusterID == clusterID) &&
		(rc.StoreID == 0 || rc.StoreID == v.Peer.StoreID) &&
		(rc.PeerID == 0 || rc.PeerID == v.Peer.ID) &&
		(rc.Epoch == region.Epoch{} || rc.Epoch == v.Region.Epoch) &&
		(term == 0 || term == v.Term) &&
		v.Leads() && !v.Installing && now < v.LeaseUntil
}

// Unchanged reports whether a reader may use an engine snapshot that it took after it got the view
// v, and before it got the view newest. newest is nil if the region has left the store, and the
// result is then false.
//
// Otherwise the result is true if both views have the same Installs, epoch and term, and the lease
// is not revoked. If Installs differs, keys may have been replaced or deleted meanwhile. If the
// epoch differs, a split may have given keys to another region. If the peer no longer leads, it may
// have applied an entry that the next leader has committed, but doesn't show its own readers yet.
// It doesn't matter whether the time of the lease has passed meanwhile.
func (v *View) Unchanged(newest *View) bool {
	// A peer that steps down revokes its lease before it writes data, and publishes its new term
	// only afterwards. So the term alone is not enough.
	stillLeads := newest != nil && newest.Term == v.Term && newest.LeaseUntil > 0
	return stillLeads && newest.Installs == v.Installs && newest.Region.Epoch == v.Region.Epoch
}

// sameView reports whether two views are equal, except for Last and Committed. Regions with equal
// epochs are equal.
func sameView(a, b *View) bool {
	return a.Region.Epoch == b.Region.Epoch && a.Peer == b.Peer &&
		a.Leader == b.Leader && a.Term == b.Term && a.State == b.State && a.LeaseUntil == b.LeaseUntil &&
		a.Applied == b.Applied && a.Truncated == b.Truncated &&
		a.Installs == b.Installs && a.Installing == b.Installing && a.Removed == b.Removed &&
		a.Leaderless == b.Leaderless && a.Retired == b.Retired &&
		slices.Equal(a.Down, b.Down) && slices.Equal(a.Pending, b.Pending)
}

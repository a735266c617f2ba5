// Views. A View (work.go) is the state that a peer publishes for code outside the store's loop. It
// includes a lease: the time until which readers may use the data engine without asking the peer.

package replica

import (
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/raft"
)

// publish stores the peer's current view in r.next and adds it to w if it differs from r.published,
// the view readers currently have. publish runs at the end of the peer's work in each turn. It
// doesn't change r.published; [Replica.Done] does that.
//
// By the time this turn's messages are sent, readers must not hold a longer lease than r.next
// grants.
//
// See [Replica.view], [sameView] and [Replica.RevokeLease].
func (r *Replica) publish(w *Work) {
	r.next = r.view()
	// w.Views would be too late: it comes after the messages, which can make another peer the
	// leader.
	if r.next.LeaseUntil < r.published.LeaseUntil {
		r.RevokeLease(w)
	}
	if !sameView(&r.next, &r.published) {
		w.Views = append(w.Views, r.next)
	}
}

// RevokeLease adds a copy of r.published, without its lease, to Work.Revoked. If there is no lease,
// it does nothing.
func (r *Replica) RevokeLease(w *Work) {
	if r.published.LeaseUntil > 0 {
		v := r.published
		v.LeaseUntil = 0
		w.Revoked = append(w.Revoked, v)
	}
}

// withdrawView stops all reads that rely on the published view, and does so before this turn writes
// data. A reader may have checked the lease long ago and only now be taking its engine snapshot, so
// withdrawView revokes the lease and increases View.Installs. The reader checks both after taking
// the snapshot (View.Unchanged).
func (r *Replica) withdrawView(w *Work) {
	if r.published.Peer.ID == raft.None || r.published.Installs != r.next.Installs {
		return // no view has been published yet, or this turn has already withdrawn it
	}
	r.install.started = max(r.install.started, r.published.Installs+1)
	r.published.Installs = r.install.started
	r.published.LeaseUntil = 0
	w.Revoked = append(w.Revoked, r.published)
}

// view returns the peer's state after this turn.
func (r *Replica) view() View {
	lease := r.leaseUntil()
	// The contracts of splitPending and followersMayShow explain why readers get no lease in these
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
// or 0 if they may not. Until then, no other peer can become leader except through a leadership
// transfer, and the data includes every write acknowledged by any leader. A removed peer has no
// lease.
//
// See [raft.RawNode.LeaseTicks], r.tickedAt and r.applied.
func (r *Replica) leaseUntil() time.Duration {
	ticks := r.node.LeaseTicks()
	// Until an entry from this term is applied, the data may be missing earlier leaders' writes.
	if ticks == 0 || r.applied.Term != r.node.Term() || r.removed != nil {
		return 0
	}
	return r.tickedAt + time.Duration(ticks)*r.cfg.TickInterval
}

// Serves reports whether a reader may rely on this view's lease at time now, on a store in cluster
// clusterID:
//
//   - the request's cluster, store, peer and epoch match. A zero field matches anything. The epoch
//     is zero only if both of its numbers are;
//   - term is 0 or the view's term;
//   - the peer is the leader, it isn't installing a snapshot, and its lease (LeaseUntil) hasn't
//     expired.
func (v *View) Serves(rc RequestContext, clusterID, term uint64, now time.Duration) bool {
	return (rc.ClusterID == 0 || rc.ClusterID == clusterID) &&
		(rc.StoreID == 0 || rc.StoreID == v.Peer.StoreID) &&
		(rc.PeerID == 0 || rc.PeerID == v.Peer.ID) &&
		(rc.Epoch == region.Epoch{} || rc.Epoch == v.Region.Epoch) &&
		(term == 0 || term == v.Term) &&
		v.Leads() && !v.Installing && now < v.LeaseUntil
}

// Unchanged reports whether a reader may use an engine snapshot that it took after loading view v
// and before loading view newest. If the region has left the store, newest is nil and the result is
// false.
//
// Otherwise the result is true if both views have the same Installs, epoch and term, and the lease
// hasn't been revoked. If Installs differs, keys may have been replaced or deleted in between. If
// the epoch differs, a split may have moved keys to another region. If the peer is no longer the
// leader, it may have applied an entry that the next leader has committed but doesn't yet show to
// its own readers. It doesn't matter whether the lease has expired in the meantime.
func (v *View) Unchanged(newest *View) bool {
	// A peer that steps down revokes its lease before writing data but publishes its new term only
	// afterwards, so the term alone is not enough.
	stillLeads := newest != nil && newest.Term == v.Term && newest.LeaseUntil > 0
	return stillLeads && newest.Installs == v.Installs && newest.Region.Epoch == v.Region.Epoch
}

// sameView reports whether two views are equal, ignoring Last and Committed. Regions with equal
// epochs are equal.
func sameView(a, b *View) bool {
	return a.Region.Epoch == b.Region.Epoch && a.Peer == b.Peer &&
		a.Leader == b.Leader && a.Term == b.Term && a.State == b.State && a.LeaseUntil == b.LeaseUntil &&
		a.Applied == b.Applied && a.Truncated == b.Truncated &&
		a.Installs == b.Installs && a.Installing == b.Installing && a.Removed == b.Removed &&
		a.Leaderless == b.Leaderless && a.Retired == b.Retired &&
		slices.Equal(a.Down, b.Down) && slices.Equal(a.Pending, b.Pending)
}

// Follower reads (Raft dissertation §6.4). A follower or learner asks its leader for the read index, and serves the read when it has
// applied that index. The queues are those of read.go, and raft forwards the request.
//
// A follower may apply an entry before its leader does, and show it to a client:
//
//	leader     sends the commit index 8 ─────────────────────────────────────────────► applies 8
//	follower            └─► applies 8 ──► a client reads the new value
//	                                            └─► and then the old one, from the leader's lease
//
// So from the first follower read of its term on, a leader lets readers use its lease only while it has applied everything that it has
// committed. The next leader doesn't know of the request, so pending follower reads end with the term.

package replica

import (
	"tinykv/kv/region"
	"tinykv/raft"
)

// followerReads has the last terms in which this peer took part in a follower read.
type followerReads struct {
	asFollower uint64 // set by ReplicaRead
	asLeader   uint64 // set by Replica.heard, when a follower asks for a read index
}

// ReplicaRead is Read for a client that accepts any replica; on a leader the two are the same. Any other peer queues and counts the
// read as Read does, and answerReads answers it, with the term 0. The peer records the term in followerReads.asFollower.
//
// A request that fails [Replica.check] gets that error. NotLeaderError says that no leader is known, or that reads of an earlier
// term are pending: the next turn must fail those, and would take them for reads of this term if one were accepted now. Otherwise
// the error is region.BusyError if Limits.MaxReads reads are pending.
func (r *Replica) ReplicaRead(id uint64, rc *RequestContext) error {
	if r.node.IsLeader() {
		return r.Read(id, rc)
	}
	switch err := r.check(rc); {
	case err != nil:
		return err
	case r.node.Lead() == raft.None, r.reads.waits() && !r.servesFollowerReads(): // reads of an earlier term must fail first
		return r.notLeader()
	case r.reads.count >= r.cfg.Limits.MaxReads:
		return &region.BusyError{Reason: "too many reads are pending"}
	}
	r.followerReads.asFollower = r.node.Term()
	r.reads.queued = append(r.reads.queued, id)
	r.reads.count++
	return nil
}

// servesFollowerReads reports whether the pending reads of a peer that doesn't lead may still be answered: it has accepted a
// follower read in the current term, and knows the leader. If not, the next turn fails them, because a new leader doesn't know that
// it must suspend its lease for them.
func (r *Replica) servesFollowerReads() bool {
	return r.followerReads.asFollower == r.node.Term() && r.node.Lead() != raft.None
}

// failFollowerReads fails all pending follower reads if this peer may lose their keys: it has accepted a snapshot or was removed.
// Every turn calls it before it answers reads.
func (r *Replica) failFollowerReads(w *Work) {
	if !r.reads.waits() || !r.servesFollowerReads() {
		return
	}
	if err := r.check(&RequestContext{}); err != nil {
		r.reads.failAll(err, w)
	}
}

// followersMayShow reports whether a client may have read an entry after index on a follower of this leader. Followers apply
// whatever raft has committed, but they serve reads only in a term in which one has asked for a read index
// (followerReads.asLeader). Readers have no lease while this holds for their applied index, or they could see an older value
// afterwards.
func (r *Replica) followersMayShow(index uint64) bool {
	return r.followerReads.asLeader == r.node.Term() && r.node.HardState().Commit > index
}

// suspendLease revokes the lease (RevokeLease) if followers may show entries that readers of the published view (r.published) don't see
// yet. The messages of this turn leave before its data is written. The view at the end of the turn restores the lease.
func (r *Replica) suspendLease(w *Work) {
	if r.followersMayShow(r.published.Applied.Index) {
		r.RevokeLease(w)
	}
}

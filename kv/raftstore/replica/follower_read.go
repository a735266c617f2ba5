// Follower reads (Raft dissertation §6.4). A follower or learner asks its leader for the read
// index, and serves the read when it has applied that index. It uses the queues of read.go, and
// raft forwards the request.
//
// A follower may apply an entry before its leader does, and show it to a client:
//
//	leader     sends the commit index 8 ─────────────────────────────────────────────► applies 8
//	follower            └─► applies 8 ──► a client reads the new value
//	                                            └─► and then the old one, from the leader's lease
//
// To prevent that, a leader changes its rule once a follower has asked for a read index. For the
// rest of the term, readers may use the lease only while the leader has applied everything that it
// has committed. The next leader doesn't know that a follower has asked, so a follower fails its
// pending reads when the term ends.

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

// ReplicaRead is like [Replica.Read], but a follower or learner accepts the read too. Such a read
// is served only in the term in which it was accepted.
//
// In place of the leader check, it returns a NotLeaderError if this peer has no known leader, or if
// reads of an earlier term are still pending.
func (r *Replica) ReplicaRead(id uint64, rc *RequestContext) error {
	if r.node.IsLeader() {
		return r.Read(id, rc)
	}
	if err := r.check(rc); err != nil {
		return err
	}
	hasReadsOfEarlierTerm := r.reads.waits() && !r.servesFollowerReads() // they must fail first
	if r.node.Lead() == raft.None || hasReadsOfEarlierTerm {
		return r.notLeader()
	}
	if r.reads.count >= r.cfg.Limits.MaxReads {
		return &region.BusyError{Reason: "too many reads are pending"}
	}
	r.followerReads.asFollower = r.node.Term()
	r.reads.queued = append(r.reads.queued, id)
	r.reads.count++
	return nil
}

// servesFollowerReads reports whether this peer, which isn't the leader, may still answer its
// pending reads. It may if it knows a leader, and that leader is sure to learn of these reads.
// Otherwise the next turn fails the reads.
//
// See [followerReads].
func (r *Replica) servesFollowerReads() bool {
	return r.followerReads.asFollower == r.node.Term() && r.node.Lead() != raft.None
}

// failFollowerReads fails all pending follower reads if this peer may lose their keys: it has
// accepted a snapshot or was removed. Every turn calls it before it answers reads.
func (r *Replica) failFollowerReads(w *Work) {
	if !r.reads.waits() || !r.servesFollowerReads() {
		return
	}
	if err := r.check(&RequestContext{}); err != nil {
		r.reads.failAll(err, w)
	}
}

// followersMayShow reports whether a follower read of this term could see an entry after
// appliedIndex, the last index that readers on this leader see. While the result is true, these
// readers get no lease: a client could read a new value on a follower, and then an older one here.
//
// See [followerReads].
func (r *Replica) followersMayShow(appliedIndex uint64) bool {
	return r.followerReads.asLeader == r.node.Term() && r.node.HardState().Commit > appliedIndex
}

// suspendLease revokes the lease (RevokeLease) if followers may show entries that readers of the
// published view (r.published) don't see yet. That is necessary because the messages of this turn,
// which carry the commit index, leave before the turn's data is written. The view at the end of the
// turn restores the lease.
func (r *Replica) suspendLease(w *Work) {
	if r.followersMayShow(r.published.Applied.Index) {
		r.RevokeLease(w)
	}
}

// Follower reads (Raft dissertation §6.4). A follower or learner asks its leader for the read index
// and serves the read once it has applied that index. It uses the queues in read.go, and raft
// forwards the request.
//
// A follower may apply an entry and expose it to a client before the leader applies it:
//
//	leader     sends the commit index 8 ─────────────────────────────────────────────► applies 8
//	follower            └─► applies 8 ──► a client reads the new value
//	                                            └─► and then the old one, from the leader's lease
//
// To prevent this, a leader changes its rule once a follower has asked for a read index. For the
// rest of the term, readers may use the lease only while the leader has applied everything it has
// committed. The next leader doesn't know that a follower has asked, so a follower fails its
// pending reads when the term ends.

package replica

import (
	"tinykv/kv/region"
	"tinykv/raft"
)

// followerReads records the latest terms in which this peer took part in a follower read.
type followerReads struct {
	asFollower uint64 // set by ReplicaRead
	asLeader   uint64 // set by Replica.heard when a follower asks for a read index
}

// ReplicaRead is like [Replica.Read], but a follower or learner also accepts the read. Such a read
// is served only in the term in which it was accepted.
//
// Instead of checking for leadership, it returns a NotLeaderError if this peer has no known leader
// or if reads from an earlier term are still pending.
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
// pending reads. It may do so if it knows of a leader and that leader is guaranteed to learn of
// these reads. Otherwise the next turn fails them.
//
// See [followerReads].
func (r *Replica) servesFollowerReads() bool {
	return r.followerReads.asFollower == r.node.Term() && r.node.Lead() != raft.None
}

// failFollowerReads fails all pending follower reads if this peer may lose their keys because it
// has accepted a snapshot or been removed. Every turn calls it before answering reads.
func (r *Replica) failFollowerReads(w *Work) {
	if !r.reads.waits() || !r.servesFollowerReads() {
		return
	}
	if err := r.check(&RequestContext{}); err != nil {
		r.reads.failAll(err, w)
	}
}

// followersMayShow reports whether a follower read in this term could see an entry after
// appliedIndex, the last index visible to readers on this leader. While the result is true, these
// readers don't get a lease, because a client could read a new value on a follower and then an
// older one here.
//
// See [followerReads].
func (r *Replica) followersMayShow(appliedIndex uint64) bool {
	return r.followerReads.asLeader == r.node.Term() && r.node.HardState().Commit > appliedIndex
}

// suspendLease revokes the lease (RevokeLease) if followers may expose entries that readers of the
// published view (r.published) can't see yet. This is necessary because this turn's messages, which
// carry the commit index, are sent before its data is written. The view at the end of the turn
// restores the lease.
func (r *Replica) suspendLease(w *Work) {
	if r.followersMayShow(r.published.Applied.Index) {
		r.RevokeLease(w)
	}
}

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

// ReplicaRead accepts a read from a client that allows any replica to serve the read. On a leader,
// ReplicaRead does the same as the method Read.
//
// On any other peer, the first case that fits applies:
//  1. The request fails [Replica.check]. Return the error of the check.
//  2. The peer knows no leader. Return a NotLeaderError.
//  3. Reads of an earlier term are still pending. Return a NotLeaderError. The next turn must fail
//     those old reads, and a new read would make them look valid.
//  4. Limits.MaxReads reads are pending. Return a region.BusyError.
//  5. Otherwise the peer accepts the read.
//
// To accept the read, add it to r.reads.queued and count it in r.reads.count, as Read does. Also
// set followerReads.asFollower, the term of the pending reads, to the current term. ReplicaRead
// doesn't answer the read. The method answerReads does that later. On a follower, answerReads puts
// the term 0 into the answer; you need no code for that.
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

// servesFollowerReads reports whether this peer, which is not the leader, is still allowed to
// answer its pending reads. The result is true if both conditions hold:
//   - followerReads.asFollower is the current term. That field has the term in which the peer last
//     accepted a follower read.
//   - The peer knows the leader.
//
// If the result is false, the next turn answers the pending reads with an error. The reason is that
// a leader must suspend its lease for follower reads, and a new leader doesn't know about these
// reads.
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

// followersMayShow reports whether a follower could be ahead of this leader's readers. That means:
// a client could have read, on a follower, the effect of an entry after the given index. The result
// is true if both conditions hold:
//   - followerReads.asLeader is the current term. That field has the last term in which a follower
//     asked this leader for a read index. Without such a request, no follower serves reads.
//   - Raft's commit index > index. Followers apply whatever raft has committed.
//
// The caller passes the applied index that readers on the leader see. While the result is true,
// these readers have no lease. If they kept the lease, a client could read a new value on a
// follower, and then an older value on the leader.
func (r *Replica) followersMayShow(index uint64) bool {
	return r.followerReads.asLeader == r.node.Term() && r.node.HardState().Commit > index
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

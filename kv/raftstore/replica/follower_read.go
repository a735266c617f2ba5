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

// ReplicaRead accepts a read from a client that allows any replica to serve the read. An accepted
// read is pending until the method answerReads answers it later.
//
// r.reads.count is the number of pending reads. r.followerReads.asFollower is the term in which the
// peer has accepted them.
//
// The first case that fits applies:
//  1. This peer is the leader. Do the same as the method Read.
//  2. The request fails [Replica.check]. Return the error of the check.
//  3. This peer knows no leader. Return a NotLeaderError.
//  4. Reads of an earlier term are still pending: r.reads.count > 0, and asFollower is not the
//     current term. Return a NotLeaderError, because accepting the new read would overwrite
//     asFollower. Given code fails the old reads in the next turn.
//  5. r.reads.count has reached Limits.MaxReads. Return a region.BusyError.
//  6. Otherwise accept the read. Add id to r.reads.queued, and count the read in r.reads.count, as
//     Read does. Set asFollower to the current term. Return nil.
//
// You don't have to change answerReads.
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
// If the result is false, the next turn answers the pending reads with an error. Follower reads are
// safe only if the leader knows about them, because the leader must suspend its lease for them. A
// new leader doesn't know about the reads that began under an earlier leader.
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

// followersMayShow reports whether a follower could show clients newer data than this leader does.
// The argument appliedIndex is the applied index that readers on the leader see. Newer data comes
// from the entries after that index.
//
// The result is true if both conditions hold:
//   - r.followerReads.asLeader == the current term. This means that a follower has asked this
//     leader for a read index in this term. Without such a request, no follower serves reads.
//   - Raft's commit index is higher than appliedIndex. A follower can apply each committed entry
//     before the leader does.
//
// While the result is true, the callers of this function give the readers on the leader no lease.
// With a lease, a client could read a new value on a follower, and then an older value on the
// leader.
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

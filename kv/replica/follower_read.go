// Follower reads (Raft dissertation §6.4). A follower or learner asks its leader for the read index, and serves the read when it has
// applied that index. The queues are those of read.go, and raft forwards the request.
//
// A follower may apply an entry before its leader does, and show it to a client:
//
//	leader     sends the commit index 8 ─────────────────────────────────────────────► applies 8
//	follower            └─► applies 8 ──► a client reads the new value
//	                                            └─► and then the old one, from the leader's lease
//
// So from the first such request of its term, a leader lets readers use its lease only while it has applied everything that it has
// committed. The next leader doesn't know of the request, so pending follower reads end with the term.

package replica

import (
	"tinykv/kv/region"
	"tinykv/raft"
)

// followerReads has the last terms in which this peer took part in a follower read.
type followerReads struct {
	asFollower, asLeader uint64
}

// ReplicaRead is Read for a client that accepts any replica. The answer of a follower has the term 0. A follower that knows no leader
// returns NotLeaderError.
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

// servesFollowerReads reports whether the pending reads are follower reads whose leader can still confirm them.
func (r *Replica) servesFollowerReads() bool {
	return r.followerReads.asFollower == r.node.Term() && r.node.Lead() != raft.None
}

// failFollowerReads fails the pending reads of a follower that has accepted a snapshot or was removed: it may lose their keys.
func (r *Replica) failFollowerReads(w *Work) {
	if !r.reads.waits() || !r.servesFollowerReads() {
		return
	}
	if err := r.check(&RequestContext{}); err != nil {
		r.reads.failAll(err, w)
	}
}

// followersMayShow reports whether followers of this leader may serve reads with entries after an index.
func (r *Replica) followersMayShow(index uint64) bool {
	return r.followerReads.asLeader == r.node.Term() && r.node.HardState().Commit > index
}

// suspendLease revokes the lease before this turn tells followers of entries that the data store doesn't have yet. The view at the end of
// the turn restores it.
func (r *Replica) suspendLease(w *Work) {
	if r.followersMayShow(r.published.Applied.Index) {
		r.RevokeLease(w)
	}
}

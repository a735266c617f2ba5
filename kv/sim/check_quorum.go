// Checks that every election and commit had a majority.

package sim

import (
	"errors"
	"slices"

	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// peerCondition is a condition on one peer of a region. q is the region's state on the peer's
// store. If the peer's log was removed, beforeRemoval is what the peer had made durable by then;
// otherwise it is nil.
type peerCondition func(q *replicaState, beforeRemoval *durable) bool

// hasQuorum reports whether a majority satisfies condition, either in the given configuration or in
// the one before the last change. Only the peers named in the configuration count, not earlier or
// later peers on the same store.
//
// If a peer's log was removed, condition receives what the peer had made durable by then, because a
// slow leader may act on its votes and acknowledgements much later. This is safe only because such
// a peer never takes part in another quorum (checkNotRemoved).
func (r *replicaState) hasQuorum(state *regionmodel.State, condition peerCondition) bool {
	satisfies := func(peer region.Peer) bool {
		q := r.p.c.process(peer.StoreID).replica(r.id)
		if i := slices.IndexFunc(q.removed, func(p removedPeer) bool { return p.id == peer.ID }); i >= 0 {
			return condition(q, &q.removed[i].durable)
		}
		return q.peer == peer.ID && condition(q, nil)
	}
	if state.Quorum(satisfies) {
		return true
	}
	return state.BeforeChange != nil && state.BeforeChange.Quorum(satisfies)
}

// checkDurableQuorum checks that an entry is durable on a majority before it is first applied. A
// majority of the previous configuration is enough (hasQuorum), because the leader may not have
// applied the last membership change yet.
func (r *replicaState) checkDurableQuorum(e *raft.Entry, state *regionmodel.State) {
	hasEntry := func(q *replicaState, beforeRemoval *durable) bool {
		if beforeRemoval != nil { // the peer's log was removed, so only its last position is known
			return beforeRemoval.last.Index >= e.Index && beforeRemoval.last.Term >= e.Term
		}
		if q.durable.last.Index < e.Index {
			return false
		}
		if !q.p.Running() { // the log can't be read while the store is down
			return q.durable.last.Term >= e.Term
		}
		term, err := q.p.Log.Term(q.id, e.Index)
		if err != nil {
			// The term is unknown. Assume it matches if the log is compacted or the disk is
			// corrupt.
			return errors.Is(err, raft.ErrCompacted) || q.p.corrupted
		}
		return term == e.Term
	}
	if !r.hasQuorum(state, hasEntry) {
		r.fail("durable-quorum", "applied entry %d from term %d, which is not on a majority of %v",
			e.Index, e.Term, state.Peers)
	}
}

// checkVotes checks that a majority has voted for a new leader or has since moved to a later term.
func (r *replicaState) checkVotes(term uint64) {
	state := r.history().At(max(r.applied, r.truncated))
	if state == nil || r.history().IsMerged() {
		return
	}
	hasVoted := func(q *replicaState, beforeRemoval *durable) bool {
		hard := q.durable.hard
		if beforeRemoval != nil {
			hard = beforeRemoval.hard
		}
		votedForLeader := hard.Term == term && hard.Vote == r.view.Peer.ID
		return votedForLeader || hard.Term > term
	}
	if !r.hasQuorum(state, hasVoted) {
		r.fail("election-quorum", "peer %d leads term %d without votes from a majority of %v", r.view.Peer.ID, term,
			state.Peers)
	}
}

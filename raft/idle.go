package raft

// Idle groups: a caller with many groups doesn't tick those that have nothing to do. Messages and
// requests don't need ticks. Before the next message or request, SkipTicks tells the node how much
// time has passed.

// SkipTicks advances a node's clock by the ticks it missed while its group was idle.
//   - A leader's lease expires as if the node had ticked. So does the period during which a
//     follower that has heard from its leader won't grant votes.
//   - A leader waits a full interval from now before its next heartbeats and its next quorum check.
//   - On a follower, the skipped ticks count towards the election timeout, so it may campaign on
//     the next tick.
//
// If the caller knows when the leader was last alive, it should pass only the ticks since then.
func (rn *RawNode) SkipTicks(ticks int) { rn.r.skipTicks(ticks) }

func (r *raft) skipTicks(ticks int) {
	r.now += uint64(ticks)
	if r.role != StateLeader {
		r.electionElapsed += ticks
		return
	}
	r.electionElapsed, r.heartbeatElapsed = 0, 0
	r.checkQuorum() // only to mark all members as inactive; the result doesn't matter
}

// MissTick replaces a Tick that an overloaded caller has no time for. It counts only towards a
// leader's lease, which must expire on time. All other waits get longer, which is safe: those for
// the next heartbeat, election and quorum check, and the period during which a node won't grant
// votes.
func (rn *RawNode) MissTick() {
	if rn.r.role == StateLeader {
		rn.r.now++
	}
}

package raft

// Idle groups: a caller with many groups doesn't tick those that have nothing to do. Messages and
// requests need no ticks. Before the next message or request, SkipTicks tells the node how much
// time has passed.

// SkipTicks advances the clock of a node by the ticks that it didn't get while its group was idle.
//   - A leader's lease ends as if the node had ticked. So does the time in which a follower that
//     has heard from its leader grants no votes.
//   - A leader waits a whole interval from now on for its next heartbeats, and for its next check
//     of the quorum.
//   - On a follower the skipped ticks count towards the election timeout, so the follower may
//     campaign at the next tick.
//
// If the caller knows when the leader was last alive, it passes only the ticks since then.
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

// MissTick replaces a Tick for which an overloaded caller has no time. It counts only for a
// leader's lease, which must end on time. All other waits get longer, which is safe: those for the
// next heartbeat, election and check of the quorum, and the time in which a node grants no votes.
func (rn *RawNode) MissTick() {
	if rn.r.role == StateLeader {
		rn.r.now++
	}
}

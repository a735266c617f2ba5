package raft

import "fmt"

// Leadership transfer (dissertation §3.10). The leader stops accepting proposals, replicates its
// log to the target, and tells it to campaign immediately. If the target hasn't won after an
// election timeout, the leader aborts the transfer.

// transferLeader handles a request to transfer leadership to target. A node that isn't the leader
// forwards the request in a MsgTransferLeader, or returns ErrNoLeader if it knows of no leader.
//
// If target is not a voter, the leader returns ErrBadTransfer and changes nothing. Otherwise the
// latest request determines the target. If target is the leader itself, no transfer is in progress
// afterwards. Each transfer has its own timeout, which a duplicate request can't extend. The
// transfer proceeds without waiting for a tick, even if earlier appends to target were lost. Only a
// lost probe may delay it until the next heartbeat.
//
// See [raft.abortTransfer], [raft.maybeSendTimeoutNow] and [progress].
func (r *raft) transferLeader(target uint64) error {
	switch {
	case r.role != StateLeader && r.lead == None:
		return fmt.Errorf("transfer to %d: %w", target, ErrNoLeader)
	case r.role != StateLeader:
		r.send(Message{Type: MsgTransferLeader, To: r.lead, Context: target})
		return nil
	case !r.members.isVoter(target):
		return fmt.Errorf("transfer to %d: %w", target, ErrBadTransfer)
	case target == r.id:
		r.abortTransfer()
		return nil
	case target == r.leader.transferee:
		// The leader doesn't accept proposals during a transfer. If a repeated request reset the
		// timeout, a dead target could block all writes forever.
		return nil
	}
	r.beginTransfer(target)
	return nil
}

// beginTransfer makes a voter the transferee and starts a new timeout. If the voter has the whole
// log, it is told to campaign. Otherwise an append to it becomes due.
func (r *raft) beginTransfer(to uint64) {
	r.leader.transferee = to
	r.leader.transferElapsed = 0
	p := findProgress(r.leader.progress, to)
	p.sendIfEmpty = p.match < r.log.last()
	r.maybeSendTimeoutNow(p)
}

// transferring reports whether leadership is about to move: either a transfer is in progress, or
// this leader is no longer a voter and is waiting for a successor. Meanwhile the leader doesn't
// accept proposals; otherwise the target might never catch up.
func (r *raft) transferring() bool {
	return r.leader.transferee != None || !r.members.isVoter(r.id)
}

// maybeSendTimeoutNow sends p a MsgTimeoutNow if p is the transferee and its log is good enough to
// win every voter's vote. The node must be the leader. The function is called whenever p.match
// advances.
//
// The message may arrive arbitrarily late, and lease reads must stay safe regardless.
//
// See [raft.send] and [readRounds].
func (r *raft) maybeSendTimeoutNow(p *progress) {
	if p.id != r.leader.transferee || p.match != r.log.last() {
		return
	}
	// From now on the target may win at any time, even after the transfer is aborted.
	r.leader.reads.leaseRevoked = true
	r.send(Message{Type: MsgTimeoutNow, To: p.id})
}

// tickTransfer runs on every leader tick. It aborts a transfer that has lasted Config.ElectionTicks
// ticks, including this one ([raft.abortTransfer]).
func (r *raft) tickTransfer() {
	r.leader.transferElapsed++
	if r.leader.transferElapsed >= r.cfg.ElectionTicks {
		r.abortTransfer()
	}
}

// maybeTransferAfterRemoval makes a leader that is no longer a voter transfer leadership
// (dissertation §4.2.2).
//
// The other nodes may not know that the change that removed the leader is committed, in which case
// they might fail to elect a leader. So the leader keeps leading, without counting itself, until an
// active voter has the leader's whole log (match). The first such voter becomes the transferee.
//
// The function does nothing if the leader is a voter or a transfer is in progress.
func (r *raft) maybeTransferAfterRemoval() {
	if r.members.isVoter(r.id) || r.leader.transferee != None {
		return
	}
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		if p.match == r.log.last() && p.active && r.members.isVoter(p.id) {
			_ = r.transferLeader(p.id) // a leader accepts any voter
			return
		}
	}
}

// abortTransfer cancels the transfer in progress. The leader resumes accepting proposals.
func (r *raft) abortTransfer() { r.leader.transferee = None }

// handleTimeoutNow handles a MsgTimeoutNow for r.term. The message counts only if it comes from the
// leader this node is following, even if that leader isn't in r.members. The request remains valid
// for the rest of the term, and the node acts on it as soon as it can
// ([raft.maybeCampaignForTransfer]).
func (r *raft) handleTimeoutNow(m *Message) {
	if r.lead != m.From {
		return
	}
	r.timeoutNowTerm = r.term
	r.maybeCampaignForTransfer()
}

// maybeCampaignForTransfer starts a campaign if the leader of the current term has asked for one
// (r.timeoutNowTerm) and this node is a voting follower that is currently allowed to campaign.
// Leader stickiness must not block that campaign. The function also runs on every node whenever
// entries have been applied.
//
// See [raft.promotable] and [raft.campaign].
func (r *raft) maybeCampaignForTransfer() {
	called := r.timeoutNowTerm != 0 && r.timeoutNowTerm == r.term && r.role == StateFollower
	if !called || !r.members.isVoter(r.id) || !r.promotable() {
		return
	}
	r.campaign(true)
}

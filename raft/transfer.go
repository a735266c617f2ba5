package raft

import "fmt"

// Leadership transfer (dissertation §3.10). The leader stops accepting proposals, replicates its log to the target, and
// tells it to campaign at once. If the target hasn't won after an election timeout, the leader aborts the transfer.

// transferLeader handles a request to transfer leadership to a node. Any node but the leader forwards it (MsgTransferLeader),
// and returns ErrNoLeader if it knows no leader, or with Config.DisableForwarding.
//
// The target must be a voter; otherwise the error is ErrBadTransfer, and nothing changes. The last request counts (transferee),
// and one for the leader itself ends the transfer (abortTransfer). Only a new target gets a new timeout (transferElapsed), or a
// client that repeats its request would stop the writes for good.
//
// The transfer waits for nothing but the target's log. If that is complete, the target campaigns now (maybeSendTimeoutNow). If
// not, an append to it is due now, because earlier ones may be lost (sendIfEmpty).
func (r *raft) transferLeader(to uint64) error {
	switch {
	case r.role != StateLeader && (r.lead == None || r.cfg.DisableForwarding):
		return fmt.Errorf("transfer to %d: %w", to, ErrNoLeader)
	case r.role != StateLeader:
		r.send(Message{Type: MsgTransferLeader, To: r.lead, Context: to})
		return nil
	case !r.members.isVoter(to):
		return fmt.Errorf("transfer to %d: %w", to, ErrBadTransfer)
	case to == r.id:
		r.abortTransfer()
		return nil
	case to == r.leader.transferee:
		return nil
	}
	r.beginTransfer(to)
	return nil
}

// beginTransfer makes a voter the transferee, with a new timeout, and sends it what it needs next.
func (r *raft) beginTransfer(to uint64) {
	r.leader.transferee = to
	r.leader.transferElapsed = 0
	p := findProgress(r.leader.progress, to)
	p.sendIfEmpty = p.match < r.log.last()
	r.maybeSendTimeoutNow(p)
}

// transferring reports whether leadership is about to move: a transfer is in progress, or this leader has lost its vote
// and waits for a successor. The leader then accepts no proposals; otherwise the target might never have the whole log.
func (r *raft) transferring() bool {
	return r.leader.transferee != None || !r.members.isVoter(r.id)
}

// maybeSendTimeoutNow runs when a member's match index has risen. It tells the transferee to campaign (MsgTimeoutNow,
// [raft.send]) once no voter can refuse it for its log. The message may arrive at any time, even after the transfer was
// aborted, and the target doesn't wait for a lease to end. So the leader has none for the rest of its term
// (reads.leaseRevoked).
func (r *raft) maybeSendTimeoutNow(p *progress) {
	if p.id != r.leader.transferee || p.match != r.log.last() {
		return
	}
	r.leader.reads.leaseRevoked = true
	r.send(Message{Type: MsgTimeoutNow, To: p.id})
}

// tickTransfer runs at each tick of a leader. It aborts a transfer that has lasted Config.ElectionTicks, so that the leader
// accepts proposals again.
func (r *raft) tickTransfer() {
	r.leader.transferElapsed++
	if r.leader.transferElapsed >= r.cfg.ElectionTicks {
		r.abortTransfer()
	}
}

// maybeTransferAfterRemoval lets a leader without a vote transfer its leadership (dissertation §4.2.2). The others may
// not know that the change that removed it is committed, and then might elect no leader. So it stays in office, without
// counting itself, until an active voter has its whole log (match). The first such voter becomes the transferee. On a
// leader with a vote, and while a transfer is in progress, it does nothing.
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

// abortTransfer ends the transfer in progress. The leader accepts proposals again.
func (r *raft) abortTransfer() { r.leader.transferee = None }

// handleTimeoutNow handles a request to campaign at once. A node obeys only its current leader. It stores the term of the
// request (timeoutNowTerm), and campaigns now if it can (maybeCampaignForTransfer).
func (r *raft) handleTimeoutNow(m *Message) {
	if r.lead != m.From {
		return
	}
	r.timeoutNowTerm = r.term
	r.maybeCampaignForTransfer()
}

// maybeCampaignForTransfer campaigns with force if the leader of the current term has asked for it (timeoutNowTerm, which is 0
// if none has), since the other nodes stick to that leader. Only a follower with a vote does so, and only when it is
// [raft.promotable]. A node may have to apply a configuration change first, so this function also runs whenever entries have
// been applied.
func (r *raft) maybeCampaignForTransfer() {
	called := r.timeoutNowTerm != 0 && r.timeoutNowTerm == r.term && r.role == StateFollower
	if !called || !r.members.isVoter(r.id) || !r.promotable() {
		return
	}
	r.campaign(true)
}

package raft

import "fmt"

// Leadership transfer (dissertation §3.10). The leader stops accepting proposals, replicates its
// log to the target, and tells it to campaign at once. If the target hasn't won after an election
// timeout, the leader aborts the transfer.

// transferLeader handles a request to move the leadership to target. A node that isn't the leader
// forwards the request in a MsgTransferLeader. Such a node returns ErrNoLeader if it has no
// known leader.
//
// The leader returns ErrBadTransfer if target is not a voter, and changes nothing. Otherwise the
// newest request decides the target. If target is the leader itself, no transfer is in progress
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
		// The leader accepts no proposals during a transfer. If a repeated request restarted the
		// timeout, a dead target could block all writes for ever.
		return nil
	}
	r.beginTransfer(target)
	return nil
}

// beginTransfer makes a voter the transferee, with a new timeout. If that voter has the whole log,
// beginTransfer tells it to campaign. Otherwise an append to it becomes due.
func (r *raft) beginTransfer(to uint64) {
	r.leader.transferee = to
	r.leader.transferElapsed = 0
	p := findProgress(r.leader.progress, to)
	p.sendIfEmpty = p.match < r.log.last()
	r.maybeSendTimeoutNow(p)
}

// transferring reports whether leadership is about to move: a transfer is in progress, or this
// leader is no longer a voter and waits for a successor. The leader then accepts no proposals;
// otherwise the target might never have the whole log.
func (r *raft) transferring() bool {
	return r.leader.transferee != None || !r.members.isVoter(r.id)
}

// maybeSendTimeoutNow sends p a MsgTimeoutNow if p is the transferee, and p's log is good enough
// for the vote of every voter. The node must be the leader. The function runs whenever p.match has
// advanced.
//
// The message can arrive at any later time, and lease reads must stay safe regardless.
//
// See [raft.send] and [readRounds].
func (r *raft) maybeSendTimeoutNow(p *progress) {
	if p.id != r.leader.transferee || p.match != r.log.last() {
		return
	}
	// The target can win at any time from now on, even after the transfer was aborted.
	r.leader.reads.leaseRevoked = true
	r.send(Message{Type: MsgTimeoutNow, To: p.id})
}

// tickTransfer runs at each tick of a leader. It aborts a transfer that has lasted
// Config.ElectionTicks ticks, this one included ([raft.abortTransfer]).
func (r *raft) tickTransfer() {
	r.leader.transferElapsed++
	if r.leader.transferElapsed >= r.cfg.ElectionTicks {
		r.abortTransfer()
	}
}

// maybeTransferAfterRemoval lets a leader that is no longer a voter transfer its leadership
// (dissertation §4.2.2).
//
// The other nodes may not know that the change which removed the leader is committed, and then
// might elect no leader. So the leader stays in office, without counting itself, until an active
// voter has the leader's whole log (match). The first such voter becomes the transferee.
//
// The function does nothing if the leader is a voter, or if a transfer is in progress.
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

// handleTimeoutNow handles a MsgTimeoutNow of r.term. It counts only if it comes from the leader
// that this node follows, even if r.members lacks that leader. The request holds for the rest of
// the term, and the node acts on it as soon as it can ([raft.maybeCampaignForTransfer]).
func (r *raft) handleTimeoutNow(m *Message) {
	if r.lead != m.From {
		return
	}
	r.timeoutNowTerm = r.term
	r.maybeCampaignForTransfer()
}

// maybeCampaignForTransfer begins a campaign if the leader of the current term has asked for one
// (r.timeoutNowTerm), and this node is a follower with a vote that may campaign now. Leader
// stickiness must not stop that campaign. The function also runs on every node whenever entries
// have been applied.
//
// See [raft.promotable] and [raft.campaign].
func (r *raft) maybeCampaignForTransfer() {
	called := r.timeoutNowTerm != 0 && r.timeoutNowTerm == r.term && r.role == StateFollower
	if !called || !r.members.isVoter(r.id) || !r.promotable() {
		return
	}
	r.campaign(true)
}

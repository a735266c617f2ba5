package raft

import "fmt"

// Leadership transfer (dissertation §3.10). The leader stops accepting proposals, replicates its
// log to the target, and tells it to campaign at once. If the target hasn't won after an election
// timeout, the leader aborts the transfer.

// transferLeader handles a request to move the leadership to another node, the target. The argument
// target is the id of that node.
//
// On a node that is not the leader, there are two cases:
//   - The node knows no leader, or Config.DisableForwarding is set. Return ErrNoLeader.
//   - Otherwise send the leader a MsgTransferLeader with Context = target, and return nil.
//
// On the leader, the first case that fits applies:
//  1. The target is not a voter. Change nothing, and return ErrBadTransfer.
//  2. The target is the leader itself. Abort the transfer in progress, if there is one
//     (abortTransfer). Return nil.
//  3. A transfer to this target is in progress already: r.leader.transferee is the target. Change
//     nothing, and return nil. Don't even reset r.leader.transferElapsed, which counts the ticks
//     since that transfer began. If each request reset it, a client that repeats its request could
//     block all writes forever.
//  4. Otherwise begin a new transfer, which replaces any earlier one, and return nil.
//
// To begin a new transfer, set r.leader.transferee to the target, and r.leader.transferElapsed to
// 0. Then there are two cases:
//   - The target has the leader's whole log. Tell the target to campaign now (maybeSendTimeoutNow).
//   - Otherwise set sendIfEmpty in the target's progress. The leader will then send an append even
//     without new entries, because earlier appends can be lost.
func (r *raft) transferLeader(target uint64) error {
	switch {
	case r.role != StateLeader && (r.lead == None || r.cfg.DisableForwarding):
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

// maybeSendTimeoutNow tells the member p.id to campaign, with a MsgTimeoutNow ([raft.send]), if
// both conditions hold:
//   - p.id is the target of the leadership transfer, r.leader.transferee.
//   - p.match == r.log.last(), so no voter will reject the target because of its log.
//
// You may assume that this node is the leader. Given code calls this function whenever p.match has
// risen.
//
// When you send the message, also set r.leader.reads.leaseRevoked. The leader then has no lease for
// the rest of its term. The reason: the message can arrive at any later time, even after the
// transfer was aborted. The target can then become the leader while a lease still runs.
func (r *raft) maybeSendTimeoutNow(p *progress) {
	if p.id != r.leader.transferee || p.match != r.log.last() {
		return
	}
	r.leader.reads.leaseRevoked = true
	r.send(Message{Type: MsgTimeoutNow, To: p.id})
}

// tickTransfer ends a leadership transfer that takes too long, so that the leader accepts proposals
// again. It runs at each tick, even if no transfer is in progress.
//
// You may assume that this node is the leader.
//
// First add one to r.leader.transferElapsed. Then abort the transfer (abortTransfer) if
// transferElapsed >= Config.ElectionTicks.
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

// handleTimeoutNow handles m, a MsgTimeoutNow. With this message a leader asks this node to
// campaign at once.
//
// You may assume that m.Term == r.term.
//
// There are two cases:
//   - m.From is not r.lead, the leader that this node follows. Nothing changes.
//   - Otherwise remember the request: set r.timeoutNowTerm to m.Term. Then call
//     maybeCampaignForTransfer, which campaigns now if the node can.
func (r *raft) handleTimeoutNow(m *Message) {
	if r.lead != m.From {
		return
	}
	r.timeoutNowTerm = r.term
	r.maybeCampaignForTransfer()
}

// maybeCampaignForTransfer begins a campaign with force = true if all these conditions hold:
//   - The leader of the current term has asked for the campaign: r.timeoutNowTerm == r.term and
//     r.timeoutNowTerm != 0. The value 0 means that no leader has asked.
//   - This node is a follower and a voter.
//   - This node is allowed to campaign: [raft.promotable] reports true.
//
// The campaign needs force = true because the other nodes still trust the old leader, and would
// ignore normal vote requests.
//
// Given code also calls this function whenever entries have been applied. A node that is not
// promotable now can become promotable when it applies a configuration change.
func (r *raft) maybeCampaignForTransfer() {
	called := r.timeoutNowTerm != 0 && r.timeoutNowTerm == r.term && r.role == StateFollower
	if !called || !r.members.isVoter(r.id) || !r.promotable() {
		return
	}
	r.campaign(true)
}

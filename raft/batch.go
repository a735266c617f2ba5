package raft

import "fmt"

// Batching (dissertation §10.2.2). No message leaves before the caller takes a Ready. So everything
// that happens between two Readies can share messages, and no timer delays any of it.

// maybeSendProposal decides whether the leader sends a new proposal at once. It runs after the
// leader has appended the proposal to its log.
//   - If Config.EagerAppend is set, build the appends at once (sendAppends).
//   - Otherwise send nothing. The next Ready builds one append for each follower whose window has
//     room, and all proposals since the last Ready share that append.
func (r *raft) maybeSendProposal() {
	if r.cfg.EagerAppend {
		_ = r.sendAppends() // the entry is appended; Ready repeats a read that fails here, and returns its error
	}
}

// forwardProposal sends a proposal to the leader r.lead, as an entry of a MsgProp. The entry has
// Type = t and Data = data. Consecutive proposals share one message. The leader doesn't respond.
//
// You may assume that this node is not the leader.
//
// The first case that fits applies:
//  1. The node knows no leader, or Config.DisableForwarding is set. Send nothing, and return an
//     error that wraps ErrProposalDropped.
//  2. The last message in outbox.immediate is a MsgProp to r.lead. Add the entry at the end of that
//     message's Entries, and add no new message.
//  3. Otherwise send a new MsgProp with this one entry.
func (r *raft) forwardProposal(t EntryType, data []byte) error {
	if r.lead == None || r.cfg.DisableForwarding {
		return fmt.Errorf("%w: node %d is not the leader of term %d", ErrProposalDropped, r.id, r.term)
	}
	e := Entry{Type: t, Data: data}
	if out := r.outbox.immediate; len(out) > 0 {
		if m := &out[len(out)-1]; m.Type == MsgProp && m.To == r.lead {
			m.Entries = append(m.Entries, e)
			return nil
		}
	}
	r.send(Message{Type: MsgProp, To: r.lead, Entries: []Entry{e}})
	return nil
}

// ackAppend acknowledges the append m: it tells the leader m.From how far this node's log matches.
// The argument matchIndex is the index of the last matching entry. Consecutive acknowledgements
// share one message.
//
// An acknowledgement must leave only after the write to disk, so it goes to outbox.deferred. Let
// prev be the last message in that list. Check whether all these conditions hold:
//   - prev exists, and is a MsgAppResp with Reject = false.
//   - prev.To == m.From.
//   - prev.Term == r.term.
//
// If all hold, add no message, and change only prev: set prev.Index = max(prev.Index, matchIndex)
// and prev.Context = max(prev.Context, m.Context). For example, (Index 7, Context 2) and then
// (Index 5, Context 3) become (Index 7, Context 3).
//
// Otherwise change no message in the outbox. Send a new MsgAppResp to m.From (sendDeferred), with
// Index = matchIndex and Context = m.Context.
func (r *raft) ackAppend(m *Message, matchIndex uint64) {
	if out := r.outbox.deferred; len(out) > 0 {
		last := &out[len(out)-1]
		if last.Type == MsgAppResp && !last.Reject && last.To == m.From && last.Term == r.term {
			last.Index = max(last.Index, matchIndex)
			last.Context = max(last.Context, m.Context)
			return
		}
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Index: matchIndex, Context: m.Context})
}

// maybeBroadcastCommit decides whether the followers must learn the commit index at once. The
// leader calls it after each rise of the commit index, and is also allowed to call it without a
// rise. The argument oldCommit is the old commit index, and r.log.committed is the new one.
//
// You may assume that this node is the leader.
//
// The first case that fits applies:
//  1. The commit index has not risen: r.log.committed == oldCommit. Send nothing.
//  2. Config.EagerCommit is set. Broadcast the commit index (broadcastCommit).
//  3. A configuration change has just been committed:
//     oldCommit < r.leader.pendingConfIndex <= r.log.committed. Broadcast the commit index.
//  4. Otherwise send nothing. The next append or heartbeat carries the commit index.
//
// Example for case 3: pendingConfIndex is 8. The leader broadcasts when the commit index rises from
// 7 to 9, but not when it rises from 8 to 9.
func (r *raft) maybeBroadcastCommit(oldCommit uint64) {
	if r.log.committed == oldCommit {
		return
	}
	confCommitted := oldCommit < r.leader.pendingConfIndex && r.leader.pendingConfIndex <= r.log.committed
	if r.cfg.EagerCommit || confCommitted {
		r.broadcastCommit()
	}
}

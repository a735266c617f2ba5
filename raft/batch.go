package raft

import "fmt"

// Batching (dissertation §10.2.2). No message leaves before the caller takes a Ready. So everything
// that happens between two Readies can share messages, and no timer delays any of it.

// maybeSendProposal decides whether the leader sends a new proposal at once. It runs after the
// leader has appended the proposal to its log.
//   - If Config.EagerAppend is set, build the appends at once (sendAppends).
//   - Otherwise send nothing. The next Ready builds one append for each follower, and all proposals
//     since the last Ready share that append.
func (r *raft) maybeSendProposal() {
	if r.cfg.EagerAppend {
		_ = r.sendAppends() // the entry is appended; Ready repeats a read that fails here, and returns its error
	}
}

// forwardProposal sends the proposal (t, data) to the leader r.lead, as an entry of a MsgProp. The
// leader doesn't respond.
//
// You may assume that this node is not the leader.
//
// Consecutive proposals share one message. If the last message in outbox.immediate is a MsgProp to
// r.lead, append the proposal to the entries of that message, and add no new message.
//
// If the node knows no leader, or if Config.DisableForwarding is set, nothing is sent and the error
// wraps ErrProposalDropped.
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

// ackAppend acknowledges the append m: it tells the leader m.From that this node has all entries up
// to index. The acknowledgement is a MsgAppResp with Index = index and Context = m.Context. It must
// leave only after the write to disk, so it goes to outbox.deferred.
//
// Consecutive acknowledgements share one message. Let prev be the last message in outbox.deferred,
// if there is one. Add no new message if all these conditions hold:
//   - prev is a MsgAppResp with Reject = false.
//   - prev.To == m.From.
//   - prev.Term == r.term.
//
// Instead set prev.Index = max(prev.Index, index) and prev.Context = max(prev.Context, m.Context).
// ackAppend changes no other message in the outbox.
//
// Example: (Index 7, Context 2) and then (Index 5, Context 3) become (Index 7, Context 3).
func (r *raft) ackAppend(m *Message, index uint64) {
	if out := r.outbox.deferred; len(out) > 0 {
		last := &out[len(out)-1]
		if last.Type == MsgAppResp && !last.Reject && last.To == m.From && last.Term == r.term {
			last.Index = max(last.Index, index)
			last.Context = max(last.Context, m.Context)
			return
		}
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Index: index, Context: m.Context})
}

// maybeBroadcastCommit decides whether the followers must learn the commit index at once. The
// argument before is the old commit index. The leader has just tried to raise the commit index.
//
// You may assume that this node is the leader.
//
// If r.log.committed == before, nothing happens. Otherwise the leader broadcasts the commit index
// (broadcastCommit) in each of these cases:
//   - Config.EagerCommit is set.
//   - A configuration change has just been committed:
//     before < r.leader.pendingConfIndex <= r.log.committed.
//
// In all other cases the leader sends nothing now. The next append or heartbeat carries the commit
// index.
func (r *raft) maybeBroadcastCommit(before uint64) {
	if r.log.committed == before {
		return
	}
	confCommitted := before < r.leader.pendingConfIndex && r.leader.pendingConfIndex <= r.log.committed
	if r.cfg.EagerCommit || confCommitted {
		r.broadcastCommit()
	}
}

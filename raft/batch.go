package raft

import "fmt"

// Batching (dissertation §10.2.2). No message leaves before the caller takes a Ready. So everything
// that happens between two Readies can share messages, and no timer delays any of it.

// maybeSendProposal runs after the leader has appended a proposal to its log.
//
// With Config.EagerAppend, maybeSendProposal builds the appends at once (sendAppends). Otherwise it
// sends nothing. The next Ready then builds one append for each follower, and all proposals since
// the last Ready share that append.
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

// ackAppend answers the append m with a MsgAppResp that has Index = index and Context = m.Context.
// The response acknowledges all entries up to index, so the response goes to outbox.deferred, and
// leaves only after the write to disk.
//
// Consecutive acknowledgements share one message. If the last message in outbox.deferred is an
// acknowledgement to m.From in r.term, no message is added. Instead, the Index of that message
// becomes max(its Index, index), and its Context becomes max(its Context, m.Context). Rejections
// and other messages never change.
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
// If r.log.committed > before, the leader broadcasts the commit index (broadcastCommit) in each of
// these cases:
//   - Config.EagerCommit is set.
//   - The pending configuration change has just been committed: r.leader.pendingConfIndex is above
//     the old commit index, and at most r.log.committed.
//
// Otherwise nothing happens. The next append or heartbeat carries the commit index.
func (r *raft) maybeBroadcastCommit(before uint64) {
	if r.log.committed == before {
		return
	}
	confCommitted := before < r.leader.pendingConfIndex && r.leader.pendingConfIndex <= r.log.committed
	if r.cfg.EagerCommit || confCommitted {
		r.broadcastCommit()
	}
}

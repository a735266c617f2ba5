package raft

import "fmt"

// Batching (dissertation §10.2.2). No message leaves before the caller takes a Ready. So everything
// that happens between two Readies can share messages, and no timer delays any of it.

// maybeSendProposal runs after the leader has appended a proposal. All proposals between two
// Readies share their appends, unless Config.EagerAppend is set.
//
// See [raft.sendAppends].
func (r *raft) maybeSendProposal() {
	if r.cfg.EagerAppend {
		_ = r.sendAppends() // the entry is appended; Ready repeats a read that fails here, and returns its error
	}
}

// forwardProposal sends a proposal to the leader, as an entry of a MsgProp. The node must not be
// the leader. Consecutive proposals for one leader share a message in the outbox, in their order.
//
// The error wraps ErrProposalDropped if the node has no known leader.
func (r *raft) forwardProposal(t EntryType, data []byte) error {
	if r.lead == None {
		return fmt.Errorf("%w: node %d is not the leader in term %d", ErrProposalDropped, r.id, r.term)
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

// ackAppend answers the append m with a MsgAppResp: the logs are equal up to matchIndex. The
// response repeats m.Context, and is sent after the disk write ([raft.sendDeferred]).
//
// Consecutive acknowledgements in the outbox share one message, unless the leader of their term
// would then learn less than from separate messages, or learn something false. Appends can arrive
// out of order.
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

// maybeBroadcastCommit runs on the leader when the commit index may have advanced from oldCommit.
// Followers usually learn a new index with the next append or heartbeat. They learn it immediately
// only with Config.EagerCommit, or if this advance commits r.leader.pendingConfIndex.
//
// See [raft.broadcastCommit].
func (r *raft) maybeBroadcastCommit(oldCommit uint64) {
	if r.log.committed == oldCommit {
		return
	}
	confCommitted := oldCommit < r.leader.pendingConfIndex && r.leader.pendingConfIndex <= r.log.committed
	if r.cfg.EagerCommit || confCommitted {
		r.broadcastCommit()
	}
}

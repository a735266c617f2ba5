package raft

import "fmt"

// Batching (dissertation §10.2.2). No message is sent until the caller takes a Ready, so everything
// that happens between two Readies can share messages, and nothing has to wait for a timer.

// maybeSendProposal runs after the leader has appended a proposal. All proposals between two
// Readies share their appends, unless Config.EagerAppend is set.
//
// See [raft.sendAppends].
func (r *raft) maybeSendProposal() {
	if r.cfg.EagerAppend {
		_ = r.sendAppends() // the entry is appended; if a read fails here, Ready retries it and returns any error
	}
}

// forwardProposal sends a proposal to the leader as an entry in a MsgProp. The node must not be the
// leader. Consecutive proposals for the same leader share a message in the outbox and stay in
// order.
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

// ackAppend responds to the append m with a MsgAppResp saying that the logs match up to matchIndex.
// The response echoes m.Context and is sent after the disk write ([raft.sendDeferred]).
//
// Consecutive acknowledgements in the outbox share one message, unless the leader of their term
// would then learn less than it would from separate messages, or learn something false. Appends may
// arrive out of order.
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
// Followers usually learn the new index from the next append or heartbeat. They learn it
// immediately only if Config.EagerCommit is set or this advance commits r.leader.pendingConfIndex.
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

package raft

import (
	"errors"
	"fmt"
)

// Log replication (§5.3). Appends are built when the caller takes a Ready, not for each proposal: one for each
// follower, with all entries since the last Ready.

// propose appends an entry if this node is the leader, and otherwise forwards the proposal to the leader. After an
// error nothing has happened.
func (r *raft) propose(t EntryType, data []byte) error {
	if r.role != StateLeader {
		return r.forwardProposal(t, data)
	}
	if r.transferring() {
		return fmt.Errorf("%w: leadership transfer in progress", ErrProposalDropped)
	}
	e := Entry{Type: t, Data: data}
	held := r.leader.uncommittedBytes
	if held > 0 && held+e.size() > r.cfg.MaxUncommittedBytes {
		return fmt.Errorf("%w: %d bytes uncommitted", ErrProposalDropped, held)
	}
	if t == EntryConfChange {
		if err := r.checkProposedConf(data); err != nil {
			return err
		}
	}
	r.appendEntry(t, data)
	r.maybeSendProposal()
	return nil
}

// appendEntry appends an entry of the current term to the leader's log. Its size counts as uncommitted
// (leader.uncommittedBytes), and a configuration change becomes the pending one (leader.pendingConfIndex). Ready sends
// the entry. The leader counts itself towards a quorum when the entry is durable: see persisted.
func (r *raft) appendEntry(t EntryType, data []byte) {
	e := Entry{Term: r.term, Index: r.log.last() + 1, Type: t, Data: data}
	r.log.push(e)
	r.leader.uncommittedBytes += e.size()
	if t == EntryConfChange {
		r.leader.pendingConfIndex = e.Index
	}
}

// sendAppends builds the appends that are due, at most one for each follower. After an error of Storage, the remaining
// appends stay due.
func (r *raft) sendAppends() error {
	last := r.log.last()
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		if p.id == r.id || !p.due(last) {
			continue
		}
		if r.outbox.immediate == nil {
			r.outbox.immediate = make([]Message, 0, len(r.leader.progress)-1)
		}
		if err := r.sendAppend(p); err != nil {
			return fmt.Errorf("raft: append for node %d: %w", p.id, err)
		}
		p.sendIfEmpty, p.sendCommit = false, false
	}
	return nil
}

// sendAppend sends a follower the entries from p.next on, as many as fit into MaxMessageBytes, or no entries if it has them all.
// The MsgApp also carries the index and term of the entry before them, the commit index, and as Context the current
// round of heartbeats (leader.reads.round). It may be sent before the leader's own log is durable (send). progress.sent
// records it. If a required entry or term is compacted, sendAppend sends a snapshot instead (sendSnapshot). It returns
// other errors of Storage.
func (r *raft) sendAppend(p *progress) error {
	prev := p.next - 1
	prevTerm, err := r.log.term(prev)
	var entries []Entry
	if err == nil {
		entries, err = r.log.slice(p.next, r.log.last()+1, r.cfg.MaxMessageBytes)
	}
	if errors.Is(err, ErrCompacted) {
		return r.sendSnapshot(p)
	}
	if err != nil {
		return err
	}
	r.send(Message{
		Type: MsgApp, To: p.id, Index: prev, LogTerm: prevTerm, Entries: entries,
		Commit: r.log.committed, Context: r.leader.reads.round,
	})
	p.sent(entries)
	return nil
}

// handleAppend is the follower's side of AppendEntries (figure 2). It makes the log match the leader's as far as the
// message reaches, and acknowledges that.
//
//   - If the append begins below the commit index, the message is stale. The logs match up to the commit index, so the follower
//     acknowledges that index (ackAppend).
//   - If the log doesn't hold the entry before the append, it rejects (rejectAppend).
//   - Otherwise it appends the entries (maybeAppend). The message covers the log up to its last entry, or up to the
//     entry before the append if it is empty. The follower neither acknowledges nor commits beyond that index, even if the
//     leader's commit index is higher. The log may hold further entries that differ from the leader's.
//
// It returns errors of Storage and of maybeAppend, and then sends no response.
func (r *raft) handleAppend(m *Message) error {
	if m.Index < r.log.committed {
		r.ackAppend(m, r.log.committed)
		return nil
	}
	ok, err := r.log.matches(m.Index, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: term of entry %d: %w", m.Index, err)
	}
	if !ok {
		return r.rejectAppend(m)
	}
	if err := r.log.maybeAppend(m.Entries); err != nil {
		return err
	}
	lastNew := m.Index + uint64(len(m.Entries))
	r.log.commitTo(min(m.Commit, lastNew))
	r.ackAppend(m, lastNew)
	return nil
}

// rejectAppend responds that the entry before the append is missing. The MsgAppResp has Reject, the Index of that entry
// and the Context of the message. Hint and LogTerm are the index and term of the last entry up to which the logs may
// match: its term is not higher than that of the leader's entry (findConflictByTerm). So the leader needs one round trip
// for each diverging term instead of one for each entry (end of §5.3). The response is deferred.
func (r *raft) rejectAppend(m *Message) error {
	hint, term, err := r.log.findConflictByTerm(m.Index, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Reject: true, Index: m.Index, Hint: hint, LogTerm: term,
		Context: m.Context})
	return nil
}

// matches reports whether the log holds an entry with this index and term. Index 0 with term 0, before the first entry,
// always matches. An index after the end of the log doesn't match. index isn't below the commit index, so it isn't
// compacted. matches returns errors of Storage.
func (l *raftLog) matches(index, term uint64) (bool, error) {
	t, err := l.term(index)
	if errors.Is(err, ErrUnavailable) {
		return false, nil
	}
	return t == term, err
}

// maybeAppend makes the log match entries, which follow a matching entry (AppendEntries, steps 3 and 4 of figure 2). It
// keeps entries that the log already holds. The first conflicting entry and all that follow it are replaced
// (truncate). Without a conflict it removes nothing, because the message may be stale. It returns errors of Storage.
func (l *raftLog) maybeAppend(entries []Entry) error {
	n, err := l.countMatching(entries)
	if err != nil || n == len(entries) {
		return err
	}
	l.truncate(entries[n].Index)
	for _, e := range entries[n:] {
		l.push(e)
	}
	return nil
}

// countMatching returns the length of the prefix of entries that the log already holds.
func (l *raftLog) countMatching(entries []Entry) (int, error) {
	for i := range entries {
		ok, err := l.matches(entries[i].Index, entries[i].Term)
		if err != nil || !ok {
			return i, err
		}
	}
	return len(entries), nil
}

// findConflictByTerm returns the index and term of the last entry whose index is <= from and whose term is <= term. Another log
// that holds the entry (from, term) can match this log at most up to there. The result may be index 0, with term 0. The parameter
// from may be after the end of this log. If the search reaches a compacted entry, it returns that index with term 0; the follower
// needs a snapshot then. It returns other errors of Storage.
func (l *raftLog) findConflictByTerm(from, term uint64) (index, termThere uint64, err error) {
	for index = min(from, l.last()); ; index-- {
		termThere, err = l.term(index)
		if errors.Is(err, ErrCompacted) {
			return index, 0, nil
		}
		if err != nil || termThere <= term {
			return index, termThere, err
		}
	}
}

// handleAppendResp processes a follower's response to an append.
func (r *raft) handleAppendResp(p *progress, m *Message) error {
	if m.Reject {
		return r.handleRejection(p, m)
	}
	before := p.match
	if p.acked(m.Index); p.match == before {
		return nil
	}
	r.maybeCommit()
	r.maybeSendTimeoutNow(p)
	r.maybeTransferAfterRemoval()
	return nil
}

// handleRejection moves p.next back after a rejection (progress.rejected), past all entries whose term is higher than the term of
// the follower's entry at the hint (m.Hint, m.LogTerm; findConflictByTerm). With Config.LinearBacktrack it moves back by one
// entry. It returns errors of Storage.
func (r *raft) handleRejection(p *progress, m *Message) error {
	hint := m.Index
	if !r.cfg.LinearBacktrack {
		var err error
		if hint, _, err = r.log.findConflictByTerm(m.Hint, m.LogTerm); err != nil {
			return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
		}
	}
	p.rejected(m.Index, hint)
	return nil
}

// broadcastHeartbeat sends a heartbeat to every other member, with the current round (leader.reads.round) as Context.
// Commit is the commit index, but at most the member's match index: its log may differ from the leader's after that,
// and it must not commit what differs. A heartbeat promises nothing, so it needn't wait for the disk (send).
func (r *raft) broadcastHeartbeat() {
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		if p.id == r.id {
			continue
		}
		r.send(Message{Type: MsgHeartbeat, To: p.id, Commit: min(p.match, r.log.committed),
			Context: r.leader.reads.round})
	}
}

// handleHeartbeat is the follower's side of a heartbeat whose commit index is within the log.
func (r *raft) handleHeartbeat(m *Message) {
	r.log.commitTo(m.Commit)
	r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Context: m.Context})
}

// handleHeartbeatResp makes an append due if the follower's log is behind, because earlier appends may have been lost.
func (r *raft) handleHeartbeatResp(p *progress) {
	p.probeSent = false
	if p.state == ProgressReplicate && p.inflights.full() {
		p.inflights.freeFirst() // room for one append that detects a loss
	}
	if p.match < r.log.last() {
		p.sendIfEmpty = true
	}
}

// reportUnreachable stops pipelining to a node whose messages were lost.
func (r *raft) reportUnreachable(id uint64) {
	if r.role != StateLeader {
		return
	}
	if p := findProgress(r.leader.progress, id); p != nil && p.state == ProgressReplicate {
		p.become(ProgressProbe)
		p.next = p.match + 1
	}
}

package raft

import (
	"errors"
	"fmt"
)

// Log replication (§5.3). Appends are built when the caller takes a Ready, not on every proposal:
// one per follower, with all the entries since the last Ready.

// propose appends an entry if this node is the leader, and otherwise forwards the proposal to the
// leader. If it returns an error, the call had no effect.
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

// appendEntry appends an entry with the current term to the leader's log. Its size counts as
// uncommitted (leader.uncommittedBytes), and a configuration change becomes the pending one
// (leader.pendingConfIndex). Ready sends the entry. The leader counts itself towards a quorum once
// the entry is durable: see persisted.
func (r *raft) appendEntry(t EntryType, data []byte) {
	e := Entry{Term: r.term, Index: r.log.last() + 1, Type: t, Data: data}
	r.log.push(e)
	r.leader.uncommittedBytes += e.size()
	if t == EntryConfChange {
		r.leader.pendingConfIndex = e.Index
	}
}

// sendAppends builds the appends that are due, at most one per follower. After a Storage error, the
// remaining appends are still due.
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
		send := r.sendAppend
		if p.snapshotRequested {
			send = r.sendRequestedSnapshot
		}
		if err := send(p); err != nil {
			return fmt.Errorf("raft: send append to node %d: %w", p.id, err)
		}
		p.sendIfEmpty, p.sendCommit = false, false
	}
	return nil
}

// sendAppend sends follower p one MsgApp with its next entries, or an empty one if it has them all.
// The node must be the leader, and p must not be waiting for a snapshot.
//
// The entries are limited by Config.MaxMessageBytes. The message carries the commit index, and its
// Context is r.leader.reads.round. It may be sent before the leader's own disk write.
//
// Afterwards, p reflects what is in flight: see [ProgressState] and the invariants of [progress].
// An empty append takes up no room in the window.
//
// If the message needs a compacted entry, the follower gets a snapshot instead. Any other Storage
// error is returned, and no message is sent.
//
// See [raftLog.slice], [raft.send], [raft.sendSnapshot], [inflights.add] and [totalBytes].
func (r *raft) sendAppend(p *progress) error {
	// The follower accepts the entries only if it has the preceding entry (§5.3). So a snapshot is
	// needed even if all that is missing is that entry's term.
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

// sent records that an append with these entries is in flight.
func (p *progress) sent(entries []Entry) {
	switch {
	case p.state == ProgressProbe:
		p.probeSent = true
	case len(entries) > 0: // replicate: pipeline
		last := entries[len(entries)-1].Index
		p.inflights.add(last, totalBytes(entries))
		p.next = last + 1
	}
}

// handleAppend is the follower's side of AppendEntries (figure 2). m comes from the leader of
// r.term, but may be late or a duplicate. The follower sends one MsgAppResp, after its disk write.
// r.members is irrelevant: it might not include the leader, and a newly added node knows of no
// members, not even itself.
//
// If the follower accepts m, its log matches the leader's up to the end of m. It never loses an
// entry that agrees with the leader. It acknowledges and commits as much as m proves. If m starts
// below the commit index, it is enough to acknowledge the commit index.
//
// A rejection echoes m.Index and m.Context. Its Hint and LogTerm identify the follower's last entry
// at which the two logs could still match, given that terms never decrease along a log (end of
// §5.3). A compacted entry counts as a match, with LogTerm 0 if its term is unknown.
//
// A Storage error is returned, and no response is sent.
//
// See [raftLog.matches], [unstable.truncate], [raftLog.push], [raftLog.commitTo], [raft.ackAppend]
// and [raft.sendDeferred].
func (r *raft) handleAppend(m *Message) error {
	// Committed entries are identical in both logs.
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
	// The entries after lastNew may be from another leader, so m proves nothing about them.
	lastNew := m.Index + uint64(len(m.Entries))
	r.log.commitTo(min(m.Commit, lastNew))
	r.ackAppend(m, lastNew)
	return nil
}

// rejectAppend responds that the entry preceding the append is missing, with a hint about where the
// logs may match.
func (r *raft) rejectAppend(m *Message) error {
	hint, term, err := r.log.findConflictByTerm(m.Index, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Reject: true, Index: m.Index, Hint: hint, LogTerm: term,
		Context: m.Context})
	return nil
}

// matches reports whether the log contains an entry with this index and term. Index 0 with term 0,
// which precedes the first entry, always matches. So does a compacted entry: it is committed, so
// every leader has it. An index past the end of the log doesn't match. Storage errors are returned.
func (l *raftLog) matches(index, term uint64) (bool, error) {
	t, err := l.term(index)
	if errors.Is(err, ErrUnavailable) {
		return false, nil
	}
	if errors.Is(err, ErrCompacted) {
		return true, nil
	}
	return t == term, err
}

// maybeAppend adds the given entries to the log (steps 3 and 4 of figure 2). The preceding entry
// must match. It overwrites the log from the first conflict onwards, and removes nothing if there
// is no conflict.
func (l *raftLog) maybeAppend(entries []Entry) error {
	n, err := l.countMatching(entries)
	if err != nil {
		return err
	}
	if n == len(entries) {
		return nil // the log already has all the entries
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
		if err != nil {
			return i, err
		}
		if !ok {
			return i, nil
		}
	}
	return len(entries), nil
}

// findConflictByTerm returns the index and term of the last entry e with e.Index <= from and e.Term
// <= term. The search stops at a compacted entry, with term 0.
//
// The two arguments identify an entry x in another log, which may be longer than this one. Terms
// never decrease along a log, so no entry before x in that log has a higher term than x. This log's
// entries between e and x do have higher terms, so none of them can match the other log.
func (l *raftLog) findConflictByTerm(from, term uint64) (index, termThere uint64, err error) {
	for index = min(from, l.last()); ; index-- {
		termThere, err = l.term(index)
		if errors.Is(err, ErrCompacted) {
			return index, 0, nil
		}
		if err != nil {
			return index, termThere, err
		}
		if termThere <= term {
			return index, termThere, nil
		}
	}
}

// handleAppendResp updates the progress p from a follower's response. The node must be the leader
// of m.Term. Responses may arrive late, twice or out of order; the invariants of [progress] hold
// regardless.
//
// An acknowledgement proves that the logs match up to m.Index. It may commit entries, make room in
// the window, and end a probe or a pending snapshot ([ProgressState]).
//
// A stale rejection has no effect. If the rejected append was still in flight, a new probe is due.
// The probe starts after the leader's last entry at which the two logs could still match. They may
// also match at a compacted entry.
//
// Storage errors are returned.
//
// See [raft.maybeCommit], [inflights.freeTo] and [progress.become].
func (r *raft) handleAppendResp(p *progress, m *Message) error {
	if m.Reject {
		return r.handleRejection(p, m)
	}
	before := p.match
	p.acked(m.Index)
	if p.match == before {
		return nil
	}
	r.maybeCommit()
	return nil
}

// acked records that the member has all entries up to index. If the acknowledgement answers the
// probe or covers the pending snapshot, the leader starts replicating.
func (p *progress) acked(index uint64) {
	p.match = max(p.match, index)
	p.next = max(p.next, p.match+1)
	switch p.state {
	case ProgressProbe:
		if index == p.next-1 {
			p.become(ProgressReplicate)
		}
	case ProgressReplicate:
		p.inflights.freeTo(index)
	case ProgressSnapshot:
		if p.match >= p.pendingSnapshot {
			p.become(ProgressReplicate)
		}
	}
}

// handleRejection handles a rejected append. It uses the follower's hint to find the last index at
// which the two logs could still match, and makes the leader probe there.
func (r *raft) handleRejection(p *progress, m *Message) error {
	hint, _, err := r.log.findConflictByTerm(m.Hint, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
	}
	p.rejected(m.Index, hint)
	return nil
}

// rejected records that the member doesn't have the entry at index prev, and that the logs match no
// further than index hint. A stale rejection has no effect.
func (p *progress) rejected(prev, hint uint64) {
	answersOtherProbe := p.state == ProgressProbe && prev != p.next-1
	stale := prev <= p.match || answersOtherProbe || p.state == ProgressSnapshot
	if stale {
		return
	}
	p.become(ProgressProbe)
	p.next = max(p.match+1, min(prev, hint+1))
}

// broadcastHeartbeat sends a MsgHeartbeat to all other members ([raft.send]). The node must be the
// leader. Context is r.leader.reads.round. Commit is the highest index the receiver can commit
// without checking its log.
func (r *raft) broadcastHeartbeat() {
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		if p.id == r.id {
			continue
		}
		// Beyond p.match, the member's entries may differ from the leader's.
		r.send(Message{Type: MsgHeartbeat, To: p.id, Commit: min(p.match, r.log.committed),
			Context: r.leader.reads.round})
	}
}

// handleHeartbeat adopts the commit index in a heartbeat from the leader of r.term. m.Commit is
// within the log, but m may be late. The MsgHeartbeatResp echoes m.Context and is sent after the
// disk write ([raft.sendDeferred]). As in handleAppend, r.members is irrelevant.
func (r *raft) handleHeartbeat(m *Message) {
	r.log.commitTo(m.Commit)
	r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Context: m.Context})
}

// handleHeartbeatResp marks an append as due if the follower's log is behind, because earlier
// appends may have been lost. For the same reason, it allows another probe and makes room in a full
// window.
func (r *raft) handleHeartbeatResp(p *progress) {
	p.probeSent = false
	if p.state == ProgressReplicate && p.inflights.full() {
		p.inflights.freeFirst() // room for one append, to detect a loss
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

package raft

import (
	"errors"
	"fmt"
)

// Log replication (§5.3). Appends are built when the caller takes a Ready, not for each proposal:
// one for each follower, with all entries since the last Ready.

// propose appends an entry if this node is the leader, and otherwise forwards the proposal to the
// leader. After an error nothing has happened.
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

// appendEntry appends an entry of the current term to the leader's log. Its size counts as
// uncommitted (leader.uncommittedBytes), and a configuration change becomes the pending one
// (leader.pendingConfIndex). Ready sends the entry. The leader counts itself towards a quorum when
// the entry is durable: see persisted.
func (r *raft) appendEntry(t EntryType, data []byte) {
	e := Entry{Term: r.term, Index: r.log.last() + 1, Type: t, Data: data}
	r.log.push(e)
	r.leader.uncommittedBytes += e.size()
	if t == EntryConfChange {
		r.leader.pendingConfIndex = e.Index
	}
}

// sendAppends builds the appends that are due, at most one for each follower. After an error of
// Storage, the remaining appends stay due.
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

// sendAppend sends the follower p one MsgApp with its next entries, or with none if it has them
// all. The node must be the leader, and p must not wait for a snapshot.
//
// Config.MaxMessageBytes limits the entries. The message carries the commit index, and
// r.leader.reads.round as Context. It may be sent before the leader's own disk write.
//
// Afterwards p describes what is in flight: see [ProgressState] and the invariants of [progress].
// An empty append takes no room in the window.
//
// If the message needs a compacted entry, the follower gets a snapshot instead. Any other Storage
// error is returned, and no message is sent.
//
// See [raftLog.slice], [raft.send], [raft.sendSnapshot], [inflights.add] and [totalBytes].
func (r *raft) sendAppend(p *progress) error {
	// The follower accepts the entries only if it has the entry before them (§5.3). So the message
	// needs a snapshot even if only the term of that entry is compacted.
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
// r.term, but can be late or a duplicate. The follower sends one MsgAppResp, after its disk write.
// r.members doesn't matter: it can lack the leader, and a node that was just added knows no
// members, not even itself.
//
// If the follower accepts m, its log equals the leader's log up to the end of m. It never loses an
// entry that agrees with the leader. It acknowledges and commits as much as m proves. If m begins
// below the commit index, it is enough to acknowledge the commit index.
//
// A rejection repeats m.Index and m.Context. Its Hint and LogTerm name the follower's last entry at
// which the two logs can still be equal, given that terms never decrease along a log (end of §5.3).
// A compacted entry counts as equal, and has LogTerm 0 if its term is unknown.
//
// A Storage error is returned, and no response is sent.
//
// See [raftLog.matches], [unstable.truncate], [raftLog.push], [raftLog.commitTo], [raft.ackAppend]
// and [raft.sendDeferred].
func (r *raft) handleAppend(m *Message) error {
	// Committed entries are equal in both logs.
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
	// The entries after lastNew can be from another leader, so m proves nothing about them.
	lastNew := m.Index + uint64(len(m.Entries))
	r.log.commitTo(min(m.Commit, lastNew))
	r.ackAppend(m, lastNew)
	return nil
}

// rejectAppend responds that the entry before the append is missing, and says where the logs may
// match.
func (r *raft) rejectAppend(m *Message) error {
	hint, term, err := r.log.findConflictByTerm(m.Index, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Reject: true, Index: m.Index, Hint: hint, LogTerm: term,
		Context: m.Context})
	return nil
}

// matches reports whether the log holds an entry with this index and term. Index 0 with term 0,
// before the first entry, always matches. So does a compacted entry: it is committed, and every
// leader has it. An index after the end of the log doesn't match. matches returns errors of
// Storage.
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

// maybeAppend puts the given entries into the log (steps 3 and 4 of figure 2). The entry before
// them must match. It replaces the log from the first conflict on, and without one removes nothing.
func (l *raftLog) maybeAppend(entries []Entry) error {
	n, err := l.countMatching(entries)
	if err != nil {
		return err
	}
	if n == len(entries) {
		return nil // the log already has all entries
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

// findConflictByTerm returns the index and the term of the last entry e with e.Index <= from and
// e.Term <= term. A compacted entry ends the search, with term 0.
//
// The two arguments name an entry x of another log, which may be longer than this log. Terms never
// fall along a log, so the other log has no term above x's before x. This log's entries between e
// and x have such a higher term, so none of them can match the other log.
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

// handleAppendResp updates the progress p with a follower's response. The node must be the leader
// of m.Term. Responses can arrive late, twice or out of order; the invariants of [progress] hold
// regardless.
//
// An acknowledgement proves that the logs are equal up to m.Index. That can commit entries, make
// room in the window, and end a probe or a pending snapshot ([ProgressState]).
//
// A rejection that is out of date changes nothing. If the rejected append was still in flight, a
// new probe is due. The probe begins after the leader's last entry at which the two logs can still
// be equal. They can be equal at a compacted entry, too.
//
// A Storage error is returned.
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

// acked records that the member has all entries up to index. If the acknowledgement answers
// the probe or covers the pending snapshot, the leader begins to replicate.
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
// which the two logs can still match, and lets the leader probe there.
func (r *raft) handleRejection(p *progress, m *Message) error {
	hint, _, err := r.log.findConflictByTerm(m.Hint, m.LogTerm)
	if err != nil {
		return fmt.Errorf("raft: find conflict by term %d: %w", m.LogTerm, err)
	}
	p.rejected(m.Index, hint)
	return nil
}

// rejected records that the member lacks the entry at the index prev, and that the logs match at
// most up to the index hint. A stale rejection changes nothing.
func (p *progress) rejected(prev, hint uint64) {
	answersOtherProbe := p.state == ProgressProbe && prev != p.next-1
	stale := prev <= p.match || answersOtherProbe || p.state == ProgressSnapshot
	if stale {
		return
	}
	p.become(ProgressProbe)
	p.next = max(p.match+1, min(prev, hint+1))
}

// broadcastHeartbeat sends a MsgHeartbeat to every other member ([raft.send]). The node must be the
// leader. Context is r.leader.reads.round. Commit is the highest index that the receiver can commit
// without checking its log.
func (r *raft) broadcastHeartbeat() {
	for i := range r.leader.progress {
		p := &r.leader.progress[i]
		if p.id == r.id {
			continue
		}
		// After p.match, the member's entries can differ from the leader's.
		r.send(Message{Type: MsgHeartbeat, To: p.id, Commit: min(p.match, r.log.committed),
			Context: r.leader.reads.round})
	}
}

// handleHeartbeat adopts the commit index of a heartbeat from the leader of r.term. m.Commit is
// within the log, but m can be late. The MsgHeartbeatResp repeats m.Context, and is sent after the
// disk write ([raft.sendDeferred]). As in handleAppend, r.members doesn't matter.
func (r *raft) handleHeartbeat(m *Message) {
	r.log.commitTo(m.Commit)
	r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Context: m.Context})
}

// handleHeartbeatResp makes an append due if the follower's log is behind, because earlier appends
// may have been lost. For the same reason it allows another probe, and makes room in a full window.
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

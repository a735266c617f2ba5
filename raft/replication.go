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
			return fmt.Errorf("raft: append for node %d: %w", p.id, err)
		}
		p.sendIfEmpty, p.sendCommit = false, false
	}
	return nil
}

// sendAppend sends one MsgApp to the follower p.id. The argument p is what the leader knows about
// that follower. sendAppend reads from the log, sends the message, and records in p what was sent.
//
// You may assume that this node is the leader, and that the caller has decided to send an append
// now. So p.state is not ProgressSnapshot.
//
// First read two things from the log:
//   - The term of entry p.next-1.
//   - The entries from p.next up to and including r.log.last(), limited by Config.MaxMessageBytes
//     (raftLog.slice). There are none if p.next > r.log.last().
//
// If one of these reads fails, send no MsgApp:
//   - If the error is ErrCompacted, the follower needs a snapshot instead. Return the result of
//     sendSnapshot.
//   - Return any other error of Storage.
//
// Then send the MsgApp with [raft.send], because it can leave before the leader's write to disk.
// Its fields are:
//   - Index and LogTerm: the index and the term of entry p.next-1. With these two fields the
//     follower checks that the logs are equal up to that entry (§5.3).
//   - Entries: the entries that you have read.
//   - Commit: the leader's commit index.
//   - Context: r.leader.reads.round. The leader numbers its rounds of heartbeats for reads (stage
//     2bc).
//
// Last, update p. One of these cases applies, depending on p.state:
//   - ProgressProbe: don't change p.next, which is a guess. Set p.probeSent to true, so that the
//     leader waits for a response before the next append.
//   - ProgressReplicate, and the append has entries: set p.next to the index after the last sent
//     entry. Add the append to p.inflights, the list of the appends that are not acknowledged yet.
//     inflights.add takes the index of the last sent entry, and the size of the sent entries
//     (totalBytes).
//   - ProgressReplicate, and the append has no entries: change nothing.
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

// handleAppend is the follower's side of AppendEntries (figure 2). It rejects or accepts the append
// m, and answers with one MsgAppResp. If any read of Storage fails, it sends nothing and returns
// the error.
//
// You may assume that m comes from the leader of r.term.
//
// You can begin with an optional shortcut: if m.Index < r.log.committed, only acknowledge
// r.log.committed (ackAppend), and return. Committed entries are equal in both logs.
//
// m.Index and m.LogTerm describe the leader's entry just before m.Entries. Check whether the
// follower's log matches at m.Index ([raftLog.matches]). It matches if one of these conditions
// holds:
//   - The log has an entry with the index m.Index and the term m.LogTerm.
//   - The entry at m.Index is compacted (deleted from the log), and its term is no longer known.
//     Such an entry was committed, so the leader has the same entry.
//
// If the log doesn't match, reject the append in two steps:
//  1. Find k, the last index at which the two logs can still be equal. With k, the leader can skip
//     whole terms (end of §5.3). Let term(k) be the term of the follower's entry k. Start at
//     k = min(m.Index, r.log.last()). Decrease k until term(k) <= m.LogTerm, or until term(k) is
//     unknown because of compaction.
//  2. Send the response (sendDeferred) with Reject = true, Index = m.Index, Context = m.Context and
//     Hint = k. Its LogTerm is term(k), or 0 if term(k) is unknown.
//
// Example: the follower's entries 1 to 5 have the terms 1 1 2 4 4. m has Index 5 and LogTerm 3.
// Entry 3 is the last entry with a term <= 3, so the rejection has Hint 3 and LogTerm 2.
//
// If the log matches at m.Index, accept the append. Take these steps in order:
//  1. Find the first conflict: an entry of the log that has the same index as an entry of m, but a
//     different term. Remove that entry and all later entries ([unstable.truncate]). Without a
//     conflict, remove nothing: m can be old, and the log can have correct entries after m.Entries.
//  2. Append the entries of m whose index is now > r.log.last() ([raftLog.push]).
//  3. Let end = m.Index + len(m.Entries). Raise the commit index to min(m.Commit, end) (commitTo).
//  4. Acknowledge the index end (ackAppend), even if the log is longer. The entries after end could
//     be from another leader.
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

// handleAppendResp updates p, the progress of the follower that has sent the MsgAppResp m. The
// response is an acknowledgement or a rejection, and can arrive late, twice or out of order. Even
// then p.match must never fall, and p.next must stay > p.match (invariant P1 in progress.go).
//
// You may assume that this node is the leader of m.Term.
//
// An acknowledgement (m.Reject is false) proves that the two logs are equal up to m.Index. Take
// these steps in order. Each step uses the values that the earlier steps have set.
//  1. Set p.match = max(p.match, m.Index). If p.match has risen, try to commit more entries
//     (maybeCommit).
//  2. Set p.next = max(p.next, p.match+1).
//  3. Remove the appends that end at an index <= m.Index from p.inflights (inflights.freeTo). They
//     are no longer in flight.
//  4. If p.state is ProgressProbe and m.Index >= p.next-1, the probe has succeeded: change to
//     ProgressReplicate ([progress.become]).
//  5. If p.state is ProgressSnapshot and p.match >= p.pendingSnapshot, change to ProgressReplicate.
//     p.pendingSnapshot is the index of the snapshot for this follower.
//
// A rejection (m.Reject is true) says that the follower lacks the leader's entry m.Index. If one of
// these conditions holds, the rejection is out of date, so change nothing:
//   - m.Index <= p.match.
//   - p.state is ProgressProbe, and m.Index != p.next-1. So m doesn't answer the present probe.
//   - p.state is ProgressSnapshot.
//
// For any other rejection, take these steps in order:
//  1. Find k, the last index at which the two logs can still be equal. Let term(k) be the term of
//     the leader's entry k. Start at k = min(m.Hint, r.log.last()). Decrease k until
//     term(k) <= m.LogTerm, or until term(k) is unknown because the entry is compacted (deleted
//     from the log). If Storage fails, return its error.
//  2. Call [progress.become] with ProgressProbe, even if p is in that state already. So a new
//     append is due.
//  3. Decrease p.next to max(p.match+1, min(m.Index, k+1)).
//
// Example: the leader's entries 1 to 5 have the terms 1 1 4 4 5, and p.match is 0. A rejection has
// Index 5, Hint 4 and LogTerm 2. Entry 2 is the last entry with a term <= 2, so k is 2, and p.next
// becomes 3.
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

// broadcastHeartbeat sends one MsgHeartbeat to each member except this node ([raft.send]).
//
// You may assume that this node is the leader.
//
// For a member with the progress p, the message has these fields:
//   - Context = r.leader.reads.round. The leader numbers its rounds of heartbeats for reads (stage
//     2bc).
//   - Commit = min(p.match, r.log.committed). The member's entries with an index > p.match can
//     differ from the leader's entries. With a higher Commit, the member would commit such entries
//     without a check.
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

// handleHeartbeat raises the commit index to m.Commit if that is higher (commitTo). Then it answers
// with a MsgHeartbeatResp that has Context = m.Context. The response must leave only after the
// write to disk (sendDeferred).
//
// You may assume that m comes from the leader of r.term, and that m.Commit <= r.log.last().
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

// The model of a node's output: what each Ready must contain, and what the caller's reports change.
// The reports are the calls to Advance, Persisted and Applied. model.go explains member.do and rule
// ids.

package raftharness

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// output is what a node's Readies have returned and what its caller has reported.
type output struct {
	number uint64         // the number of the last Ready
	hard   raft.HardState // the hard state as of the last Ready
	soft   raft.SoftState // the soft state as of the last Ready

	returned         uint64 // Readies have returned entries up to this index for writing
	durable          uint64 // the caller has reported entries up to this index as durable
	applying         uint64 // Readies have returned entries up to this index for applying
	reported         uint64 // the caller has reported entries up to this index as applied
	durableTerm      uint64
	snapshot         *raft.Snapshot // received but not yet durable
	snapshotReturned bool           // a Ready has returned that snapshot

	writes    []write        // oldest first
	toApply   []raft.Entry   // committed entries that the application has yet to apply
	forwarded []raft.Message // the proposals to forward in the next Ready, one per message
	appended  bool           // the leader's log has grown since the last Ready, so it may have already built appends
	changed   bool           // the configuration has changed since the last Ready
	unchecked bool           // the node has had input since the last Ready
	paused    bool           // the caller has called PauseApply(true)
	compared  *raft.Ready    // the Ready that is being checked, or nil
}

// write is a Ready that isn't durable yet. The other fields say what becomes durable with it: the
// log up to an index, a term, and possibly a snapshot.
type write struct {
	raft.Ready
	last, term uint64
	snapshot   *raft.Snapshot
}

// replaced records that the entries from index onward are new.
func (o *output) replaced(index uint64) {
	o.returned = min(o.returned, index-1)
	o.durable = min(o.durable, index-1)
	for i := range o.writes {
		o.writes[i].last = min(o.writes[i].last, index-1)
	}
}

// restored records that a snapshot has replaced the log.
func (o *output) restored(s *raft.Snapshot) {
	o.replaced(1) // all entries are replaced
	index := s.Metadata.Index
	o.snapshot = s
	o.snapshotReturned = false
	o.returned = index
	o.durable = index
	o.applying = index
}

func (m *member) pause(paused bool) {
	m.do(nil, func() { m.node.PauseApply(paused) }, func() { m.paused = paused })
}

// ready calls Ready. On a flaky disk, the first read of entries fails on the first attempt, the
// second read on the second attempt, and so on until Ready succeeds. As a result, each of Ready's
// reads fails once.
func (m *member) ready() (raft.Ready, error) {
	if !m.flaky {
		return m.node.Ready()
	}
	for read := 1; ; read++ {
		m.failingRead = read
		rd, err := m.node.Ready()
		failed := m.failingRead <= 0 && errors.Is(err, errRead)
		m.failingRead = 0
		if !failed {
			return rd, err
		}
	}
}

// takeReady takes the next Ready and sends its immediate messages. It reports whether it took a
// Ready. After an input, it takes one even if HasReady is false, to check that the Ready is empty.
func (m *member) takeReady() bool {
	has := m.node.HasReady()
	if !m.cfg.AsyncStorage && len(m.writes) > 0 {
		m.check(!has, "2ac.1", "HasReady is false between Ready and Advance")
		return false
	}
	if !has && !m.unchecked {
		return false
	}
	var rd raft.Ready
	var err error
	line := func() string { return fmt.Sprintf("node %d: Ready: %s", m.id, FormatReady(&rd)) }
	m.do(line, func() { rd, err = m.ready() }, func() {
		m.check(!errors.Is(err, raft.ErrUnavailable), "2ac.7",
			"Ready reads only written entries from Storage (it returned %v)", err)
		m.check(err == nil, "2ac.10", "Ready succeeds (it returned %v)", err)
		m.compared = &rd
		m.compareReady(&rd, has)
		m.compareMessages(&rd)
		m.compared = nil
	})
	if !has {
		m.details = m.details[:len(m.details)-1] // omit an empty Ready from failure reports
	}

	// checkReadies will notice if the Ready changes later.
	m.readies = append(m.readies, handedOut{by: m, rd: rd, sum: fingerprint(&rd)})
	// The contracts allow a caller to append to these slices; doing so must not overwrite anything.
	_ = append(rd.Entries, raft.Entry{})
	_ = append(rd.Immediate(), raft.Message{})

	// Do what a caller would do first. The write and the committed entries are left to member.work.
	m.send(rd.Immediate())
	m.toApply = append(m.toApply, rd.CommittedEntries...)
	m.writes = append(m.writes, write{Ready: rd, last: m.returned, term: m.term, snapshot: m.snapshot})
	if m.cfg.AsyncStorage {
		m.do(nil, m.node.Advance, nothing)
	}
	if !has && len(m.writes) == 1 {
		shown := len(m.details)
		m.write(1) // an empty Ready writes nothing, so it completes immediately, even on a slow disk
		m.details = m.details[:shown]
	}
	m.unchecked = has
	return true
}

// compareReady checks everything in a Ready except its messages. has is what HasReady returned
// before the Ready.
func (m *member) compareReady(rd *raft.Ready, has bool) {
	m.number++
	m.check(rd.Number == m.number, "", "the Ready has number %d", m.number)
	hasState := rd.SoftState != nil || !rd.HardState.IsEmpty() || rd.Snapshot != nil
	listed := len(rd.Entries) + len(rd.CommittedEntries) + len(rd.ReadStates) + len(rd.Messages)
	hasContent := hasState || listed > 0

	// HasReady must predict whether the Ready has content. However, if a member needs a snapshot,
	// only Ready finds out whether that snapshot is available.
	first, _ := m.FirstIndex()
	needsSnapshot := func(p raft.ProgressStatus) bool { return p.Next < first }
	mayBeEmpty := slices.ContainsFunc(m.before.Progress, needsSnapshot)
	m.check(has == hasContent || (has && mayBeEmpty), "2ac.1",
		"HasReady is %v before this Ready, not %v", hasContent, has)
	m.compareWrite(rd)
	m.compareCommitted(rd.CommittedEntries)
}

// compareWrite checks a Ready's states, snapshot and entries.
func (m *member) compareWrite(rd *raft.Ready) {
	hard := m.now.HardState
	hardOK := rd.HardState.IsEmpty()
	if hard != m.hard {
		hardOK = rd.HardState == hard
	}
	m.check(hardOK, "2ac.3", "the hard state if it has changed")

	soft := m.now.SoftState
	softOK := rd.SoftState == nil
	if soft != m.soft {
		softOK = rd.SoftState != nil && *rd.SoftState == soft
	}
	m.check(softOK, "", "the soft state if it has changed")

	snapshotDue := m.snapshot != nil && !m.snapshotReturned
	snapshotOK := rd.Snapshot == nil
	if snapshotDue {
		snapshotOK = rd.Snapshot != nil && sameSnapshot(rd.Snapshot, m.snapshot)
	}
	m.check(snapshotOK, "2ac.2", "a received snapshot appears in the next Ready and no other")

	entries := m.log[m.returned+1:]
	m.check(slices.EqualFunc(rd.Entries, entries, sameEntry), "2ac.2", "append %v", entryList(entries))
	sync := snapshotDue || len(entries) > 0 || hard.Term != m.hard.Term || hard.Vote != m.hard.Vote
	m.check(rd.MustSync == sync, "2ac.4", "MustSync is %v", sync)
	m.hard = hard
	m.soft = soft
	m.returned = m.last()
	m.snapshotReturned = true
}

// compareCommitted checks the entries that a Ready returns to be applied.
func (m *member) compareCommitted(got []raft.Entry) {
	limit := m.commit
	if m.cfg.AsyncStorage {
		limit = min(limit, m.durable)
	}
	if m.snapshot != nil || m.paused {
		limit = m.applying
	}
	due := m.log[m.applying+1 : limit+1]
	n := len(got)
	// Unless the stage has rule 2ac.6, a node may wait until its whole log is durable.
	mayWait := m.cfg.AsyncStorage && m.durable < m.last() && !m.has("2ac.6")
	isPrefix := n <= len(due) && slices.EqualFunc(got, due[:n], sameEntry)
	progresses := n > 0 || len(due) == 0 || mayWait
	fits := n <= 1 || size(got) <= m.cfg.MaxApplyBytes
	rules := onlyIf(n > len(due) && limit < m.commit && limit == m.durable, "2ac.7 5b.5") + onlyIf(progresses, "2ac.6")
	m.check(isPrefix && progresses && fits, rules, "apply %v, or a prefix of that", entryList(due))
	m.applying += uint64(n)
}

// compareMessages checks that a Ready contains the expected messages, and that the node has a
// reason for each vote, acknowledgement or other message that makes a promise about its disk.
func (m *member) compareMessages(rd *raft.Ready) {
	immediate := len(rd.Immediate())
	m.check(immediate+len(rd.Deferred()) == len(rd.Messages), "5b.1", "each message is immediate or deferred")
	m.check(immediate == 0 || m.durableTerm == m.term, "2ac.5 5b.2",
		"no immediate message: only term %d is durable", m.durableTerm)
	for i := range rd.Messages {
		deferred := i >= immediate
		m.compareMessage(&rd.Messages[i], deferred)
	}

	// Every message that is due must be present.
	m.check(len(m.forwarded) == 0, "2ac.2 5a.2", "it forwards each proposal")
	for _, e := range m.expected {
		const exact = false // a later acknowledgement is as good as the expected one
		isSent := func(msg raft.Message) bool { return e.covers(&msg, exact) }
		ok := e.rules == optional || slices.ContainsFunc(rd.Messages, isSent)
		m.check(ok, e.rules, "it sends %v", (*message)(&e.Message))
	}
	for _, p := range m.before.Progress {
		if p.ID != m.id {
			m.compareReplication(p, rd.Messages)
		}
	}
	m.compareReads(rd.ReadStates)

	// Start collecting for the next Ready.
	m.expected = m.expected[:0]
	m.appended = false
	m.changed = false
}

// compareMessage checks that the node has a reason to send the given message from a Ready.
func (m *member) compareMessage(msg *raft.Message, deferred bool) {
	toOther := msg.To != m.id && 1 <= msg.To && msg.To <= uint64(len(m.members))
	m.check(msg.From == m.id && toOther, "5b.1", "%v has a sender and a receiver", (*message)(msg))
	switch msg.Type {
	case raft.MsgTimeoutNow:
		m.check(m.expects(msg), "3aa.2", "no %v", (*message)(msg))
	case raft.MsgReadIndex, raft.MsgReadIndexResp:
		m.compareReadMessage(msg)
	case raft.MsgProp:
		for _, e := range msg.Entries {
			isNext := len(m.forwarded) > 0 && m.forwarded[0].To == msg.To && sameEntry(m.forwarded[0].Entries[0], e)
			m.check(isNext, "5a.2", "it forwards each proposal once, in order, to the leader it knew of")
			m.forwarded = m.forwarded[1:]
		}
	}
	if isPromise(msg) {
		m.check(deferred, "2ac.5 5b.2", "%v is deferred, not immediate", (*message)(msg))
		m.checkExpected(msg)
	}
}

// isPromise reports whether a message makes a promise about its sender's disk.
func isPromise(msg *raft.Message) bool {
	switch msg.Type {
	case raft.MsgVote:
		return true
	case raft.MsgVoteResp, raft.MsgPreVoteResp:
		return !msg.Reject
	case raft.MsgAppResp:
		onlyTellsTerm := msg.Reject && msg.Index == 0
		return !onlyTellsTerm
	}
	return false
}

// expects reports whether the model expects exactly this message.
func (m *member) expects(msg *raft.Message) bool {
	const exact = true
	return slices.ContainsFunc(m.expected, func(e expected) bool { return e.covers(msg, exact) })
}

// checkExpected fails unless the model expects msg. The failure shows the message that was due
// instead and cites the rule for the field that differs.
func (m *member) checkExpected(msg *raft.Message) {
	if m.expects(msg) {
		return
	}
	for _, e := range slices.Backward(m.expected) {
		if e.Type != msg.Type || e.To != msg.To {
			continue
		}
		rules := e.rules
		switch {
		case e.Type != raft.MsgAppResp:
			// Such a message has only one rule.
		case e.Reject != msg.Reject:
			rules = "2ab.1 2ca.6"
		case e.Reject && e.Context != msg.Context:
			rules = "2ab.14"
		case e.Reject:
			rules = "2ab.7"
		}
		want := fmt.Sprint((*message)(&e.Message))
		if e.upTo > e.Index {
			want += fmt.Sprintf(" (or up to %d)", e.upTo)
		}
		m.check(false, rules, "it sends %s, not %v", want, (*message)(msg))
	}
	m.check(false, "", "it doesn't send %v to node %d (it sent %v)", msg.Type, msg.To, (*message)(msg))
}

// covers reports whether msg is the expected message. If exact is false, an acknowledgement of a
// higher index or a later round also counts, because a node may merge consecutive acknowledgements.
func (e *expected) covers(msg *raft.Message, exact bool) bool {
	sameTerm := msg.Term == e.Term || msg.Type == raft.MsgTransferLeader
	if msg.Type != e.Type || msg.To != e.To || msg.Reject != e.Reject || !sameTerm {
		return false
	}
	switch {
	case e.Type == raft.MsgVote, e.Type == raft.MsgPreVote:
		return msg.Index == e.Index && msg.LogTerm == e.LogTerm && msg.Force == e.Force
	case e.Type == raft.MsgTransferLeader, e.Type == raft.MsgHeartbeatResp:
		return msg.Context == e.Context
	case e.Type != raft.MsgAppResp:
		return true
	case e.Reject: // from here on, the message is a MsgAppResp
		hasHint := msg.Hint == e.Hint && msg.LogTerm == e.LogTerm
		hasOtherHint := msg.Hint == e.otherHint.Index && msg.LogTerm == e.otherHint.Term
		return msg.Index == e.Index && (hasHint || hasOtherHint) && msg.Context == e.Context
	case exact:
		return e.Index <= msg.Index && msg.Index <= e.upTo
	}
	return msg.Index >= e.Index && msg.Context >= e.Context
}

// compareReplication checks what a leader sends to one member. p is the member's progress before
// the Ready.
func (m *member) compareReplication(p raft.ProgressStatus, messages []raft.Message) {
	first, _ := m.FirstIndex()
	next := p.Next // the index at which the next append must start
	sent := false  // the Ready contains an append for the member
	for i := range messages {
		msg := &messages[i]
		replicates := msg.Type == raft.MsgHeartbeat || msg.Type == raft.MsgApp || msg.Type == raft.MsgSnap
		if msg.To != p.ID || msg.Term != m.term || !replicates {
			continue
		}
		m.noteRound(msg.Context)
		m.checkContent(msg, p)
		// If the log has grown, the leader may have built appends before this Ready. In that case p
		// is not the progress they were built from, so the remaining checks don't apply.
		if msg.Type == raft.MsgHeartbeat || m.appended {
			continue
		}

		m.check(p.State != raft.ProgressSnapshot && !m.probing.has(p.ID),
			onlyIf(p.State == raft.ProgressSnapshot, "2ca.2")+"2ab.9", "no %v: it is awaiting a response",
			(*message)(msg))
		m.check((msg.Type == raft.MsgSnap) == (next < first), "2ca.1",
			"a snapshot for node %d if and only if entry %d is compacted", p.ID, next)
		if msg.Type == raft.MsgSnap {
			now := progressIn(&m.now, p.ID)
			m.check(now.State == raft.ProgressSnapshot, "2ca.2",
				"node %d's progress changes from %v to the snapshot state", p.ID, now.State)
			index := msg.Snapshot.Metadata.Index
			m.check(now.Snapshot == index, "",
				"node %d's progress has snapshot index %d, not %d", p.ID, index, now.Snapshot)
			return
		}

		end := msg.Index + uint64(len(msg.Entries))
		hasEntries := end >= next
		nothingToSend := next > m.last()
		m.check(msg.Index == next-1 && msg.Commit == m.commit && (hasEntries || nothingToSend),
			onlyIf(msg.Index != next-1, "2ab.9"),
			"%v has the commit index and the entries starting at %d", (*message)(msg), next)
		sent = true
		if p.State == raft.ProgressReplicate {
			next = end + 1 // the leader doesn't wait for the response
		} else {
			m.probing |= setOf(p.ID) // the append is a probe, so the leader must now wait
		}
	}

	if !m.appended && p.Next >= first {
		m.check(progressIn(&m.now, p.ID).Next == next, "2ab.9", "next %d for node %d", next, p.ID)
	}
	due := m.isAppendDue(p, first)
	m.check(sent || !due, "", "an append for node %d", p.ID)
}

// isAppendDue reports whether the Ready must contain an append for the member with progress p: the
// member is missing entries and its window has room. first is the first index in the leader's log.
func (m *member) isAppendDue(p raft.ProgressStatus, first uint64) bool {
	// Stage 5a, which has rule 5a.6, also accepts a slow version that waits for each
	// acknowledgement.
	pipelines := p.Inflight < m.cfg.MaxInflightMessages && !m.has("5a.6")
	hasRoom := p.State == raft.ProgressReplicate && (p.Inflight == 0 || pipelines)
	logHasNext := first <= p.Next && p.Next <= m.last()
	return hasRoom && !m.appended && logHasNext
}

// noteRound records that the leader has sent a message in the given round.
func (m *member) noteRound(round uint64) {
	if _, known := m.roundAt[round]; !known {
		m.roundAt[round] = m.ticks
	}
	m.lastRound = max(m.lastRound, round)
}

// checkContent checks that a heartbeat or an append is consistent with the leader's log and commit
// index. p is the recipient's progress.
func (m *member) checkContent(msg *raft.Message, p raft.ProgressStatus) {
	switch msg.Type {
	case raft.MsgHeartbeat:
		m.check(msg.Commit <= min(p.Match, m.commit) || m.changed, "2ab.4",
			"%v commits no more than the member has acknowledged", (*message)(msg))
	case raft.MsgApp:
		end := msg.Index + uint64(len(msg.Entries))
		follows := end <= m.last() && msg.LogTerm == m.log[msg.Index].Term
		inLog := follows && slices.EqualFunc(msg.Entries, m.log[msg.Index+1:end+1], sameEntry)
		m.check(inLog && msg.Commit <= m.commit, "", "%v is part of its log", (*message)(msg))
		fits := len(msg.Entries) <= 1 || size(msg.Entries) <= m.cfg.MaxMessageBytes
		m.check(fits, "2ab.9", "%v fits MaxMessageBytes", (*message)(msg))
	}
}

// advance calls Advance when AsyncStorage is off. In that mode, Advance reports the last Ready as
// durable and applied.
func (m *member) advance() {
	line := func() string { return fmt.Sprintf("node %d: Advance", m.id) }
	m.do(line, m.node.Advance, func() {
		m.persisted(m.number)
		if m.snapshot == nil {
			m.appliedTo(m.applying)
		} else if m.now.Applied == m.applied {
			// A newer snapshot is pending. The node may count the Ready's entries or wait for the
			// snapshot.
			m.appliedTo(m.applied)
		}
	})
}

func (m *member) reportPersisted(number uint64) {
	line := func() string { return fmt.Sprintf("node %d: Persisted(%d)", m.id, number) }
	m.do(line, func() { m.node.Persisted(number) }, func() { m.persisted(number) })
}

func (m *member) reportApplied(index uint64) {
	line := func() string { return fmt.Sprintf("node %d: Applied(%d)", m.id, index) }
	m.do(line, func() { m.node.Applied(index) }, func() { m.appliedTo(index) })
}

// persisted follows a report that the Readies up to the given number are durable.
func (m *member) persisted(number uint64) {
	for len(m.writes) > 0 && m.writes[0].Number <= number {
		w := &m.writes[0]
		m.writes = m.writes[1:]
		m.durable = max(m.durable, w.last)
		m.durableTerm = w.term
		if w.snapshot != nil && w.snapshot == m.snapshot {
			m.snapshot = nil
			m.appliedTo(w.snapshot.Metadata.Index)
		}
	}
}

// appliedTo follows a report of the applied index. The report resumes work that was waiting for a
// configuration change: campaigning or leaving a joint configuration.
func (m *member) appliedTo(index uint64) {
	m.reported = max(m.reported, index)
	m.obeyCall(m.before.SoftState.State)
	mayLeaveJoint := m.before.SoftState.State == raft.StateLeader && m.conf.autoLeave && !m.changePending()
	if !mayLeaveJoint {
		return
	}
	// The leader must propose leaving once it has applied an entry from its own term, and may do so
	// earlier.
	hasProposed := m.now.LastIndex > m.last()
	if m.reported >= m.termStart || hasProposed {
		m.push(raft.Entry{Type: raft.EntryConfChange})
	}
}

// handedOut is a Ready and its fingerprint at the time it was returned.
type handedOut struct {
	by  *member
	rd  raft.Ready
	sum uint64
}

// checkReadies checks that no node has modified these Readies since returning them.
func (w *world) checkReadies(list []handedOut) {
	for i := range list {
		if h := &list[i]; fingerprint(&h.rd) != h.sum {
			h.by.check(false, "2ab.10 2ac.8 2ca.10", "its Ready %d stays unchanged, but it is now: %s",
				h.rd.Number, FormatReady(&h.rd))
		}
	}
}

// fingerprint returns a hash of the contents of a Ready's slices.
func fingerprint(rd *raft.Ready) uint64 {
	sum := mixEntries(simkit.EmptyHash, rd.Entries)
	sum = mixEntries(sum, rd.CommittedEntries)
	for _, r := range rd.ReadStates {
		sum = simkit.Mix(sum, r.RequestID, r.Index)
	}
	for i := range rd.Messages {
		msg := &rd.Messages[i]
		sum = simkit.Mix(sum, uint64(msg.Type), msg.To, msg.Term, msg.Index, msg.Commit, msg.Context)
		sum = mixEntries(sum, msg.Entries)
		if msg.Snapshot != nil {
			sum = simkit.Mix(sum, msg.Snapshot.Metadata.ConfState.Voters...)
		}
	}
	return sum
}

func mixEntries(sum uint64, entries []raft.Entry) uint64 {
	for _, e := range entries {
		sum = simkit.Mix(sum, e.Index, e.Term, uint64(e.Type), uint64(len(e.Data)))
	}
	return sum
}

func sameEntry(a, b raft.Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && bytes.Equal(a.Data, b.Data)
}

func sameSnapshot(a, b *raft.Snapshot) bool {
	return a.Metadata.Index == b.Metadata.Index && a.Metadata.Term == b.Metadata.Term && bytes.Equal(a.Data, b.Data) &&
		configOf(a.Metadata.ConfState) == configOf(b.Metadata.ConfState)
}

// size returns the size of entries as counted by the limits in raft.Config.
func size(entries []raft.Entry) (sum uint64) {
	for _, e := range entries {
		const overhead = 16 // entryOverheadBytes in package raft
		sum += uint64(len(e.Data)) + overhead
	}
	return sum
}

// These types give a check's arguments a String method, so that they are formatted only if the
// check fails.
type (
	message   raft.Message
	entryList []raft.Entry
)

func (m *message) String() string  { return "[" + formatMessage((*raft.Message)(m)) + "]" }
func (l entryList) String() string { return FormatEntries(l) }

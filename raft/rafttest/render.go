// The notation used in scripts and traces. An entry is written as index/term and its content:
//
//	4/2 "x"        a command         4/2 -           the no-op of a term
//	5/2 +4 -1 ~3   a configuration change: add 4, remove 1, make 3 a learner; "leave" leaves the joint one
//
// A message is written as from->to, its type, its term, and the fields its type uses:
//
//	1->2 App t2 after 3/1 [4/2 "x"] commit 3
//	2->1 AppResp t2 has 4            the follower's log matches up to index 4
//	2->1 AppResp t2 no 3, try 2/1    it rejects the append after index 3; its hint is index 2, term 1

package rafttest

import (
	"fmt"
	"strconv"
	"strings"

	"tinykv/raft"
)

// FormatEntry formats an entry in the protocol's notation.
func FormatEntry(e *raft.Entry) string {
	at := fmt.Sprintf("%d/%d", e.Index, e.Term)
	switch {
	case e.Type == raft.EntryConfChange:
		cc, err := raft.DecodeConfChange(e.Data)
		if err != nil {
			return at + " broken"
		}
		return at + " " + formatChange(cc)
	case len(e.Data) == 0:
		return at + " -"
	}
	return fmt.Sprintf("%s %q", at, e.Data)
}

var changeSigns = map[raft.ConfChangeType]string{
	raft.ConfChangeAddNode:    "+",
	raft.ConfChangeAddLearner: "~",
	raft.ConfChangeRemoveNode: "-",
}

// parseSign parses one change, such as "+4". It reports whether the word is valid.
func parseSign(word string) (raft.ConfChangeSingle, bool) {
	for changeType, sign := range changeSigns {
		if digits, ok := strings.CutPrefix(word, sign); ok {
			id, err := strconv.ParseUint(digits, 10, 64)
			return raft.ConfChangeSingle{Type: changeType, NodeID: id}, err == nil
		}
	}
	return raft.ConfChangeSingle{}, false
}

// messageType returns the message type with the given name, such as "App". It returns 0 for an
// unknown name.
func messageType(name string) raft.MessageType {
	for t := raft.MsgProp; t <= raft.MsgReadIndexResp; t++ {
		if t.String() == name {
			return t
		}
	}
	return 0
}

func formatChange(cc raft.ConfChange) string {
	if len(cc.Changes) == 0 {
		return "leave"
	}
	var parts []string
	for _, c := range cc.Changes {
		parts = append(parts, fmt.Sprintf("%s%d", changeSigns[c.Type], c.NodeID))
	}
	return strings.Join(parts, " ")
}

// longList is the maximum length at which a list of entries is shown in full. For a longer list,
// only the first few entries and the last one are shown.
const longList = 12

func formatEntries(ents []raft.Entry) string {
	if len(ents) <= longList {
		return "[" + joinEntries(ents) + "]"
	}
	const shown = 3
	last := len(ents) - 1
	omitted := last - shown
	return fmt.Sprintf("[%s, ... %d entries ..., %s]", joinEntries(ents[:shown]), omitted, FormatEntry(&ents[last]))
}

func joinEntries(ents []raft.Entry) string {
	var parts []string
	for i := range ents {
		parts = append(parts, FormatEntry(&ents[i]))
	}
	return strings.Join(parts, ", ")
}

// FormatConf formats a configuration: the voters, plus any other nonempty lists.
func FormatConf(c raft.ConfState) string {
	s := fmt.Sprint(c.Voters)
	if len(c.VotersOutgoing) > 0 {
		s += fmt.Sprintf(" and %v", c.VotersOutgoing)
	}
	if len(c.Learners) > 0 {
		s += fmt.Sprintf(" learners %v", c.Learners)
	}
	if len(c.LearnersNext) > 0 {
		s += fmt.Sprintf(" learners next %v", c.LearnersNext)
	}
	return s
}

// FormatMessage formats a message on one line.
func FormatMessage(m *raft.Message) string {
	s := fmt.Sprintf("%d->%d %v", m.From, m.To, m.Type)
	if m.Term > 0 {
		s += fmt.Sprintf(" t%d", m.Term)
	}
	return s + formatBody(m)
}

// formatBody formats the fields used by m's type, with a leading space.
func formatBody(m *raft.Message) string {
	switch m.Type {
	case raft.MsgProp:
		return " " + formatEntries(m.Entries)
	case raft.MsgApp:
		return fmt.Sprintf(" after %d/%d %s commit %d", m.Index, m.LogTerm, formatEntries(m.Entries), m.Commit)
	case raft.MsgAppResp:
		if m.Reject {
			return fmt.Sprintf(" no %d, try %d/%d", m.Index, m.Hint, m.LogTerm)
		}
		return fmt.Sprintf(" has %d", m.Index)
	case raft.MsgVote, raft.MsgPreVote:
		body := fmt.Sprintf(" log ends %d/%d", m.Index, m.LogTerm)
		if m.Force {
			body += " forced"
		}
		return body
	case raft.MsgVoteResp, raft.MsgPreVoteResp:
		if m.Reject {
			return " no"
		}
		return " yes"
	case raft.MsgHeartbeat:
		return fmt.Sprintf(" round %d commit %d", m.Context, m.Commit)
	case raft.MsgHeartbeatResp:
		return fmt.Sprintf(" round %d", m.Context)
	case raft.MsgSnap:
		meta := m.Snapshot.Metadata
		return fmt.Sprintf(" at %d/%d voters %s", meta.Index, meta.Term, FormatConf(meta.ConfState))
	case raft.MsgTransferLeader:
		return fmt.Sprintf(" to %d", m.Context)
	case raft.MsgReadIndexResp:
		return fmt.Sprintf(" at %d", m.Index)
	}
	return ""
}

// FormatReady formats the work in a Ready, excluding its messages. The result is empty if there is
// no such work.
func FormatReady(rd *raft.Ready) string {
	var parts []string
	add := func(format string, args ...any) { parts = append(parts, fmt.Sprintf(format, args...)) }
	if rd.SoftState != nil {
		add("%v, leader %d", rd.SoftState.State, rd.SoftState.Lead)
	}
	if h := rd.HardState; !h.IsEmpty() {
		add("term %d vote %d commit %d", h.Term, h.Vote, h.Commit)
	}
	if rd.Snapshot != nil {
		add("install %d/%d", rd.Snapshot.Metadata.Index, rd.Snapshot.Metadata.Term)
	}
	if len(rd.Entries) > 0 {
		add("append %s", formatEntries(rd.Entries))
	}
	if len(rd.CommittedEntries) > 0 {
		add("apply %s", formatEntries(rd.CommittedEntries))
	}
	for _, r := range rd.ReadStates {
		add("read %d at %d", r.RequestID, r.Index)
	}
	return strings.Join(parts, "; ")
}

// describe returns the state of all nodes.
func (c *Cluster) describe() string {
	var lines []string
	for _, n := range c.nodes {
		lines = append(lines, n.describe())
	}
	return strings.Join(lines, "\n")
}

// describe returns the node's state for a failure report: one line, plus one for each Progress the
// node has.
func (n *node) describe() (s string) {
	defer func() {
		if p := recover(); p != nil { // the code under test may panic
			s = fmt.Sprintf("n%d state unavailable: %v", n.id, p)
		}
	}()
	if !n.running() {
		return fmt.Sprintf("n%d down, log %s", n.id, formatLog(n.disk))
	}
	st := n.rn.Status()
	s = fmt.Sprintf("n%d %v term %d vote %d leader %d last %d/%d commit %d applied %d voters %s log %s", n.id,
		st.SoftState.State, st.HardState.Term, st.HardState.Vote, st.SoftState.Lead, st.LastIndex, st.LastTerm,
		st.HardState.Commit, st.Applied, FormatConf(st.ConfState), formatLog(n.disk))
	for _, p := range st.Progress {
		s += fmt.Sprintf("\n   of n%d: match %d next %d %v inflight %d", p.ID, p.Match, p.Next, p.State, p.Inflight)
	}
	return s
}

// logState adds the node's state to the event log if the state has changed.
func (n *node) logState() {
	hard, _, _ := n.disk.InitialState()
	role := "down"
	if n.running() {
		status := n.rn.Status()
		role = status.SoftState.State.String()
		hard = status.HardState
	}
	first, _ := n.disk.FirstIndex()
	last, _ := n.disk.LastIndex()
	state := FormatState(role, hard.Term, hard.Commit, first, last, n.disk.Term)
	if state != n.loggedState {
		n.loggedState = state
		n.c.logNode(n, state)
	}
}

// FormatState formats a node's state for the event log, such as "is leader t3 commit 5 log from 2:
// t2*1 t3*4". That log begins at index 2, with one entry from term 2 followed by four from term 3.
// first and last are the log's first and last indexes. A run's HTML page (simkit.Timeline) draws
// the log from this text and marks the committed entries.
func FormatState(role string, term, committed, first, last uint64, termOf func(index uint64) (uint64, error)) string {
	return fmt.Sprintf("is %s t%d commit %d log %s", role, term, committed, formatTerms(first, last, termOf))
}

// formatLog returns the terms of an on-disk log in short form: "from 12: t3*10 t4*2" means ten
// entries from term 3, then two from term 4.
func formatLog(s raft.Storage) string {
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	return formatTerms(first, last, s.Term)
}

// formatTerms returns the terms of the entries in [first, last], in the same form as formatLog.
func formatTerms(first, last uint64, termOf func(index uint64) (uint64, error)) string {
	out := fmt.Sprintf("from %d:", first)
	var term, count uint64 // the term and length of the group of equal terms not yet written
	for index := first; index <= last; index++ {
		next, _ := termOf(index)
		if count > 0 && next != term {
			out += fmt.Sprintf(" t%d*%d", term, count)
			count = 0
		}
		term = next
		count++
	}
	if count > 0 {
		out += fmt.Sprintf(" t%d*%d", term, count)
	}
	return out
}

// Constructors and notation for messages, entries and disks.

package raftharness

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// Voters returns a configuration with the given voters.
func Voters(ids ...uint64) raft.ConfState { return raft.ConfState{Voters: ids} }

// VotersUpTo returns a configuration with voters 1 to n.
func VotersUpTo(n int) raft.ConfState {
	var conf raft.ConfState
	for id := range uint64(n) {
		conf.Voters = append(conf.Voters, id+1)
	}
	return conf
}

// LogOf returns a disk whose log has entries with the given terms, starting at index 1, and a
// matching hard state.
func LogOf(conf raft.ConfState, terms ...uint64) *raft.MemoryStorage {
	disk := raft.NewMemoryStorage()
	disk.SetConfState(conf)
	if err := disk.Append(Entries(0, terms...)); err != nil {
		panic(err)
	}
	if n := len(terms); n > 0 {
		disk.SetHardState(raft.HardState{Term: terms[n-1]})
	}
	return disk
}

// Entries returns one entry per term, starting at index after+1. Each entry's data is its index and
// term as text, such as "7/2".
func Entries(after uint64, terms ...uint64) []raft.Entry {
	var list []raft.Entry
	for i, term := range terms {
		index := after + uint64(i) + 1
		list = append(list, raft.Entry{Term: term, Index: index, Data: fmt.Appendf(nil, "%d/%d", index, term)})
	}
	return list
}

// App returns an append from a leader. index and logTerm identify the entry before ents.
func App(from, term, index, logTerm, commit uint64, ents ...raft.Entry) raft.Message {
	return raft.Message{Type: raft.MsgApp, From: from, Term: term, Index: index, LogTerm: logTerm, Commit: commit,
		Entries: ents}
}

// Ack returns an acknowledgement of the log up to index.
func Ack(from, term, index uint64) raft.Message {
	return raft.Message{Type: raft.MsgAppResp, From: from, Term: term, Index: index}
}

// Reject returns a rejection of an append. index identifies the entry before the append's entries,
// which the follower is missing. hint is the last index at which the logs may match, and hintTerm
// is the term of the follower's entry at that index.
func Reject(from, term, index, hint, hintTerm uint64) raft.Message {
	return raft.Message{Type: raft.MsgAppResp, From: from, Term: term, Reject: true, Index: index, Hint: hint,
		LogTerm: hintTerm}
}

// Heartbeat returns a heartbeat from a leader.
func Heartbeat(from, term, commit uint64) raft.Message {
	return raft.Message{Type: raft.MsgHeartbeat, From: from, Term: term, Commit: commit}
}

// VoteResp returns a response to a candidate.
func VoteResp(from, term uint64, granted bool) raft.Message {
	return raft.Message{Type: raft.MsgVoteResp, From: from, Term: term, Reject: !granted}
}

// Find returns the messages of type t addressed to the given nodes, or to any node if none are
// given.
func Find(ms []raft.Message, t raft.MessageType, to ...uint64) []raft.Message {
	var out []raft.Message
	for _, m := range ms {
		if m.Type == t && (len(to) == 0 || slices.Contains(to, m.To)) {
			out = append(out, m)
		}
	}
	return out
}

// FormatMessages returns the messages in the protocol's notation, one per line.
func FormatMessages(ms []raft.Message) string {
	if len(ms) == 0 {
		return "no message"
	}
	var all []string
	for i := range ms {
		all = append(all, formatMessage(&ms[i]))
	}
	return strings.Join(all, "\n")
}

// FormatHardState returns a hard state as text.
func FormatHardState(h raft.HardState) string {
	return fmt.Sprintf("term %d, vote %d, commit %d", h.Term, h.Vote, h.Commit)
}

// FormatReady returns a Ready in the protocol's notation.
func FormatReady(rd *raft.Ready) string {
	parts := []string{rafttest.FormatReady(rd)}
	for i := range rd.Messages {
		parts = append(parts, "send "+formatMessage(&rd.Messages[i]))
	}
	parts = slices.DeleteFunc(parts, func(s string) bool { return strings.TrimSpace(s) == "" })
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, "; ")
}

// FormatEntries returns entries in the protocol's notation.
func FormatEntries(list []raft.Entry) string {
	var parts []string
	for i := range list {
		parts = append(parts, rafttest.FormatEntry(&list[i]))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// formatMessage is like rafttest.FormatMessage but shows each Context, because the tests check it.
func formatMessage(m *raft.Message) string {
	text := rafttest.FormatMessage(m)
	switch {
	case m.Context == 0:
	case m.Type == raft.MsgApp || m.Type == raft.MsgAppResp:
		text += fmt.Sprint(" round ", m.Context)
	case m.Type == raft.MsgReadIndex || m.Type == raft.MsgReadIndexResp:
		text += fmt.Sprint(" batch ", m.Context)
	}
	return text
}

// A script's network. Messages wait until a command delivers or drops them.

package rafttest

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/raft"
)

// onNetwork runs a command that acts on messages. It reports whether it recognizes the name. See
// Script for the list of commands.
func (s *Script) onNetwork(name string, args []string) bool {
	switch name {
	case "settle":
		const maxRounds = 1000 // faulty nodes may exchange messages forever
		for round := 0; len(s.inTransit) > 0 && round < maxRounds; round++ {
			s.deliver(nil) // no filter: all messages
		}
	case "deliver":
		s.deliver(args)
	case "drop":
		for _, m := range s.take(args) {
			s.printf("lost %s", FormatMessage(&m))
		}
	case "duplicate":
		copies, _ := Select(s.inTransit, args, FilterWords)
		s.inTransit = append(s.inTransit, copies...)
	case "show":
		for _, m := range s.inTransit {
			s.printf("%s", FormatMessage(&m))
		}
	case "cut":
		for _, a := range args {
			s.cut = append(s.cut, number(a))
		}
	case "heal":
		heals := func(id uint64) bool { return len(args) == 0 || id == number(args[0]) }
		s.cut = slices.DeleteFunc(s.cut, heals)
	case "step":
		// The new message is delivered first, followed by the messages waiting on its link.
		m := parseMessage(args)
		link := args[0]
		s.inTransit = append([]raft.Message{m}, s.inTransit...)
		s.deliver([]string{link})
	default:
		return false
	}
	return true
}

// InTransit returns the messages waiting in the network, oldest first.
func (s *Script) InTransit() []raft.Message { return slices.Clone(s.inTransit) }

// take removes and returns the messages that match a filter.
func (s *Script) take(filter []string) (taken []raft.Message) {
	taken, s.inTransit = Select(s.inTransit, filter, FilterWords)
	return taken
}

// FilterWords returns the words a command uses to select a message: its link and its type.
func FilterWords(m *raft.Message) []string {
	return []string{fmt.Sprintf("%d->%d", m.From, m.To), m.Type.String()}
}

// Select splits messages using the filter from a command such as "deliver". A message matches if
// wordsOf returns every word in the filter. A trailing #N selects only the Nth match.
func Select[M any](messages []M, filter []string, wordsOf func(*M) []string) (selected, others []M) {
	var only, matches uint64
	if last := len(filter) - 1; last >= 0 && strings.HasPrefix(filter[last], "#") {
		only = number(filter[last][1:])
		filter = filter[:last]
	}
	for _, m := range messages {
		words := wordsOf(&m)
		isMatch := !slices.ContainsFunc(filter, func(word string) bool { return !slices.Contains(words, word) })
		if isMatch {
			matches++
		}
		if isMatch && (only == 0 || only == matches) {
			selected = append(selected, m)
		} else {
			others = append(others, m)
		}
	}
	return selected, others
}

// deliver delivers the waiting messages that match the filter. The responses stay in the network.
func (s *Script) deliver(filter []string) {
	for _, m := range s.take(filter) {
		if slices.Contains(s.cut, m.From) || slices.Contains(s.cut, m.To) {
			s.printf("lost %s", FormatMessage(&m))
			continue
		}
		s.printf("%s", FormatMessage(&m))
		i := slices.IndexFunc(s.nodes, func(n *scriptNode) bool { return n.id == m.To && n.rn != nil })
		if i < 0 {
			continue // the receiver is down or doesn't exist
		}
		if err := s.nodes[i].rn.Step(m); err != nil {
			s.printf("n%d: %v", m.To, err)
		}
		s.handleReadies()
	}
}

// parseMessage parses the arguments to the "step" command. For example, "1->2 App t3 index=4
// logterm=2 terms=3,3" is an append with entries 5 and 6, both from term 3.
func parseMessage(args []string) raft.Message {
	from, to, _ := strings.Cut(args[0], "->")
	term := args[2][1:] // strip the "t" from "t3"
	m := raft.Message{Type: messageType(args[1]), From: number(from), To: number(to), Term: number(term)}
	var terms string
	for _, a := range args[3:] {
		key, value, _ := strings.Cut(a, "=")
		switch key {
		case "index":
			m.Index = number(value)
		case "logterm":
			m.LogTerm = number(value)
		case "commit":
			m.Commit = number(value)
		case "reject":
			m.Reject = true
		case "force":
			m.Force = true
		case "terms":
			terms = value
		}
	}
	isComma := func(r rune) bool { return r == ',' }
	for i, t := range strings.FieldsFunc(terms, isComma) {
		m.Entries = append(m.Entries, raft.Entry{Index: m.Index + uint64(i) + 1, Term: number(t)})
	}
	return m
}

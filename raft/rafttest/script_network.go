// The network of a script. Messages wait until a command delivers or drops them.

package rafttest

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/raft"
)

// onNetwork runs a command about messages. It reports whether it knows the name. The comment of
// Script lists the commands.
func (s *Script) onNetwork(name string, args []string) bool {
	switch name {
	case "settle":
		const maxRounds = 1000 // faulty nodes may exchange messages without end
		for round := 0; len(s.inTransit) > 0 && round < maxRounds; round++ {
			s.deliver(nil) // no filter: all messages
		}
	case "deliver":
		s.deliver(args)
	case "drop":
		for _, m := range s.take(args) {
			s.printf("lost %s", FormatMessage(&m))
		}
	case "show":
		for _, m := range s.inTransit {
			s.printf("%s", FormatMessage(&m))
		}
	case "cut":
		for _, a := range args {
			s.cut = append(s.cut, number(a))
		}
	case "heal":
		s.cut = nil
	case "step":
		// The new message is delivered first, followed by the messages that wait on its link.
		m := parseMessage(args)
		link := args[0]
		s.inTransit = append([]raft.Message{m}, s.inTransit...)
		s.deliver([]string{link})
	default:
		return false
	}
	return true
}

// take removes and returns the messages that match a link and a type.
func (s *Script) take(filter []string) []raft.Message {
	var taken, kept []raft.Message
	for _, m := range s.inTransit {
		if matchesFilter(&m, filter) {
			taken = append(taken, m)
		} else {
			kept = append(kept, m)
		}
	}
	s.inTransit = kept
	return taken
}

// matchesFilter reports whether each word of the filter is the link or the type of the message.
func matchesFilter(m *raft.Message, filter []string) bool {
	link := fmt.Sprintf("%d->%d", m.From, m.To)
	for _, word := range filter {
		if word != link && word != m.Type.String() {
			return false
		}
	}
	return true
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
			continue // the receiver is down, or doesn't exist
		}
		if err := s.nodes[i].rn.Step(m); err != nil {
			s.printf("n%d: %v", m.To, err)
		}
		s.handleReadies()
	}
}

// parseMessage parses the arguments of the command "step". For example, "1->2 App t3 index=4
// logterm=2 terms=3,3" is an append with the entries 5 and 6, both of term 3.
func parseMessage(args []string) raft.Message {
	from, to, _ := strings.Cut(args[0], "->")
	term := args[2][1:] // without the "t" of "t3"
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

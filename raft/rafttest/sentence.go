// Decisions as English sentences, for failure reports and a run's HTML page.

package rafttest

import "fmt"

// causes returns one line for each fault or client call among the decisions. Each line holds the
// time in ticks and a sentence, such as "12.50 a client reads from node 2".
func causes(list []Decision) (lines []string) {
	for _, d := range list {
		if isCause(d) {
			lines = append(lines, fmt.Sprintf("%.2f %s", float64(d.At)/tickMicros, d.sentence()))
		}
	}
	return lines
}

// sentence describes a fault or a client call in words. For any other decision, it returns the text
// used in a trace.
func (d *Decision) sentence() string {
	node := fmt.Sprint("node ", d.Node)
	if d.Verb == VerbDeliver {
		node = fmt.Sprint("node ", d.To) // d.Node is the sender, but a delivery happens at the receiver
	}
	if d.Crash != nil {
		var during, torn string
		if d.Verb != VerbCrash {
			during = fmt.Sprintf(" in the middle of %q", d.withoutCrash())
		}
		if d.Crash.Torn {
			torn = ", and part of the next"
		}
		return fmt.Sprintf("%s is killed%s; its disk keeps %d unsynced writes%s", node, during, d.Crash.Keep, torn)
	}
	switch d.Verb {
	case VerbDrop:
		return fmt.Sprintf("the network loses a message (%v) from %s to node %d", d.Type, node, d.To)
	case VerbDuplicate:
		return fmt.Sprintf("the network duplicates a message (%v) from %s to node %d", d.Type, node, d.To)
	case VerbCut:
		return fmt.Sprintf("the network cuts the link from %s to node %d", node, d.To)
	case VerbPropose:
		return fmt.Sprintf("a client proposes %d commands at %s", d.Count, node)
	case VerbRead:
		return "a client reads from " + node
	case VerbTransfer:
		return fmt.Sprintf("an operator asks %s to transfer leadership to node %d", node, d.To)
	case VerbChange:
		return fmt.Sprintf("an operator asks %s to make the membership change %s", node, formatChange(d.Change))
	case VerbFlush:
		return fmt.Sprintf("%s compacts its log, keeping %d entries", node, d.Count)
	case VerbUnreachable:
		return fmt.Sprintf("%s learns that node %d is unreachable", node, d.To)
	}
	return d.String()
}

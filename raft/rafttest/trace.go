// Formatting and parsing of the decisions in a trace. Package simkit defines the rest of the
// format. Each line holds a time in ticks and a decision:
//
//	0.000 start 1 rand 8271
//	10.310 tick 1
//	10.521 deliver 1->2 PreVote
//	10.5215 deliver 1->3 PreVote ~1             the second newest such message in flight
//	10.6031 synced 2 ! crash at 3 keep 1 torn   node 2 crashes at the third point between its effects (doc.go);
//	                                            its disk keeps one unsynced write and part of the next
//	12.000 change 2 explicit +4 -1 ~3           see render.go

package rafttest

import (
	"fmt"
	"strings"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// microsecond is the unit of Decision.At.
const microsecond = simkit.Tick / tickMicros

var (
	transitionNames = []string{"auto", "implicit", "explicit"} // indexed by raft.ConfChangeTransition
	reportNames     = []string{"sent", "failed"}               // indexed by raft.SnapshotStatus
)

// steps converts decisions to trace steps.
func steps(decisions []Decision) []simkit.Step {
	var list []simkit.Step
	for _, d := range decisions {
		list = append(list, simkit.Step{At: simkit.Time(d.At) * microsecond, Decision: d.String(), EventLog: d.Log})
	}
	return list
}

// String formats a decision without its time.
func (d *Decision) String() string {
	s := d.withoutCrash()
	if d.Crash == nil {
		return s
	}
	if d.Verb != VerbCrash {
		s += fmt.Sprintf(" ! crash at %d", d.Crash.Effect)
	}
	s += fmt.Sprintf(" keep %d", d.Crash.Keep)
	if d.Crash.Torn {
		s += " torn"
	}
	return s
}

// withoutCrash formats a decision without the part that describes d.Crash.
func (d *Decision) withoutCrash() string {
	verb := verbNames[d.Verb]
	switch d.Verb {
	case VerbStart:
		return fmt.Sprintf("%s %d rand %d", verb, d.Node, d.Value)
	case VerbDeliver, VerbDrop, VerbDuplicate:
		s := fmt.Sprintf("%s %d->%d %v", verb, d.Node, d.To, d.Type)
		if d.Nth > 0 {
			s += fmt.Sprintf(" ~%d", d.Nth)
		}
		return s
	case VerbPropose:
		return fmt.Sprintf("%s %d command %d count %d", verb, d.Node, d.Value, d.Count)
	case VerbTransfer:
		return fmt.Sprintf("%s %d to %d", verb, d.Node, d.To)
	case VerbChange:
		return fmt.Sprintf("%s %d %s %s", verb, d.Node, transitionNames[d.Change.Transition], formatChange(d.Change))
	case VerbFlush:
		return fmt.Sprintf("%s %d keeping %d", verb, d.Node, d.Count)
	case VerbReport:
		return fmt.Sprintf("%s %d->%d snapshot %s", verb, d.Node, d.To, reportNames[d.Value])
	case VerbUnreachable, VerbCut:
		return fmt.Sprintf("%s %d->%d", verb, d.Node, d.To)
	case VerbHeal, VerbRecover:
		return verb
	}
	return fmt.Sprintf("%s %d", verb, d.Node)
}

// parseDecision is the inverse of Decision.String.
func parseDecision(at simkit.Time, words *simkit.Words) Decision {
	// The first word is the verb. Verbs are numbered from VerbStart, which is 1.
	position := words.Index(verbNames[VerbStart:]...)
	d := Decision{At: int64(at / microsecond), Verb: VerbStart + Verb(position)}
	switch d.Verb {
	case VerbHeal, VerbRecover: // these don't name a node
	case VerbDeliver, VerbDrop, VerbDuplicate, VerbReport, VerbUnreachable, VerbCut:
		d.Node, d.To = words.Link()
	default:
		d.Node = words.Number()
	}
	d.parseArguments(words)
	if d.Verb == VerbCrash || words.Accept("!") {
		d.parseCrash(words)
	}
	return d
}

// parseArguments parses the words after the node or the link.
func (d *Decision) parseArguments(words *simkit.Words) {
	switch d.Verb {
	case VerbStart:
		if words.Accept("rand") {
			d.Value = words.Number()
		}
	case VerbDeliver, VerbDrop, VerbDuplicate:
		name := words.Next()
		d.Type = messageType(name)
		if d.Type == 0 {
			words.Reject("a message type", name)
		}
		if strings.HasPrefix(words.Peek(), "~") {
			digits := strings.TrimPrefix(words.Next(), "~")
			d.Nth = int(words.ParseNumber(digits))
		}
	case VerbPropose:
		d.Value = words.NumberAfter("command")
		d.Count = int(words.NumberAfter("count"))
	case VerbTransfer:
		d.To = words.NumberAfter("to")
	case VerbChange:
		d.Change.Transition = raft.ConfChangeTransition(words.Index(transitionNames...))
		if !words.Accept("leave") {
			d.Change.Changes = parseSigns(words)
		}
	case VerbFlush:
		d.Count = int(words.NumberAfter("keeping"))
	case VerbReport:
		words.Expect("snapshot")
		d.Value = uint64(words.Index(reportNames...))
	}
}

// parseSigns parses changes such as "+4 -1", up to the crash or the end of the decision.
func parseSigns(words *simkit.Words) (changes []raft.ConfChangeSingle) {
	for words.More() && words.Peek() != "!" {
		word := words.Next()
		change, ok := parseSign(word)
		if !ok {
			words.Reject("a change such as +4, ~4 or -4", word)
		}
		changes = append(changes, change)
	}
	return changes
}

// parseCrash parses "keep 1 torn" for VerbCrash. For other verbs it parses the words after the "!",
// such as "crash at 3 keep 1 torn". Both "keep N" and "torn" are optional.
func (d *Decision) parseCrash(words *simkit.Words) {
	d.Crash = &Crash{}
	if d.Verb != VerbCrash {
		words.Expect("crash")
		d.Crash.Effect = int(words.NumberAfter("at"))
	}
	if words.Accept("keep") {
		d.Crash.Keep = int(words.Number())
	}
	d.Crash.Torn = words.Accept("torn")
}

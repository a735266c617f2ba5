// Recording a run as a list of decisions, and finding the message a decision refers to.

package rafttest

import (
	"slices"

	"tinykv/raft"
)

// recorder is the part of a Cluster that records and replays decisions. Recording takes time, so a
// seed first runs without it and is rerun with it only after a failure.
type recorder struct {
	recording        bool
	replaying        bool            // decisions come from a list; no events are scheduled
	inTransit        []*raft.Message // the messages in the network, oldest first
	unreported       []*raft.Message // in a replay: snapshots whose outcome the transport hasn't reported yet
	networkDecisions []Decision      // the network's decisions about messages during the current decision
	decisions        []Decision
	logged           int // number of event log lines that belong to earlier decisions

	current *Decision // the decision being executed
	effects int       // number of effects the current decision has had so far
}

// record records a decision before it is executed.
func (c *Cluster) record(d *Decision) {
	c.recordNetworkDecisions()
	recorded := *d
	if recorded.Verb == VerbDeliver || recorded.Verb == VerbDrop {
		c.takeMessage(&recorded) // sets Nth, which a replay uses to find the message
	}
	c.decisions = append(c.decisions, recorded)
}

// recordNetworkDecisions moves c.networkDecisions to the end of c.decisions, so that the loss or
// duplication of a message follows the decision during which it was sent.
func (c *Cluster) recordNetworkDecisions() {
	c.recordLog()
	for _, d := range c.networkDecisions {
		msg := c.takeMessage(&d)
		if d.Verb == VerbDuplicate {
			c.inTransit = append(c.inTransit, msg, msg) // the original and its copy
		}
		c.decisions = append(c.decisions, d)
		c.logNetworkDecision(&d, msg)
		c.recordLog()
	}
	c.networkDecisions = c.networkDecisions[:0]
}

// recordLog assigns the new event log lines to the last decision.
func (c *Cluster) recordLog() {
	if len(c.decisions) > 0 {
		last := &c.decisions[len(c.decisions)-1]
		last.Log = append(last.Log, c.eventLog[c.logged:]...)
	}
	c.logged = len(c.eventLog)
}

// networkDecision notes that the network has dropped or duplicated a message.
// recordNetworkDecisions records the decision later.
func (c *Cluster) networkDecision(verb Verb, m *raft.Message) {
	if c.recording {
		c.networkDecisions = append(c.networkDecisions, c.messageDecision(verb, m))
	}
}

func (c *Cluster) messageDecision(verb Verb, m *raft.Message) Decision {
	return Decision{At: c.now, Verb: verb, Node: m.From, To: m.To, Type: m.Type, msg: m}
}

// takeMessage removes the message that d refers to from inTransit and returns it. Messages matching
// d's type and link are numbered from 0, newest first. If d.msg is set, takeMessage takes that
// message. Otherwise it takes number d.Nth, or the oldest if there are too few. It stores the
// message's number in d.Nth for the trace. It returns nil if no message matches.
func (c *Cluster) takeMessage(d *Decision) *raft.Message {
	at := -1  // the index in inTransit of the last message that matched
	nth := -1 // how many matching messages are newer than that one
	for i, m := range slices.Backward(c.inTransit) {
		if m.From != d.Node || m.To != d.To || m.Type != d.Type {
			continue
		}
		at = i
		nth++
		if d.msg == m || (d.msg == nil && nth == d.Nth) {
			break
		}
	}
	if at < 0 {
		return nil
	}
	m := c.inTransit[at]
	d.Nth = nth
	c.inTransit = slices.Delete(c.inTransit, at, at+1)
	return m
}

// pickMessage reports whether a VerbDeliver decision has a message to deliver. In a replay, it
// first takes that message from the network and stores it in d.msg.
func (c *Cluster) pickMessage(d *Decision) bool {
	if c.replaying {
		d.msg = c.takeMessage(d)
	}
	return d.msg != nil
}

// dropOrDuplicate executes a VerbDrop or VerbDuplicate decision and reports whether the message was
// in transit. It has work to do only in a replay. In a seeded run, the event queue carries the
// messages, so the decision is just logged.
func (c *Cluster) dropOrDuplicate(d *Decision) bool {
	if !c.replaying {
		c.logNetworkDecision(d, d.msg)
		return true
	}
	m := c.takeMessage(d)
	if m == nil {
		return false
	}
	if d.Verb == VerbDuplicate {
		c.inTransit = append(c.inTransit, m, m) // the original and its copy
	}
	c.logNetworkDecision(d, m)
	return true
}

func (c *Cluster) logNetworkDecision(d *Decision, m *raft.Message) {
	if c.opts.LogEvents {
		c.logAt(d.At, verbNames[d.Verb]+" "+FormatMessage(m))
	}
}

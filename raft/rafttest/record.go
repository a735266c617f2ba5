package rafttest

import (
	"slices"

	"tinykv/raft"
)

// Recording a run as a list of decisions, and replaying such a list.

// recorder records decisions. It costs time, so a run that fails is repeated with recording.
type recorder struct {
	recording        bool
	replaying        bool            // decisions come from a list; no events are scheduled
	inTransit        []*raft.Message // messages in the order in which they were sent
	unreported       []*raft.Message // in a replay: snapshots whose outcome the transport hasn't reported yet
	networkDecisions []Decision      // the network's decisions about messages during the current decision
	decisions        []Decision
	logged           int // number of lines of the event log that belong to earlier decisions

	current *Decision
	effects int // number of effects of the current decision so far
}

// record records a decision before it is carried out.
func (c *Cluster) record(d *Decision) {
	c.recordNetworkDecisions()
	r := *d
	if r.Verb == VerbDeliver || r.Verb == VerbDrop {
		r.takeMessage(&c.inTransit)
	}
	c.decisions = append(c.decisions, r)
}

// recordNetworkDecisions appends the network's decisions about messages after the decision that
// caused them.
func (c *Cluster) recordNetworkDecisions() {
	c.recordLog()
	for _, d := range c.networkDecisions {
		msg := d.takeMessage(&c.inTransit)
		if d.Verb == VerbDuplicate {
			c.inTransit = append(c.inTransit, msg, msg)
		}
		c.decisions = append(c.decisions, d)
		c.logNetworkDecision(&d, msg)
		c.recordLog()
	}
	c.networkDecisions = c.networkDecisions[:0]
}

// recordLog assigns the new lines of the event log to the last decision.
func (c *Cluster) recordLog() {
	if len(c.decisions) > 0 {
		last := &c.decisions[len(c.decisions)-1]
		last.Log = append(last.Log, c.eventLog[c.logged:]...)
	}
	c.logged = len(c.eventLog)
}

// networkDecision records what the network did with a message.
func (c *Cluster) networkDecision(verb Verb, m *raft.Message) {
	if c.recording {
		c.networkDecisions = append(c.networkDecisions, c.messageDecision(verb, m))
	}
}

func (c *Cluster) messageDecision(verb Verb, m *raft.Message) Decision {
	return Decision{At: c.now, Verb: verb, Node: m.From, To: m.To, Type: m.Type, msg: m}
}

// takeMessage removes from inTransit the message that the decision concerns. If d.msg is set, that
// is the message, and takeMessage sets Nth. Otherwise it is the Nth newest of its type on its link,
// or the oldest if there are fewer. It returns nil if there is none.
func (d *Decision) takeMessage(waiting *[]*raft.Message) *raft.Message {
	at, nth := -1, -1
	for i := len(*waiting) - 1; i >= 0; i-- {
		m := (*waiting)[i]
		if m.From != d.Node || m.To != d.To || m.Type != d.Type {
			continue
		}
		at, nth = i, nth+1
		if d.msg == m || d.msg == nil && nth == d.Nth {
			break
		}
	}
	if at < 0 {
		return nil
	}
	m := (*waiting)[at]
	d.Nth = nth
	*waiting = append((*waiting)[:at], (*waiting)[at+1:]...)
	return m
}

// pickMessage finds the message to deliver.
func (c *Cluster) pickMessage(d *Decision) bool {
	if c.replaying {
		d.msg = d.takeMessage(&c.inTransit)
	}
	return d.msg != nil
}

// dropOrDuplicate carries out a decision about a message during a replay. In a seeded run transmit
// has done so.
func (c *Cluster) dropOrDuplicate(d *Decision) bool {
	if !c.replaying {
		c.logNetworkDecision(d, d.msg)
		return true
	}
	m := d.takeMessage(&c.inTransit)
	if m == nil {
		return false
	}
	if d.Verb == VerbDuplicate {
		c.inTransit = append(c.inTransit, m, m)
	}
	c.logNetworkDecision(d, m)
	return true
}

func (c *Cluster) logNetworkDecision(d *Decision, m *raft.Message) {
	if c.opts.Trace {
		c.logAt(d.At, verbNames[d.Verb]+" "+FormatMessage(m))
	}
}

// Replayed is the result of a replay. Its Decisions are those that applied.
type Replayed struct {
	Result
	Applied int
	Skipped int // decisions that didn't apply: the message was not in transit, or the node was down

	clockStopped bool   // a running node has missed a tick
	down         uint64 // a bit for each node that is down at the end
}

// Replay carries out a list of decisions in a new cluster. On unchanged code this is the same run.
// On changed code, decisions that no longer apply are skipped. If the list ends after the faults
// and before clients have made progress, the run continues with a seeded schedule, to find out
// whether they do.
func Replay(decisions []Decision, opts Options) (p Replayed) {
	opts.Record = false
	c := emptyCluster(1, opts)
	c.replaying = true
	applied := make([]Decision, 0, len(decisions))
	p.Result = c.guard(func() {
		for i := range decisions {
			d := decisions[i]
			d.msg = nil
			c.now = max(c.now, d.At)
			c.events++
			p.clockStopped = p.clockStopped || c.missesTick()
			applied = append(applied, d)
			if c.do(&d) {
				p.Applied++
				if d.Verb == VerbTick || d.Verb == VerbStart {
					c.target(&d).tickedAt = c.now
				}
			} else {
				p.Skipped++
				applied = applied[:len(applied)-1]
			}
		}
		if c.recovering && !c.progressed() {
			c.resume()
		}
	})
	p.Decisions = applied
	for i, n := range c.nodes {
		if n.rn == nil {
			p.down |= 1 << i
		}
	}
	return p
}

// missesTick reports whether the next tick of a running node is overdue by more than clock drift
// can explain.
func (c *Cluster) missesTick() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		return n.rn != nil && c.now-n.tickedAt > tickMicros*11/10
	})
}

// resume continues with a seeded schedule after the end of a list of decisions.
func (c *Cluster) resume() {
	c.replaying = false
	for _, m := range c.inTransit {
		c.deliver(int(m.To-1), m)
	}
	c.inTransit = nil
	for _, m := range c.unreported {
		n := c.nodes[m.From-1]
		c.schedule(event{
			at:          c.now + c.latency(),
			kind:        evSnapReport,
			node:        n.index(),
			incarnation: n.incarnation,
			msg:         m,
		})
	}
	for _, n := range c.nodes {
		if n.rn != nil {
			c.resumeNode(n)
		}
	}
	c.scheduleClients()
	c.runUntilProgress()
}

func (c *Cluster) resumeNode(n *node) {
	c.schedule(event{at: c.now + n.period, kind: evTick, node: n.index(), incarnation: n.incarnation})
	for range n.writes {
		c.schedule(event{at: c.now + c.syncDelay(), kind: evSynced, node: n.index(), incarnation: n.incarnation})
	}
	for range n.applies {
		c.schedule(event{at: c.now + c.syncDelay(), kind: evApply, node: n.index(), incarnation: n.incarnation})
	}
}

// Simulation events. Times are in microseconds.

package rafttest

import "tinykv/raft"

type eventKind uint8

const (
	evTick        eventKind = iota + 1 // the node's clock ticks
	evDeliver                          // a message arrives at the node
	evSynced                           // the node's oldest write completes
	evApply                            // the node applies its oldest batch of committed entries (AsyncStorage)
	evRestart                          // the node restarts after a crash
	evSnapReport                       // the transport tells the node whether its snapshot was delivered
	evUnreachable                      // the transport tells the node that a message's receiver is unreachable
	evPropose                          // a client writes
	evRead                             // a client reads
	evNemesis                          // the nemesis injects the next fault
)

// event is something scheduled to happen. A node's event is void, and therefore ignored, if the
// node has restarted since the event was scheduled. The exception is evDeliver, which is never
// void: a message in the network survives a restart of its receiver.
type event struct {
	kind        eventKind
	node        *node         // nil for client and nemesis events
	incarnation int           // node.incarnation when the event was scheduled
	msg         *raft.Message // for evDeliver, evSnapReport and evUnreachable
}

// schedule queues an event. A replay doesn't schedule events, because its decisions come from a
// list.
func (c *Cluster) schedule(delay int64, e event) {
	if !c.replaying {
		c.queue.Push(c.now+delay, e)
	}
}

// schedule queues an event for the node's current incarnation, which lasts until the next restart.
func (n *node) schedule(delay int64, kind eventKind) { n.scheduleAbout(delay, kind, nil) }

// scheduleAbout is like schedule, but the event carries m, the message the transport is reporting
// on.
func (n *node) scheduleAbout(delay int64, kind eventKind, m *raft.Message) {
	n.c.schedule(delay, event{kind: kind, node: n, incarnation: n.incarnation, msg: m})
}

// step processes the next event.
func (c *Cluster) step() {
	at, e := c.queue.Pop()
	c.now = at
	c.events++
	switch e.kind {
	case evNemesis:
		c.nemesis()
	case evPropose:
		c.propose()
	case evRead:
		c.read()
	case evDeliver:
		c.deliverNow(e.node, e.msg)
	default:
		e.node.handle(&e)
	}
}

// handle turns one of the node's events into a decision, unless the event is void.
func (n *node) handle(e *event) {
	needsRunningNode := e.kind != evRestart
	if e.incarnation != n.incarnation || n.running() != needsRunningNode {
		return
	}
	d := Decision{At: n.c.now, Node: n.id}
	switch e.kind {
	case evTick:
		d.Verb = VerbTick
		n.schedule(n.period, evTick)
	case evSynced:
		d.Verb = VerbSynced
	case evApply:
		d.Verb = VerbApply
	case evRestart:
		d.Verb = VerbStart
		d.Value = n.c.rnd.Uint64()
	case evSnapReport:
		d.Verb = VerbReport
		d.To = e.msg.To
		if e.msg.Reject { // this is how decideFate marks a lost snapshot
			d.Value = uint64(raft.SnapshotFailure)
		}
	case evUnreachable:
		d.Verb = VerbUnreachable
		d.To = e.msg.To
	}
	n.c.do(&d)
}

// deliverNow delivers a message, or drops it if the receiver is down. A run with BiasChanges drops
// two more kinds of messages: the last ones from the leader that stays down after the faults, and
// those excluded by a horizon (see beyondHorizon).
func (c *Cluster) deliverNow(to *node, m *raft.Message) {
	verb := VerbDeliver
	fromFailedLeader := !c.faults && m.From == c.failedLeader && !c.nodes[m.From-1].running()
	if !to.running() || fromFailedLeader || c.beyondHorizon(m) {
		verb = VerbDrop
	}
	d := c.messageDecision(verb, m)
	c.do(&d)
}

// The simulated network. Its functions identify a node by its index in Cluster.nodes, which is the
// node's id minus 1.

package rafttest

import (
	"math/rand/v2"

	"tinykv/raft"
)

// network delays, drops, duplicates and reorders messages. Each direction of a link can be cut
// independently.
type network struct {
	n                 int    // the number of nodes
	cut               []bool // cut[from*n+to] is true if that direction of the link is cut
	lossPerMille      int    // messages lost per 1000
	duplicatePerMille int    // messages duplicated per 1000
	delayPerMille     int    // messages per 1000 that take up to 30 ticks and so arrive out of order
}

func newNetwork(n int) network { return network{n: n, cut: make([]bool, n*n)} }

// drawFaults chooses how unreliable the network is.
func (w *network) drawFaults(rnd *rand.Rand) {
	oneOf := func(rates ...int) int { return rates[rnd.IntN(len(rates))] }
	w.lossPerMille = oneOf(0, 10, 100, 300)
	w.duplicatePerMille = oneOf(0, 20, 100)
	w.delayPerMille = oneOf(0, 10, 100)
}

// heal clears all network faults.
func (w *network) heal() {
	w.lossPerMille = 0
	w.duplicatePerMille = 0
	w.delayPerMille = 0
	w.healLinks()
}

func (w *network) healLinks() { clear(w.cut) }

func (w *network) cutLink(from, to int) { w.cut[from*w.n+to] = true }

func (w *network) isCut(from, to int) bool { return w.cut[from*w.n+to] }

// linked reports whether two nodes can exchange messages in both directions.
func (w *network) linked(a, b int) bool { return !w.isCut(a, b) && !w.isCut(b, a) }

// cutRandomLinks draws a probability and then cuts each link with that probability. Two out of
// three cuts affect both directions.
func (c *Cluster) cutRandomLinks() {
	percent := 10 + c.rnd.IntN(70)
	for a := range c.net.n {
		for b := range a {
			if c.rnd.IntN(100) >= percent {
				continue
			}
			switch c.rnd.IntN(6) {
			case 0:
				c.cut(a, b)
			case 1:
				c.cut(b, a)
			default:
				c.cutBoth(a, b)
			}
		}
	}
}

// partition splits the nodes into two groups with no links between them.
func (c *Cluster) partition() {
	sides := c.rnd.Uint64() // bit i says which side node i is on
	for from := range c.net.n {
		for to := range c.net.n {
			if (sides>>from)&1 != (sides>>to)&1 {
				c.cut(from, to)
			}
		}
	}
}

func (c *Cluster) cut(from, to int) {
	c.do(&Decision{At: c.now, Verb: VerbCut, Node: uint64(from + 1), To: uint64(to + 1)})
}

// transmit puts a message from n on the network. In a replay, the message waits there until a
// decision delivers or drops it.
func (c *Cluster) transmit(n *node, m raft.Message) {
	if c.node(m.To) == nil {
		return
	}
	msg := &m
	if c.opts.LogEvents {
		c.logNode(n, "sends "+FormatMessage(msg))
	}
	const region = 0 // this simulator has only one Raft group
	flooded := c.flood.Count(c.now/tickMicros, region, msg)
	if flooded {
		panic(c.flood.Failure(FormatMessage(msg)))
	}
	if c.recording || c.replaying {
		c.inTransit = append(c.inTransit, msg)
	}
	if c.replaying {
		if m.Type == raft.MsgSnap {
			c.unreported = append(c.unreported, msg)
		}
		return
	}
	c.decideFate(n, msg)
}

// decideFate decides whether a message is lost, delayed or duplicated, and what its sender is told.
func (c *Cluster) decideFate(from *node, m *raft.Message) {
	lost := c.net.isCut(from.index(), int(m.To-1)) || c.happens(c.net.lossPerMille)
	if m.Type == raft.MsgTimeoutNow {
		c.cover("leadership handed over")
	}
	if m.Type == raft.MsgSnap {
		c.cover("snapshot sent")
		report := &raft.Message{To: m.To, Reject: lost} // node.handle reports Reject as a failure
		from.scheduleAbout(c.latency(), evSnapReport, report)
	}
	if lost {
		c.cover("message lost")
		c.networkDecision(VerbDrop, m)
		if c.rnd.IntN(4) == 0 { // the transport notices only some losses
			from.scheduleAbout(0, evUnreachable, m)
		}
		return
	}
	c.deliver(m)
	if c.happens(c.net.duplicatePerMille) {
		c.cover("message duplicated")
		c.networkDecision(VerbDuplicate, m)
		c.deliver(m)
	}
}

// happens returns true in perMille out of 1000 calls.
func (c *Cluster) happens(perMille int) bool { return perMille > 0 && c.rnd.IntN(1000) < perMille }

// deliver schedules a message's arrival. It arrives even if the receiver restarts in the meantime.
func (c *Cluster) deliver(m *raft.Message) {
	c.schedule(c.latency(), event{kind: evDeliver, node: c.nodes[m.To-1], msg: m})
}

// latency draws a message delay, in microseconds. It is usually less than a third of a tick.
func (c *Cluster) latency() int64 {
	if c.happens(c.net.delayPerMille) {
		return c.rnd.Int64N(30 * tickMicros)
	}
	return 200 + c.rnd.Int64N(3000)
}

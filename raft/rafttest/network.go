package rafttest

import (
	"math/rand/v2"

	"tinykv/raft"
)

// network delays, loses, duplicates and reorders messages. Each direction of a link can be cut on
// its own.
type network struct {
	n                 int
	cut               []bool // from*n+to
	lossPerMille      int    // so many of 1000 messages are lost
	duplicatePerMille int
	delayPerMille     int // take up to 30 ticks, and so arrive out of order
}

func newNetwork(n int) network { return network{n: n, cut: make([]bool, n*n)} }

// drawFaults chooses how unreliable the network is.
func (w *network) drawFaults(rnd *rand.Rand) {
	w.lossPerMille = []int{0, 10, 100, 300}[rnd.IntN(4)]
	w.duplicatePerMille = []int{0, 20, 100}[rnd.IntN(3)]
	w.delayPerMille = []int{0, 10, 100}[rnd.IntN(3)]
}

func (w *network) heal() {
	w.lossPerMille = 0
	w.duplicatePerMille = 0
	w.delayPerMille = 0
	w.healLinks()
}

func (w *network) healLinks() {
	for i := range w.cut {
		w.cut[i] = false
	}
}

// linked reports whether messages pass between two nodes in both directions.
func (w *network) linked(a, b int) bool { return !w.cut[a*w.n+b] && !w.cut[b*w.n+a] }

// cutRandomLinks cuts each link with a probability that is drawn too, most often in both
// directions.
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

// partition splits the nodes into two groups without links between them.
func (c *Cluster) partition() {
	side := c.rnd.Uint64()
	for from := range c.net.n {
		for to := range c.net.n {
			if side>>from&1 != side>>to&1 {
				c.cut(from, to)
			}
		}
	}
}

func (c *Cluster) cut(from, to int) {
	c.do(&Decision{At: c.now, Verb: VerbCut, Node: uint64(from + 1), To: uint64(to + 1)})
}

// transmit decides whether a message is lost, delayed or duplicated.
func (c *Cluster) transmit(n *node, m raft.Message) {
	w := &c.net
	if m.To == 0 || m.To > uint64(w.n) {
		return
	}
	msg := &m
	if c.opts.Trace {
		c.logNode(n, "sends "+FormatMessage(msg))
	}
	if c.flood.Count(c.now/tickMicros, 0, msg) {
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
	to := int(m.To - 1)
	lost := w.cut[n.index()*w.n+to] || w.lossPerMille > 0 && c.rnd.IntN(1000) < w.lossPerMille
	if m.Type == raft.MsgTimeoutNow {
		c.cover("leadership handed over")
	}
	if m.Type == raft.MsgSnap {
		c.cover("snapshot sent")
		report := raft.Message{To: m.To, Reject: lost}
		c.schedule(event{
			at:          c.now + c.latency(),
			kind:        evSnapReport,
			node:        n.index(),
			incarnation: n.incarnation,
			msg:         &report,
		})
	}
	if lost {
		c.cover("message lost")
		c.networkDecision(VerbDrop, msg)
		if c.rnd.IntN(4) == 0 {
			c.schedule(event{at: c.now, kind: evUnreachable, node: n.index(), incarnation: n.incarnation, msg: msg})
		}
		return
	}
	c.deliver(to, msg)
	if w.duplicatePerMille > 0 && c.rnd.IntN(1000) < w.duplicatePerMille {
		c.cover("message duplicated")
		c.networkDecision(VerbDuplicate, msg)
		c.deliver(to, msg)
	}
}

func (c *Cluster) deliver(to int, m *raft.Message) {
	// The message arrives even if the receiver restarts in the meantime.
	c.schedule(event{at: c.now + c.latency(), kind: evDeliver, node: to, msg: m})
}

func (c *Cluster) latency() int64 {
	if c.net.delayPerMille > 0 && c.rnd.IntN(1000) < c.net.delayPerMille {
		return c.rnd.Int64N(30 * tickMicros)
	}
	return 200 + c.rnd.Int64N(3000)
}

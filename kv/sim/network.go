// The network delays, loses, duplicates and reorders messages. Each direction of a link can be cut.

package sim

import (
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/raft/rafttest"
)

// network decides what happens to the n-th message on a link independently of all other links.
type network struct {
	flood rafttest.Flood // detects an endlessly repeated request

	c      *Cluster
	stores int
	links  []link // one per ordered pair of stores

	lossPerMille      int
	duplicatePerMille int
	delayPerMille     int // messages that take up to 30 seconds, so they arrive out of order
}

// link is one direction of the connection between two stores.
type link struct {
	cut   bool
	delay time.Duration // in addition to the latency
	sent  uint64
}

func newNetwork(c *Cluster, stores int) network {
	return network{c: c, stores: stores, links: make([]link, stores*stores)}
}

// link returns the link from one store to another. Store ids start at 1.
func (w *network) link(from, to uint64) *link {
	row, column := int(from-1), int(to-1)
	return &w.links[row*w.stores+column]
}

// change carries out a decision about the network.
func (w *network) change(d *Decision) {
	switch d.Verb {
	case VerbCut:
		w.link(d.Store, d.To).cut = true
	case VerbDelay:
		w.link(d.Store, d.To).delay = d.For
	case VerbHeal:
		for i := range w.links {
			w.links[i].cut = false
			w.links[i].delay = 0
		}
	case VerbNetwork:
		w.lossPerMille = d.Keys[0]
		w.duplicatePerMille = d.Keys[1]
		w.delayPerMille = d.Keys[2]
	}
}

// heal clears all faults.
func (w *network) heal() {
	w.change(&Decision{Verb: VerbHeal})
	w.lossPerMille = 0
	w.duplicatePerMille = 0
	w.delayPerMille = 0
}

// transmit sends a message to another store.
func (w *network) transmit(p *process, m *replica.Message) {
	c := w.c
	c.counts.Messages++
	c.counts.Entries += len(m.Raft.Entries)
	if c.opts.LogEvents {
		c.logf(p, "sends %s", c.describeMessage(m))
	}
	if flooded := w.flood.Count(int64(c.now/tick), m.RegionID, &m.Raft); flooded {
		panic(w.flood.Failure(c.describeMessage(m)))
	}
	target := c.process(m.To.StoreID)
	if target == nil || target == p {
		c.fail("address", "store %d sends to store %d: %s", p.id, m.To.StoreID, c.describeMessage(m))
	}

	if c.meter != nil {
		return // the message travels in a frame: see meter.send
	}

	// One random number decides whether the message is lost, how long it takes, and whether it is
	// duplicated.
	l := w.link(p.id, target.id)
	l.sent++
	chance := c.draw(drawMessage, p.id, target.id, l.sent)
	if l.cut || chance.below(1000) < w.lossPerMille {
		c.cover("message lost")
		if chance.skip(40).oneIn(4) { // the sender may notice
			p.Receive(store.Unreachable{StoreID: target.id})
		}
		return
	}
	delay := l.delay + target.heldFor(holdMessages, m.RegionID)
	c.at(c.now+delay+w.latency(chance), event{kind: evDeliver, process: target, message: m})
	chance /= 1000 // the last three digits were used to decide on loss
	if chance.below(1000) < w.duplicatePerMille {
		c.cover("message duplicated")
		secondLatency := w.latency(chance*7 + 3) // 7 and 3 just derive another random number
		c.at(c.now+delay+secondLatency, event{kind: evDeliver, process: target, message: m})
	}
}

// latency returns how long a message takes: a fraction of a tick, or up to 300 ticks for some
// messages.
func (w *network) latency(chance randomBits) time.Duration {
	if m := w.c.meter; m != nil {
		return m.RoundTrip / 2
	}
	if chance.skip(20).below(1000) < w.delayPerMille {
		if chance.skip(40).oneIn(50) {
			return chance.skip(10).upTo(300 * tick)
		}
		return chance.skip(10).upTo(30 * tick)
	}
	return 100*time.Microsecond + chance.skip(10).upTo(3*time.Millisecond)
}

// deliver passes a message to its store.
func (c *Cluster) deliver(p *process, m *replica.Message) {
	if !p.Running() {
		return
	}
	if d := p.commitHeldFor(m); d > 0 {
		c.at(c.now+d, event{kind: evDeliver, process: p, message: m})
		return
	}
	c.hashMessage(p, m)
	p.lastMessage = m
	if len(p.Inbox) < maxInbox {
		p.Receive(store.Receive{Message: m})
	}
}

// maxInbox limits the number of messages queued for a store. The transport drops the rest.
const maxInbox = 4096

// toStore returns how long a client's request takes, or reports that it is lost.
func (w *network) toStore(id uint64) (delay time.Duration, lost bool) {
	return w.clientLink(drawRequest, id)
}

// toClient returns how long a reply takes, or reports that it is lost.
func (w *network) toClient(id uint64) (delay time.Duration, lost bool) {
	return w.clientLink(drawReply, id)
}

// clientLink returns how long a message takes outside the store-to-store links, and whether it is
// lost. Such messages are lost less often, because a lost reply leaves less to check.
func (w *network) clientLink(purpose uint64, id uint64) (time.Duration, bool) {
	chance := w.c.draw(purpose, id)
	lost := chance.below(1000)*8 < w.lossPerMille // an eighth of the loss rate between stores
	return w.latency(chance), lost
}

// The network delays, loses, duplicates and reorders messages. Each direction of a link can be cut.

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// network decides what happens to the n-th message of a link independently of all other links.
type network struct {
	flood rafttest.Flood

	c      *Cluster
	stores int
	links  []link // from*stores+to, both starting at 0

	lossPerMille      int
	duplicatePerMille int
	delayPerMille     int // messages that take up to 30 seconds, so they arrive out of order
}

type link struct {
	cut   bool
	delay time.Duration // in addition to the latency
	sent  uint64
}

func newNetwork(c *Cluster, stores int) network {
	return network{c: c, stores: stores, links: make([]link, stores*stores)}
}

func (w *network) link(from, to uint64) *link { return &w.links[int(from-1)*w.stores+int(to-1)] }

// change performs a decision about the network.
func (w *network) change(d *Decision) {
	switch d.Verb {
	case VerbCut:
		w.link(d.Store, d.To).cut = true
	case VerbDelay:
		w.link(d.Store, d.To).delay = d.For
	case VerbHeal:
		for i := range w.links {
			w.links[i].cut, w.links[i].delay = false, 0
		}
	case VerbNetwork:
		w.lossPerMille = d.Keys[0]
		w.duplicatePerMille = d.Keys[1]
		w.delayPerMille = d.Keys[2]
	}
}

// heal ends all faults.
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
	if w.flood.Count(int64(c.now/tick), m.RegionID, &m.Raft) {
		panic(w.flood.Failure(c.describeMessage(m)))
	}
	target := c.process(m.To.StoreID)
	if target == nil || target == p {
		c.fail("address", "store %d sends to store %d: %s", p.id, m.To.StoreID, c.describeMessage(m))
	}
	l := w.link(p.id, target.id)
	l.sent++
	chance := c.draw(drawMessage, p.id, target.id, l.sent)
	if l.cut || int(chance%1000) < w.lossPerMille {
		c.cover("message lost")
		if chance>>40%4 == 0 { // the sender may notice
			p.Receive(store.Unreachable{StoreID: target.id})
		}
		return
	}
	delay := l.delay + target.heldFor(holdMessages, m.RegionID)
	c.at(c.now+delay+w.latency(chance), event{kind: evDeliver, process: target, message: m})
	if chance /= 1000; int(chance%1000) < w.duplicatePerMille {
		c.cover("message duplicated")
		c.at(c.now+delay+w.latency(chance*7+3), event{kind: evDeliver, process: target, message: m})
	}
}

// latency returns how long a message takes: a fraction of a tick, or for some messages up to 300
// ticks.
func (w *network) latency(chance uint64) time.Duration {
	if m := w.c.meter; m != nil {
		return m.RoundTrip / 2
	}
	if int(chance>>20%1000) < w.delayPerMille {
		if chance>>40%50 == 0 {
			return time.Duration(chance >> 10 % uint64(300*tick))
		}
		return time.Duration(chance >> 10 % uint64(30*tick))
	}
	return 100*time.Microsecond + time.Duration(chance>>10%uint64(3*time.Millisecond))
}

// deliver passes a message to its store.
func (c *Cluster) deliver(p *process, m *replica.Message) {
	if !p.Running() {
		return
	}
	c.hashMessage(p, m)
	p.lastMessage = m
	if len(p.Inbox) < maxInbox {
		p.Receive(store.Receive{Message: m})
	}
}

// maxInbox limits the messages that wait for a store. The transport drops others.
const maxInbox = 4096

// toStore returns how long a client's request takes, or that it is lost.
func (w *network) toStore(id uint64) (delay time.Duration, lost bool) {
	return w.clientLink(drawRequest, id)
}

// toClient returns how long a reply takes, or that it is lost.
func (w *network) toClient(id uint64) (delay time.Duration, lost bool) {
	return w.clientLink(drawReply, id)
}

// clientLink loses fewer messages than the links between stores do, because a lost reply leaves
// less to check.
func (w *network) clientLink(purpose uint64, id uint64) (time.Duration, bool) {
	chance := w.c.draw(purpose, id)
	return w.latency(chance), int(chance%1000)*8 < w.lossPerMille
}

// forgeMessage delivers a changed copy of the last message, which no correct store would send. It
// must have no effect.
func (c *Cluster) forgeMessage(p *process, what string) {
	if name, ok := strings.CutPrefix(what, "snapshot-"); ok {
		p.forgeSnapshot(name)
		return
	}
	if p.lastMessage == nil {
		return
	}
	m := *p.lastMessage
	switch what {
	case "region":
		m.RegionID = 99_999
		m.Raft.Type = raft.MsgAppResp
	case "store":
		m.To.StoreID++
	case "peer":
		m.From.ID, m.Raft.From = 12345, 12345
		m.Raft.Type = raft.MsgAppResp
	case "term":
		m.Raft.Term += 1 << 40
	case "index":
		m.Raft.Type = raft.MsgAppResp
		m.Raft.Index += 1 << 40
		m.Raft.Entries = nil
	case "addressee":
		m.To.ID, m.Raft.To = m.To.ID+1000, m.Raft.To+1000
		m.Raft.Type = raft.MsgAppResp
	}
	c.cover("forged message")
	c.deliver(p, &m)
}

// forgedName is the prefix of the files of forged snapshots.
const forgedName = "forged"

// forgeSnapshot delivers a snapshot that seems to be newer than the store's data, but is invalid.
// The store must discard it.
func (p *process) forgeSnapshot(what string) {
	if p.lastHeader.RegionID == 0 {
		return
	}
	h := p.lastHeader
	h.Position.Index += 1000
	switch what {
	case "cluster":
		h.ClusterID++
	case "store":
		h.To.StoreID++
	case "region":
		h.Region.ID++
	case "epoch":
		known := p.replica(h.RegionID).view
		if known.Peer != h.To || known.Region.Epoch.ConfVer == 0 {
			return // this store knows no epoch that could make the snapshot stale
		}
		h.Region.Epoch = known.Region.Epoch
		h.Region.Epoch.ConfVer--
	case "members":
		h.ConfState.Voters = append(slices.Clone(h.ConfState.Voters), 54321)
	case "peers":
		h.Region.Peers = slices.DeleteFunc(slices.Clone(h.Region.Peers), func(m region.Peer) bool { return m == h.To })
	case "range":
		h.Region.Range = region.Range{Start: []byte("b"), End: []byte("a")}
	}
	p.forged++
	name := fmt.Sprintf("%s-%s-%d-%d", forgedName, what, p.incarnation, p.forged)
	w, err := p.Snapshots.Create(name)
	if err == nil {
		_, err = w.Write([]byte("forged"))
	}
	if err = errors.Join(err, w.Commit()); err != nil {
		p.c.fail("disk", "store %d: snapshot file %s: %v", p.id, name, err)
	}
	p.c.cover("forged snapshot")
	p.Receive(store.SnapshotReceived{Header: h, File: name})
}

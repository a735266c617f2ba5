// The end of a case whose regions hibernate. A hibernating region sends no messages. Instead, the
// leader's store sends heartbeats to the followers' stores, which respond.

package storemodel

import (
	"slices"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// storeHeartbeatTicks is the interval between store heartbeats: twice Raft's default.
const storeHeartbeatTicks = 2

// checkHibernating lets the regions hibernate and then disturbs them in one of two ways. Either it
// cuts the followers off from their leaders, or it keeps one region busy and then crashes the store
// that leads it.
func (w *world) checkHibernating() {
	if !w.awaitHibernation() {
		return
	}
	if w.c.OneIn(2) {
		w.silenceLeaders()
		return
	}
	busy := explain.Pick(w.c, w.live()...)
	n := w.leader(busy)
	w.keepBusy(n, busy)
	w.crashHibernating(n)
}

// recordResponse records the arrival of m if m shows that its sender can hear this store.
func (n *node) recordResponse(m *replica.Message) {
	if m.IsResponse() {
		n.responses[m.From.StoreID] = n.Clock()
	}
}

// mayBeDown reports whether another store may have been silent long enough to be considered down.
// The tick in which it last responded may count too.
func (n *node) mayBeDown(storeID uint64) bool {
	const limit = time.Duration(replica.DownElections*electionTicks-1) * storetest.TickInterval
	return storeID != n.ID && n.Clock()-n.handledResponses[storeID] >= limit
}

// mayHibernateWithout reports whether a member's store may be down and the region doesn't need that
// member.
func (n *node) mayHibernateWithout(s *regionmodel.State, member region.Peer) bool {
	isNeeded := len(s.Conf.Voters) <= 2 && slices.Contains(s.Conf.Voters, member.ID)
	return n.mayBeDown(member.StoreID) && !isNeeded
}

// storePair is the sender and receiver of a store heartbeat.
type storePair struct{ from, to uint64 }

// listen advances time by one tick and inspects the messages sent during it. except is the id of a
// region to ignore, or 0. The first result is the id of a region that sent a message, or 0 if none
// did. The second lists the store heartbeats.
func (w *world) listen(except uint64) (talking uint64, heartbeats []storePair) {
	sentBefore := len(w.Sent)
	w.tick(1)
	for _, m := range w.Sent[sentBefore:] {
		if m.Kind == replica.KindStoreHeartbeat {
			heartbeats = append(heartbeats, storePair{from: m.From.StoreID, to: m.To.StoreID})
		} else if m.Kind != replica.KindStoreHeartbeatResp && m.RegionID != except {
			talking = m.RegionID
		}
	}
	return talking, heartbeats
}

// awaitHibernation advances time until all regions are silent and then returns true. It gives up
// after ten election timeouts. That is a failure unless no region has ever tried to hibernate, as
// in a store without this optimization, in which case it returns false.
func (w *world) awaitHibernation() bool {
	w.sayf("time passes until all regions hibernate")
	silentTicks := 0
	for ticks := 0; silentTicks <= w.cfg.HibernateTicks; ticks++ {
		talking, _ := w.listen(0)
		silentTicks++
		if talking != 0 {
			silentTicks = 0
		}
		if ticks > 10*electionTicks {
			// Only hibernation messages carry an Incarnation.
			everHibernated := slices.ContainsFunc(w.Sent, func(m replica.Message) bool { return m.Incarnation != 0 })
			w.victim.check(!everHibernated, "5e.1", "region %d hibernates", talking)
			return false
		}
	}
	return true
}

// keepBusy keeps reading from one region's leader. The other regions must stay silent, and their
// stores must send heartbeats for them.
func (w *world) keepBusy(leader *node, busy *regionmodel.History) {
	w.sayf("region %d gets a read before each tick", busy.ID)
	for range electionTicks/storeHeartbeatTicks + 1 {
		var heartbeats []storePair
		for range storeHeartbeatTicks {
			w.succeeds(leader.read(busy))
			talking, sent := w.listen(busy.ID)
			if talking != 0 {
				w.sayf("region %d sends a message, so it is awake", talking)
			}
			leader.check(talking == 0, "5e.7", "region %d keeps hibernating", talking)
			heartbeats = append(heartbeats, sent...)
		}
		for _, h := range w.live() {
			if h != busy {
				w.leader(h).checkHeartbeats(h, heartbeats)
			}
		}
	}
}

// checkHeartbeats checks that the leader's store has sent a heartbeat to each follower's store.
func (n *node) checkHeartbeats(h *regionmodel.History, heartbeats []storePair) {
	for _, p := range h.Last().Peers {
		sent := slices.Contains(heartbeats, storePair{from: n.ID, to: p.StoreID})
		n.check(sent || p.StoreID == n.ID, "5e.7",
			"a heartbeat to store %d every %d ticks for region %d", p.StoreID, storeHeartbeatTicks, h.ID)
	}
}

// crashHibernating crashes a store. Its regions must elect new leaders.
func (w *world) crashHibernating(n *node) {
	w.sayf("store %d crashes and stays down", n.ID)
	n.Crash(storetest.KeepAll)
	survivor := w.nodes[int(n.ID)%len(w.nodes)] // the next store, whose state a failure shows
	w.tickUntil("liveness", func() *unmet {
		for _, h := range w.live() {
			if len(h.Last().Conf.Voters) > 2 && w.leader(h) == nil {
				return survivor.lacks("5e.7", "region %d has a new leader", h.ID)
			}
		}
		return nil
	})
	n.start()
}

// follower is a voter that is cut off from its leader.
type follower struct {
	region *regionmodel.History
	peer   region.Peer
	heard  int // the tick of its leader's last sign of life
}

// silenceLeaders cuts the followers in hibernating regions off from their leaders and wakes some of
// those followers. Each voter must campaign within two election timeouts of its leader's last sign
// of life. A heartbeat from the leader's store counts as a sign of life, but only while the
// follower is hibernating.
func (w *world) silenceLeaders() {
	const ticks = 3 * electionTicks
	heard := 0 // the tick of the last sign of life for a follower that is not woken
	if w.c.OneIn(2) && !w.c.Large() {
		w.sayf("from now on the network drops all messages except store heartbeats")
		w.Network = onlyStoreHeartbeats
		heard = ticks // these heartbeats are signs of life until the end
	} else {
		w.sayf("from now on the network drops all messages")
		w.Network = storetest.DropAll
	}
	followers := w.followers(heard)
	sentBefore := len(w.Sent)
	for now := 0; now < ticks && followers != nil; now++ {
		disturbed := explain.Pick(w.c, followers...)
		if now < electionTicks && w.c.OneIn(2) {
			w.disturb(disturbed.region, disturbed.peer)
			w.add(", after " + count(now, "tick"))
			disturbed.heard = min(disturbed.heard, now) // once awake, it ignores store heartbeats
			w.run(untilIdle)
		}
		w.tick(1)
		for _, f := range followers {
			if now+1 == f.heard+2*electionTicks {
				w.nodeOf(f.peer).check(f.campaigns(w.Sent[sentBefore:]), "5e.6",
					"after %d ticks, peer %d of region %d has campaigned: it has timed out",
					now+1, f.peer.ID, f.region.ID)
			}
		}
	}
	w.Network = w.deliver
}

func onlyStoreHeartbeats(m *replica.Message) storetest.Delivery {
	if m.Kind == replica.KindStoreHeartbeat || m.Kind == replica.KindStoreHeartbeatResp {
		return storetest.Deliver
	}
	return storetest.Drop
}

// followers returns all voters that aren't leaders, with their heard field set to heard.
func (w *world) followers(heard int) (list []*follower) {
	for _, h := range w.live() {
		for _, p := range h.Last().Peers {
			if p.StoreID != w.leader(h).ID && slices.Contains(h.Last().Conf.Voters, p.ID) {
				list = append(list, &follower{region: h, peer: p, heard: heard})
			}
		}
	}
	return list
}

// campaigns reports whether sent contains a pre-vote request from the follower.
func (f *follower) campaigns(sent []replica.Message) bool {
	return slices.ContainsFunc(sent, func(m replica.Message) bool {
		return m.From == f.peer && m.Raft.Type == raft.MsgPreVote
	})
}

// disturb wakes a follower with a request or message that is not a sign of life from its leader.
func (w *world) disturb(h *regionmodel.History, to region.Peer) {
	n := w.nodeOf(to)
	s := h.Last()
	const noMessage raft.MessageType = 0 // a client read wakes the follower
	kind := explain.Pick(w.c, noMessage, raft.MsgPreVote, raft.MsgPreVoteResp, raft.MsgAppResp, raft.MsgHeartbeatResp)
	if kind == noMessage {
		n.read(h)
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.Peers), func(p region.Peer) bool { return p == to })
	from := explain.Pick(w.c, others...)
	m := raftMessage(&s.Region, from, to, raft.Message{Type: kind, Term: n.View(h.ID).Term})
	if kind == raft.MsgPreVote {
		m.Raft.Term++
		m.Raft.Index = s.Entry.Index
		m.Raft.LogTerm = s.Entry.Term
	}
	w.sayf("%s", storetest.FormatMessage(&m))
	w.Deliver(m)
}

// The end of a case: once the faults stop, the stores must finish their work and resume serving.

package storemodel

import (
	"math"
	"slices"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// finish clears all faults. The stores must finish their work and then serve requests without a
// tick.
func (w *world) finish() {
	w.ForgetSteps(0)
	w.converge()
	w.tickUntil("liveness", w.refusesWrites) // retries writes while any region refuses, as in a transfer
	w.tickUntil("converge", w.unfinished)    // until all stores have applied those writes

	// Send requests that must succeed without a tick.
	live := w.live()
	if w.c.Large() {
		w.serveAll()
		live = live[max(0, len(live)-3):] // probe only the three newest regions
	}
	for _, h := range live {
		w.probeRegion(h)
	}
	if w.cfg.HibernateTicks > 0 {
		w.checkHibernating()
	}
	for _, n := range w.nodes {
		n.checkLogOnDisk()
	}

	// Old messages must not resurrect a destroyed peer.
	w.ForgetSteps(0)
	for _, n := range w.nodes {
		w.victim = n
		FirstMessages(w)
	}
	w.run(untilIdle)
}

// converge clears all faults and advances time until the stores have nothing left to do. Once per
// election timeout it acts as the scheduler, whose reports help the stores find their stale peers.
func (w *world) converge() {
	w.cuts = nil
	for _, n := range w.nodes {
		n.endFaults()
		n.CrashAt(storetest.Crash{Effect: math.MaxInt}) // replaces any pending crash with one that never happens
		if !n.Running() {
			n.start()
		}
	}
	w.sayf("all faults end, and time passes")
	ticks := 0
	w.tickUntil("converge", func() *unmet {
		ticks++
		u := w.unfinished()
		if u != nil && ticks%electionTicks == 0 {
			w.reportRegions()
		}
		return u
	})
}

// reportRegions tells each store what the scheduler knows about its regions.
func (w *world) reportRegions() {
	for _, n := range w.nodes {
		for _, h := range w.model.All {
			v, published := n.Views[h.ID]
			if !published || destroyed(&v) || !n.Running() {
				continue
			}
			if h.IsMerged() {
				n.Store.Deliver(store.UnknownRegion{RegionID: h.ID, Holders: w.holders(v.Region.Range)})
			} else {
				n.Store.Deliver(store.CurrentRegion{Region: h.Last().Region})
			}
		}
	}
}

// holders returns the regions that overlap a range, in key order.
func (w *world) holders(keys region.Range) (regions []region.Region) {
	for _, h := range w.model.Live {
		if h.Last().Range.Overlaps(keys) {
			regions = append(regions, h.Last().Region)
		}
	}
	return regions
}

// unfinished is a goal that is reached when all stores have done all their work.
func (w *world) unfinished() *unmet {
	if u := w.lacksLeader(); u != nil {
		return u
	}
	for _, h := range w.model.All {
		leader := w.leader(h)
		for _, n := range w.nodes {
			if u := n.unfinishedIn(h, leader); u != nil {
				return u
			}
		}
	}
	if pending := w.pending(); len(pending) > 0 {
		r := pending[0]
		rules := "2bc.4"
		if r.write != nil {
			rules = "2bb.7"
		}
		return r.node.lacks(rules, "%s gets an answer", r.Name)
	}
	return nil
}

// unfinishedIn returns what the store still has to do for a region, or nil. leader is the store
// that leads the region.
func (n *node) unfinishedIn(h *regionmodel.History, leader *node) *unmet {
	s := h.Last()
	log := n.logs[h.ID]
	v := n.Views[h.ID]
	peer, member := s.PeerOn(n.ID)
	if h.IsMerged() || !member {
		hasData := !destroyed(&v) && len(v.Region.Peers) > 0
		if hasData || log.Last.Index > 0 {
			return n.lacks("", "its peer of region %d is destroyed and the log is removed", h.ID)
		}
		return nil
	}
	leaderView := leader.View(h.ID)
	inLeadersTerm := v.Term == leaderView.Term && v.Term == s.Entry.Term
	follows := v.Peer == peer && v.Leader == leaderView.Peer && inLeadersTerm
	appliedAll := v.Applied.Index == s.Entry.Index && log.Last.Index == s.Entry.Index
	logTooLong := n.cfg.Limits.CompactEntries > 0 && log.Last.Index-log.Truncated.Index > compactEntries
	switch {
	case log.Install != nil:
		return n.lacks("2cc.11", "the installation of region %d's snapshot ends", h.ID)
	case !follows || !appliedAll:
		return n.lacks("", "peer %v follows region %d's leader and has applied its whole log", peer, h.ID)
	case s.Merging != nil:
		return n.lacks("3bc.9", "the merge ends: %v", s)
	case s.Conf.AutoLeave:
		return n.lacks("", "the joint configuration ends: %v", s)
	case n == leader && logTooLong:
		return n.lacks("2cb.4", "region %d's log is compacted", h.ID)
	}
	return nil
}

// refusesWrites writes to each region and returns the first store that refuses. It is a goal for
// tickUntil.
func (w *world) refusesWrites() *unmet {
	for _, h := range w.live() {
		n := w.leader(h)
		if n == nil {
			return w.lacksLeader()
		}
		if r := w.probe(n.put(h)); !r.OK() {
			return n.lacks("", "a write succeeds, but %v", r)
		}
	}
	return nil
}

// probeRegion sends a region one request of each kind that the stage covers.
func (w *world) probeRegion(h *regionmodel.History) {
	n := w.leader(h)
	s := h.Last()
	w.succeeds(n.read(h))

	// Choose a peer that isn't on the leader's store, if the region has one.
	other := s.Peers[0]
	if other.StoreID == n.ID {
		other = s.Peers[len(s.Peers)-1]
	}
	if w.has("5c.1") {
		follower := w.nodeOf(other)
		w.probe(follower.readWith(follower.context(h), onAnyReplica))
	}
	if w.has("3ba.4") && other.StoreID != n.ID {
		// This change gives the peer the role it already has. But applying it makes the store
		// record Raft's actual configuration, which the checks compare with the model.
		role := raft.ConfChangeAddLearner
		if slices.Contains(s.Conf.Voters, other.ID) {
			role = raft.ConfChangeAddNode
		}
		w.probe(n.changePeer(h, role, other))
	}
	if at := w.splitKeys(h); w.has("3bb.11") && len(at) > 0 {
		w.succeeds(n.split(h, at[:1]))
		if u := w.lacksLeader(); u != nil {
			n.fail("3bb.11", "without a tick: %s", u.want)
		}
	}
}

// probe runs the stores until they are idle and checks that r has been answered. There are no
// faults, so the request must not need a tick. A successful request is omitted from the steps
// printed on failure.
func (w *world) probe(r *request) *request {
	w.run(untilIdle)
	r.node.check(r.Answered(), "5c.1 5d.3", "an answer to %s without a tick", r.Name)
	if r.OK() {
		w.story = w.story[:len(w.story)-1]
	}
	return r
}

// succeeds is like probe, but the request must also succeed.
func (w *world) succeeds(r *request) {
	if !w.probe(r).OK() {
		r.node.failf("", r.Name+" succeeds", "%v", r.Request)
	}
}

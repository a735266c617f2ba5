// The end of a case: once the faults stop, the stores must finish their work and resume serving.

package storemodel

import (
	"fmt"
	"math"
	"slices"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// progress lists the ids of the handout rules that require the stores to finish their work.
const progress = "2bb.7 2cb.4 2cc.3 3ba.12 3bc.9"

// finish clears all faults. The stores must finish their work and then serve requests without a
// tick.
func (w *world) finish() {
	w.ForgetSteps(0)
	w.converge()
	w.tickUntil("liveness", progress, w.refusesWrites) // retries writes while any region refuses, as in a transfer
	w.tickUntil("converge", progress, w.unfinished)    // until all stores have applied those writes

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
	w.tickUntil("converge", progress, func() (*node, string) {
		ticks++
		n, want := w.unfinished()
		if want != "" && ticks%electionTicks == 0 {
			w.reportRegions()
		}
		return n, want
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

// unfinished returns a store that has work left, and what that store must still do. If all work is
// done, it returns nil and "". It is a goal for tickUntil.
func (w *world) unfinished() (*node, string) {
	if n, want := w.lacksLeader(); want != "" {
		return n, want
	}
	for _, h := range w.model.All {
		leader := w.leader(h)
		for _, n := range w.nodes {
			if want := n.unfinishedIn(h, leader); want != "" {
				return n, want
			}
		}
	}
	if pending := w.pending(); len(pending) > 0 {
		return pending[0].node, pending[0].Name + " gets an answer"
	}
	return nil, ""
}

// unfinishedIn returns what the store still has to do for a region, or "" if nothing. leader is the
// store that leads the region.
func (n *node) unfinishedIn(h *regionmodel.History, leader *node) string {
	s := h.Last()
	log := n.logs[h.ID]
	v := n.Views[h.ID]
	peer, member := s.PeerOn(n.ID)
	if h.IsMerged() || !member {
		hasData := !destroyed(&v) && len(v.Region.Peers) > 0
		if hasData || log.Last.Index > 0 {
			return fmt.Sprintf("its peer of region %d is destroyed and the log is removed", h.ID)
		}
		return ""
	}
	leaderView := leader.View(h.ID)
	inLeadersTerm := v.Term == leaderView.Term && v.Term == s.Entry.Term
	follows := v.Peer == peer && v.Leader == leaderView.Peer && inLeadersTerm
	appliedAll := v.Applied.Index == s.Entry.Index && log.Last.Index == s.Entry.Index && log.Install == nil
	logTooLong := n.cfg.Limits.CompactEntries > 0 && log.Last.Index-log.Truncated.Index > compactEntries
	switch {
	case !follows || !appliedAll:
		return fmt.Sprintf("peer %v follows region %d's leader and has applied its whole log", peer, h.ID)
	case s.Merging != nil || s.Conf.AutoLeave:
		return fmt.Sprintf("the merge or the joint configuration ends: %v", s)
	case n == leader && logTooLong:
		return fmt.Sprintf("region %d's log is compacted", h.ID)
	}
	return ""
}

// refusesWrites writes to each region and returns the first store that refuses. It is a goal for
// tickUntil.
func (w *world) refusesWrites() (*node, string) {
	for _, h := range w.live() {
		n := w.leader(h)
		if n == nil {
			return w.lacksLeader()
		}
		if r := w.probe(n.put(h)); !r.OK() {
			return n, "a write succeeds, but " + r.String()
		}
	}
	return nil, ""
}

// probeRegion sends a region one request of each kind that the stage covers.
func (w *world) probeRegion(h *regionmodel.History) {
	n := w.leader(h)
	s := h.Last()
	w.succeeds("2bc.3", n.read(h))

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
		w.succeeds("3bb.11", n.split(h, at[:1]))
		_, want := w.lacksLeader()
		n.check(want == "", "3bb.11", "without a tick: %s", want)
	}
}

// probe runs the stores until they are idle and checks that r has been answered. There are no
// faults, so the request must not need a tick. A successful request is omitted from the steps
// printed on failure.
func (w *world) probe(r *request) *request {
	w.run(untilIdle)
	r.node.check(r.Answered(), "2ba.6 2bb.5 2bc.3 5c.1 5d.3 5e.5", "an answer to %s without a tick", r.Name)
	if r.OK() {
		w.story = w.story[:len(w.story)-1]
	}
	return r
}

// succeeds is like probe, but the request must also succeed.
func (w *world) succeeds(rules string, r *request) {
	r.node.check(w.probe(r).OK(), rules, "success, but %v", r.Request)
}

// Operator events: transfers, membership changes, splits and merges. In an event, "the region" is
// w.region, and "a store" is usually w.victim (world.go). A turn is one iteration of a store's
// loop.

package storemodel

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// Transfer transfers the region's leadership.
func Transfer(w *world) {
	n := w.asked(w.region)
	n.transfer(w.region, explain.Pick(w.c, w.region.Last().Peers...))
}

// transfer asks the store to transfer leadership of region h to a peer.
func (n *node) transfer(h *regionmodel.History, to region.Peer) {
	rc := n.context(h)
	q := question{name: fmt.Sprintf("transfer region %d to store %d", rc.RegionID, to.StoreID), context: rc}
	n.request(q, func(id uint64) store.Event {
		return store.TransferLeader{ID: id, RequestContext: rc, To: to.ID}
	})
}

// newPeer returns a peer whose id is higher than all earlier ones. The id's last decimal digit is
// the store id, so that peerWithID can find the store.
func (w *world) newPeer(storeID uint64) region.Peer {
	w.serial++
	return region.Peer{ID: 10*w.serial + storeID, StoreID: storeID}
}

// peerWithID returns the peer with the given id.
func peerWithID(id uint64) region.Peer { return region.Peer{ID: id, StoreID: id % 10} }

// ChangePeer adds, removes, promotes or demotes a peer. The change may be impossible.
func ChangePeer(w *world) { w.changePeer(w.region) }

// changePeer is ChangePeer for a given region.
func (w *world) changePeer(h *regionmodel.History) {
	n := w.asked(h)
	s := h.Last()
	storeID := explain.Pick(w.c, w.victim, explain.Pick(w.c, w.nodes...)).ID
	peer, member := s.PeerOn(storeID)
	kind := explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode, raft.ConfChangeRemoveNode,
		raft.ConfChangeRemoveNode)
	mayReplaceVoter := len(s.Conf.Learners) > 0 && slices.Contains(s.Conf.Voters, peer.ID)
	switch variant := w.c.IntN(10); {
	case variant == 9: // the id may belong to a peer on another store
		peer = region.Peer{ID: s.Peers[0].ID, StoreID: storeID}
	case variant == 8: // the store may already have a peer
		peer = w.newPeer(storeID)
	case !member:
		peer = w.newPeer(storeID)
		kind = explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode)
	case variant > 4 && mayReplaceVoter:
		n.replaceVoter(h, peer, peerWithID(s.Conf.Learners[0]))
		return
	}
	n.changePeer(h, kind, peer)
}

// replaceVoter asks the store to move a voter's vote to a learner.
func (n *node) replaceVoter(h *regionmodel.History, voter, learner region.Peer) {
	n.changesMembers = true
	rc := n.context(h)
	q := question{name: fmt.Sprintf("move the vote in region %d from %v to %v", h.ID, voter, learner), context: rc}
	n.request(q, func(id uint64) store.Event {
		return store.ReplaceVoter{ID: id, RequestContext: rc, Voter: voter, Learner: learner}
	})
}

// changePeer asks the store for a single membership change in a region and registers a check for
// the answer.
func (n *node) changePeer(h *regionmodel.History, kind raft.ConfChangeType, peer region.Peer) *request {
	n.changesMembers = true
	rc := n.context(h)
	q := question{context: rc}
	if !n.mayChange(h, kind, peer) {
		q.impossible = refuseWith("3ba.1", raft.ErrBadConfChange)
	} else if peer != peerWithID(peer.ID) {
		// The id belongs to a peer on another store. This store doesn't know about that peer yet
		// and might accept the change, so use a new id.
		peer = n.newPeer(peer.StoreID)
	}
	q.name = fmt.Sprintf("%v peer %v of region %d", kind, peer, h.ID)
	r := n.request(q, func(id uint64) store.Event {
		return store.ChangePeer{ID: id, RequestContext: rc, Type: kind, Peer: peer}
	})
	isChanged := func(s *regionmodel.State) bool {
		wantMember := kind != raft.ConfChangeRemoveNode
		return s.Epoch.ConfVer == rc.Epoch.ConfVer+1 && slices.Contains(s.Peers, peer) == wantMember
	}
	r.answered = func(a *replica.Answer) {
		n.check(a.Err != nil || slices.ContainsFunc(h.States, isChanged), "",
			"%s succeeds only if the region changed accordingly", r.Name)
	}
	return r
}

// mayChange reports whether a change is possible, given what the store knows about the region.
func (n *node) mayChange(h *regionmodel.History, kind raft.ConfChangeType, peer region.Peer) bool {
	peers := n.known(h).Peers
	if peer.StoreID == n.ID {
		return false // a leader doesn't change its own peer
	}
	if slices.Contains(peers, peer) {
		return true
	}
	clashes := func(p region.Peer) bool { return p.ID == peer.ID || p.StoreID == peer.StoreID }
	return kind != raft.ConfChangeRemoveNode && !slices.ContainsFunc(peers, clashes)
}

// ReplacePeer removes the region's peer from a store, if it has one, and adds a new one there.
func ReplacePeer(w *world) {
	waits := []int{0, 1, 3} // in ticks
	w.replacePeer(w.region, waits...)
}

// replacePeer is ReplacePeer for a given region. It then lets a number of ticks pass, drawn from
// waits.
func (w *world) replacePeer(h *regionmodel.History, waits ...int) {
	n := w.leader(h)
	if n == nil || n == w.victim {
		return
	}
	if peer, member := h.Last().PeerOn(w.victim.ID); member {
		n.changePeer(h, raft.ConfChangeRemoveNode, peer)
		w.run(untilIdle)
	}
	kind := explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode)
	n.changePeer(h, kind, w.newPeer(w.victim.ID))
	ticks := explain.Pick(w.c, waits...)
	w.add("; " + count(ticks, "tick"))
	w.run(untilIdle)
	w.tick(ticks)
}

// Drain removes every region's peer from a store, one after another, so that the peers' destruction
// overlaps in time.
func Drain(w *world) {
	if w.c.OneIn(2) {
		Slow(w)
	}
	for _, h := range w.live() {
		if peer, member := h.Last().PeerOn(w.victim.ID); member && w.leader(h) != nil {
			w.leader(h).changePeer(h, raft.ConfChangeRemoveNode, peer)
			w.add("; 1 tick")
			w.tick(1)
		}
	}
	Idle(w)
}

// Overtake makes a split overtake a new peer's first snapshot. The new regions therefore reach the
// peer's store before it applies the split, and they get peers without data, which may vote, be
// replaced or restart.
func Overtake(w *world) {
	h := w.region
	n := w.victim
	if w.leader(h) == nil || w.leader(h) == n || len(w.splitKeys(h)) == 0 {
		return
	}

	// The store gets a new peer but no snapshot for it.
	const waitTicks = 3 // after a peer is replaced
	w.leader(h).put(h)
	isolated := link{store: n.ID, delivery: storetest.Drop}
	noSnapshots := link{store: n.ID, kind: raft.MsgSnap, delivery: storetest.Drop}
	w.cut(noSnapshots)
	w.replacePeer(h, waitTicks)

	// The region splits, and the new regions reach the store first.
	beforeSplit := h.Last()
	oldRegions := len(w.model.All)
	if w.c.OneIn(2) {
		w.cut(isolated)
	}
	if at := w.splitKeys(h); len(at) > 0 {
		asked := w.asked(h)
		maxKeys := explain.Pick(w.c, 1, 2, 2, 3)
		asked.split(h, at[:min(len(at), maxKeys)])
	}
	w.run(untilIdle)
	w.cut(noSnapshots)
	w.add("; 1 tick")
	w.tick(1)
	for _, created := range w.model.All[oldRegions:] {
		if w.c.OneIn(3) {
			w.replacePeer(created, waitTicks)
		}
	}
	if w.c.OneIn(2) {
		w.sayf("store %d restarts", n.ID)
		n.Crash(storetest.KeepAll)
		n.start()
		FirstMessages(w)
		w.run(untilIdle)
	}

	// The snapshot from before the split arrives, followed by the split itself.
	w.cut(isolated)
	w.snapshot(h, beforeSplit)
	w.run(untilIdle)
	CatchUp(w)
	w.add("; then only 1 turn")
	w.run(1) // the next turn applies the split

	// The vote requests for the new regions arrive again just before that turn.
	for _, m := range w.Sent {
		forNewRegion := slices.Contains(w.model.All[oldRegions:], w.model.Region(m.RegionID))
		if m.Raft.Type == raft.MsgVote && m.To.StoreID == n.ID && forNewRegion {
			w.deliverAgain(&m)
		}
	}
}

// Split splits the region at one or two keys, or at many in a large case. The split may be
// impossible.
func Split(w *world) { w.split(w.region) }

// split is Split for a given region.
func (w *world) split(h *regionmodel.History) {
	candidates := w.splitKeys(h)
	if w.c.OneIn(8) || len(candidates) == 0 {
		candidates = w.keys[1:] // these may be outside the region
	}
	at := []string{explain.Pick(w.c, candidates...)}
	second := explain.Pick(w.c, candidates...)
	if w.c.OneIn(3) {
		at = append(at, second)
	}

	// A case with many keys may split at 18 keys in one request, as long as it has few regions.
	maySplitAtMany := w.size.keys > 0 && len(w.model.All) < 10
	if maySplitAtMany && w.c.OneIn(2) {
		at = candidates[max(0, len(candidates)-18):]
	}
	w.asked(h).split(h, at)
}

// split asks the store to split a region at the given keys and registers a check for the answer.
func (n *node) split(h *regionmodel.History, at []string) *request {
	var regions []command.NewRegion
	var impossible *refusal
	rc := n.context(h)
	rest := n.known(h) // what is left to split
	for _, key := range at {
		n.serial++
		r := command.NewRegion{ID: n.serial, Start: []byte(key)}
		for _, p := range rest.Peers {
			r.PeerIDs = append(r.PeerIDs, 10*r.ID+p.StoreID) // the last digit is the store, as in newPeer
		}
		if !rest.Range.Contains(r.Start) || key == string(rest.Range.Start) {
			impossible = refuseWith("3bb.1", store.ErrBadSplit)
		}
		regions = append(regions, r)
		rest.Range.Start = r.Start
	}
	name := fmt.Sprintf("split region %d at %q, new ids from %d", rc.RegionID, at, regions[0].ID)
	r := n.request(question{name: name, context: rc, impossible: impossible}, func(id uint64) store.Event {
		return store.SplitRegion{ID: id, RequestContext: rc, Regions: regions}
	})
	r.answered = func(a *replica.Answer) {
		if !isUndetermined(a.Err) {
			tookEffect := n.model.Region(regions[0].ID) != nil
			n.check(tookEffect == (a.Err == nil), "", "%s succeeds if and only if it takes effect", r.Name)
		}
		n.check(impossible != nil || !errors.Is(a.Err, store.ErrBadSplit), "",
			"%s is valid but fails with %v", r.Name, a.Err)
	}
	return r
}

// Merge merges the region (the source) into another region (the target). Other requests for the
// source or the target may arrive in the same turn and make the merge fail.
func Merge(w *world) {
	h, targets := w.drawSource()
	if w.c.OneIn(8) || len(targets) == 0 {
		targets = w.live()
	}
	n := w.asked(h)
	target := explain.Pick(w.c, targets...)
	n.merge(h, target)

	// Disturb the source and then the target. Drawing 0 or 1 does nothing.
	switch w.c.IntN(4) {
	case 2:
		n.put(h)
	case 3:
		w.changePeer(h)
	}
	switch w.c.IntN(4) {
	case 2:
		w.split(target)
	case 3:
		w.changePeer(target)
	}
}

// MissPrepareMerge starts a merge whose target is led by the store w.victim. That store misses the
// source's PrepareMerge and enough later entries that a leader would compact its log.
func MissPrepareMerge(w *world) {
	h, targets := w.drawSource()
	if len(targets) == 0 {
		return
	}
	target := targets[0]
	if peer, member := target.Last().PeerOn(w.victim.ID); member {
		w.asked(target).transfer(target, peer)
		w.run(untilIdle)
	}
	w.cut(link{store: w.victim.ID, region: h.ID, delivery: storetest.Drop})
	n := w.asked(h)
	n.merge(h, target)
	for range compactEntries {
		n.put(h)
	}
}

// drawSource draws the source of a merge. It also returns the regions the source can merge into:
// its left neighbour, or none.
func (w *world) drawSource() (source *regionmodel.History, targets []*regionmodel.History) {
	source = w.region
	if len(source.Last().Range.Start) == 0 { // the first region has no left neighbour, so draw again
		source = explain.Pick(w.c, w.live()...)
	}
	targets = slices.DeleteFunc(w.live(), func(o *regionmodel.History) bool {
		return !regionmodel.CanMerge(&source.Last().Region, &o.Last().Region)
	})
	return source, targets
}

// merge asks the store to merge region h into target and registers a check for the answer.
func (n *node) merge(h, target *regionmodel.History) {
	rc := n.context(h)
	q := question{name: fmt.Sprintf("merge region %d into %d", h.ID, target.ID), context: rc}
	source := n.known(h)
	into := n.View(target.ID).Region
	if !regionmodel.CanMerge(&source, &into) && n.records[into.ID].Merging == nil {
		q.impossible = refuseWith("3bc.1", store.ErrBadMerge)
	}
	r := n.request(q, func(id uint64) store.Event {
		return store.MergeRegion{ID: id, RequestContext: rc, Target: target.ID}
	})
	r.answered = func(a *replica.Answer) {
		n.check(a.Err != nil || h.IsMerged(), "3bc.9", "%s succeeds only if it is committed", r.Name)
	}
}

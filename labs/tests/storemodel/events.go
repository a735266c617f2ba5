// The alphabet of the scripts. An event concerns world.region and world.victim, and makes sense in
// any state.

package storemodel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/labs/tests/explain"
	"tinykv/raft"
)

// request is a client's request, and the check of its answer.
type request struct {
	*storetest.Request
	node     *node
	starts   int
	regionID uint64
	refusal  *refusal // if the store must refuse it, unless a tick comes first
	at       time.Duration
	answered func(a *replica.Answer)

	write      *write // nil for other requests
	leaderOnly bool   // it is a read that only a leader serves
	cancelled  bool
	waitsIn    uint64 // the peer's term when its store was first idle after the request
}

// pending returns the requests that wait for an answer, oldest first. A restart drops them.
func (w *world) pending() []*request {
	w.open = slices.DeleteFunc(w.open, func(r *request) bool { return r.Answered() || r.starts != r.node.starts })
	return slices.Clone(w.open)
}

func (r *request) cancel() {
	r.cancelled = true
	r.node.Cancel(r.Request, r.regionID)
}

// write is a request to write. Its first value identifies it.
type write struct {
	*request
	term    uint64
	epoch   region.Epoch
	applied *state
	refused error
}

// refusal is the error that a contract demands.
type refusal struct {
	rules, name string
	matches     func(error) bool
}

func refuseAs[E error](rules string, more ...func(E) bool) *refusal {
	var e E
	return &refusal{
		rules,
		fmt.Sprintf("%T", e),
		func(err error) bool { return errors.As(err, &e) && (more == nil || more[0](e)) },
	}
}

// request sends a request. If the store is idle, its view says which refusal is due: that of the
// context, or else impossible, which may be nil.
func (n *node) request(
	name string, rc store.RequestContext, anyPeer bool, impossible *refusal, event func(id uint64) store.Event,
) *request {
	r := &request{Request: n.Request(name, event), node: n, starts: n.starts, regionID: rc.RegionID, at: n.Clock(),
		answered: func(*replica.Answer) {}}
	n.requests[r.ID], n.open = r, append(n.open, r)
	n.sayf("store %d: %s", n.ID, r.Name)
	if !n.Running() {
		r.starts = -1
	}
	const wrongPeer = "2bb.1 2bc.6 5c.5"
	switch v := n.View(rc.RegionID); {
	case !n.idle || v.Peer.ID == 0 || destroyed(&v):
	case n.records[rc.RegionID].Merging != nil && !v.Installing:
		r.refusal = refuseAs[*region.BusyError]("3bc.2")
	case len(v.Region.Peers) == 0 || v.Removed:
		r.refusal = refuseAs[*region.NotFoundError](wrongPeer)
	case rc.PeerID != 0 && rc.PeerID != v.Peer.ID:
		r.refusal = refuseAs[*region.PeerNotMatchError](wrongPeer)
	case rc.Epoch != region.Epoch{} && rc.Epoch != v.Region.Epoch:
		r.refusal = refuseAs(wrongPeer, func(e *region.EpochNotMatchError) bool {
			return len(e.Current) > 0 && e.Current[0].Epoch == v.Region.Epoch
		})
	case v.Installing:
		r.refusal = refuseAs[*region.BusyError]("2cc.9")
	case !v.Leads() && (!anyPeer || v.Leader.ID == 0):
		r.refusal = refuseAs("2bb.2 2bc.6 5c.5", func(e *region.NotLeaderError) bool { return e.Leader == v.Leader })
	default:
		r.refusal = impossible
	}
	n.idle = false
	return r
}

// known returns the region as the store knows it, or else as it is.
func (n *node) known(h *history) region.Region {
	if r := n.View(h.last().ID).Region; len(r.Peers) > 0 {
		return r
	}
	return h.last().Region
}

func (n *node) context(h *history) store.RequestContext {
	rc := n.Context(h.last().ID)
	rc.Epoch = n.known(h).Epoch
	return rc
}

// asked draws the store that gets a request, usually the leader.
func (w *world) asked(h *history) *node {
	if n := w.leader(h); !w.c.OneIn(6) && n != nil {
		return n
	}
	return w.victim
}

// oddContext draws a context that may name another epoch or peer. It also returns the difference in
// words.
func (n *node) oddContext(h *history) (store.RequestContext, string) {
	rc := n.context(h)
	switch n.c.IntN(12) {
	case 8:
		rc.PeerID = explain.Pick(n.c, h.last().Peers...).ID
		return rc, fmt.Sprint(", for peer ", rc.PeerID)
	case 9:
		rc.Epoch = explain.Pick(n.c, h.states...).Epoch
	case 10:
		rc.Epoch.ConfVer++
	case 11:
		rc.Epoch.Version++
	default:
		return rc, ""
	}
	return rc, fmt.Sprint(", at epoch ", rc.Epoch)
}

// ownKeys returns the keys of a region. Each region has at least one.
func (s *state) ownKeys() []string {
	return slices.DeleteFunc(slices.Clone(s.keys), func(key string) bool { return !s.Range.Contains([]byte(key)) })
}

func (s *state) splitKeys() []string { return s.ownKeys()[1:] }

// batchFor returns a batch that puts a new value into the region's last key.
func (w *world) batchFor(s *state) *engine.Batch {
	w.serial++
	own := s.ownKeys()
	return storetest.PutBatch(own[len(own)-1], fmt.Sprint(w.serial))
}

// Write writes to the region, several times. A write may name another epoch, peer or term, or have
// a key of another region.
func Write(w *world) {
	h := w.region
	n, own := w.asked(h), h.last().ownKeys()
	rc, odd := n.oddContext(h)
	if w.c.OneIn(4) {
		rc.Epoch, odd = region.Epoch{}, ", at any epoch"
	}
	term := explain.Pick(w.c, 0, 0, 0, 0, n.View(rc.RegionID).Term, storetest.FirstTerm+1)
	w.repeat(explain.Pick(w.c, 1, 1, 2, 4), func() {
		w.serial++
		b := storetest.PutBatch(explain.Pick(w.c, own...), fmt.Sprint(w.serial))
		for _, key := range own[:min(len(own), w.c.Scale(0, w.size.keys))] {
			b.Put(families[0], []byte(key), fmt.Append(nil, w.serial))
		}
		switch key, cf := []byte(explain.Pick(w.c, own...)), explain.Pick(w.c, families[:]...); w.c.IntN(10) {
		case 5, 6:
			b.Put(families[1], key, nil)
		case 7:
			b.Delete(cf, key)
		case 8:
			b.DeleteRange(cf, key, explain.Pick(w.c, h.last().Range.End, nil))
		case 9:
			b.Delete(cf, []byte(explain.Pick(w.c, w.keys...)))
		}
		n.write(h, rc, term, b)
		w.add(odd)
	})
}

func (n *node) write(h *history, rc store.RequestContext, term uint64, b *engine.Batch) *request {
	var impossible *refusal
	w := &write{term: term, epoch: rc.Epoch}
	held := n.known(h).Range
	for op := range b.Ops() {
		if op.Kind == engine.OpPut && len(op.Value) > 0 {
			n.writes[string(op.Value)] = w
		}
		if touched := (region.Range{Start: op.Key, End: op.Value}); !held.Contains(op.Key) ||
			op.Kind == engine.OpDeleteRange && !held.Intersect(touched).Equal(touched) {
			impossible = refuseAs[*region.KeyNotInRegionError]("2bb.3")
		}
	}
	name := fmt.Sprintf("write %.120s to region %d", storetest.FormatBatch(b), rc.RegionID)
	if term != 0 {
		if name += fmt.Sprintf(" in term %d only", term); term != n.View(rc.RegionID).Term {
			impossible = refuseAs[*region.StaleCommandError]("2bb.2")
		}
	}
	w.request = n.request(name, rc, false, impossible, func(id uint64) store.Event {
		return store.Write{ID: id, RequestContext: rc, Term: term, Batch: b}
	})
	w.request.write = w
	w.answered = func(a *replica.Answer) {
		switch {
		case a.Err == nil:
			n.check(w.applied != nil && a.Term == w.applied.entry.Term &&
				n.hasApplied(rc.RegionID, w.applied.entry.Index), "2ba.10 2bb.5 5d.1",
				"%s succeeds only when its entry is applied here, and with the entry's term", w.Name)
			n.see(w.applied, w.applied.Range)
		case !errors.As(a.Err, new(*region.UndeterminedError)):
			w.refused = a.Err
			n.check(w.applied == nil, "2bb.6 2cc.13 5d.3",
				"%s has taken effect, so it doesn't fail with %v", w.Name, a.Err)
		}
	}
	return w.request
}

// Read reads the region, usually on its leader.
func Read(w *world) {
	n := w.asked(w.region)
	rc, odd := n.oddContext(w.region)
	w.repeat(1, func() {
		n.read(w.region, rc, false)
		w.add(odd)
	})
}

// ReplicaRead reads the region on any store.
func ReplicaRead(w *world) {
	n := explain.Pick(w.c, w.victim, explain.Pick(w.c, w.nodes...))
	rc, odd := n.oddContext(w.region)
	w.repeat(1, func() {
		n.read(w.region, rc, true)
		w.add(odd)
	})
}

func (n *node) read(h *history, rc store.RequestContext, anyReplica bool) *request {
	name := fmt.Sprint(map[bool]string{true: "replica "}[anyReplica], "read of region ", rc.RegionID)
	r := n.request(name, rc, anyReplica, nil, func(id uint64) store.Event {
		return store.Read{ID: id, RequestContext: rc, AnyReplica: anyReplica}
	})
	r.leaderOnly = !anyReplica
	seen := slices.Clone(n.seen)
	before := n.promised[rc.RegionID]
	r.answered = func(a *replica.Answer) {
		if i := slices.IndexFunc(h.states, func(s *state) bool { return s.Epoch == rc.Epoch }); a.Err == nil {
			n.check(i >= 0, "2bc.6 5c.5", "%s fails: the region never had the epoch %v", r.Name, rc.Epoch)
			n.checkRead(r.Name, "2bc.1 2cc.9 3bb.7 3bc.2 5c.4 5d.1", h.states[i].Range, seen)
			n.check(anyReplica || n.cfg.Raft.ReadMode == raft.ReadLease || n.confirmedAfter(h, before), "2bc.2",
				"%s waits for a round of heartbeats that begins after its arrival", r.Name)
		}
	}
	return r
}

// confirmedAfter reports whether another store has confirmed a later round than that of old, or may
// not have had to.
func (n *node) confirmedAfter(h *history, old promise) bool {
	return slices.ContainsFunc(h.states, func(s *state) bool { return len(s.conf.Voters) == 1 }) ||
		slices.ContainsFunc(n.nodes, func(o *node) bool {
			p := o.promised[h.last().ID]
			return o != n && (p.term > old.term || p.term == old.term && p.round > old.round)
		})
}

// Cancel cancels the oldest or the newest request that has no answer. That may be a new one, whose
// messages are under way, and the client may try again at once.
func Cancel(w *world) {
	if ask := explain.Pick(w.c, nil, Read, Write); ask != nil {
		ask(w)
		w.add("; then only 1 turn")
		w.run(1)
		if w.c.OneIn(2) {
			defer ask(w)
		}
	}
	if pending := w.pending(); len(pending) > 0 {
		r := explain.Pick(w.c, pending[0], pending[len(pending)-1])
		w.sayf("store %d: cancel request %d", r.node.ID, r.ID)
		r.cancel()
	}
}

// Transfer moves the region's leadership.
func Transfer(w *world) {
	n := w.asked(w.region)
	rc := n.context(w.region)
	to := explain.Pick(w.c, w.region.last().Peers...)
	n.request(fmt.Sprintf("transfer region %d to store %d", rc.RegionID, to.StoreID), rc, false, nil,
		func(id uint64) store.Event {
			return store.TransferLeader{ID: id, RequestContext: rc, To: to.ID}
		})
}

// newPeer returns a peer with an id above all earlier ones. The id ends with the store's id.
func (w *world) newPeer(storeID uint64) region.Peer {
	w.serial++
	return region.Peer{ID: 10*w.serial + storeID, StoreID: storeID}
}

// ChangePeer adds, removes, promotes or demotes a peer. The change may be impossible.
func ChangePeer(w *world) { w.changePeer(w.region) }

func (w *world) changePeer(h *history) {
	n, s := w.asked(h), h.last()
	on := explain.Pick(w.c, w.victim, explain.Pick(w.c, w.nodes...)).ID
	peer, member := s.PeerOn(on)
	kind := explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode, raft.ConfChangeRemoveNode,
		raft.ConfChangeRemoveNode)
	switch odd := w.c.IntN(10); {
	case odd == 9:
		peer = region.Peer{ID: s.Peers[0].ID, StoreID: on}
	case odd == 8:
		peer = w.newPeer(on)
	case !member:
		peer = w.newPeer(on)
		kind = explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode)
	case odd > 4 && len(s.conf.Learners) > 0 && slices.Contains(s.conf.Voters, peer.ID):
		w.changesMembers = true
		rc := n.context(h)
		learner := region.Peer{ID: s.conf.Learners[0], StoreID: s.conf.Learners[0] % 10}
		n.request(fmt.Sprintf("move the vote of region %d from %v to %v", s.ID, peer, learner), rc, false, nil,
			func(id uint64) store.Event {
				return store.ReplaceVoter{ID: id, RequestContext: rc, Voter: peer, Learner: learner}
			})
		return
	}
	n.changePeer(h, kind, peer)
}

func (n *node) changePeer(h *history, kind raft.ConfChangeType, peer region.Peer) *request {
	n.changesMembers = true
	var impossible *refusal
	rc, peers := n.context(h), n.known(h).Peers
	clash := slices.ContainsFunc(peers, func(p region.Peer) bool {
		return (p.ID == peer.ID) != (p.StoreID == peer.StoreID)
	})
	if clash || peer.StoreID == n.ID || kind == raft.ConfChangeRemoveNode && !slices.Contains(peers, peer) {
		impossible = refuseWith("3ba.1", raft.ErrBadConfChange)
	} else if peer.ID%10 != peer.StoreID { // the store doesn't know yet that this id is taken
		peer = n.newPeer(peer.StoreID)
	}
	r := n.request(fmt.Sprintf("%v peer %v of region %d", kind, peer, rc.RegionID), rc, false, impossible,
		func(id uint64) store.Event {
			return store.ChangePeer{ID: id, RequestContext: rc, Type: kind, Peer: peer}
		})
	r.answered = func(a *replica.Answer) {
		done := func(s *state) bool {
			return s.Epoch.ConfVer == rc.Epoch.ConfVer+1 &&
				slices.Contains(s.Peers, peer) != (kind == raft.ConfChangeRemoveNode)
		}
		n.check(a.Err != nil || slices.ContainsFunc(h.states, done), "3ba.2 3ba.4",
			"%s succeeds only if the region has changed so", r.Name)
	}
	return r
}

func refuseWith(rules string, want error) *refusal {
	return &refusal{rules, want.Error(), func(err error) bool { return errors.Is(err, want) }}
}

// ReplacePeer removes the region's peer from a store, if it has one, and adds a new one there.
func ReplacePeer(w *world) { w.replacePeer(w.region, 0, 1, 3) }

// replacePeer ends with one of the given numbers of ticks.
func (w *world) replacePeer(h *history, waits ...int) {
	n, s := w.leader(h), h.last()
	if n == nil || n == w.victim {
		return
	}
	if peer, member := s.PeerOn(w.victim.ID); member {
		n.changePeer(h, raft.ConfChangeRemoveNode, peer)
		w.run(untilIdle)
	}
	n.changePeer(h, explain.Pick(w.c, raft.ConfChangeAddLearner, raft.ConfChangeAddNode), w.newPeer(w.victim.ID))
	ticks := explain.Pick(w.c, waits...)
	w.add("; " + count(ticks, "tick"))
	w.run(untilIdle)
	w.tick(ticks)
}

// Drain removes the peers of all regions from a store, one after the other, so that their
// destructions overlap.
func Drain(w *world) {
	if w.c.OneIn(2) {
		Slow(w)
	}
	for _, h := range w.live() {
		if peer, member := h.last().PeerOn(w.victim.ID); member && w.leader(h) != nil {
			w.leader(h).changePeer(h, raft.ConfChangeRemoveNode, peer)
			w.add("; 1 tick")
			w.tick(1)
		}
	}
	Idle(w)
}

// Overtake lets a split overtake the first snapshot of a new peer. So the new regions have a life
// on its store before it applies the split: they get peers without data, which may vote, be
// replaced, or restart.
func Overtake(w *world) {
	h, n := w.region, w.victim
	if w.leader(h) == nil || w.leader(h) == n || len(h.last().splitKeys()) == 0 {
		return
	}
	w.leader(h).write(h, w.leader(h).context(h), 0, w.batchFor(h.last()))
	isolated := link{store: n.ID, delivery: storetest.Drop}
	noSnapshots := link{store: n.ID, kind: raft.MsgSnap, delivery: storetest.Drop}
	w.cut(noSnapshots)
	w.replacePeer(h, 3)
	before, known := h.last(), len(w.ids)
	if w.c.OneIn(2) {
		w.cut(isolated)
	}
	if at := before.splitKeys(); len(at) > 0 {
		w.asked(h).split(h, at[:min(len(at), explain.Pick(w.c, 1, 2, 2, 3))])
	}
	w.run(untilIdle)
	w.cut(noSnapshots)
	w.add("; 1 tick")
	w.tick(1)
	for _, id := range w.ids[known:] {
		if w.c.OneIn(3) {
			w.replacePeer(w.regions[id], 3)
		}
	}
	if w.c.OneIn(2) {
		w.sayf("store %d restarts", n.ID)
		n.Crash(storetest.KeepAll)
		n.start()
		FirstMessages(w)
		w.run(untilIdle)
	}
	w.cut(isolated)
	w.snapshot(h, before)
	w.run(untilIdle)
	CatchUp(w)
	w.add("; then only 1 turn")
	w.run(1) // the next turn applies the split
	for _, m := range w.Sent {
		if m.Raft.Type == raft.MsgVote && m.To.StoreID == n.ID && slices.Contains(w.ids[known:], m.RegionID) {
			w.sayf("late or again: %s", storetest.FormatMessage(&m))
			w.Deliver(m)
		}
	}
}

// Split splits the region at one or two keys, or at many in a large case. The split may be
// impossible.
func Split(w *world) { w.split(w.region) }

func (w *world) split(h *history) {
	from := h.last().splitKeys()
	if w.c.OneIn(8) || len(from) == 0 {
		from = w.keys[1:]
	}
	at := []string{explain.Pick(w.c, from...)}
	if second := explain.Pick(w.c, from...); w.c.OneIn(3) {
		at = append(at, second)
	}
	if w.size.keys > 0 && len(w.ids) < 10 && w.c.OneIn(2) {
		at = from[max(0, len(from)-18):]
	}
	w.asked(h).split(h, at)
}

func (n *node) split(h *history, at []string) *request {
	var regions []command.NewRegion
	var impossible *refusal
	rc, old := n.context(h), n.known(h)
	for _, key := range at {
		n.serial++
		r := command.NewRegion{ID: n.serial, Start: []byte(key)}
		for _, p := range old.Peers {
			r.PeerIDs = append(r.PeerIDs, 10*r.ID+p.StoreID)
		}
		if !old.Range.Contains(r.Start) || key == string(old.Range.Start) {
			impossible = refuseWith("3bb.1", store.ErrBadSplit)
		}
		regions, old.Range.Start = append(regions, r), r.Start
	}
	name := fmt.Sprintf("split region %d at %q, new ids from %d", rc.RegionID, at, regions[0].ID)
	r := n.request(name, rc, false, impossible, func(id uint64) store.Event {
		return store.SplitRegion{ID: id, RequestContext: rc, Regions: regions}
	})
	r.answered = func(a *replica.Answer) {
		if !errors.As(a.Err, new(*region.UndeterminedError)) {
			n.check((a.Err == nil) == (n.regions[regions[0].ID] != nil), "3bb.4",
				"%s succeeds if and only if it takes effect", r.Name)
		}
		n.check(impossible != nil || !errors.Is(a.Err, store.ErrBadSplit), "3bb.1",
			"%s is possible, but fails with %v", r.Name, a.Err)
	}
	return r
}

// Merge merges the region into another one. Requests for both may arrive in the same turn, and make
// the merge fail.
func Merge(w *world) {
	h := w.region
	targets := slices.DeleteFunc(w.live(), func(o *history) bool {
		return !canMerge(&h.last().Region, &o.last().Region)
	})
	if w.c.OneIn(8) || len(targets) == 0 {
		targets = w.live()
	}
	n, target := w.asked(h), explain.Pick(w.c, targets...)
	var impossible *refusal
	rc := n.context(h)
	source := n.known(h)
	into := n.View(target.last().ID)
	if !canMerge(&source, &into.Region) && n.records[into.Region.ID].Merging == nil {
		impossible = refuseWith("3bc.1", store.ErrBadMerge)
	}
	r := n.request(fmt.Sprintf("merge region %d into %d", source.ID, target.last().ID), rc, false, impossible,
		func(id uint64) store.Event {
			return store.MergeRegion{ID: id, RequestContext: rc, Target: target.last().ID}
		})
	r.answered = func(a *replica.Answer) {
		n.check(a.Err != nil || h.merged, "3bc.9", "%s succeeds only if it is committed", r.Name)
	}
	switch w.c.IntN(4) {
	case 2:
		n.write(h, rc, 0, w.batchFor(h.last()))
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

func tick(w *world) {
	ticks := explain.Pick(w.c, 1, 1, 2, electionTicks, 2*electionTicks)
	w.sayf("%s", count(ticks, "tick"))
	w.tick(ticks)
}

// Idle lets so much time pass that regions hibernate, or removed peers are destroyed.
func Idle(w *world) {
	ticks := cmp.Or(2*w.cfg.HibernateTicks, 4*electionTicks+2)
	w.sayf("%d ticks", ticks)
	w.tick(ticks)
}

func cut(w *world) {
	l := link{
		store:    explain.Pick(w.c, w.victim, w.victim, w.asked(w.region)).ID,
		delivery: explain.Pick(w.c, storetest.Drop, storetest.Hold),
	}
	switch w.c.IntN(4) {
	case 2:
		l.region = w.region.last().ID
	case 3:
		l.kind = explain.Pick(w.c, raft.MsgApp, raft.MsgAppResp, raft.MsgHeartbeatResp, raft.MsgSnap,
			raft.MsgReadIndexResp)
	}
	w.cut(l)
}

func (w *world) cut(l link) {
	what := "all messages"
	switch {
	case l.region != 0:
		what = fmt.Sprint("the messages of region ", l.region)
	case l.kind != 0:
		what = fmt.Sprint("each ", l.kind)
	}
	w.sayf("the network %s %s from and to store %d, and no others",
		map[bool]string{true: "loses", false: "delays"}[l.delivery == storetest.Drop],
		what, l.store)
	w.cuts = []link{l}
}

func heal(w *world) {
	w.sayf("the network and all stores work again")
	w.cuts = nil
	w.DeliverHeld()
	for _, n := range w.nodes {
		n.slow = nil
		n.paused = false
		n.down = false
	}
}

// late delivers an earlier message again. It draws the type first, so that rare types count.
func late(w *world) {
	var newest [raft.MsgReadIndexResp + 1][]*replica.Message
	for i := len(w.Sent) - 1; i >= 0; i-- {
		m := &w.Sent[i]
		newest[m.Raft.Type] = append(newest[m.Raft.Type], m)
	}
	types := slices.DeleteFunc(newest[:], func(list []*replica.Message) bool { return list == nil })
	if len(types) > 0 {
		list := explain.Pick(w.c, types...)
		m := list[w.c.IntN(1+w.c.IntN(len(list)))]
		w.sayf("late or again: %s", storetest.FormatMessage(m))
		w.Deliver(*m)
	}
}

// FirstMessages delivers an old message that can create a peer, for each peer that a store has ever
// had.
func FirstMessages(w *world) {
	var peers []uint64
	for _, m := range w.Sent {
		if m.Range != nil && m.To.StoreID == w.victim.ID && !slices.Contains(peers, m.To.ID) {
			peers = append(peers, m.To.ID)
			w.Deliver(m)
		}
	}
	if peers != nil {
		w.sayf("store %d: the first messages for the peers %v arrive again", w.victim.ID, peers)
	}
}

func crash(w *world) {
	n := explain.Pick(w.c, w.victim, w.asked(w.region))
	log := explain.Pick(w.c, storetest.Keeps...)
	data := explain.Pick(w.c, storetest.Keeps...)
	switch how, effects := w.c.IntN(6), w.c.IntN(12); {
	case how > 2:
		w.sayf("store %d will crash after %d more effects; it %v, and restarts before the next step",
			n.ID, effects, log)
		n.CrashAt(storetest.Crash{Effect: effects, Keep: log})
	case how == 2:
		w.sayf("store %d crashes and stays down; it %v", n.ID, log)
		n.down = true
		n.Crash(log)
	default:
		w.sayf("store %d restarts; its log %v, its data %v", n.ID, log, data)
		n.CrashDisks(log, data)
		n.start()
	}
}

// Slow makes one kind of a store's background jobs wait, lets the waiting jobs take one step, or
// stops the store's loop.
func Slow(w *world) {
	n := explain.Pick(w.c, w.victim, w.victim, w.asked(w.region))
	kinds := []string{"SyncData", "Install", "Install", "Stream"}
	if w.cfg.AsyncApply {
		kinds = append(kinds, "Apply", "Apply", "Apply", "Apply")
	}
	if w.cfg.AsyncLogWrites {
		kinds = append(kinds, "SyncLog")
	}
	switch how, kind := w.c.IntN(6), explain.Pick(w.c, kinds...); {
	case how == 5:
		w.sayf("the loop of store %d stands still", n.ID)
		n.paused = true
	case how > 2 && len(n.Jobs) > 0:
		w.sayf("each job of store %d takes one step", n.ID)
		n.stepJobs(nil)
	default:
		w.sayf("each %s of store %d waits", kind, n.ID)
		n.slow = append(n.slow, kind)
	}
}

// newestLeader returns the leader of the region's last committed entry, unless it is the victim's
// peer.
func (w *world) newestLeader(h *history) (leader region.Peer, term uint64, ok bool) {
	term = h.last().entry.Term
	leader, ok = h.leaders[term]
	return leader, term, ok && leader.StoreID != w.victim.ID && w.victim.Running()
}

// Snapshot gives a store a snapshot that it hasn't asked for: of the region's newest state, or of
// an earlier one.
func Snapshot(w *world) {
	h := explain.Pick(w.c, w.region, w.regions[explain.Pick(w.c, w.ids...)])
	w.summarize(1+min(20, w.size.requests), func(int) {
		w.snapshot(h, explain.Pick(w.c, h.last(), explain.Pick(w.c, h.states...)))
	})
}

func (w *world) snapshot(h *history, s *state) {
	from, term, ok := w.newestLeader(h)
	to, member := s.PeerOn(w.victim.ID)
	if !ok || !member || s.merging != nil { // a frozen region sends no snapshot
		return
	}
	w.sayf("store %d receives a snapshot at %d/%d of %v", to.StoreID, s.entry.Index, s.entry.Term, s)
	w.victim.ReceiveSnapshot(snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  s.ID,
		From:      from,
		To:        to,
		Region:    s.Region,
		Position:  raftlog.Position{Index: s.entry.Index, Term: s.entry.Term},
		ConfState: s.conf,
		Term:      term,
	}, s.batch())
}

// CatchUp gives each peer of a store all committed entries in one append, even if they remove it.
func CatchUp(w *world) {
	for _, id := range w.ids {
		h, v := w.regions[id], w.victim.View(id)
		from, term, ok := w.newestLeader(h)
		if !ok || v.Applied.Index == 0 || v.Applied.Index == h.last().entry.Index {
			continue
		}
		m := replica.Message{
			RegionID: id,
			From:     from,
			To:       v.Peer,
			Epoch:    h.last().Epoch,
			Raft: raft.Message{
				Type:    raft.MsgApp,
				From:    from.ID,
				To:      v.Peer.ID,
				Term:    term,
				Index:   v.Applied.Index,
				LogTerm: v.Applied.Term,
				Commit:  h.last().entry.Index,
			},
		}
		for index := v.Applied.Index + 1; index <= m.Raft.Commit; index++ {
			m.Raft.Entries = append(m.Raft.Entries, h.at(index).entry)
		}
		w.sayf("for peer %v: %s", v.Peer, storetest.FormatMessage(&m))
		w.Deliver(m)
	}
}

// Repeat puts an applied command into the region's log again, where it is usually stale. No request
// can do that, so the leader restarts with the entry, as if it had crashed right after its
// proposal.
func Repeat(w *world) {
	h := w.region
	old := slices.DeleteFunc(slices.Clone(h.states[1:]), func(s *state) bool { return !s.effective })
	admin := slices.DeleteFunc(slices.Clone(old), func(s *state) bool {
		return s.entry.Type == raft.EntryNormal && command.IsWrite(s.entry.Data)
	})
	if !w.c.OneIn(4) && len(admin) > 0 {
		old = admin
	}
	n, id := w.leader(h), h.last().ID
	if n == nil || !n.idle || len(old) == 0 {
		return
	}
	e, last, v := explain.Pick(w.c, old...).entry, n.logs[id].Last, n.View(id)
	w.sayf("store %d appends the command of entry %d to region %d again, and restarts; %d ticks",
		n.ID, e.Index, id, 2*electionTicks)
	e.Index, e.Term = last.Index+1, v.Term
	var b raftlog.Batch
	b.Append(id, []raft.Entry{e})
	w.Must("appending an entry", n.Log.Write(&b, engine.Synced))
	n.Crash(storetest.KeepAll)
	n.start()
	for _, p := range v.Region.Peers {
		if p != v.Peer {
			w.Deliver(replica.Message{
				RegionID: id,
				From:     v.Peer,
				To:       p,
				Epoch:    v.Region.Epoch,
				Raft: raft.Message{
					Type:    raft.MsgApp,
					From:    v.Peer.ID,
					To:      p.ID,
					Term:    v.Term,
					Index:   last.Index,
					LogTerm: last.Term,
					Commit:  v.Applied.Index,
					Entries: []raft.Entry{e},
				},
			})
		}
	}
	w.tick(2 * electionTicks)
}

// Report tells a store a state of the region, as the scheduler does. The state may be old.
func Report(w *world) {
	s := explain.Pick(w.c, w.region.last(), explain.Pick(w.c, w.region.states...))
	w.sayf("the scheduler tells store %d: %v", w.victim.ID, s)
	w.victim.Store.Deliver(store.CurrentRegion{Region: s.Region})
}

// Client events: writes, reads and cancellations.

package storemodel

import (
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// write is a client's write request. The first value in its batch is unique, so the checks can
// match a log entry to its request (world.writes).
type write struct {
	*request
	term    uint64       // the only term in which the write may be proposed; 0 allows any
	epoch   region.Epoch // the only epoch at which the write may be proposed; zero allows any
	outcome regionmodel.Outcome
}

// Write writes to the region one or more times. A write may specify a different epoch, peer or
// term, or contain a key from another region.
func Write(w *world) {
	h := w.region
	n := w.asked(h)
	own := w.ownKeys(h)
	rc, note := n.oddContext(h)
	if w.c.OneIn(4) {
		rc.Epoch = region.Epoch{}
		note = ", at any epoch"
	}

	// Most writes specify no term. The rest specify the current term or that of the first election.
	term := explain.Pick(w.c, 0, 0, 0, 0, n.View(rc.RegionID).Term, storetest.FirstTerm+1)
	times := explain.Pick(w.c, 1, 1, 2, 4)
	w.repeat(times, func() {
		n.write(rc, term, w.drawBatch(h, own))
		w.add(note)
	})
}

// put writes a new value to a region.
func (n *node) put(h *regionmodel.History) *request {
	const anyTerm = 0
	return n.write(n.context(h), anyTerm, n.batchFor(h))
}

// write asks the store to write a batch. Unless term is 0, the write is valid only in that term.
func (n *node) write(rc store.RequestContext, term uint64, b *engine.Batch) *request {
	w := &write{term: term, epoch: rc.Epoch}
	q := question{name: fmt.Sprintf("write %.120s to region %d", storetest.FormatBatch(b), rc.RegionID), context: rc}
	held := n.known(n.model.Region(rc.RegionID)).Range
	for op := range b.Ops() {
		if op.Kind == engine.OpPut && len(op.Value) > 0 {
			n.writes[string(op.Value)] = w
		}
		keys := regionmodel.KeysOf(&op)
		inRegion := held.Contains(op.Key) && held.Intersect(keys).Equal(keys)
		if !inRegion {
			q.impossible = refuseAs[*region.KeyNotInRegionError]("2bb.3")
		}
	}
	if term != 0 {
		q.name += fmt.Sprintf(" in term %d only", term)
		if term != n.View(rc.RegionID).Term {
			q.impossible = refuseAs[*region.StaleCommandError]("2bb.2")
		}
	}
	w.request = n.request(q, func(id uint64) store.Event {
		return store.Write{ID: id, RequestContext: rc, Term: term, Batch: b}
	})
	w.request.write = w
	w.answered = w.checkAnswer
	return w.request
}

// checkAnswer checks the answer to a write. If it is a refusal, the write must never take effect.
// If it is a success, the answering store must have applied the write.
func (w *write) checkAnswer(a *replica.Answer) {
	n := w.node
	if a.Err != nil {
		if !isUndetermined(a.Err) {
			n.require(w.outcome.RecordRefusal(w.Name, a.Err), "2cc.13")
		}
		return
	}
	s := w.outcome.Applied
	const rules = "2ba.5 2bb.5 5d.1"
	if s == nil {
		n.failf(rules, named("acknowledged-applied", w.Name+" succeeds only if it has taken effect"),
			"it succeeds, but its entry is not committed or no longer matched the region when it was applied")
	}
	applied := a.Term == s.Entry.Term && n.hasApplied(w.regionID, s.Entry.Index)
	n.checkInvariant("acknowledged-applied", applied, rules,
		"%s succeeds only once its entry is applied here, and with the entry's term", w.Name)
	n.see(s)
}

// Read reads from the region, usually on its leader.
func Read(w *world) {
	n := w.asked(w.region)
	rc, note := n.oddContext(w.region)
	w.repeat(1, func() {
		n.readWith(rc, onLeaderOnly)
		w.add(note)
	})
}

// ReplicaRead reads from the region on any store.
func ReplicaRead(w *world) {
	n := explain.Pick(w.c, w.victim, explain.Pick(w.c, w.nodes...))
	rc, note := n.oddContext(w.region)
	w.repeat(1, func() {
		n.readWith(rc, onAnyReplica)
		w.add(note)
	})
}

// read reads from a region if the store is its leader.
func (n *node) read(h *regionmodel.History) *request { return n.readWith(n.context(h), onLeaderOnly) }

// Values for the anyReplica argument to readWith.
const (
	onLeaderOnly = false
	onAnyReplica = true
)

// readWith requests a read. If anyReplica is true, a follower may serve it.
func (n *node) readWith(rc store.RequestContext, anyReplica bool) *request {
	q := question{name: fmt.Sprint("read of region ", rc.RegionID), context: rc, anyPeer: anyReplica}
	if anyReplica {
		q.name = "replica " + q.name
	}
	r := n.request(q, func(id uint64) store.Event {
		return store.Read{ID: id, RequestContext: rc, AnyReplica: anyReplica}
	})
	r.leaderOnly = !anyReplica
	h := n.model.Region(rc.RegionID)
	seenAtArrival := slices.Clone(n.seen)
	promisedAtArrival := n.promised[h.ID]
	r.answered = func(a *replica.Answer) {
		if a.Err != nil {
			return
		}

		// The read covers the keys in the region at the request's epoch.
		i := slices.IndexFunc(h.States, func(s *regionmodel.State) bool { return s.Epoch == rc.Epoch })
		n.check(i >= 0, "2bc.6 5c.5", "%s fails: the region never had epoch %v", r.Name, rc.Epoch)
		n.checkRead(r.Name, "2bc.1 5c.4", h.States[i].Range, seenAtArrival)
		if !anyReplica && n.cfg.Raft.ReadMode != raft.ReadLease && !n.confirmedAfter(h, promisedAtArrival) {
			n.failf("2bc.2", r.Name+" waits for a heartbeat round that begins after it arrives", "it is answered")
		}
	}
	return r
}

// confirmedAfter reports whether another store has confirmed a heartbeat round later than
// old.round. It always returns true for a region that has ever had a single voter, because such a
// region may not have needed confirmation.
func (n *node) confirmedAfter(h *regionmodel.History, old promise) bool {
	for _, other := range n.nodes {
		p := other.promised[h.ID]
		later := p.Term > old.Term || (p.Term == old.Term && p.round > old.round)
		if later && other != n {
			return true
		}
	}
	return slices.ContainsFunc(h.States, func(s *regionmodel.State) bool { return len(s.Conf.Voters) == 1 })
}

// Cancel cancels the oldest or newest unanswered request. It may first send a new read or write and
// run one turn, so that the new request's messages are in flight. In that case, it may send another
// such request right after the cancellation.
func Cancel(w *world) {
	ask := explain.Pick(w.c, nil, Read, Write)
	asksAgain := false
	if ask != nil {
		ask(w)
		w.add("; then only 1 turn")
		w.run(1)
		asksAgain = w.c.OneIn(2)
	}

	if pending := w.pending(); len(pending) > 0 {
		r := explain.Pick(w.c, pending[0], pending[len(pending)-1])
		w.sayf("store %d: cancel request %d", r.node.ID, r.ID)
		r.cancel()
	}
	if asksAgain {
		ask(w)
	}
}

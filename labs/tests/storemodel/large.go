// Large cases: their sizes and the events specific to them. A turn is one iteration of a store's
// loop.

package storemodel

import (
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// size specifies what is large about a case. It is zero in a small case.
type size struct {
	requests int // how many requests arrive between two turns
	turns    int // number of consecutive turns, each with one request
	keys     int // number of extra keys in the first region
	regions  int // initial number of regions
	stores   int // number of stores, or 0 to draw it; with one store, messages never trigger a turn
	steps    int // script length, if it must be shorter than largeSteps
}

// largeSteps is the length of a large script, whose steps do much more work than a small one's.
const largeSteps = 14

// sizes are the sizes that successive large cases cycle through. Expensive sizes are rare. Numbers
// such as 70, 270 and 1100 just exceed the powers of two that code might use as hard-coded limits.
var sizes = []size{
	{requests: 270},
	{regions: 20, steps: 10},
	{turns: 20},
	{keys: 270, steps: 6},
	{requests: 1100},
	{regions: 70, steps: 4},
	{turns: 70},
	{requests: 270},
	{regions: 10},
	{requests: 130},
	{keys: 1100, steps: 1},
	{requests: 270},
	{regions: 20, steps: 10},
	{requests: 70},
	{regions: 70, stores: 1, steps: 4},
}

// fill writes every key in the first region. It then adds a learner on the empty store, so that the
// store receives all those keys in a snapshot.
func (w *world) fill() {
	h := w.model.Region(1)
	b := new(engine.Batch)
	w.serial++
	for _, key := range w.ownKeys(h) {
		b.Put(families[0], []byte(key), fmt.Append(nil, w.serial))
	}
	n := w.leader(h)
	const anyTerm = 0
	n.write(n.context(h), anyTerm, b)
	w.run(untilIdle)

	w.ChunkBytes = 0 // use the default snapshot chunk size
	emptyStore := uint64(len(w.nodes))
	n.changePeer(h, raft.ConfChangeAddLearner, w.newPeer(emptyStore))
	w.add("; 3 ticks")
	w.tick(3)
}

// withLargeEvents returns the events for a large case. It adds enough copies of one event to make
// up half of the result. That event is the everywhere function if the case has many regions, and
// the backlog function otherwise.
func (w *world) withLargeEvents(events []Event) []Event {
	own := Event(backlog)
	if w.size.regions > 0 {
		own = everywhere
	}
	return slices.Concat(events, slices.Repeat([]Event{own}, len(events)))
}

// repeat makes n requests, or many more in a large case.
func (w *world) repeat(n int, request func()) {
	extra := w.size.requests + w.size.turns
	if extra > 0 && !w.c.OneIn(4) {
		if len(w.requests) > extra { // only the first burst is long, so that the case stays fast
			extra = min(w.size.requests, 70) + min(w.size.turns, 20)
		}
		n += extra
	}
	w.summarize(n, func(int) {
		request()
		if w.size.turns > 0 {
			w.run(1)
		}
	})
}

// summarize runs n similar steps. Only the first few appear in the story printed on failure.
func (w *world) summarize(n int, step func(i int)) {
	const shown = 4
	end := 0 // story length after the steps that are shown
	for i := range n {
		step(i)
		if i == shown-1 {
			end = len(w.story)
		} else if i >= shown {
			w.story = append(w.story[:end], fmt.Sprintf("and %d more like these", i+1-shown))
		}
	}
}

// backlog lets requests pile up behind a fault and then clears the fault. Large cases are rare, so
// independent events would seldom combine a burst of requests with a fault.
func backlog(w *world) {
	heal(w)
	w.focus()
	leader := w.asked(w.region)
	w.blockProgress(leader)
	h := w.region
	w.repeat(1, func() { leader.put(h) })
	if w.has("2bc.3") || w.has("5c.1") {
		read := explain.Pick(w.c, Read, Read, ReplicaRead)
		read(w)
	}
	w.run(untilIdle)
	for range w.c.IntN(4) { // run up to three of the stage's own events while the requests wait
		w.focus()
		event := explain.Pick(w.c, w.script.Events...)
		event(w)
		w.run(untilIdle)
	}
	if w.c.OneIn(3) {
		w.sayf("all unanswered requests are cancelled")
		for _, r := range w.pending() {
			r.cancel()
		}
	}
	if !w.c.OneIn(3) { // another leader takes over
		w.cut(link{store: leader.ID, delivery: storetest.Drop})
		w.add("; " + count(3*electionTicks, "tick"))
		w.tick(3 * electionTicks)
		if w.c.OneIn(3) {
			w.focus()
			Write(w)
			w.tick(2)
		}
	}
	heal(w)
	w.add("; 1 tick")
	w.tick(1)
}

// blockProgress injects a fault that makes requests wait.
func (w *world) blockProgress(leader *node) {
	switch fault := w.c.IntN(6); {
	case w.cfg.AsyncApply && w.c.OneIn(2):
		w.sayf("each Apply on store %d stalls", w.victim.ID)
		w.victim.slow = []string{"Apply"}
	case fault == 0:
		w.cut(link{store: w.victim.ID, delivery: storetest.Drop})
	case fault == 1:
		Slow(w)
	case fault < 4:
		kind := explain.Pick(w.c, raft.MsgAppResp, raft.MsgAppResp, raft.MsgHeartbeatResp)
		w.cut(link{store: leader.ID, kind: kind, delivery: storetest.Hold})
	default:
		w.cut(link{store: leader.ID, delivery: storetest.Drop})
	}
}

// everywhere draws one event and runs it for each region. The stores take no turns in between.
func everywhere(w *world) {
	remove := func(w *world) {
		if peer, member := w.region.Last().PeerOn(w.victim.ID); member {
			w.asked(w.region).changePeer(w.region, raft.ConfChangeRemoveNode, peer)
		}
	}
	event := explain.Pick(w.c, Write, Write, Write, Read, Snapshot, remove)
	live := w.live()
	w.summarize(len(live), func(i int) {
		w.region = live[i]
		event(w)
	})
}

// serveAll sends all regions a burst of writes and then a burst of reads. In a fault-free cluster,
// they must all succeed without a tick.
func (w *world) serveAll() {
	w.serveMany((*node).put)
	w.serveMany((*node).read)
}

// serveMany sends requests to every region's leader and checks that they all succeed without a
// tick. ask sends one request.
func (w *world) serveMany(ask func(*node, *regionmodel.History) *request) {
	live := w.live()
	perRegion := 1
	if len(live) <= 3 {
		perRegion = min(270, w.size.requests+w.size.turns+1)
	}
	var requests []*request
	w.summarize(perRegion*len(live), func(i int) {
		h := live[i%len(live)]
		n := w.leader(h)
		requests = append(requests, ask(n, h))
		// Only the store that received the request takes a turn, so its followers don't respond
		// yet.
		if w.size.turns > 0 {
			if hasEffects := n.Turn(); hasEffects {
				n.FinishTurn()
			}
		}
	})
	w.run(untilIdle)
	for _, r := range requests {
		if !r.OK() {
			r.node.failf("", r.Name+" succeeds without a tick", "%v", r.Request)
		}
	}
}

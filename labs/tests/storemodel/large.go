// Large cases: their keys and regions, and the events that only they have.

package storemodel

import (
	"fmt"
	"slices"

	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/explain"
	"tinykv/raft"
)

// size says what is large in a case. It is zero in a small one.
type size struct {
	requests int // between two turns
	turns    int // in a row, each with one request
	keys     int // more in the first region
	regions  int
	steps    int // of the script, if it must be shorter than usual
}

// sizes take turns. The expensive ones are rare.
var sizes = []size{
	{requests: 270}, {regions: 20, steps: 10}, {turns: 20}, {keys: 270, steps: 10},
	{requests: 1100, steps: 8}, {regions: 70, steps: 4}, {turns: 70, steps: 10},
	{requests: 270}, {regions: 10}, {turns: 20}, {keys: 20}, {requests: 70}, {regions: 10}, {requests: 70},
}

// allKeys returns the keys of a case with these regions. Each region has at least one.
func (w *world) allKeys() []string {
	all := slices.Clone(fewKeys)
	for i := range w.size.keys {
		all = append(all, fmt.Sprintf("a-%03d", i))
	}
	for _, r := range w.Regions()[1:] {
		all = append(all, string(r.Range.Start))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// largeEvents returns what a large case adds to its n events: half as many again.
func (w *world) largeEvents(n int) []Event {
	switch {
	case w.size.regions > 0:
		return slices.Repeat([]Event{everywhere}, n/2)
	case w.c.Large():
		return slices.Repeat([]Event{backlog}, n/2)
	}
	return nil
}

// repeat makes n requests, or many more in a large case.
func (w *world) repeat(n int, request func()) {
	if len(w.requests) <= w.size.requests+3*w.size.turns {
		n = w.c.Scale(n, w.size.requests+w.size.turns)
	}
	w.summarize(n, func(int) {
		if request(); w.size.turns > 0 {
			w.run(1)
		}
	})
}

// summarize runs n similar steps. The story has only the first ones.
func (w *world) summarize(n int, step func(i int)) {
	const shown = 4
	end := 0
	for i := range n {
		if step(i); i == shown-1 {
			end = len(w.story)
		} else if i >= shown {
			w.story = append(w.story[:end], fmt.Sprintf("and %d more like these", i+1-shown))
		}
	}
}

// backlog lets requests pile up behind a fault, and then ends the fault. Chance would seldom bring
// the two together in so few cases.
func backlog(w *world) {
	heal(w)
	leader := w.asked(w.region)
	switch w.c.IntN(4) {
	case 0:
		w.cut(link{store: w.victim.ID, delivery: storetest.Drop})
	case 1:
		Slow(w)
	case 2:
		kind := explain.Pick(w.c, raft.MsgAppResp, raft.MsgHeartbeatResp)
		w.cut(link{store: leader.ID, kind: kind, delivery: storetest.Hold})
	default:
		w.cut(link{store: leader.ID, delivery: storetest.Drop})
	}
	Write(w)
	if w.has("2bc.3") || w.has("5c.1") {
		explain.Pick(w.c, Read, Read, ReplicaRead)(w)
	}
	w.run(untilIdle)
	if w.c.OneIn(3) {
		w.sayf("all requests without an answer are cancelled")
		for _, r := range w.pending() {
			r.cancel()
		}
	}
	if ticks := explain.Pick(w.c, 0, 3*electionTicks); ticks > 0 {
		w.sayf("%d ticks", ticks)
		w.tick(ticks)
		Write(w)
		w.run(untilIdle)
	}
	heal(w)
	w.add("; 1 tick")
	w.tick(1)
}

// everywhere does the same to all regions, within one turn.
func everywhere(w *world) {
	remove := func(w *world) {
		if peer, member := w.region.last().PeerOn(w.victim.ID); member {
			w.asked(w.region).changePeer(w.region, raft.ConfChangeRemoveNode, peer)
		}
	}
	event, live := explain.Pick(w.c, Write, Write, Write, Read, Snapshot, remove), w.live()
	w.summarize(len(live), func(i int) {
		w.region = live[i]
		event(w)
	})
}

// serveAll gives all regions their largest number of writes at once, and then of reads. In a
// cluster without faults, all of them must succeed without a tick.
func (w *world) serveAll() {
	live, each := w.live(), 1
	if len(live) <= 3 {
		each = min(270, w.size.requests+w.size.turns+1)
	}
	for _, reads := range []bool{false, true} {
		var requests []*request
		w.summarize(each*len(live), func(i int) {
			h := live[i%len(live)]
			if n := w.leader(h); reads {
				requests = append(requests, n.read(h, n.context(h), false))
			} else {
				requests = append(requests, n.write(h, n.context(h), 0, w.batchFor(h.last())))
			}
		})
		w.run(untilIdle)
		for _, r := range requests {
			r.node.check(r.OK(), "2ba.11 2bb.5 2bc.3 5c.1 5d.3", "success without a tick, but %v", r.Request)
		}
	}
}

// Large cases, and the events that only they have.

package raftharness

import (
	"slices"

	"tinykv/labs/tests/explain"
	"tinykv/raft"
)

// growth says what is large in a case. It is 0 in a small one.
type growth int

const (
	longLog     growth = iota + 1 // hundreds of requests between two Readies
	manyReadies                   // hundreds of Readies, each with one request
	manyNodes
	longTimeouts
)

// largeSteps is the length of a large script, whose steps do much more than the steps of a small
// one.
const largeSteps = 14

// withLargeEvents returns the events of a large case. Half of them bring a burst together with a
// fault, which chance would seldom do in so few cases.
func withLargeEvents(events []Event) []Event {
	return slices.Concat(events, slices.Repeat([]Event{diverge, lag, lag}, len(events)/3))
}

// burst makes n requests, or many more in a large case. what names them in the story.
func (w *world) burst(what string, n int, request func()) {
	// The longest burst gets shorter as the requests add up, so that the case stays fast.
	switch w.grows {
	case longLog:
		n += explain.Pick(w.Case, 0, 70, 130, 270, 1100/(1+int(w.serial)/1000))
	case manyReadies:
		n += explain.Pick(w.Case, 0, 20, 20, 70, 270/(1+int(w.serial)/250))
		what += " and a round of messages"
	}
	w.sayf("%s, %d times", what, n)
	for range n {
		request()
		if w.grows == manyReadies {
			w.run(1)
		}
	}
}

// diverge replaces a leader that has entries of its own. Its writes may end only afterwards.
func diverge(w *world) {
	old := w.mostlyLeader()
	slow := w.cfg.AsyncStorage && !w.OneIn(3)
	w.isolated = setOf(old.id)
	w.muted = 0
	old.slowDisk = slow
	w.sayf("only node %d is isolated; its writes wait: %v", old.id, slow)
	old.proposeMany(1, 1)
	w.electOtherThan(old)
	next := w.mostlyLeader()
	next.proposeMany(1, 1)
	w.run(untilIdle)
	if next != old && w.OneIn(2) { // the next leader must search for the common entry
		w.restartLeader(next, old)
	}
	w.reconnect(old)
}

func (w *world) electOtherThan(old *member) {
	w.sayf("ticks until a new leader is elected")
	for range 4 * w.cfg.ElectionTicks {
		if leader := w.leader(); leader != nil && leader != old {
			return
		}
		w.tickAll()
	}
}

// restartLeader restarts the leader, and waits until a node other than old leads. If old is nil,
// any node may lead.
func (w *world) restartLeader(leader, old *member) {
	w.sayf("node %d restarts", leader.id)
	leader.start()
	w.electOtherThan(old)
}

// lag lets requests pile up behind a node that is cut off or slow, or behind lost responses.
func lag(w *world) {
	m := w.anyNode()
	w.healLinks()
	switch w.IntN(6) {
	case 0:
		w.isolated = setOf(m.id)
		w.sayf("only node %d is isolated", m.id)
	case 1:
		m.slowDisk = true
		w.sayf("all links work, and the writes of node %d wait", m.id)
	default:
		w.muted = explain.Pick(w.Case, raft.MsgAppResp, raft.MsgHeartbeatResp)
		w.sayf("the network loses each %v, and nothing else", w.muted)
	}
	w.lagging = m
	ownEvent := func() { // the stage's own events meet the backlog
		event := explain.Pick(w.Case, w.script.Events...)
		event(w)
		w.run(untilIdle)
	}
	ownEvent()
	if w.muted == raft.MsgHeartbeatResp {
		w.mostlyLeader().readMany(1)
	} else {
		w.mostlyLeader().proposeMany(1, 1)
	}
	w.run(untilIdle)
	if w.muted == raft.MsgAppResp && w.OneIn(2) { // a new leader inherits the backlog
		w.restartLeader(w.mostlyLeader(), nil)
	}
	ownEvent()
	ownEvent()
	w.lagging = nil
	if w.grows == longTimeouts {
		w.sayf("all nodes: %d ticks", w.cfg.ElectionTicks)
		for range w.cfg.ElectionTicks {
			w.tickAll()
		}
	}
	w.reconnect(m)
}

// reconnect repairs the network, and lets the waiting writes of a node end in portions.
func (w *world) reconnect(m *member) {
	portion := explain.Pick(w.Case, 1, 1, 20, 1000)
	if w.OneIn(2) {
		w.sayf("the last lost messages arrive")
		w.queue = append(w.queue, w.lost[max(0, len(w.lost)-600):]...)
		w.lost = nil
		w.healLinks()
		w.run(untilIdle)
	}
	w.sayf("all links work; 1 tick; the writes of node %d end, %d at a time", m.id, portion)
	w.healLinks()
	w.tickAll()
	for left := len(m.writes); left > 0; left -= portion {
		m.write(min(portion, len(m.writes)))
		w.run(1)
	}
	m.slowDisk = false
}

func (w *world) tickAll() {
	for _, m := range w.members {
		m.tick()
	}
	w.run(untilIdle)
}

// Large cases and the events unique to them. Sizes such as 70, 130, 270 and 1100 are just above the
// powers of two that code might use as built-in limits.

package raftharness

import (
	"slices"

	"tinykv/internal/explain"
	"tinykv/raft"
)

// growth specifies what is large in a case. It is 0 in a small case.
type growth int

const (
	longLog      growth = iota + 1 // hundreds of requests between two Readies
	manyReadies                    // hundreds of Readies, each with one request
	manyNodes                      // ten members
	longTimeouts                   // an election timeout of 70 to 130 ticks
)

// largeSteps is the length of a large script, whose steps do much more than those of a small one.
const largeSteps = 14

// withLargeEvents returns the events for a large case. It adds enough copies of two events, diverge
// and lag, to make up about half of the result. Both combine a burst of requests with a fault.
// Large cases are rare, so independent events would seldom produce that combination.
func withLargeEvents(events []Event) []Event {
	return slices.Concat(events, slices.Repeat([]Event{diverge, lag, lag}, len(events)/3))
}

// burst calls request n times, or many more times in a large case. The what argument describes the
// request in the report.
func (w *world) burst(what string, n int, request func()) {
	// The maximum burst size shrinks as requests accumulate, to keep the case fast.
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

// diverge makes the logs diverge. It isolates the leader, which appends entries that no other node
// receives. The other nodes elect a new leader, which appends different entries. The old leader is
// then reconnected. With AsyncStorage, its writes usually stall until then.
func diverge(w *world) {
	old := w.mostlyLeader()
	slow := w.cfg.AsyncStorage && !w.OneIn(3)
	w.isolated = setOf(old.id)
	w.muted = 0
	old.slowDisk = slow
	w.sayf("only node %d is isolated; its writes are stalled: %v", old.id, slow)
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

// electOtherThan ticks all nodes until a node other than old is leader. It gives up after four
// election timeouts.
func (w *world) electOtherThan(old *member) {
	w.sayf("ticks until a new leader is elected")
	for range 4 * w.cfg.ElectionTicks {
		if leader := w.leader(); leader != nil && leader != old {
			return
		}
		w.tickAll()
	}
}

// restartLeader restarts the leader and waits until a node other than old is leader. If old is nil,
// any leader is accepted.
func (w *world) restartLeader(leader, old *member) {
	w.sayf("node %d restarts", leader.id)
	leader.start()
	w.electOtherThan(old)
}

// lag makes requests pile up because a node is cut off or slow, or because responses are lost.
// Meanwhile, it runs some of the stage's own events. It then clears the fault.
func lag(w *world) {
	m := w.anyNode()
	w.healLinks()
	switch w.IntN(6) {
	case 0:
		w.isolated = setOf(m.id)
		w.sayf("only node %d is isolated", m.id)
	case 1:
		m.slowDisk = true
		w.sayf("all links are up; writes on node %d stall", m.id)
	default:
		w.muted = explain.Pick(w.Case, raft.MsgAppResp, raft.MsgHeartbeatResp)
		w.sayf("the network drops every %v and nothing else", w.muted)
	}
	w.lagging = m

	// Let requests pile up, with some of the stage's own events before and after.
	ownEvent := func() {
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

	// Clear the fault. With long timeouts, wait for one timeout first.
	w.lagging = nil
	if w.grows == longTimeouts {
		w.sayf("all nodes: %d ticks", w.cfg.ElectionTicks)
		for range w.cfg.ElectionTicks {
			w.tickAll()
		}
	}
	w.reconnect(m)
}

// reconnect repairs the network and completes a node's pending writes in chunks.
func (w *world) reconnect(m *member) {
	portion := explain.Pick(w.Case, 1, 1, 20, 1000)
	if w.OneIn(2) {
		w.sayf("the last lost messages arrive")
		w.queue = append(w.queue, w.lost[max(0, len(w.lost)-600):]...)
		w.lost = nil
		w.healLinks()
		w.run(untilIdle)
	}
	w.sayf("all links are up; 1 tick; node %d's writes complete, %d at a time", m.id, portion)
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

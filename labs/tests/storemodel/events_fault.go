// Time and fault events.

package storemodel

import (
	"cmp"
	"fmt"
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

// tick lets some time pass.
func tick(w *world) {
	ticks := explain.Pick(w.c, 1, 1, 2, electionTicks, 2*electionTicks)
	w.sayf("%s", count(ticks, "tick"))
	w.tick(ticks)
}

// Idle lets enough time pass for regions to hibernate or for removed peers to be destroyed.
func Idle(w *world) {
	ticks := cmp.Or(2*w.cfg.HibernateTicks, 4*electionTicks+2)
	w.sayf("%d ticks", ticks)
	w.tick(ticks)
}

// cut drops or delays messages to and from one store.
func cut(w *world) {
	l := link{
		store:    explain.Pick(w.c, w.victim, w.victim, w.asked(w.region)).ID,
		delivery: explain.Pick(w.c, storetest.Drop, storetest.Hold),
	}
	switch w.c.IntN(4) { // on 0 or 1, the fault affects all the store's messages
	case 2:
		l.region = w.region.ID
	case 3:
		l.kind = explain.Pick(w.c, raft.MsgApp, raft.MsgAppResp, raft.MsgHeartbeatResp, raft.MsgSnap,
			raft.MsgReadIndexResp)
	}
	w.cut(l)
}

// cut makes l the only network fault.
func (w *world) cut(l link) {
	what := "all messages"
	switch {
	case l.region != 0:
		what = fmt.Sprint("all messages for region ", l.region)
	case l.kind != 0:
		what = fmt.Sprint("each ", l.kind)
	}
	does := "delays"
	if l.delivery == storetest.Drop {
		does = "loses"
	}
	w.sayf("the network %s %s to and from store %d, and no others", does, what, l.store)
	w.cuts = []link{l}
}

// heal clears all faults. A store that is down restarts before the next step.
func heal(w *world) {
	w.sayf("the network and all stores recover")
	w.cuts = nil
	w.DeliverHeld()
	for _, n := range w.nodes {
		n.endFaults()
	}
}

// late redelivers an earlier message. It draws a type first and then a message of that type, so
// that rare types are as likely as common ones.
func late(w *world) {
	var byType [raft.MsgReadIndexResp + 1][]*replica.Message // each list is ordered newest first
	for i := len(w.Sent) - 1; i >= 0; i-- {
		m := &w.Sent[i]
		byType[m.Raft.Type] = append(byType[m.Raft.Type], m)
	}
	lists := slices.DeleteFunc(byType[:], func(list []*replica.Message) bool { return list == nil })
	if len(lists) == 0 {
		return
	}
	list := explain.Pick(w.c, lists...)
	maxAge := w.c.IntN(len(list)) // drawing twice favours newer messages
	w.deliverAgain(list[w.c.IntN(maxAge+1)])
}

func (w *world) deliverAgain(m *replica.Message) {
	w.sayf("late or duplicate: %s", storetest.FormatMessage(m))
	w.Deliver(*m)
}

// FirstMessages redelivers old messages to the store w.victim. For each peer the store has ever
// had, it delivers the first message that can create that peer.
func FirstMessages(w *world) {
	var peers []uint64
	for _, m := range w.Sent {
		canCreatePeer := m.Range != nil // other messages have no range
		isFirstForPeer := m.To.StoreID == w.victim.ID && !slices.Contains(peers, m.To.ID)
		if canCreatePeer && isFirstForPeer {
			peers = append(peers, m.To.ID)
			w.Deliver(m)
		}
	}
	if peers != nil {
		w.sayf("store %d: the first messages for peers %v arrive again", w.victim.ID, peers)
	}
}

// crash crashes a store now or during one of its next turns.
func crash(w *world) {
	n := explain.Pick(w.c, w.victim, w.asked(w.region))
	logKeeps := explain.Pick(w.c, storetest.Keeps...) // which unsynced writes survive
	dataKeeps := explain.Pick(w.c, storetest.Keeps...)
	how := w.c.IntN(6)
	effects := w.c.IntN(12)
	switch {
	case how > 2:
		w.sayf("store %d will crash after %d more effects; it %v, and restarts before the next step",
			n.ID, effects, logKeeps)
		n.CrashAt(storetest.Crash{Effect: effects, Keep: logKeeps})
	case how == 2:
		w.sayf("store %d crashes and stays down; it %v", n.ID, logKeeps)
		n.down = true
		n.Crash(logKeeps)
	default:
		w.sayf("store %d restarts; its log %v, its data %v", n.ID, logKeeps, dataKeeps)
		n.CrashDisks(logKeeps, dataKeeps)
		n.start()
	}
}

// Slow stalls one kind of background job on a store, advances the waiting jobs by one step, or
// pauses the store's loop.
func Slow(w *world) {
	n := explain.Pick(w.c, w.victim, w.victim, w.asked(w.region))
	kinds := []string{"SyncData", "Install", "Install", "Stream"} // a repeated kind is more likely
	if w.cfg.AsyncApply {
		kinds = append(kinds, "Apply", "Apply", "Apply", "Apply")
	}
	if w.cfg.AsyncLogWrites {
		kinds = append(kinds, "SyncLog")
	}
	how := w.c.IntN(6)
	kind := explain.Pick(w.c, kinds...)
	switch {
	case how == 5:
		w.sayf("store %d's loop is paused", n.ID)
		n.paused = true
	case how > 2 && len(n.Jobs) > 0:
		w.sayf("each job on store %d takes one step", n.ID)
		n.stepJobs(nil)
	default:
		w.sayf("each %s on store %d stalls", kind, n.ID)
		n.slow = append(n.slow, kind)
	}
}

// Events that give a store what no request can cause: snapshots, entries and reports that come late
// or again. Raft permits each of them to its sender.

package storemodel

import (
	"slices"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// newestLeader returns the leader and the term of the region's last applied entry. The injected
// messages name that leader as their sender. The result ok is false if that leader is unknown or is
// on the store w.victim, which gets these messages, or if w.victim is down.
func (w *world) newestLeader(h *regionmodel.History) (leader region.Peer, term uint64, ok bool) {
	term = h.Last().Entry.Term
	leader, ok = h.Leader(term)
	return leader, term, ok && leader.StoreID != w.victim.ID && w.victim.Running()
}

// Snapshot gives a store a snapshot that it hasn't asked for: of the region's newest state, or of
// an earlier one.
func Snapshot(w *world) {
	h := explain.Pick(w.c, w.region, explain.Pick(w.c, w.model.All...))
	snapshots := 1 + min(20, w.size.requests) // more than one only in a large case
	w.summarize(snapshots, func(int) {
		state := explain.Pick(w.c, h.Last(), explain.Pick(w.c, h.States...))
		w.snapshot(h, state)
	})
}

// snapshot gives the store w.victim a snapshot of the state s, if that state has a peer on the
// store.
func (w *world) snapshot(h *regionmodel.History, s *regionmodel.State) {
	from, term, ok := w.newestLeader(h)
	to, member := s.PeerOn(w.victim.ID)
	if !ok || !member || s.Merging != nil { // a region that is being merged sends no snapshot
		return
	}
	w.sayf("store %d receives a snapshot at %d/%d of %v", to.StoreID, s.Entry.Index, s.Entry.Term, s)
	w.victim.ReceiveSnapshot(snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  s.ID,
		From:      from,
		To:        to,
		Region:    s.Region,
		Position:  raftlog.Position{Index: s.Entry.Index, Term: s.Entry.Term},
		ConfState: s.Conf,
		Term:      term,
	}, s.Pairs.Batch())
}

// raftMessage returns a message between two peers of a region.
func raftMessage(r *region.Region, from, to region.Peer, m raft.Message) replica.Message {
	m.From = from.ID
	m.To = to.ID
	return replica.Message{RegionID: r.ID, From: from, To: to, Epoch: r.Epoch, Raft: m}
}

// appendAfter returns an append with the entries that follow a position.
func appendAfter(previous raftlog.Position, entries []raft.Entry, term, commit uint64) raft.Message {
	return raft.Message{
		Type:    raft.MsgApp,
		Term:    term,
		Index:   previous.Index,
		LogTerm: previous.Term,
		Entries: entries,
		Commit:  commit,
	}
}

// CatchUp gives each peer of a store all committed entries in one append, even if one of the
// entries removes that peer from its region.
func CatchUp(w *world) {
	for _, h := range w.model.All {
		v := w.victim.View(h.ID)
		last := h.Last()
		from, term, ok := w.newestLeader(h)
		isBehind := v.Applied.Index != 0 && v.Applied.Index != last.Entry.Index // 0: the peer has no data
		if !ok || !isBehind {
			continue
		}
		var entries []raft.Entry
		for index := v.Applied.Index + 1; index <= last.Entry.Index; index++ {
			entries = append(entries, h.At(index).Entry)
		}
		m := raftMessage(&last.Region, from, v.Peer, appendAfter(v.Applied, entries, term, last.Entry.Index))
		w.sayf("for peer %v: %s", v.Peer, storetest.FormatMessage(&m))
		w.Deliver(m)
	}
}

// Repeat puts an applied command into the region's log again, where it is usually stale. No request
// can do that. So Repeat writes the entry directly into the leader's log, restarts the leader, and
// sends the entry to the followers in the leader's name. It is as if the leader had crashed right
// after proposing the command.
func Repeat(w *world) {
	h := w.region
	candidates := w.drawRepeatable(h)
	n := w.leader(h)
	if n == nil || !n.idle || len(candidates) == 0 {
		return
	}
	e := explain.Pick(w.c, candidates...)
	// No leader appends a membership change before it has applied the previous one. A restart
	// relies on that: it takes a second change in the log as proof that the first is committed.
	if e.Type == raft.EntryConfChange && n.hasUnappliedChange(h.ID) {
		return
	}
	w.sayf("store %d appends entry %d's command to region %d again and restarts; %d ticks",
		n.ID, e.Index, h.ID, 2*electionTicks)
	v := n.View(h.ID)
	last := n.logs[h.ID].Last
	e.Index = last.Index + 1
	e.Term = v.Term
	var b raftlog.Batch
	b.Append(h.ID, []raft.Entry{e})
	w.Must("appending an entry", n.Log.Write(&b, engine.Synced))
	n.Crash(storetest.KeepAll)
	n.start()

	for _, p := range v.Region.Peers {
		if p != v.Peer {
			app := appendAfter(last, []raft.Entry{e}, v.Term, v.Applied.Index)
			w.Deliver(raftMessage(&v.Region, v.Peer, p, app))
		}
	}
	w.tick(2 * electionTicks)
}

// hasUnappliedChange reports whether a region's log has a membership change that the store has not
// applied yet.
func (n *node) hasUnappliedChange(regionID uint64) bool {
	applied := n.View(regionID).Applied.Index
	return slices.ContainsFunc(n.Entries(regionID), func(e raft.Entry) bool {
		return e.Type == raft.EntryConfChange && e.Index > applied
	})
}

// drawRepeatable returns the entries of a region that have taken effect. It usually leaves out the
// writes, which would outnumber the others.
func (w *world) drawRepeatable(h *regionmodel.History) []raft.Entry {
	var all, admin []raft.Entry
	for _, s := range h.States {
		if !s.Effective {
			continue
		}
		all = append(all, s.Entry)
		if _, isWrite := s.Command.(command.Write); !isWrite {
			admin = append(admin, s.Entry)
		}
	}
	if w.c.OneIn(4) || len(admin) == 0 {
		return all
	}
	return admin
}

// Report tells a store a state of the region, as the scheduler does. The state may be old.
func Report(w *world) {
	s := explain.Pick(w.c, w.region.Last(), explain.Pick(w.c, w.region.States...))
	w.sayf("the scheduler tells store %d: %v", w.victim.ID, s)
	w.victim.Store.Deliver(store.CurrentRegion{Region: s.Region})
}

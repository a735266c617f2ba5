// Events that inject what no request can cause: late or duplicate snapshots, entries and reports.
// Raft allows the sender to send any of them.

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

// newestLeader returns the leader and term of the region's last applied entry. Injected messages
// name that leader as their sender. ok is false if the leader is unknown or is on w.victim, the
// store that receives these messages, or if w.victim is down.
func (w *world) newestLeader(h *regionmodel.History) (leader region.Peer, term uint64, ok bool) {
	term = h.Last().Entry.Term
	leader, ok = h.Leader(term)
	return leader, term, ok && leader.StoreID != w.victim.ID && w.victim.Running()
}

// Snapshot sends a store an unsolicited snapshot of the region's latest state or of an earlier one.
func Snapshot(w *world) {
	h := explain.Pick(w.c, w.region, explain.Pick(w.c, w.model.All...))
	snapshots := 1 + min(20, w.size.requests) // more than one only in a large case
	w.summarize(snapshots, func(int) {
		state := explain.Pick(w.c, h.Last(), explain.Pick(w.c, h.States...))
		w.snapshot(h, state)
	})
}

// snapshot sends w.victim a snapshot of state s, provided that s has a peer on that store.
func (w *world) snapshot(h *regionmodel.History, s *regionmodel.State) {
	from, term, ok := w.newestLeader(h)
	to, member := s.PeerOn(w.victim.ID)
	if !ok || !member || s.Merging != nil { // a merging region doesn't send snapshots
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

// appendAfter returns an append message with the entries that follow a position.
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

// CatchUp sends each peer on a store all committed entries in a single append, even if one of them
// removes the peer from its region.
func CatchUp(w *world) {
	for _, h := range w.model.All {
		v := w.victim.View(h.ID)
		last := h.Last()
		from, term, ok := w.newestLeader(h)
		isBehind := v.Applied.Index != 0 && v.Applied.Index != last.Entry.Index // 0 means the peer has no data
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

// Repeat appends an applied command to the region's log again, where it is usually stale. No
// request can do that, so Repeat writes the entry directly to the leader's log, restarts the
// leader, and sends the entry to the followers on the leader's behalf. It is as if the leader had
// crashed right after proposing the command.
func Repeat(w *world) {
	h := w.region
	candidates := w.drawRepeatable(h)
	n := w.leader(h)
	if n == nil || !n.idle || len(candidates) == 0 {
		return
	}
	e := explain.Pick(w.c, candidates...)
	// A leader never appends a membership change until it has applied the previous one. A restart
	// relies on this: it treats a second change in the log as proof that the first is committed.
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

// hasUnappliedChange reports whether a region's log contains a membership change that the store has
// not yet applied.
func (n *node) hasUnappliedChange(regionID uint64) bool {
	applied := n.View(regionID).Applied.Index
	return slices.ContainsFunc(n.Entries(regionID), func(e raft.Entry) bool {
		return e.Type == raft.EntryConfChange && e.Index > applied
	})
}

// drawRepeatable returns the region's entries that have taken effect. It usually omits writes,
// which would outnumber the rest.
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

// Report sends a store one of the region's states, as the scheduler does. The state may be stale.
func Report(w *world) {
	s := explain.Pick(w.c, w.region.Last(), explain.Pick(w.c, w.region.States...))
	w.sayf("the scheduler tells store %d: %v", w.victim.ID, s)
	w.victim.Store.Deliver(store.CurrentRegion{Region: s.Region})
}

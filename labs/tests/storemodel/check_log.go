// Checks on messages and raft logs. A message can promise a term, a vote or entries. These must be
// durable in the sender's log before the message is sent, and the log must keep them afterwards.

package storemodel

import (
	"fmt"
	"maps"
	"slices"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/regionmodel"
	"tinykv/raft"
)

// promise is what a peer has told others in its latest term.
type promise struct {
	regionmodel.Promise
	peer  region.Peer
	round uint64 // the latest heartbeat round it has started or confirmed
}

// checkMessage checks a message that is about to be sent.
func (n *node) checkMessage(m *replica.Message) {
	if m.Kind != replica.KindRaft {
		return
	}
	h := n.model.Region(m.RegionID)
	fromHere := m.From.StoreID == n.ID && m.From.ID == m.Raft.From
	if h == nil || !fromHere || m.To != peerWithID(m.Raft.To) {
		want := named("address", "a message names its region, sender and receiver")
		n.failf("2ba.7", want, "%+v", *m)
	}
	made := regionmodel.PromiseOf(&m.Raft)
	if made.Term == 0 {
		return // the message promises nothing
	}

	// A destroyed peer may still send what it promised before its log was removed.
	log, hasLog := n.durableLogs[m.RegionID]
	isDestroyed := m.From.ID <= n.gone[m.RegionID]
	if hasLog || !isDestroyed {
		if v := h.RecordMessage(&m.Raft, log.Hard, log.Last.Index); v != nil {
			v.Got = fmt.Sprintf("[%s] leaves, but %s", storetest.FormatMessage(m), v.Got)
			n.require(v, "2ba.2 2cc.7")
		}
	}
	n.recordPromise(m, made)
	n.recordChangesSent(m)
	n.checkLeaseEnded(h, m)
	if m.Incarnation != 0 { // set only in a leader's last append before hibernation
		n.checkHibernation(h, m.Raft.Term)
	}
}

// recordPromise adds a message's promise to the sender's earlier promises. A new peer or a new term
// starts a new record.
func (n *node) recordPromise(m *replica.Message, made regionmodel.Promise) {
	p := n.promised[m.RegionID]
	if p.peer != m.From || p.Term < made.Term {
		p = promise{Promise: made, peer: m.From}
	}
	if p.Term != made.Term {
		return // the message is from an earlier term
	}
	p.Vote = max(p.Vote, made.Vote)
	p.Acked = max(p.Acked, made.Acked)
	switch m.Raft.Type {
	case raft.MsgApp, raft.MsgAppResp, raft.MsgHeartbeat, raft.MsgHeartbeatResp:
		p.round = max(p.round, m.Raft.Context)
	}
	n.promised[m.RegionID] = p
}

// recordChangesSent records in n.sent the last split or PrepareMerge in a message. These entries
// take keys away from the region, so the leader must give up its lease when it sends them.
func (n *node) recordChangesSent(m *replica.Message) {
	for _, e := range m.Raft.Entries {
		last := n.sent[m.RegionID]
		isNew := m.Raft.Term > last.Term || e.Index > last.Index
		if e.Type != raft.EntryNormal || !isNew {
			continue
		}
		decoded, _ := command.Decode(e.Data)
		switch decoded.(type) {
		case command.Split, command.PrepareMerge:
			n.sent[m.RegionID] = raftlog.Position{Index: e.Index, Term: m.Raft.Term}
		}
	}
}

// checkLeaseEnded checks that the sender of m holds no lease if m might allow another leader to
// write to the region's keys. The lease appears in the sender's view (its published state).
func (n *node) checkLeaseEnded(h *regionmodel.History, m *replica.Message) {
	v := n.Views[m.RegionID]
	// A TimeoutNow has to end the lease only if the region has more than two voters. With two
	// voters, the target can't win without this peer's vote. Also, a membership change in the same
	// iteration of the store's loop may make this peer the only voter, and a sole voter may keep
	// its lease.
	transfers := m.Raft.Type == raft.MsgTimeoutNow && len(h.Last().Conf.Voters) > 2
	mustEnd := transfers || m.Raft.Term > v.Term || n.mayLoseKeys(&v)
	if mustEnd && v.LeaseUntil > n.Clock() {
		n.failf("2ba.5 2bc.9 3bb.8 3bc.3", "its lease ends before ["+storetest.FormatMessage(m)+"] is sent",
			"it sends the message while it has the lease")
	}
}

// mayLoseKeys reports whether the leader has sent a split or a PrepareMerge that the view doesn't
// show yet.
func (n *node) mayLoseKeys(v *replica.View) bool {
	sent := n.sent[v.Region.ID]
	return sent.Term == v.Term && sent.Index > v.Applied.Index
}

// checkHibernation checks a leader that is sending its last append before hibernating. The leader
// must have no work left, and its followers, except for a minority that is down, must have its
// entire log.
func (n *node) checkHibernation(h *regionmodel.History, term uint64) {
	applied := max(n.records[h.ID].applied, replica.InitialPosition.Index)
	s := h.At(applied)
	last := n.logs[h.ID].Last.Index
	hasWork := s.Entry.Index != last || s.Merging != nil || s.Conf.AutoLeave
	n.check(!hasWork, "5e.3", "region %d has work, so it stays awake", h.ID)
	for _, p := range s.Peers {
		follower := n.nodeOf(p)
		follows := h.HasMember(p) && follower.promised[h.ID].Term <= term
		n.check(!follows || n.mayHibernateWithout(s, p) || follower.logs[h.ID].Last.Index >= last, "5e.2",
			"region %d stays awake while peer %v is missing entries", h.ID, p)
	}
}

// readLogs reads the state of all logs, which must preserve what the members have promised.
func (n *node) readLogs() {
	ids, err := n.Log.Regions()
	n.Must("listing the logs", err)
	n.logs = make(map[uint64]raftlog.State, len(ids))
	for _, id := range ids {
		n.logs[id], _, err = n.Log.State(id)
		n.Must("reading the state of a log", err)
	}
	for _, h := range n.model.All {
		p := n.promised[h.ID]
		log := n.logs[h.ID]
		if h.HasMember(p.peer) && !p.KeptBy(log.Hard, log.Last.Index) {
			n.failInvariant("durable", "2ba.3 2cc.12 3bb.10",
				"region %d's log keeps its promises: term %d, vote %d, entries up to %d",
				h.ID, p.Term, p.Vote, p.Acked)
		}
	}
}

// checkLogWrite checks what a write changed in the logs and whether it had to be synced.
func (n *node) checkLogWrite(synced bool) {
	before := n.logs
	n.readLogs()
	mustSync, maySync := false, false
	for _, id := range slices.Sorted(maps.Keys(n.logs)) {
		old, log := before[id], n.logs[id]
		mustSync = mustSync || needsSync(&old, &log)
		maySync = maySync || n.allowsSync(&old, &log)
		// The start of a log also moves when the log is created or accepts a snapshot.
		existed := old.Last.Index > 0
		isCompacted := log.Truncated != old.Truncated && existed && !acceptsSnapshot(&old, &log)
		if isCompacted {
			n.checkCompaction(id, old.Truncated, log.Truncated)
		}
	}
	for _, h := range n.model.All {
		_, had := before[h.ID]
		_, has := n.logs[h.ID]
		if had && !has {
			n.check(n.durableRecords[h.ID].Tombstone, "3ba.10",
				"region %d's log is kept until its tombstone is durable", h.ID)
		}
	}

	needless := synced && !mustSync && !maySync
	missing := !synced && mustSync && !n.cfg.AsyncLogWrites
	if needless || missing {
		n.failf("2ba.4", "a write to the log is synced if and only if it has a term, a vote, entries, a snapshot "+
			"or a new region", "the last write has one of these: %v; it is synced: %v", mustSync, synced)
	}
	if synced {
		n.durableLogs = n.logs
		n.syncingLogs = nil
	}
}

// acceptsSnapshot reports whether a write recorded a new snapshot in a log.
func acceptsSnapshot(old, log *raftlog.State) bool {
	return log.Install != nil && (old.Install == nil || old.Install.File != log.Install.File)
}

// needsSync reports whether a change to a log must be synced.
func needsSync(old, log *raftlog.State) bool {
	newTermOrVote := log.Hard.Term != old.Hard.Term || log.Hard.Vote != old.Hard.Vote
	return newTermOrVote || log.Last != old.Last || acceptsSnapshot(old, log)
}

// allowsSync reports whether a change to a log may be synced even though it promises nothing.
func (n *node) allowsSync(old, log *raftlog.State) bool {
	newOwner := log.Last.Index == 0 // the log of a peer that has no data yet
	installed := old.Install != nil && log.Install == nil
	// The store's provided code, which the student doesn't write, syncs a commit index that may
	// cover a membership change. After a restart, any entry could be such a change as far as the
	// store can tell.
	mayCommitChange := log.Hard.Commit > old.Hard.Commit && (n.starts > 1 || n.changesMembers)
	return newOwner || installed || mayCommitChange
}

// checkCompaction checks a write that moved the start of a region's log. The log may drop only
// entries whose effects are durable in the data engine.
func (n *node) checkCompaction(id uint64, from, to raftlog.Position) {
	durable := n.durableRecords[id].applied
	n.checkInvariant("log-kept", from.Index < to.Index && to.Index <= durable, "2cb.9",
		"region %d's log is compacted only up to %d, which is durable in the data engine", id, durable)
	n.check(n.stateAt(id, to.Index).Entry.Term == to.Term, "2cb.1", "the log knows the term of its last deleted entry")
}

// checkLogOnDisk compares what each log returns, both from its cache and from disk, with the
// committed entries.
func (n *node) checkLogOnDisk() {
	for _, h := range n.model.All {
		r := n.records[h.ID]
		if r.Peer.ID == 0 || r.Tombstone {
			continue
		}
		_, onDisk := n.LogOnDisk(h.ID)
		for _, e := range slices.Concat(n.Entries(h.ID), onDisk) {
			if e.Index <= r.applied && e.Term != h.At(e.Index).Entry.Term {
				n.failInvariant("state-machine-safety", "2ba.1",
					"entry %d of region %d is the committed one", e.Index, h.ID)
			}
		}
	}
}

// Persisting a Ready: what is written to the log, and which messages wait for that write.

package replica

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// persist adds the log writes and the messages of rd to w, which can already hold the work of other
// peers. Each change of the hard state is written, even a commit index alone. No vote or
// acknowledgement is sent before it is durable, and rd causes no sync that it doesn't need.
//
// A large w.Log is written in parts, so raft must be able to restart from any prefix of w.Log. Raft
// accepts entries of a later term than the hard state has. The region may have no log yet.
// [Replica.acceptSnapshot] has work to do even if rd has no snapshot, and persist returns its
// error.
//
// See [Replica.appendEntries], [Replica.ensureLogExists] and [Replica.buildMessages].
func (r *Replica) persist(rd *raft.Ready, w *Work) error {
	if err := r.acceptSnapshot(rd.Snapshot, w); err != nil {
		return err
	}
	r.appendEntries(rd.Entries, w)
	// The hard state comes last, because its commit index can refer to the new entries.
	if !rd.HardState.IsEmpty() {
		r.ensureLogExists(w)
		w.Log.SetHard(r.id, rd.HardState)
	}
	// The durability only rises: another peer's Ready can need the sync.
	if rd.MustSync {
		w.Durability = engine.Synced
	}
	w.Immediate = r.buildMessages(w.Immediate, rd.Immediate(), w)
	w.Deferred = r.buildMessages(w.Deferred, rd.Deferred(), w)
	return nil
}

// ensureLogExists adds the creation of the region's log to w.Log, unless that log exists. The
// creation must come before any other write for the region.
func (r *Replica) ensureLogExists(w *Work) {
	if !r.logged {
		r.logged = true
		w.Log.Create(r.id, raftlog.Position{}, raft.HardState{})
	}
	// A peer without data has no record in the data engine, so it writes its id into the log, as
	// the log's owner. Otherwise a message for an older peer of the region could create that older
	// peer after a restart. The older peer would use the log, and its removal would delete this
	// peer's vote. CockroachDB writes RaftReplicaID for the same reason.
	if !r.Initialized() && r.owner != r.peer.ID {
		r.owner = r.peer.ID
		w.Log.SetOwner(r.id, r.owner)
	}
}

// claimLog makes a peer without data the owner of a log that an older peer has left. The peer must
// own the log durably before it sends its first promise (a vote or an acknowledgement). persist
// doesn't always ensure that: the peer has inherited the older peer's term and vote, so raft's
// Ready may have nothing to write.
func (r *Replica) claimLog(w *Work) {
	if r.logged && !r.Initialized() && r.owner != r.peer.ID {
		r.ensureLogExists(w)
		w.Durability = engine.Synced
	}
}

// appendEntries appends entries to the log, if there are any. A peer that gets entries has a log.
func (r *Replica) appendEntries(entries []raft.Entry, w *Work) {
	if len(entries) == 0 {
		return
	}
	w.Log.Append(r.id, entries)
	r.compact.appended(entries)
}

// buildMessages appends the raft messages to out and returns it. Each Message names the region, its
// applied epoch, this peer and the receiver ([peerCache.get]). A message to an unknown receiver is
// dropped; raft allows messages to be lost.
//
// A MsgSnap goes to [Replica.stream] instead, even if its receiver is unknown.
func (r *Replica) buildMessages(out []Message, messages []raft.Message, w *Work) []Message {
	for i := range messages {
		m := &messages[i]
		to := r.peers.get(m.To)
		switch {
		case m.Type == raft.MsgSnap:
			r.stream(m, to, w)
		case to.ID != raft.None:
			out = append(out, Message{RegionID: r.id, From: r.peer, To: to, Epoch: r.region.Epoch, Raft: *m})
		}
	}
	return out
}

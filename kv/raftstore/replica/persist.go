// Persisting a Ready: what is written to the log, and which messages wait for that write.

package replica

import (
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// persist adds rd's log writes and messages to w, which may already hold work from other peers.
// Every hard state change is written, even if only the commit index changed. No vote or
// acknowledgement is sent before it is durable, and rd causes no unnecessary sync.
//
// A large w.Log is written in parts, so raft must be able to restart from any prefix of w.Log. Raft
// accepts entries whose term is later than the hard state's. The region may not have a log yet.
// [Replica.acceptSnapshot] has work to do even if rd has no snapshot; if it fails, persist returns
// the error.
//
// See [Replica.appendEntries], [Replica.ensureLogExists] and [Replica.buildMessages].
func (r *Replica) persist(rd *raft.Ready, w *Work) error {
	if err := r.acceptSnapshot(rd.Snapshot, w); err != nil {
		return err
	}
	r.appendEntries(rd.Entries, w)
	// The hard state comes last, because its commit index may refer to the new entries.
	if !rd.HardState.IsEmpty() {
		r.ensureLogExists(w)
		w.Log.SetHard(r.id, rd.HardState)
	}
	// Never lower the durability: another peer's Ready may need the sync.
	if rd.MustSync {
		w.Durability = engine.Synced
	}
	w.Immediate = r.buildMessages(w.Immediate, rd.Immediate(), w)
	w.Deferred = r.buildMessages(w.Deferred, rd.Deferred(), w)
	return nil
}

// ensureLogExists adds to w.Log a write that creates the region's log, unless the log already
// exists. That write must precede any other write for the region.
func (r *Replica) ensureLogExists(w *Work) {
	if !r.logged {
		r.logged = true
		w.Log.Create(r.id, raftlog.Position{}, raft.HardState{})
	}
	// A peer without data has no record in the data engine, so it records its id in the log as the
	// log's owner. Otherwise, after a restart, a message for an older peer of the region could
	// create that peer. The older peer would use the log, and removing the older peer would delete
	// this peer's vote. CockroachDB writes RaftReplicaID for the same reason.
	if !r.Initialized() && r.owner != r.peer.ID {
		r.owner = r.peer.ID
		w.Log.SetOwner(r.id, r.owner)
	}
}

// claimLog makes a peer without data the owner of a log left behind by an older peer. The ownership
// must be durable before the peer sends its first promise (a vote or an acknowledgement). persist
// doesn't always ensure this: the peer inherited the older peer's term and vote, so raft's Ready
// may have nothing to write.
func (r *Replica) claimLog(w *Work) {
	if r.logged && !r.Initialized() && r.owner != r.peer.ID {
		r.ensureLogExists(w)
		w.Durability = engine.Synced
	}
}

// appendEntries appends entries, if any, to the log. A peer that receives entries already has a
// log.
func (r *Replica) appendEntries(entries []raft.Entry, w *Work) {
	if len(entries) == 0 {
		return
	}
	w.Log.Append(r.id, entries)
	r.compact.appended(entries)
}

// buildMessages appends the raft messages to out and returns the result. Each Message specifies the
// region, its applied epoch, this peer and the recipient ([peerCache.get]). A message to an unknown
// recipient is dropped; raft tolerates message loss.
//
// A MsgSnap goes to [Replica.stream] instead, even if its recipient is unknown.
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

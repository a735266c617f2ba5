package raft

import (
	"errors"
	"fmt"
)

// Snapshots (§7): a follower whose next entry has been compacted receives the state instead.

// sendSnapshot sends the snapshot from Storage to follower p, whose next entry has been compacted.
// The node must be the leader. Afterwards, p is waiting for that snapshot ([ProgressState]).
//
// Snapshots are expensive, so Storage isn't even asked for one if p is not active. In that case, or
// on ErrSnapshotTemporarilyUnavailable, sendSnapshot returns nil and leaves p in ProgressProbe. No
// append is due until the follower responds to a heartbeat.
//
// Any other Storage error is returned, and nothing changes. A snapshot that doesn't cover the
// follower's next entry is also an error.
//
// See [raft.send], [progress.become] and [progress.due].
func (r *raft) sendSnapshot(p *progress) error {
	if !p.active {
		// The probe counts as sent. Otherwise the append would be due again in every Ready.
		p.probeAfterSnapshot(false)
		return nil
	}
	snap, err := r.cfg.Storage.Snapshot()
	if errors.Is(err, ErrSnapshotTemporarilyUnavailable) {
		p.probeAfterSnapshot(false)
		return nil
	}
	if err != nil {
		return err
	}
	if snap.Metadata.Index < p.next {
		return fmt.Errorf("storage returned a snapshot at %d, but entry %d has been compacted",
			snap.Metadata.Index, p.next)
	}
	r.send(Message{Type: MsgSnap, To: p.id, Snapshot: &snap})
	p.become(ProgressSnapshot)
	p.pendingSnapshot = snap.Metadata.Index
	return nil
}

// checkSnapshot checks that the snapshot has an index above 0, a term from 1 up to the message's
// term, and a valid configuration (newMembership). If not, or if the snapshot is missing, it
// returns an error wrapping ErrBadMessage.
func (m *Message) checkSnapshot() error {
	s := m.Snapshot
	if s == nil || s.Metadata.Index == 0 || s.Metadata.Term == 0 || s.Metadata.Term > m.Term {
		return fmt.Errorf("%w: snapshot without a valid index and term", ErrBadMessage)
	}
	if _, err := newMembership(s.Metadata.ConfState); err != nil {
		return fmt.Errorf("%w: snapshot: %w", ErrBadMessage, err)
	}
	return nil
}

// handleSnapshot is the follower's side of a MsgSnap (figure 13). m is valid and comes from the
// leader of r.term, but may be late or a duplicate. That leader or this node may be missing from
// r.members.
//
// Afterwards, the snapshot's last entry is committed. The follower never reverts to an older state,
// and never loses an entry that it may have acknowledged to this leader. It acknowledges its commit
// index with a MsgAppResp, after its disk write.
//
// The snapshot replaces the log only if the follower can't reach the snapshot's state by applying
// its own entries. The snapshot is then pending for the next Ready and shares no memory with m
// except Data. The invariants of [raftLog] and [unstable] hold. No later Ready contains entries
// from the old log, and unfinished writes of that log don't make anything durable. The node adopts
// the snapshot's configuration, even if it is not a member.
//
// A Storage error is returned, and no response is sent.
//
// See [raftLog.matches], [raftLog.restore], [ConfState.clone], [newMembership],
// [raft.switchToConfig] and [raft.sendDeferred].
func (r *raft) handleSnapshot(m *Message) error {
	meta := m.Snapshot.Metadata
	if meta.Index > r.log.committed {
		known, err := r.log.matches(meta.Index, meta.Term)
		if err != nil {
			return fmt.Errorf("raft: term of entry %d: %w", meta.Index, err)
		}
		if known {
			// Keep the log: the leader may be relying on the entries after the snapshot.
			r.log.commitTo(meta.Index)
		} else {
			snap := *m.Snapshot
			snap.Metadata.ConfState = meta.ConfState.clone()
			members, _ := newMembership(meta.ConfState) // checkSnapshot has validated it
			r.log.restore(&snap)
			r.switchToConfig(members)
		}
	}
	r.sendDeferred(Message{Type: MsgAppResp, To: m.From, Index: r.log.committed})
	return nil
}

// restore replaces the log with a received snapshot, which stays pending until it is durable.
func (l *raftLog) restore(s *Snapshot) {
	// This also drops the pending writes, which must not mark entries in the new log as durable.
	l.unstable = unstable{snapshot: s, offset: s.Metadata.Index + 1, inProgress: s.Metadata.Index}
	l.committed = s.Metadata.Index
	l.applying = s.Metadata.Index
	l.lastTerm = s.Metadata.Term
}

// reportSnapshot handles the transport's report on a snapshot for node id. The report may be late,
// so it counts only if this node is the leader and is still waiting for the outcome of a snapshot
// it sent to that member.
//
// The leader then probes, but only after the member has responded to a heartbeat. A snapshot that
// arrived is not resent, even though it may not be installed yet. A failed snapshot is resent.
//
// See [progress.become].
func (r *raft) reportSnapshot(id uint64, status SnapshotStatus) {
	if r.role != StateLeader {
		return
	}
	p := findProgress(r.leader.progress, id)
	if p == nil || p.state != ProgressSnapshot {
		return
	}
	p.probeAfterSnapshot(status == SnapshotFinish)
}

// probeAfterSnapshot switches to the probe state, waiting for a response. If the pending snapshot
// has arrived, the probe starts after it.
func (p *progress) probeAfterSnapshot(arrived bool) {
	if arrived {
		p.next = p.pendingSnapshot + 1
	}
	p.become(ProgressProbe)
	p.probeSent = true
}

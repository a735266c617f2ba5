package raft

import (
	"errors"
	"fmt"
)

// Snapshots (§7): a follower whose next entry is compacted receives the state instead.

// sendSnapshot sends the snapshot of Storage to the follower p, whose next entry is compacted. The
// node must be the leader. Afterwards p waits for that snapshot ([ProgressState]).
//
// A snapshot is expensive, so Storage isn't even asked for one if p is not active. In that case,
// and after ErrSnapshotTemporarilyUnavailable, the result is nil and p is in ProgressProbe. No
// append is due until the follower answers a heartbeat.
//
// Any other Storage error is returned, and changes nothing. A snapshot that doesn't cover the
// follower's next entry is an error too.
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

// checkSnapshot requires a snapshot with an index above 0, a term from 1 up to the message's term,
// and a valid configuration (newMembership). Otherwise, and for a missing snapshot, it returns an
// error that wraps ErrBadMessage.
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
// leader of r.term, but can be late or a duplicate. r.members can lack that leader or this node.
//
// Afterwards the snapshot's last entry is committed. The follower never goes back to an older
// state, and never loses an entry that it may have acknowledged to this leader. It acknowledges its
// commit index with a MsgAppResp, after its disk write.
//
// The snapshot replaces the log only if the follower can't reach the snapshot's state by applying
// its own entries. The snapshot is then pending for the next Ready, and shares no memory with m
// except Data. The invariants of [raftLog] and [unstable] hold. No later Ready has entries of the
// old log, and unfinished writes of that log make nothing durable. The node has the snapshot's
// configuration, even if it is not a member.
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
			// The log stays: the leader may count on the entries after the snapshot.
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

// restore replaces the log by a received snapshot, which is pending until it is durable.
func (l *raftLog) restore(s *Snapshot) {
	// This also drops the pending writes, which must not mark entries of the new log as durable.
	l.unstable = unstable{snapshot: s, offset: s.Metadata.Index + 1, inProgress: s.Metadata.Index}
	l.committed = s.Metadata.Index
	l.applying = s.Metadata.Index
	l.lastTerm = s.Metadata.Term
}

// reportSnapshot handles the transport's report about a snapshot for the node id. The report can be
// late: it counts only if this node is the leader and still waits for the outcome of a snapshot
// that it has sent to that member.
//
// The leader then probes, once the member has answered a heartbeat. A snapshot that has arrived is
// not resent, although it may not be installed yet. A snapshot that has failed is resent.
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

// probeAfterSnapshot changes the state to a probe that waits for a response. If the pending
// snapshot has arrived, the probe begins after that snapshot.
func (p *progress) probeAfterSnapshot(arrived bool) {
	if arrived {
		p.next = p.pendingSnapshot + 1
	}
	p.become(ProgressProbe)
	p.probeSent = true
}

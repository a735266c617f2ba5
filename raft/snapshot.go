package raft

import (
	"errors"
	"fmt"
)

// Snapshots (§7): a follower whose next entry is compacted receives the state instead.

// sendSnapshot sends a follower the snapshot of Storage in a MsgSnap, which needn't wait for the disk ([raft.send]). The leader
// then sends it nothing else until the outcome is known (ProgressSnapshot, pendingSnapshot).
//
// A snapshot is expensive, so a follower that hasn't responded lately (progress.active) gets none. Storage may also be creating
// it still (ErrSnapshotTemporarilyUnavailable). Neither is an error: the progress shows a probe in flight, so that the
// next answered heartbeat leads to another attempt.
//
// It returns other errors of Storage, and an error for a snapshot that doesn't cover entry p.next. An error changes nothing.
func (r *raft) sendSnapshot(p *progress) error {
	if !p.active {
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
		return fmt.Errorf("storage returned a snapshot at %d, and entry %d is compacted", snap.Metadata.Index, p.next)
	}
	r.send(Message{Type: MsgSnap, To: p.id, Snapshot: &snap})
	p.become(ProgressSnapshot)
	p.pendingSnapshot = snap.Metadata.Index
	return nil
}

// checkSnapshot requires a snapshot with an index above 0, a term from 1 up to the message's term, and a valid
// configuration (newMembership). Otherwise, and for a missing snapshot, it returns an error that wraps ErrBadMessage.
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

// handleSnapshot is the follower's side of a valid MsgSnap. The message may be late or repeated, and must undo nothing:
// committed entries stay, and so does a log that has the snapshot's last entry ([raftLog.matches]), whose later entries may be
// acknowledged. That log only learns what is committed.
//
// Any other log is replaced. It is then empty, ends at the snapshot, and is committed up to there. The snapshot is pending
// (unstable) and goes into the next Ready in place of the entries that it covers; it isn't applied yet, and the end of an earlier
// write no longer marks anything as durable. Its configuration takes effect at once (newMembership, switchToConfig), even if it lacks
// this node. Messages are shared, so the log needs its own copy of the metadata (ConfState.clone), though not of the data.
//
// The answer is always a deferred MsgAppResp for the commit index, up to which the logs are equal. After an error of Storage,
// which is returned, nothing has changed and nothing is sent.
func (r *raft) handleSnapshot(m *Message) error {
	meta := m.Snapshot.Metadata
	if meta.Index > r.log.committed {
		known, err := r.log.matches(meta.Index, meta.Term)
		if err != nil {
			return fmt.Errorf("raft: term of entry %d: %w", meta.Index, err)
		}
		if known {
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
	l.unstable = unstable{snapshot: s, offset: s.Metadata.Index + 1, inProgress: s.Metadata.Index}
	l.committed = s.Metadata.Index
	l.applying = s.Metadata.Index
	l.lastTerm = s.Metadata.Term
}

// reportSnapshot ends a leader's wait for a snapshot to a member, and has no effect if there is no such wait. Without the
// report, the leader would wait forever for a lost snapshot.
//
// The leader then probes, once a heartbeat is answered (probeSent): after the snapshot if that has arrived (SnapshotFinish),
// and otherwise at the same compacted entry, which leads to another snapshot. Arrived is not installed, so the report proves
// nothing about match.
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

// probeAfterSnapshot changes the state to a probe that waits for a response. It follows the pending snapshot if that has
// arrived.
func (p *progress) probeAfterSnapshot(arrived bool) {
	if arrived {
		p.next = p.pendingSnapshot + 1
	}
	p.become(ProgressProbe)
	p.probeSent = true
}

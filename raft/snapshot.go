package raft

import (
	"errors"
	"fmt"
)

// Snapshots (§7): a follower whose next entry is compacted receives the state instead.

// sendSnapshot tries to send the snapshot of Storage to the follower p.id.
//
// You may assume that this node is the leader, and that the follower needs a compacted entry.
//
// Below, "pause the follower" means: change p.state to ProgressProbe, and then set p.probeSent to
// true. The leader then tries again at the follower's next response to a heartbeat.
//
// If p.active is false, the follower has not responded lately. Don't even ask Storage for a
// snapshot, because a snapshot is expensive. Send nothing, pause the follower, and return nil.
//
// If p.active is true, call Storage.Snapshot. The first case that fits applies:
//  1. The error is ErrSnapshotTemporarilyUnavailable: the snapshot is not ready yet. Send nothing,
//     pause the follower, and return nil.
//  2. There is any other error. Change nothing, and return the error.
//  3. The index of the snapshot is below p.next, so the snapshot doesn't cover the entry that the
//     follower needs. Change nothing, and return an error.
//  4. Otherwise send the snapshot in a MsgSnap. Use [raft.send], because the message doesn't have
//     to wait until this node's state is durable. Change p.state to ProgressSnapshot, in which the
//     leader sends the follower no appends. Then set p.pendingSnapshot to the index of the
//     snapshot.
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

// handleSnapshot is the follower's side of a MsgSnap. It decides whether the snapshot replaces the
// log, and then answers. The message can arrive late or twice, and must not take the follower back
// to an older state.
//
// You may assume that m comes from the leader of r.term, and that the snapshot is valid.
//
// Let meta be m.Snapshot.Metadata. The first case that fits decides what happens to the log:
//  1. meta.Index <= r.log.committed. The snapshot has nothing new, so change no state.
//  2. [raftLog.matches], called with meta.Index and meta.Term, returns an error of Storage. Return
//     that error at once, with no answer.
//  3. matches returns true: the log has this entry. Raise the commit index to meta.Index. Keep all
//     entries, because the follower has perhaps acknowledged the entries after meta.Index.
//  4. Otherwise replace the log by the snapshot.
//
// To replace the log, make all these changes:
//   - Remove all entries. The log's last index must then be meta.Index, and its last term
//     meta.Term.
//   - Set r.log.committed and r.log.applying to meta.Index. Don't change r.log.applied.
//   - Copy the Snapshot struct, and clone its Metadata.ConfState (ConfState.clone), because other
//     nodes can share m. The bytes of Data need no copy.
//   - Put the copy into the log's unstable part, as a pending snapshot that no Ready has returned
//     yet. The next Ready must return the snapshot, and none of the old entries.
//   - Empty r.log.writes, the list of unfinished writes. These writes contain entries of the old
//     log, so they must mark nothing as durable when they end.
//   - Make meta.ConfState the node's configuration (newMembership, switchToConfig), even if this
//     node is not a member of that configuration.
//
// In the cases 1, 3 and 4, answer at the end with a MsgAppResp. Its Index is r.log.committed as it
// is now: the two logs are equal up to that index. The response must leave only after the write to
// disk (sendDeferred).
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

// reportSnapshot handles the transport's report about a snapshot that this node has sent to the
// node id. Without the report, the leader would wait forever for a lost snapshot.
//
// Change nothing if one of these conditions holds:
//   - This node is not the leader.
//   - id is not a member.
//   - The state in the member's progress is not ProgressSnapshot.
//
// Otherwise let p be the member's progress. Don't change p.match, because the member perhaps has
// not installed the snapshot yet. Take these steps in order:
//  1. If status is SnapshotFinish, the snapshot has arrived: set p.next to p.pendingSnapshot+1. For
//     any other status, don't change p.next. The entry at p.next is still compacted, so the leader
//     will send another snapshot.
//  2. Call [progress.become] with ProgressProbe. That call also resets p.pendingSnapshot.
//  3. Set p.probeSent to true, so that the next append waits for a response to a heartbeat.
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

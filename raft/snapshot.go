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
// The first case that fits applies:
//  1. p.active is false: the follower has not responded lately. Pause the follower: p.state becomes
//     ProgressProbe, and p.probeSent becomes true. Send nothing, and return nil. Don't even ask
//     Storage for a snapshot, because a snapshot is expensive.
//  2. Storage.Snapshot returns ErrSnapshotTemporarilyUnavailable: the snapshot is not ready yet.
//     Pause the follower as in case 1, send nothing, and return nil.
//  3. Storage.Snapshot returns any other error. Change nothing, and return the error.
//  4. The index of the snapshot is below p.next, so the snapshot doesn't cover the entry that the
//     follower needs. Change nothing, and return an error.
//  5. Otherwise send the snapshot in a MsgSnap. Use [raft.send], because the message doesn't have
//     to wait until this node's state is durable.
//
// After the cases 1 and 2, the leader tries again at the follower's next response to a heartbeat.
//
// After case 5, p.state is ProgressSnapshot, and p.pendingSnapshot is the index of the snapshot. In
// this state the leader sends the follower no appends.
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

// handleSnapshot is the follower's side of a MsgSnap. The message can arrive late or twice, and
// must not take the follower back to an older state. Below, meta is m.Snapshot.Metadata.
//
// You may assume that m comes from the leader of r.term, and that the snapshot is valid.
//
// The first case that fits applies:
//  1. meta.Index <= r.log.committed. The snapshot has nothing new, and the node's state doesn't
//     change.
//  2. The log has an entry with meta.Index and meta.Term ([raftLog.matches]). The commit index
//     becomes meta.Index. All entries stay, because the follower has perhaps acknowledged the
//     entries after meta.Index.
//  3. Otherwise the snapshot replaces the log.
//
// After case 3:
//   - The log has no entries. Its last index is meta.Index, and its last term is meta.Term.
//   - r.log.committed and r.log.applying are meta.Index. r.log.applied doesn't change.
//   - The snapshot is pending: it is in the log's unstable part, and no Ready has returned it yet.
//     The next Ready returns the snapshot, and none of the old entries.
//   - r.log.writes, the list of unfinished writes, is empty. A write that began before the snapshot
//     arrived contains entries of the old log. When such a write ends, it must mark nothing as
//     durable.
//   - meta.ConfState is the node's configuration (newMembership, switchToConfig), even if this node
//     is not a member of that configuration.
//   - The pending snapshot has its own copy of the metadata (ConfState.clone), because other nodes
//     can share m. The snapshot's Data needs no copy.
//
// In all three cases the follower answers with a MsgAppResp that must leave only after the write to
// disk (sendDeferred). The Index of the response is r.log.committed at the end of this call: the
// two logs are equal up to that index.
//
// If Storage fails, handleSnapshot returns the error, changes nothing and sends nothing.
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

// reportSnapshot handles the transport's report about a snapshot that this node has sent to a
// member. The argument id identifies that member. The argument status says whether the snapshot has
// arrived. Without the report, the leader would wait forever for a lost snapshot. Below, p is the
// progress of that member.
//
// In each of these cases nothing changes:
//   - This node is not the leader.
//   - id is not a member.
//   - p.state is not ProgressSnapshot.
//
// Otherwise p.state becomes ProgressProbe, and p.probeSent becomes true. So the next append waits
// for a response to a heartbeat. p.next depends on status:
//   - SnapshotFinish: the snapshot has arrived. p.next becomes p.pendingSnapshot+1. Read
//     p.pendingSnapshot first, because a change of state resets that field to 0.
//   - Any other status: p.next doesn't change. The entry at p.next is compacted, so the leader will
//     send another snapshot.
//
// p.match never changes here, because the member perhaps has not installed the snapshot yet.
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

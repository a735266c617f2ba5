package raft

import (
	"errors"
	"fmt"
)

// Snapshots on request, as in TiKV: for an application that has the log, but can't apply it.
//
// A snapshot replaces the whole log, and the follower must not lose an entry that it has
// acknowledged. So it takes only a snapshot that covers its last entry, and lets the leader catch
// up with that entry by appending no more.

// RequestSnapshot says whether the application needs a snapshot although the log is complete. While
// it does, a follower asks for one after each heartbeat. A leader gets none: it should transfer its
// leadership. The request ends when a Ready has a snapshot.
func (rn *RawNode) RequestSnapshot(wanted bool) { rn.r.wantsSnapshot = wanted }

// stepWhileWantingSnapshot processes a message from the leader of the term.
func (r *raft) stepWhileWantingSnapshot(m *Message) error {
	switch m.Type {
	case MsgApp:
		// A leader commits nothing without an entry of its own term, and may need this node for that.
		if r.log.lastTerm == r.term {
			m.Entries = nil
		}
	case MsgHeartbeat:
		r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Reject: true, Hint: r.log.last()})
	case MsgSnap:
		if m.Snapshot.Metadata.Index >= r.log.last() {
			r.takeRequestedSnapshot(*m.Snapshot)
		}
	}
	return r.dispatchFromLeader(m)
}

// takeRequestedSnapshot replaces the log, even if the log has the last entry of the snapshot.
func (r *raft) takeRequestedSnapshot(snap Snapshot) {
	snap.Metadata.ConfState = snap.Metadata.ConfState.clone()
	members, _ := newMembership(snap.Metadata.ConfState) // checkSnapshot has validated it
	r.log.restore(&snap)
	r.switchToConfig(members)
	r.wantsSnapshot = false
}

// handleSnapshotRequest makes a snapshot due for a follower whose log ends at last, if the snapshot
// would cover that log. Otherwise the follower asks again after the next heartbeat.
func (r *raft) handleSnapshotRequest(p *progress, last uint64) {
	p.snapshotRequested = p.state != ProgressSnapshot && p.match <= last && last <= r.log.applied
}

// sendRequestedSnapshot answers the request of a follower. It returns errors of Storage.
func (r *raft) sendRequestedSnapshot(p *progress) error {
	snap, err := r.cfg.Storage.Snapshot()
	if err != nil && !errors.Is(err, ErrSnapshotTemporarilyUnavailable) {
		return fmt.Errorf("requested snapshot: %w", err)
	}
	p.snapshotRequested = false
	if err != nil {
		return nil
	}
	r.send(Message{Type: MsgSnap, To: p.id, Snapshot: &snap})
	if snap.Metadata.Index >= p.match {
		p.become(ProgressSnapshot)
		p.pendingSnapshot = snap.Metadata.Index
	}
	return nil
}

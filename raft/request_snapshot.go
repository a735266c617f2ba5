package raft

import (
	"errors"
	"fmt"
)

// Snapshots on request, as in TiKV: for an application that has the log, but can't apply it.
//
// A snapshot replaces the whole log, and the follower must not lose an entry that it has
// acknowledged. So it takes only a snapshot that covers its last entry. To let the leader apply
// that entry, it appends only once in an election timeout. It can't stop altogether, because the
// leader may need its acknowledgements before it can make a snapshot.

// RequestSnapshot says whether the application needs a snapshot although the log is complete. While
// it does, a follower asks for one after each heartbeat. A leader gets none: it should transfer its
// leadership. The request ends when a Ready has a snapshot.
func (rn *RawNode) RequestSnapshot(wanted bool) { rn.r.wantsSnapshot = wanted }

// stepWhileWantingSnapshot processes a message from the leader of the term.
func (r *raft) stepWhileWantingSnapshot(m *Message) error {
	switch m.Type {
	case MsgApp:
		if r.now < r.noAppendBefore {
			m.Entries = nil
		}
	case MsgHeartbeat:
		r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Reject: true, Hint: r.log.last()})
	case MsgSnap:
		if m.Snapshot.Metadata.Index >= r.log.last() {
			r.takeRequestedSnapshot(*m.Snapshot)
		}
	}
	last := r.log.last()
	err := r.dispatchFromLeader(m)
	if r.log.last() > last {
		r.noAppendBefore = r.now + uint64(r.cfg.ElectionTicks)
	}
	return err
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

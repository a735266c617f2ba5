package raft

import (
	"errors"
	"fmt"
)

// Snapshots on request, as in TiKV: for an application that has the log, but can't apply it.
//
// A snapshot replaces the whole log, and the follower must not lose an entry that it has
// acknowledged. So the follower takes only a snapshot that covers its last entry. The leader can
// make such a snapshot only after it has applied that entry. If the follower kept appending, its
// last entry might always be too new. So after each append it pauses for an election timeout. It
// can't stop altogether, because the leader may need its acknowledgements to make a snapshot.

// RequestSnapshot says whether the application needs a snapshot although the log is complete. While
// one is wanted, a follower asks for a snapshot after each heartbeat. A leader gets none: it should
// transfer its leadership. The request ends when a Ready has a snapshot.
func (rn *RawNode) RequestSnapshot(wanted bool) { rn.r.wantsSnapshot = wanted }

// stepWhileWantingSnapshot processes a message from the leader of the term.
func (r *raft) stepWhileWantingSnapshot(m *Message) error {
	switch m.Type {
	case MsgApp:
		if r.now < r.noAppendBefore {
			m.Entries = nil // handle it as an empty append
		}
	case MsgHeartbeat:
		// This rejection is the request for a snapshot. The usual response follows below.
		r.sendDeferred(Message{Type: MsgHeartbeatResp, To: m.From, Reject: true, Hint: r.log.last()})
	case MsgSnap:
		if m.Snapshot.Metadata.Index >= r.log.last() {
			r.takeRequestedSnapshot(*m.Snapshot)
		}
	}

	lastBefore := r.log.last()
	err := r.dispatchFromLeader(m)
	if r.log.last() > lastBefore {
		r.noAppendBefore = r.now + uint64(r.cfg.ElectionTicks)
	}
	return err
}

// takeRequestedSnapshot replaces the log by the snapshot. Unlike handleSnapshot, it does so even if
// the log has the last entry of the snapshot.
func (r *raft) takeRequestedSnapshot(snap Snapshot) {
	snap.Metadata.ConfState = snap.Metadata.ConfState.clone()
	members, _ := newMembership(snap.Metadata.ConfState) // checkSnapshot has validated it
	r.log.restore(&snap)
	r.switchToConfig(members)
	r.wantsSnapshot = false
}

// handleSnapshotRequest makes a snapshot due for a follower, if the snapshot would cover the
// follower's log. The argument last is the last index of that log. If the snapshot would not cover
// it, the follower asks again after the next heartbeat.
func (r *raft) handleSnapshotRequest(p *progress, last uint64) {
	coversLog := p.match <= last && last <= r.log.applied
	p.snapshotRequested = p.state != ProgressSnapshot && coversLog
}

// sendRequestedSnapshot answers the request of a follower. It returns errors of Storage.
func (r *raft) sendRequestedSnapshot(p *progress) error {
	snap, err := r.cfg.Storage.Snapshot()
	if errors.Is(err, ErrSnapshotTemporarilyUnavailable) {
		p.snapshotRequested = false // the follower asks again after the next heartbeat
		return nil
	}
	if err != nil {
		return fmt.Errorf("requested snapshot: %w", err)
	}

	p.snapshotRequested = false
	r.send(Message{Type: MsgSnap, To: p.id, Snapshot: &snap})

	// The follower doesn't take a snapshot that ends before an entry which it has acknowledged. In
	// that case the leader doesn't wait for the snapshot.
	if snap.Metadata.Index >= p.match {
		p.become(ProgressSnapshot)
		p.pendingSnapshot = snap.Metadata.Index
	}
	return nil
}

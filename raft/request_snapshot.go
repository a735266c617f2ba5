package raft

import (
	"errors"
	"fmt"
)

// Snapshots on request, as in TiKV, for an application that has the log but can't apply it.
//
// A snapshot replaces the whole log, and the follower must not lose an entry it has acknowledged,
// so it only accepts a snapshot that covers its last entry. The leader can't create such a snapshot
// until it has applied that entry. If the follower kept appending, its last entry might always be
// too new, so it pauses for an election timeout after each append. It can't stop altogether,
// because the leader may need its acknowledgements to create a snapshot.

// RequestSnapshot sets whether the application needs a snapshot even though the log is complete.
// While one is wanted, a follower requests it after each heartbeat. A leader doesn't get one and
// should transfer leadership. The request is cleared when the node accepts a snapshot that covers
// its last entry.
func (rn *RawNode) RequestSnapshot(wanted bool) { rn.r.wantsSnapshot = wanted }

// stepWhileWantingSnapshot processes a message from this term's leader.
func (r *raft) stepWhileWantingSnapshot(m *Message) error {
	switch m.Type {
	case MsgApp:
		if r.now < r.noAppendBefore {
			m.Entries = nil // treat it as an empty append
		}
	case MsgHeartbeat:
		// This rejection is the snapshot request. The usual response is sent below.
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

// takeRequestedSnapshot replaces the log with the snapshot. Unlike handleSnapshot, it does so even
// if the log contains the snapshot's last entry.
func (r *raft) takeRequestedSnapshot(snap Snapshot) {
	snap.Metadata.ConfState = snap.Metadata.ConfState.clone()
	members, _ := newMembership(snap.Metadata.ConfState) // checkSnapshot has validated it
	r.log.restore(&snap)
	r.switchToConfig(members)
	r.wantsSnapshot = false
}

// handleSnapshotRequest marks a snapshot as due for a follower if it would cover the follower's
// log, which ends at index last. Otherwise the follower asks again after the next heartbeat.
func (r *raft) handleSnapshotRequest(p *progress, last uint64) {
	coversLog := p.match <= last && last <= r.log.applied
	p.snapshotRequested = p.state != ProgressSnapshot && coversLog
}

// sendRequestedSnapshot responds to a follower's request. Storage errors are returned.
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

	// The follower won't accept a snapshot that ends before an entry it has acknowledged, so in
	// that case the leader doesn't wait for the snapshot.
	if snap.Metadata.Index >= p.match {
		p.become(ProgressSnapshot)
		p.pendingSnapshot = snap.Metadata.Index
	}
	return nil
}

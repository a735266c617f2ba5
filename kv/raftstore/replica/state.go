// The applied state: the region state that results from applying the entries in its log.

package replica

import (
	"fmt"
	"slices"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// appliedState is a peer's state machine, excluding client data. It holds the contents of the
// peer's Record in the data engine, plus the applied position. It knows nothing about Raft roles,
// messages, or waiting requests.
//
// It is a value. Its slices and the data it points to are never modified, so another goroutine may
// use a copy (ApplyTask).
//
// Between Ready and Done it is ahead of the data engine. While a snapshot is being installed,
// region and conf come from the snapshot, but applied is still the old position.
type appliedState struct {
	id   uint64 // the region's id
	peer region.Peer

	region  region.Region
	conf    raft.ConfState
	merging *Merging // the merge that has frozen this region; nil if there is none
	applied raftlog.Position

	lastSplit *snapshot.Split // nil if the region was never split: see last_split.go
}

// emptyState returns the state of a peer waiting for its first snapshot.
func emptyState(regionID uint64, peer region.Peer) appliedState {
	return appliedState{id: regionID, peer: peer, region: region.Region{ID: regionID}}
}

// recordedState returns the state recorded in the data engine.
func recordedState(rec *Record, applied raftlog.Position) appliedState {
	return appliedState{
		id:      rec.Region.ID,
		peer:    rec.Peer,
		region:  rec.Region,
		conf:    rec.ConfState,
		merging: rec.Merging,
		applied: applied,
	}
}

// RegionID returns the region's id.
func (s *appliedState) RegionID() uint64 { return s.id }

// Peer returns this peer's id and store.
func (s *appliedState) Peer() region.Peer { return s.peer }

// Region returns the region as applied on this peer. It has no peers until the first snapshot is
// accepted.
func (s *appliedState) Region() region.Region { return s.region }

// Initialized reports whether the peer knows its region, from its record or a snapshot.
func (s *appliedState) Initialized() bool { return len(s.region.Peers) > 0 }

// Merging returns the merge that has this region as its source, or nil if there is none.
func (s *appliedState) Merging() *Merging { return s.merging }

// isMember reports whether this peer belongs to the region at the applied position. An entry's
// effect may depend on isMember, but never on Replica.removed. A peer can learn of its removal from
// outside the log, so Replica.removed may have a different value when the peer reapplies the same
// entry after a crash.
func (s *appliedState) isMember() bool { return slices.Contains(s.region.Peers, s.peer) }

// joint returns a copy of the configuration if it is joint, and nil otherwise.
func (s *appliedState) joint() *raft.ConfState {
	if len(s.conf.VotersOutgoing) == 0 {
		return nil
	}
	conf := s.conf
	return &conf
}

// checkNext returns ErrCorrupt unless e is the entry after the applied position.
func (s *appliedState) checkNext(e *raft.Entry) error {
	if e.Index != s.applied.Index+1 {
		return fmt.Errorf("%w: applied up to %d", ErrCorrupt, s.applied.Index)
	}
	return nil
}

// The state of a region's peer on this store, similar to TiKV's PeerState. Each region is in one
// state, and the transitions variable lists the allowed changes.
//
//	            ┌── message ──► uninitialized ── snapshot ──┐
//	            │                     │ split               ▼
//	absent ─────┼── split ───────► creating ── Done ─────► normal ── removal, merge ──► destroyed
//	   ▲        │                     ▲ replay                                              │ sync of the data
//	   │        └── Open ──────────► waiting                                                ▼
//	   └──────────────────────── Done ─────────────────── logRemoved ◄──── gcLogs ───── tombstone
//
// A peer's durable state is kept in two places: the raft log and the data engine. The log is synced
// before the peer sends a promise (a vote or an acknowledgement). The data engine holds the peer's
// record, and a crash may undo any suffix of that engine's writes, so after a crash the record may
// be several states behind the log. The store then reapplies the lost entries; this is called
// replay. If the crash undid a split, the new region stays in the waiting state until replay
// recreates it. Three rules ensure that replay reaches the same state as before the crash:
//
//	P1  A log entry has the same effect no matter when it is applied. What the store learns from
//	    outside the log, such as a removal, only determines when a peer is destroyed. A split
//	    decides once whether to create a peer (superseded).
//	P2  The store never deletes a log that replay may need. It keeps a destroyed peer's log until
//	    the tombstone is durable. While any region is in the waiting state, it doesn't destroy peers
//	    or accept snapshots.
//	P3  A key's owner is the region that holds it on this store. A snapshot changes ownership from
//	    outside the log, so it is accepted only when every earlier ownership change for its keys is
//	    durable (checkDurable). As a result, replay never touches the keys of an accepted snapshot.

package store

import (
	"fmt"
	"slices"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
)

// peerState describes what this store holds for a region.
type peerState uint8

// The states, and what is on disk in each. "As before" means that the data engine has no record of
// the region, or only an earlier peer's tombstone. A "live" record is one that is not a tombstone.
//
//	state          runs  record in the data engine            log
//	absent         no    as before                            none, or only a term and a vote
//	uninitialized  yes   as before                            as for absent; a written log names this peer as its owner
//	creating       no    written by this turn                 created by this turn, and synced before the record
//	waiting        no    none: a crash has undone the split   as the peer left it
//	normal         yes   live; during the first installation  entries, or a snapshot to install
//	                     as before
//	destroyed      no    a tombstone that a crash may undo    as the peer left it
//	tombstone      no    a durable tombstone                  as the peer left it
//	logRemoved     no    a durable tombstone                  removed by this turn
const (
	absent peerState = iota
	uninitialized
	creating
	waiting
	normal
	destroyed
	tombstone
	logRemoved
	numStates
)

// transitions lists the states that may follow each state. Open starts from absent.
var transitions = [numStates][]peerState{
	absent:        {uninitialized, creating, waiting, normal, destroyed},
	uninitialized: {normal, creating, destroyed, absent},
	creating:      {normal},
	waiting:       {creating},
	normal:        {destroyed},
	destroyed:     {tombstone},
	tombstone:     {logRemoved},
	logRemoved:    {absent},
}

func (st peerState) String() string {
	return [numStates]string{
		"absent", "uninitialized", "creating", "waiting", "normal", "destroyed", "tombstone", "logRemoved",
	}[st]
}

// transient reports whether the store moves a region out of this state on its own.
func (st peerState) transient() bool { return st != absent && st != normal }

// slot is what this store remembers about one region. Successive peers of the region use the same
// slot, in the order of their ids.
type slot struct {
	regionID uint64
	state    peerState
	peer     *peer  // the running peer; nil if there is none
	removed  uint64 // peers with ids up to this one have been removed from the region and never run again
	token    uint64 // the token of the last data sync that started before the peer was destroyed

	origin *snapshot.Origin // nil unless a snapshot of the region included it
}

// slots holds a slot for every region this store has ever known.
type slots struct {
	byRegion map[uint64]*slot
	byState  [numStates][]*slot // the slots in each transient state, oldest first
}

// slot returns a region's slot. For an unknown region, it returns a new slot in the absent state,
// which the store remembers only if the caller passes it to setState.
func (s *Store) slot(regionID uint64) *slot {
	if sl := s.slots.byRegion[regionID]; sl != nil {
		return sl
	}
	return &slot{regionID: regionID}
}

// peer returns a region's running peer, or nil if there is none.
func (s *Store) peer(regionID uint64) *peer {
	if sl := s.slots.byRegion[regionID]; sl != nil {
		return sl.peer
	}
	return nil
}

// inState returns the slots in a transient state, oldest first. The caller may change their states
// while iterating.
func (s *Store) inState(st peerState) []*slot { return slices.Clone(s.slots.byState[st]) }

// count returns the number of slots in a transient state.
func (s *Store) count(st peerState) int { return len(s.slots.byState[st]) }

// setState changes a slot's state, and panics if transitions forbids the change. If peers don't run
// in the new state, the slot's peer leaves the loop. Entering the destroyed state requests a data
// sync, because a slot leaves that state only after such a sync (changesSynced).
func (s *Store) setState(sl *slot, to peerState) {
	if !slices.Contains(transitions[sl.state], to) {
		panic(fmt.Sprintf("store: region %d can't go from state %v to %v", sl.regionID, sl.state, to))
	}
	index := &s.slots.byState
	index[sl.state] = slices.DeleteFunc(index[sl.state], func(other *slot) bool { return other == sl })
	if to.transient() {
		index[to] = append(index[to], sl)
	}
	sl.state = to
	s.slots.byRegion[sl.regionID] = sl
	if sl.peer != nil && to != normal && to != uninitialized {
		s.remove(sl.peer)
		sl.peer = nil
	}
	if to == destroyed {
		sl.token = s.syncing.token
		s.wantSyncAfter(sl.token)
	}
}

// superseded reports whether a split must not create a peer because this store has already removed
// that peer or given it a snapshot. Otherwise the peer would come back with an empty log and
// without its votes. The result is always false for a waiting region: its log shows that the split
// created the peer before the crash (P1).
func (s *Store) superseded(regionID, peerID uint64) bool {
	sl := s.slot(regionID)
	switch {
	case sl.state == waiting:
		return false
	case sl.peer != nil && sl.peer.Peer().ID == peerID:
		// Ask the peer, not the slot: a snapshot in this turn initializes the peer before the
		// slot's state becomes normal.
		return sl.peer.Removed() || sl.peer.Initialized()
	default:
		return peerID <= sl.removed
	}
}

// rangeChange records that keys have moved to another region on this store or have been released. A
// crash may still undo the change.
type rangeChange struct {
	keys  region.Range
	token uint64 // the token of the last data sync that started before the change; the next sync covers the change
}

// maxUnsynced is the number of range changes that triggers a data sync. The limit exists because
// isDurable scans every change.
const maxUnsynced = 1024

// rangeChanged records a change made in the current turn.
func (s *Store) rangeChanged(keys region.Range) {
	s.unsynced = append(s.unsynced, rangeChange{keys, s.syncing.token})
	if len(s.unsynced) >= maxUnsynced {
		s.wantSyncAfter(s.syncing.token)
	}
}

// changesSynced handles completion of the data sync with this token: all changes made before that
// sync started are now durable. Peers destroyed before then move to the tombstone state.
func (s *Store) changesSynced(token uint64) {
	if token != s.syncing.token {
		return
	}
	s.unsynced = slices.DeleteFunc(s.unsynced, func(c rangeChange) bool { return c.token < token })
	for _, sl := range s.inState(destroyed) {
		if sl.token < token {
			s.setState(sl, tombstone)
		}
	}
}

// isDurable reports whether all ownership changes for these keys are durable. If not, it also
// requests a data sync.
func (s *Store) isDurable(keys region.Range) bool {
	for _, c := range slices.Backward(s.unsynced) {
		if c.keys.Overlaps(keys) {
			s.wantSyncAfter(c.token)
			return false
		}
	}
	return true
}

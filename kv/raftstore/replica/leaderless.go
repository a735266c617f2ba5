// Peers without a leader. A peer that was removed from its region does not always learn it: it was
// offline, or the snapshot that it installs is older than its removal. The only sign of the removal
// is then that the peer has no leader.
//
//	no leader for leaderlessElections election timeouts ──► View.Leaderless
//	    ──► the driver asks the scheduler for the region, and reports it (event CurrentRegion of package store)
//	    ──► RemovedFrom: the store destroys the peer
//
// The peer's region may also have been merged into another region meanwhile. Then the scheduler
// knows only the target of the merge, or the regions that were split from the target. ReplacedBy
// detects that case.

package replica

import (
	"bytes"
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// leaderlessElections is the number of election timeouts without a leader after which a peer doubts
// that it is still a member. A region that has a quorum elects a leader much earlier.
const leaderlessElections = 10

// silence has the evidence from which a peer concludes that it may no longer be a member.
type silence struct {
	ticks   int    // ticks since this peer last led, or heard from a leader
	frozen  int    // ticks since this peer has applied PrepareMerge; 0 if it is not frozen
	timeout bool   // set after each election timeout without a leader; wakeMembers clears it
	confVer uint64 // the highest ConfVer that this peer received while it had no data; it was a member at that ConfVer
}

// tickSilence advances the counters of r.silence by one tick.
func (r *Replica) tickSilence() {
	r.silence.ticks++
	if r.node.IsLeader() {
		r.silence.ticks = 0
	}
	r.silence.frozen++
	if r.merging == nil {
		r.silence.frozen = 0
	}
	if r.silence.ticks > 0 && r.silence.ticks%r.cfg.Raft.ElectionTicks == 0 {
		r.silence.timeout = true
	}
}

// heard records a message that raft has accepted.
func (r *Replica) heard(m *Message) {
	r.followers.heard(m.From.ID)
	r.recordContact(m.From)
	// A follower serves a read (follower_read.go), so the region is in use.
	if m.Raft.Type == raft.MsgReadIndex && r.node.IsLeader() {
		r.followerReads.asLeader = r.node.Term()
		r.Touch()
	}
	// Only a leader sends these two types.
	if m.Raft.Type == raft.MsgApp || m.Raft.Type == raft.MsgHeartbeat {
		r.silence.ticks, r.silence.timeout = 0, false
	}
	r.recordMembership(m.Epoch)
}

// recordMembership notes that this peer was a member at the epoch of a message or a snapshot that
// it has accepted. A peer without data has no other evidence for [Replica.RemovedFrom].
func (r *Replica) recordMembership(at region.Epoch) {
	if !r.Initialized() {
		r.silence.confVer = max(r.silence.confVer, at.ConfVer)
	}
}

// Leaderless reports whether this peer has been without a leader for a long time.
func (r *Replica) Leaderless() bool {
	return r.removed == nil && r.silence.ticks > leaderlessElections*r.cfg.Raft.ElectionTicks
}

// RemovedFrom reports whether a description of this peer's region proves that this peer was
// removed. The description can be of any age. The result is never true for a member, even for one
// that has no data yet and knows its region only from messages ([silence]).
func (r *Replica) RemovedFrom(description region.Region) bool {
	// An older description proves nothing: it can be from before this peer was added.
	return description.Epoch.ConfVer > max(r.region.Epoch.ConfVer, r.silence.confVer) &&
		!slices.Contains(description.Peers, r.peer)
}

// ReplacedBy reports whether this peer's region was merged into another one while this store was
// away. holders are the regions that have the peer's keys now, sorted by key. The result is true if
// both conditions hold:
//   - The peer has had no leader for a long time, or has been frozen by a merge for a long time.
//   - holders are other regions with newer versions, and together they cover the peer's whole
//     range.
//
// A frozen peer can be replaced even if it has a leader. The target's peers may have been removed
// from several stores before they applied the merge. The source's peers then remain on these
// stores, and still elect leaders.
//
// A region keeps its first key for life, because a split leaves it the left part, and it takes over
// only its right neighbour. So a newer region with that key proves that this region is gone.
func (r *Replica) ReplacedBy(holders []region.Region) bool {
	longFrozen := r.removed == nil && r.silence.frozen > leaderlessElections*r.cfg.Raft.ElectionTicks
	abandoned := r.Leaderless() || longFrozen
	if !abandoned || !r.Initialized() {
		return false
	}

	// Walk through the holders until they cover the range without a gap. A spare copy, which a
	// recovery has left as a backup (retire.go), is replaced only by regions that are at least as
	// new as the regions that this recovery has created.
	next := r.region.Range.Start // the first key that no holder covers yet
	end := r.region.Range.End
	for _, h := range holders {
		newer := h.Epoch.Version > r.region.Epoch.Version && h.Epoch.Version >= r.spareUntil
		if h.ID == r.id || !newer || !h.Range.Contains(next) {
			return false
		}
		next = h.Range.End
		holderIsUnbounded := len(next) == 0
		reachesEnd := len(end) > 0 && bytes.Compare(next, end) >= 0
		if holderIsUnbounded || reachesEnd {
			return true
		}
	}
	return false
}

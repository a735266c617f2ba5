// Peers without a leader. A peer that was removed from its region doesn't always find out: it may
// have been offline, or the snapshot it is installing may predate its removal. In that case, the
// only sign of the removal is that the peer has no leader.
//
//	no leader for leaderlessElections election timeouts ──► View.Leaderless
//	    ──► the driver asks the scheduler for the region, and reports it (event CurrentRegion of package store)
//	    ──► RemovedFrom: the store destroys the peer
//
// The peer's region may also have been merged into another region in the meantime. The scheduler
// then knows only the merge target or the regions that were split from it. ReplacedBy detects this
// case.

package replica

import (
	"bytes"
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// leaderlessElections is how many election timeouts a peer goes without a leader before it suspects
// that it is no longer a member. A region with a quorum elects a leader much sooner.
const leaderlessElections = 10

// silence holds the evidence from which a peer concludes that it may no longer be a member.
type silence struct {
	ticks   int    // ticks since this peer last was leader or heard from one
	frozen  int    // ticks since this peer applied PrepareMerge; 0 if it is not frozen
	timeout bool   // set after each election timeout without a leader; wakeMembers clears it
	confVer uint64 // highest ConfVer this peer received while it had no data; it was a member at that ConfVer
}

// tickSilence advances the counters in r.silence by one tick.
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
	// A follower is serving a read (follower_read.go), so the region is in use.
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

// RemovedFrom reports whether a description of this peer's region proves that the peer was removed.
// The description may be arbitrarily old. The result is never true for a member, even one that has
// no data yet and knows its region only from messages ([silence]).
func (r *Replica) RemovedFrom(description region.Region) bool {
	// An older description proves nothing: it may date from before this peer was added.
	return description.Epoch.ConfVer > max(r.region.Epoch.ConfVer, r.silence.confVer) &&
		!slices.Contains(description.Peers, r.peer)
}

// ReplacedBy reports whether this peer's region was merged into another one while this store was
// away. holders are the regions that now hold the peer's keys, sorted by key. The result is true if
// both of these conditions are met:
//   - The peer has had no leader for a long time, or has been frozen by a merge for a long time.
//   - holders are other regions with newer versions, and together they cover the peer's whole
//     range.
//
// A frozen peer can be replaced even if it has a leader. The target's peers may have been removed
// from several stores before they applied the merge. The source's peers then remain on those stores
// and continue to elect leaders.
//
// A region keeps its first key for its whole lifetime, because it retains the left part in a split
// and only ever absorbs its right neighbour. So a newer region with that key proves that this
// region is gone.
func (r *Replica) ReplacedBy(holders []region.Region) bool {
	longFrozen := r.removed == nil && r.silence.frozen > leaderlessElections*r.cfg.Raft.ElectionTicks
	abandoned := r.Leaderless() || longFrozen
	if !abandoned || !r.Initialized() {
		return false
	}

	// Walk through the holders until they cover the range with no gaps. A spare copy, left as a
	// backup by a recovery (retire.go), is replaced only by regions at least as new as the ones
	// that recovery created.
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

// Peers without a leader. A peer that was removed from its region does not always learn it: it was
// offline, or the snapshot that it installs is older than its removal. Its only sign is that it has
// no leader.
//
//	no leader for leaderlessElections election timeouts ──► View.Leaderless
//	    ──► the driver asks the scheduler for the region, and reports it (event CurrentRegion of package store)
//	    ──► RemovedFrom: the store destroys the peer
//
// If its region was merged into another one meanwhile, the scheduler knows only the target, or the
// regions split from it (ReplacedBy).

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

// silence is what a peer knows about its leader.
type silence struct {
	ticks   int    // since this peer led or heard from a leader
	frozen  int    // ticks since this peer has applied PrepareMerge; 0 if it is not frozen
	timeout bool   // another election timeout has passed without a leader
	confVer uint64 // the highest ConfVer that this peer received while it had no data; it was a member at that ConfVer
}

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
	if m.Raft.Type == raft.MsgReadIndex && r.node.IsLeader() {
		r.followerReads.asLeader = r.node.Term()
		r.Touch()
	}
	if m.Raft.Type == raft.MsgApp || m.Raft.Type == raft.MsgHeartbeat {
		r.silence.ticks, r.silence.timeout = 0, false
	}
	if !r.Initialized() {
		r.silence.confVer = max(r.silence.confVer, m.Epoch.ConfVer)
	}
}

// Leaderless reports whether this peer has been without a leader for a long time.
func (r *Replica) Leaderless() bool {
	return r.removed == nil && r.silence.ticks > leaderlessElections*r.cfg.Raft.ElectionTicks
}

// RemovedFrom reports whether the argument current proves that this peer was removed. current is a
// description of this peer's region, and can be older or newer than r.region. Only a newer
// description proves anything, because the peer was perhaps added after an older one.
//
// The result is true if all these conditions hold:
//   - current.Peers doesn't contain this peer.
//   - current.Epoch.ConfVer > r.region.Epoch.ConfVer.
//   - current.Epoch.ConfVer > r.silence.confVer.
//
// The last condition is for a peer without data, which has no ConfVer in r.region.
// r.silence.confVer is the highest ConfVer in the messages that this peer has received while it had
// no data.
func (r *Replica) RemovedFrom(current region.Region) bool {
	return current.Epoch.ConfVer > max(r.region.Epoch.ConfVer, r.silence.confVer) &&
		!slices.Contains(current.Peers, r.peer)
}

// ReplacedBy reports whether this peer's region was merged into another one while this store was
// away: the peer has long had no leader, and holders, sorted by key, are other regions with newer
// versions that cover its whole range. A peer that has long been frozen counts, too: if the target
// has left several stores before they applied the merge, their peers still elect leaders.
//
// The region may still exist with other keys. Then this peer lags far behind, and destroying it
// costs one replica, like a lost disk.
func (r *Replica) ReplacedBy(holders []region.Region) bool {
	longFrozen := r.removed == nil && r.silence.frozen > leaderlessElections*r.cfg.Raft.ElectionTicks
	abandoned := r.Leaderless() || longFrozen
	if !abandoned || !r.Initialized() {
		return false
	}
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

// Down and pending followers. The scheduler must not rely on them when it removes a replica or
// chooses a leader. A follower is down if it has not responded for a while. It is pending while it
// needs a snapshot or is lagging, which the leader can tell from raft's progress.
//
// Replication is measured in rounds of one election timeout. A learner is pending until it has all
// the entries that were committed as of the start of the current round (dissertation §4.2.1). A
// voter is pending while it is missing an entry that was committed a full round ago, so entries in
// flight to a healthy voter don't make it pending.

package replica

import (
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// DownElections is how many election timeouts a follower can be silent before it counts as down.
const DownElections = 5

// followers is what a leader knows about the other peers. The slices hold peer ids. The down and
// pending slices are shared with published views, so they must be replaced, never modified in
// place.
type followers struct {
	ticks         int      // ticks since this peer became the leader; 0 on other peers
	responded     []uint64 // the peers that have responded since down was last computed
	down, pending []uint64
	roundCommit   uint64   // the commit index at the start of the current round
	overdueCommit uint64   // the commit index at the start of the previous round
	caughtUp      []uint64 // the learners that have caught up
}

// tickFollowers updates r.followers on every tick. On a non-leader, it clears that state.
func (r *Replica) tickFollowers() {
	f := &r.followers
	if !r.node.IsLeader() {
		*f = followers{}
		return
	}
	f.ticks++

	// Every DownElections election timeouts, mark the peers that have not responded as down.
	due := f.ticks%(DownElections*r.cfg.Raft.ElectionTicks) == 0
	if due {
		f.down = nil
		for _, p := range r.region.Peers {
			if p != r.peer && !slices.Contains(f.responded, p.ID) {
				f.down = append(f.down, p.ID)
			}
		}
		f.responded = f.responded[:0]
	}

	// Check raft's progress at the start of each round, and on every tick while a peer is pending.
	newRound := f.ticks == 1 || f.ticks%r.cfg.Raft.ElectionTicks == 0
	if newRound || len(r.pendingPeers()) > 0 {
		status := r.node.Status()
		if newRound {
			f.overdueCommit = f.roundCommit
			f.roundCommit = status.HardState.Commit
		}
		// The followers can commit ahead of the leader's own disk, but that doesn't count as leader
		// lag.
		isOwn := func(p raft.ProgressStatus) bool { return p.ID == r.peer.ID }
		f.update(slices.DeleteFunc(status.Progress, isOwn), r.compact.truncated.Index)
	}
}

// AllRespond reports whether this peer is the leader and has recently heard from all other peers.
func (r *Replica) AllRespond() bool {
	return r.followers.ticks >= DownElections*r.cfg.Raft.ElectionTicks && len(r.followers.down) == 0
}

// HasDownPeers reports whether this leader considers any member down.
func (r *Replica) HasDownPeers() bool { return len(r.followers.down) > 0 }

// canHibernateWithout reports whether this leader may hibernate without the given member. It may if
// the member's whole store is down and the voters on the other stores form a majority. This store
// wakes the leader when the member's store comes back.
func (r *Replica) canHibernateWithout(id uint64) bool {
	isDown := func(id uint64) bool {
		return slices.ContainsFunc(r.region.Peers, func(p region.Peer) bool {
			return p.ID == id && r.cfg.IsDown(p.StoreID)
		})
	}
	if !isDown(id) {
		return false
	}
	up := slices.DeleteFunc(slices.Clone(r.conf.Voters), isDown)
	return 2*len(up) > len(r.conf.Voters)
}

// reportDownStores adds the members whose stores are down to r.followers.down. A hibernating leader
// gets no ticks, which would otherwise do this.
func (r *Replica) reportDownStores() {
	f := &r.followers
	for _, p := range r.region.Peers {
		if r.cfg.IsDown(p.StoreID) && !slices.Contains(f.down, p.ID) {
			f.down = append(slices.Clip(f.down), p.ID) // Clip makes append copy the shared slice
			f.responded = slices.DeleteFunc(f.responded, func(id uint64) bool { return id == p.ID })
		}
	}
}

// update computes f.pending and f.caughtUp. The leader's log begins after the index truncated.
func (f *followers) update(progress []raft.ProgressStatus, truncated uint64) {
	var pending, caughtUp []uint64
	for _, p := range progress {
		behindLog := p.Match != 0 && p.Match < truncated // a Match of 0 means that the leader doesn't know yet
		needsSnapshot := p.Snapshot != 0 || behindLog
		switch {
		case needsSnapshot:
			pending = append(pending, p.ID)
		case !p.IsLearner:
			if p.Match < f.overdueCommit {
				pending = append(pending, p.ID)
			}
		case p.Match >= max(1, f.roundCommit) || slices.Contains(f.caughtUp, p.ID):
			caughtUp = append(caughtUp, p.ID)
		default:
			pending = append(pending, p.ID)
		}
	}
	f.pending, f.caughtUp = pending, caughtUp
}

// pendingPeers returns followers.pending plus the learners that no tick has examined yet. Otherwise
// a new learner would look ready, and the scheduler would promote it immediately.
func (r *Replica) pendingPeers() []uint64 {
	pending := r.followers.pending
	for _, id := range r.conf.Learners {
		examined := slices.Contains(r.followers.caughtUp, id) || slices.Contains(pending, id)
		if r.node.IsLeader() && !examined {
			pending = append(slices.Clip(pending), id) // Clip makes append copy the shared slice
		}
	}
	return pending
}

// withholdAcks drops the acknowledgements in messages[from:] if this peer is a learner that is
// installing a snapshot. No quorum needs them, and the leader must not think the learner is ready:
// it might be promoted and then become leader while unable to serve anything. The leader keeps
// probing, so it gets an acknowledgement soon after the installation.
func (r *Replica) withholdAcks(messages []Message, from int) []Message {
	if !r.installing() || !slices.Contains(r.conf.Learners, r.peer.ID) {
		return messages
	}
	kept := slices.DeleteFunc(messages[from:], func(m Message) bool {
		return m.Raft.Type == raft.MsgAppResp && !m.Raft.Reject
	})
	return messages[:from+len(kept)]
}

// leaderStatus returns raft's status with one correction: for a learner in ProgressProbe, Snapshot
// is the index before the probe. Raft forgets a snapshot as soon as it is delivered, but the
// learner doesn't acknowledge anything while installing it (withholdAcks) and will need the entries
// that follow it.
func (r *Replica) leaderStatus() raft.Status {
	status := r.node.Status()
	for i := range status.Progress {
		if p := &status.Progress[i]; p.IsLearner && p.State == raft.ProgressProbe {
			p.Snapshot = p.Next - 1
		}
	}
	return status
}

// heard records a message from a peer, so the peer no longer counts as down. It does nothing before
// a leader's first tick.
func (f *followers) heard(id uint64) {
	if f.ticks == 0 || slices.Contains(f.responded, id) {
		return
	}
	f.responded = append(f.responded, id)
	f.down = slices.DeleteFunc(slices.Clone(f.down), func(down uint64) bool { return down == id })
}

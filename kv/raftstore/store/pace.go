// Paced waking. A restart, or the loss or return of another store, affects all regions at once. If
// they all woke up, their heartbeats would delay each other past the election timeout. The
// resulting elections would keep the regions awake, so the overload would outlast its cause
// (Bronson et al., "Metastable Failures in Distributed Systems", HotOS 2021).
//
// A store with Limits.MaxAwake awake peers is therefore considered overloaded, and peers that the
// store itself wants to wake are queued in a backlog. See activity.go for their states.
//
// A request still wakes its peer immediately, so the regions that clients are using go first. A
// message also wakes its peer immediately, unless it is a late vote (hasGivenUpOn). Raft remains
// safe without ticks and when messages are lost.
//
// As a result, more peers can be awake than the CPU can handle. If they caught up on all the ticks
// missed during a long turn, their heartbeats would make the next turn even longer. So a peer on an
// overloaded store gets at most one tick per turn (tickAwake), and its heartbeats and timeouts slow
// down along with the store. Leases still follow the clock. The cost is that a slow store loses
// leaders to faster stores sooner and detects failures later.

package store

import (
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

const (
	// On each tick, the backlog releases as many peers as there is room for, but at most
	// MaxAwake/fastestPace, to keep turns short. It releases at least MaxAwake/slowestPace, so that
	// no peer waits forever while clients keep many regions awake.
	fastestPace = 10
	slowestPace = 40

	// Leaders hibernate early while more than MaxAwake/earlyDivisor peers are awake, if the store
	// has more than MaxAwake peers.
	earlyDivisor = 8
)

// wakeSoon is like wake, but for an event that affects many regions. If too many peers are already
// awake, p wakes up on a later tick. A follower immediately stops relying on its leader's store.
func (s *Store) wakeSoon(p *peer) {
	switch {
	case p.activity == awake || !s.isOverloaded():
		s.wake(p)
	case p.activity == waitingWithoutLeader: // p is already waiting and keeps its place
	case p.leaderStore == s.cfg.StoreID:
		s.setActivity(p, waitingAsLeader) // its followers still get the store's heartbeats
	default:
		s.wake(p)
		s.setActivity(p, waitingWithoutLeader)
	}
}

// wakeForSilence is like wakeSoon, but for a peer whose region has a member on a silent store. If
// that store comes back before the peer is due to wake, the peer keeps hibernating. This spares a
// store that was merely slow the extra work of an election in every region. A second call is
// harmless.
func (s *Store) wakeForSilence(p *peer) {
	if p.activity == awake || !s.isOverloaded() {
		s.wake(p)
	} else if p.activity == hibernating {
		s.setActivity(p, waitingAfterSilence)
	}
}

// missesStore reports whether a hibernating peer relies on a store that is silent.
func (s *Store) missesStore(p *peer) bool {
	if p.leaderStore != s.cfg.StoreID {
		return s.remote(p.leaderStore).silent >= s.cfg.Raft.ElectionTicks
	}
	return slices.ContainsFunc(p.Region().Peers, func(member region.Peer) bool {
		return s.unanswered(member.StoreID) > s.cfg.Raft.ElectionTicks
	})
}

// isOverloaded reports whether more peers need ticks than should get them. If hibernation is
// disabled, all peers get ticks, because none would ever make room for another.
func (s *Store) isOverloaded() bool {
	isFull := len(s.awake) >= s.shared.Limits.MaxAwake
	return s.cfg.HibernateTicks > 0 && (isFull || s.backlog.Len() > 0)
}

// hibernatesEarly reports whether leaders should hibernate as soon as their requests are done. When
// requests are spread over many regions, staying awake for the next request costs more than waking
// up for it. A store keeps its leases if all its peers can be awake at once, or if its load is
// concentrated on a few regions.
func (s *Store) hibernatesEarly() bool {
	limit := s.shared.Limits.MaxAwake
	hasSpreadLoad := len(s.peers) > limit && len(s.awake) > limit/earlyDivisor
	return hasSpreadLoad || s.isOverloaded()
}

// hasGivenUpOn reports whether msg is a late response to a campaign by a peer in the backlog. The
// store drops such messages. Otherwise slow voters would wake every peer that had made room for
// them.
func (p *peer) hasGivenUpOn(msg *replica.Message) bool {
	isVote := msg.Raft.Type == raft.MsgPreVoteResp || msg.Raft.Type == raft.MsgVoteResp
	return isVote && p.activity == waitingWithoutLeader
}

// pace lets leaders hibernate early and wakes the next peers in the backlog. It acts once per tick,
// and several late ticks count as one. The pace therefore slows when the store is short of CPU
// time.
func (s *Store) pace() {
	if s.pacedAt == s.nextTick || !s.hibernatesEarly() {
		return
	}
	s.pacedAt = s.nextTick
	isOverloaded := s.isOverloaded()

	// Iterate backwards, because setActivity moves the last peer into the gap.
	for i := len(s.awake) - 1; i >= 0; i-- {
		p := s.awake[i]
		p.HastenHibernation()
		if isOverloaded && p.FindsNoLeader() {
			s.setActivity(p, waitingWithoutLeader)
		}
	}

	limit := s.shared.Limits.MaxAwake
	room := min(limit-len(s.awake), limit/fastestPace)
	room = max(room, limit/slowestPace, 1)
	for room > 0 && s.backlog.Len() > 0 {
		p := s.peer(s.backlog.Front().Value.(uint64))
		if p.activity == waitingAfterSilence && !s.missesStore(p) {
			s.setActivity(p, hibernating)
			continue
		}
		s.wake(p)
		room--
	}
}

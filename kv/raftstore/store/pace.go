// Paced waking. A restart, or the loss or the return of another store, concerns all regions at
// once. If they all woke up, their heartbeats would delay each other beyond the election timeout.
// The elections that follow would keep the regions awake, so the overload would outlast its cause
// (Bronson and others, "Metastable Failures in Distributed Systems", HotOS 2021).
//
// So a store with Limits.MaxAwake awake peers counts as overloaded, and the peers that the store
// itself wakes wait in a backlog. activity.go has their states.
//
// A request still wakes its peer immediately, so the regions that clients use go first. So does a
// message, except a late vote (hasGivenUpOn). Raft is safe without ticks, and with lost messages.
//
// More peers can thus be awake than the CPU can serve. If they made up for all ticks of a long
// turn, their heartbeats would make the next turn longer still. So a peer of an overloaded store
// gets at most one tick in a turn (tickAwake), and its heartbeats and timeouts slow down with the
// store. Leases still follow the clock. The price is that a slow store loses leaders to faster
// stores sooner, and notices failures later.

package store

import (
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

const (
	// At each tick, the backlog releases the peers for which there is room, but at most
	// MaxAwake/fastestPace, so that no turn gets long. It releases at least MaxAwake/slowestPace,
	// so that no peer waits for ever while clients keep many regions awake.
	fastestPace = 10
	slowestPace = 40

	// Leaders hibernate early while more than MaxAwake/earlyDivisor peers are awake.
	earlyDivisor = 8
)

// wakeSoon is wake for an event that concerns many regions. If too many peers are awake already, p
// wakes up at a later tick. A follower stops relying on its leader's store immediately.
func (s *Store) wakeSoon(p *peer) {
	switch {
	case p.activity == awake || !s.isOverloaded():
		s.wake(p)
	case p.activity == waitingWithoutLeader: // it waits already, and keeps its place
	case p.leaderStore == s.cfg.StoreID:
		s.setActivity(p, waitingAsLeader) // its followers still get the store's heartbeats
	default:
		s.wake(p)
		s.setActivity(p, waitingWithoutLeader)
	}
}

// wakeForSilence is wakeSoon for a peer that shares its region with a silent store. If that store
// is back before it is the peer's turn, the peer goes on hibernating. So a store that was only slow
// doesn't get an election in each region as further work. A second call does no harm.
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

// isOverloaded reports whether more peers need ticks than should get them. Without hibernation all
// peers get ticks, because none would ever make room.
func (s *Store) isOverloaded() bool {
	isFull := len(s.awake) >= s.shared.Limits.MaxAwake
	return s.cfg.HibernateTicks > 0 && (isFull || s.backlog.Len() > 0)
}

// hibernatesEarly reports whether leaders should hibernate as soon as their requests are done. When
// requests are spread over many regions, waiting for the next one costs more than waking up for it.
// A store whose peers can all be awake, or whose load is on a few regions, keeps its leases.
func (s *Store) hibernatesEarly() bool {
	limit := s.shared.Limits.MaxAwake
	hasSpreadLoad := len(s.peers) > limit && len(s.awake) > limit/earlyDivisor
	return hasSpreadLoad || s.isOverloaded()
}

// hasGivenUpOn reports whether msg is a late response to the campaign of a peer in the backlog.
// The store drops it. Otherwise slow voters would wake every peer that has made room for them.
func (p *peer) hasGivenUpOn(msg *replica.Message) bool {
	isVote := msg.Raft.Type == raft.MsgPreVoteResp || msg.Raft.Type == raft.MsgVoteResp
	return isVote && p.activity == waitingWithoutLeader
}

// pace lets leaders hibernate early, and wakes the next peers of the backlog. It acts once in
// a tick, and several late ticks count as one. So a store that is short of CPU time goes slower.
func (s *Store) pace() {
	if s.pacedAt == s.nextTick || !s.hibernatesEarly() {
		return
	}
	s.pacedAt = s.nextTick
	isOverloaded := s.isOverloaded()

	// Go backwards, because setActivity moves the last peer into the gap.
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

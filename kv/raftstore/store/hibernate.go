// Hibernation of idle regions: only peers that are awake receive ticks. A store sends a single
// heartbeat for all its hibernating leaders. The heartbeat carries the store's incarnation, a
// random number that changes on every restart.
//
//	store of the leaders  ── heartbeats ──►  store of followers
//
// If the leaders' store is silent for ElectionTicks or has restarted, the followers wake up. They
// elect leaders as if they had never stopped ticking.
//
// A follower assumes that its leader is unchanged as long as the leader's store sends heartbeats.
// That assumption is wrong if the leader has changed and all messages about the change were lost. A
// region member that is awake still ticks, so it notices the change and wakes the others. No member
// wakes a peer that has since been removed, so the driver occasionally asks the scheduler
// (StaleCheck).

package store

import (
	"cmp"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// remoteStore is another store that shares regions with this one.
type remoteStore struct {
	storeID     uint64
	followers   int    // followers there whose leaders hibernate here; if nonzero, that store is sent heartbeats
	leaders     int    // leaders there whose followers hibernate here
	incarnation uint64 // that store's incarnation, taken from these leaders' last append
	silent      int    // ticks since its last heartbeat, or since the last append from one of these leaders

	// Used only by followers.go.
	asks        bool   // it has sent a heartbeat, to be answered in the next turn
	answeredAs  uint64 // the incarnation in its last answer to a heartbeat, or 0
	respondedAt int    // Store.followerChecks as of its last response
}

// remote returns the remote store with the given id, adding it if necessary.
func (s *Store) remote(storeID uint64) *remoteStore {
	i, found := slices.BinarySearchFunc(s.remotes, storeID, func(remote *remoteStore, id uint64) int {
		return cmp.Compare(remote.storeID, id)
	})
	if !found {
		s.remotes = slices.Insert(s.remotes, i, &remoteStore{storeID: storeID})
	}
	return s.remotes[i]
}

// hibernateLeader puts an idle region's leader into hibernation. Its next Ready notifies the
// followers, whose stores receive heartbeats from then on.
func (s *Store) hibernateLeader(p *peer) {
	p.Hibernate(s.incarnation)
	p.leaderStore = s.cfg.StoreID
	s.setActivity(p, hibernating)
}

// recordLastAppend saves msg, a leader's last append, until p can hibernate. The message also shows
// that the sender's store is alive, and whether it has restarted.
func (s *Store) recordLastAppend(p *peer, msg *replica.Message) {
	s.heardFrom(msg)
	s.remote(msg.From.StoreID).incarnation = msg.Incarnation
	lastAppend := *msg // msg belongs to the driver
	p.lastAppend = &lastAppend
}

// followLeader puts a follower into hibernation after its leader's last append, if possible. That
// message may commit entries, so the store retries once the follower has applied them.
func (s *Store) followLeader(p *peer) {
	if p.activity != awake || !s.hasLastAppend(p) || !p.CanFollow(p.lastAppend) {
		return
	}
	p.leaderStore = p.lastAppend.From.StoreID
	p.lastAppend = nil
	s.setActivity(p, hibernating)
}

// hasLastAppend reports whether p has received a last append and the sender's store is not known to
// have restarted since.
func (s *Store) hasLastAppend(p *peer) bool {
	msg := p.lastAppend
	return msg != nil && msg.Incarnation == s.remote(msg.From.StoreID).incarnation
}

// isAboutToHibernate reports whether a follower is only waiting for entries to be applied and can
// meanwhile rely on heartbeats from its leader's store. This store watches those heartbeats only on
// behalf of followers that are already hibernating. If there are none, the follower needs its own
// election timeout.
func (s *Store) isAboutToHibernate(p *peer) bool {
	if !s.hasLastAppend(p) || !p.IsFromLeader(p.lastAppend) || !p.HasApplyBacklog() {
		return false
	}
	remote := s.remote(p.lastAppend.From.StoreID)
	return remote.leaders > 0 && remote.silent < s.cfg.Raft.ElectionTicks
}

// wake marks a peer as in use before it receives a request or message. A hibernating peer resumes
// ticking and is told how much time has passed.
func (s *Store) wake(p *peer) {
	p.Touch()
	p.lastAppend = nil
	silent := 0 // ticks since the last message from the leader's store; 0 if p is the leader
	switch {
	case p.activity == awake:
		return
	case p.activity == waitingWithoutLeader:
		silent = maxTicks(&s.cfg.Raft)
	case p.leaderStore != s.cfg.StoreID:
		silent = s.remote(p.leaderStore).silent
	}
	lastTickAt := s.nextTick - s.cfg.TickInterval
	p.Wake(lastTickAt, silent)
	s.setActivity(p, awake)
}

// wakeFollowers calls wakeOne for all hibernating peers whose leaders were on the given store.
func (s *Store) wakeFollowers(storeID uint64, wakeOne func(*peer)) {
	for _, p := range s.peers {
		if p.leaderStore == storeID {
			wakeOne(p)
		}
	}
}

// heardFrom records that the sender of msg is alive. msg is a store's heartbeat or a leader's last
// append, so it has an Incarnation.
//
// If the sender has restarted, the hibernating peers whose leaders were on that store wake up; no
// others do. The silence before msg counts towards their election timeouts. heardFrom leaves
// remoteStore.incarnation unchanged.
//
// See [Store.remote] and [Store.wakeSoon].
func (s *Store) heardFrom(msg *replica.Message) {
	remote := s.remote(msg.From.StoreID)
	if remote.leaders > 0 && remote.incarnation != msg.Incarnation {
		s.wakeFollowers(remote.storeID, s.wakeSoon)
	}
	// This comes last because waking a peer reads how long its leader has been silent.
	remote.silent = 0
}

// tickRemotes replaces the heartbeats and election timeouts of hibernating regions. It runs on
// every turn and counts one tick if s.nextTick differs from s.remotesAt, even if several ticks have
// passed.
//
// Every s.heartbeatTicks ticks (s.heartbeatElapsed), each store that has followers of this store's
// hibernating leaders is sent a [replica.KindStoreHeartbeat] carrying s.incarnation, via
// w.Immediate. When a store has been silent for ElectionTicks, the peers whose leaders are on that
// store wake up.
//
// See [remoteStore] and [Store.wakeForSilence].
func (s *Store) tickRemotes(w *replica.Work) {
	if s.remotesAt == s.nextTick {
		return
	}
	// A pause counts as one tick. Otherwise the other stores would appear silent, even though their
	// heartbeats may be waiting in this store's queue.
	s.remotesAt = s.nextTick
	s.heartbeatElapsed++
	due := s.heartbeatElapsed >= s.heartbeatTicks
	if due {
		s.heartbeatElapsed = 0
	}
	for _, remote := range s.remotes {
		if due && remote.followers > 0 {
			w.Immediate = append(w.Immediate, replica.Message{
				Kind:        replica.KindStoreHeartbeat,
				From:        region.Peer{StoreID: s.cfg.StoreID},
				To:          region.Peer{StoreID: remote.storeID},
				Incarnation: s.incarnation,
			})
		}
		if remote.leaders > 0 {
			remote.silent++
			if remote.silent >= s.cfg.Raft.ElectionTicks {
				s.wakeFollowers(remote.storeID, s.wakeForSilence)
			}
		}
	}
}

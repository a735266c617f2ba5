// How a store checks the stores of its followers. A leader that hibernates doesn't check its
// quorum, so its store watches the responses of the other stores, to its own heartbeats and to the
// messages of all its leaders.
//
//	the other store                         the leaders with a follower there
//	is silent for an election timeout       wake up, and step down if they have no majority
//	is down: silent for five timeouts       report the follower as down, and hibernate without it
//	responds again, or has restarted        wake up, and bring the follower up to date
//
// The store keeps sending its heartbeats to a store that is down, so it notices the return.
//
// CockroachDB also quiesces a range with a replica on a dead node, but its nodes share one view of
// which nodes are dead. Here each store judges alone, so a broken link between two stores can
// depose idle leaders: see doc/optimizations/hibernation.md.

package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// receiveHeartbeat handles the heartbeat of another store.
func (s *Store) receiveHeartbeat(msg *replica.Message) {
	s.heardFrom(msg)
	s.remote(msg.From.StoreID).asks = true
}

// receiveAnswer handles the answer to a heartbeat. After a restart, followers normally wake their
// leaders themselves. But a follower that the disk has forgotten can't, and its region would
// hibernate with one replica less than the health report says.
func (s *Store) receiveAnswer(msg *replica.Message) {
	remote := s.remote(msg.From.StoreID)
	restarted := remote.answeredAs != 0 && remote.answeredAs != msg.Incarnation
	remote.answeredAs = msg.Incarnation
	if restarted {
		s.wakeLeaders(remote.storeID, s.wakeSoon)
	}
}

// noteResponse records that another store hears this store.
func (s *Store) noteResponse(from uint64) {
	if s.isDown(from) && s.remote(from).followers > 0 {
		s.wakeLeaders(from, func(p *peer) {
			if p.HasDownPeers() {
				s.wakeSoon(p)
			}
		})
	}
	s.remote(from).respondedAt = s.followerChecks
}

// unanswered returns the ticks since the last response of a store, or since Open. It is always 0
// for this store.
func (s *Store) unanswered(storeID uint64) int {
	if storeID == s.cfg.StoreID {
		return 0
	}
	return s.followerChecks - s.remote(storeID).respondedAt
}

// downTicks returns the number of ticks without a response after which a store is down.
func (s *Store) downTicks() int { return replica.DownElections * s.cfg.Raft.ElectionTicks }

// isDown implements replica.Config.IsDown.
func (s *Store) isDown(storeID uint64) bool { return s.unanswered(storeID) >= s.downTicks() }

// checkFollowerStores answers heartbeats, and wakes the leaders whose followers are on a store that
// has just become silent or down. If several ticks have passed since the last call, they count as
// one tick: this store was slow itself, and the answers may be waiting in its queue.
func (s *Store) checkFollowerStores(w *replica.Work) {
	s.answerHeartbeats(w)
	if s.followersAt == s.nextTick {
		return
	}
	s.followersAt = s.nextTick
	s.followerChecks++
	for _, remote := range s.remotes {
		ticks := s.unanswered(remote.storeID)
		isNews := ticks == s.cfg.Raft.ElectionTicks+1 || ticks == s.downTicks()
		if isNews && remote.followers > 0 {
			s.wakeLeaders(remote.storeID, s.wakeForSilence)
		}
	}
}

// answerHeartbeats answers the stores that have sent a heartbeat since the last turn.
func (s *Store) answerHeartbeats(w *replica.Work) {
	for _, remote := range s.remotes {
		if remote.asks {
			remote.asks = false
			w.Immediate = append(w.Immediate, replica.Message{
				Kind:        replica.KindStoreHeartbeatResp,
				From:        region.Peer{StoreID: s.cfg.StoreID},
				To:          region.Peer{StoreID: remote.storeID},
				Incarnation: s.incarnation | 1, // it must not be 0, even if this store never hibernates
			})
		}
	}
}

// wakeLeaders calls wakeOne for the leaders with a follower on a store. A leader that is awake
// postpones its hibernation, and so has the time to miss that follower.
func (s *Store) wakeLeaders(storeID uint64, wakeOne func(*peer)) {
	for _, p := range s.peers {
		_, hasFollowerThere := p.Region().PeerOn(storeID)
		// Waking a follower that is already awake only makes it forget its leader's last append.
		mayLead := p.activity == awake || p.leaderStore == s.cfg.StoreID
		if hasFollowerThere && mayLead {
			wakeOne(p)
		}
	}
}

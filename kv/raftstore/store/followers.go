// How a store monitors its followers' stores. A hibernating leader doesn't check its quorum, so its
// store watches how the other stores respond, both to its own heartbeats and to messages from any
// of its leaders.
//
//	the other store                         the leaders with a follower there
//	is silent for an election timeout       wake up, and step down if they have no majority
//	is down: silent for five timeouts       report the follower as down and hibernate without it
//	responds again, or has restarted        wake up and bring the follower up to date
//
// The store keeps sending heartbeats to a store that is down, so it notices when that store is
// back.
//
// CockroachDB also quiesces a range with a replica on a dead node, but its nodes share one view of
// which nodes are dead. Here each store decides on its own, so a broken link between two stores can
// depose idle leaders. See doc/optimizations/hibernation.md.

package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// receiveHeartbeat handles a heartbeat from another store.
func (s *Store) receiveHeartbeat(msg *replica.Message) {
	s.heardFrom(msg)
	s.remote(msg.From.StoreID).asks = true
}

// receiveAnswer handles the answer to a heartbeat. After a restart, followers normally wake their
// leaders themselves. But a follower that was lost from the disk can't, so its region would
// hibernate with one replica fewer than the health report shows.
func (s *Store) receiveAnswer(msg *replica.Message) {
	remote := s.remote(msg.From.StoreID)
	restarted := remote.answeredAs != 0 && remote.answeredAs != msg.Incarnation
	remote.answeredAs = msg.Incarnation
	if restarted {
		s.wakeLeaders(remote.storeID, s.wakeSoon)
	}
}

// noteResponse records that another store can hear this one.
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

// unanswered returns the number of ticks since a store last responded, or since Open. It is always
// 0 for this store.
func (s *Store) unanswered(storeID uint64) int {
	if storeID == s.cfg.StoreID {
		return 0
	}
	return s.followerChecks - s.remote(storeID).respondedAt
}

// downTicks returns how many ticks without a response it takes for a store to count as down.
func (s *Store) downTicks() int { return replica.DownElections * s.cfg.Raft.ElectionTicks }

// isDown implements replica.Config.IsDown.
func (s *Store) isDown(storeID uint64) bool { return s.unanswered(storeID) >= s.downTicks() }

// checkFollowerStores answers heartbeats and wakes the leaders whose followers are on a store that
// has just gone silent or down. If several ticks have passed since the last call, they count as
// one, because this store was itself slow and the answers may be waiting in its queue.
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
			if s.incarnation == 0 { // without hibernation, it hasn't been chosen yet
				s.incarnation = s.cfg.Rand.Uint64() | 1
			}
			w.Immediate = append(w.Immediate, replica.Message{
				Kind:        replica.KindStoreHeartbeatResp,
				From:        region.Peer{StoreID: s.cfg.StoreID},
				To:          region.Peer{StoreID: remote.storeID},
				Incarnation: s.incarnation,
			})
		}
	}
}

// wakeLeaders calls wakeOne for each leader with a follower on the given store. A leader that is
// already awake postpones hibernating, so it has time to notice that the follower is missing.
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

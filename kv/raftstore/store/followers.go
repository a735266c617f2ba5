// How a store checks the stores of its followers (Config.CheckFollowerStores). A leader that
// hibernates doesn't check its quorum, so its store does that instead. The other stores answer the
// store's heartbeats. If a store doesn't answer for an election timeout, the leaders with a
// follower on that store wake up. They then act like any leader that ticks: they report the
// follower as down, and step down if they have no majority. The leaders also wake up if the other
// store has restarted.

package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// receiveStoreMessage handles the heartbeat of another store, or its answer to ours.
func (s *Store) receiveStoreMessage(msg *replica.Message) {
	if msg.Raft.Type == raft.MsgHeartbeatResp {
		s.receiveAnswer(msg)
		return
	}
	s.heardFrom(msg)
	s.remote(msg.From.StoreID).asks = true
}

// receiveAnswer handles the answer to a heartbeat. After a restart, followers normally wake their
// leaders themselves. But a follower that the disk has forgotten can't, and its region would
// hibernate with one replica less than the health report says.
func (s *Store) receiveAnswer(msg *replica.Message) {
	remote := s.remote(msg.From.StoreID)
	previous := s.lastIncarnations[remote.storeID]
	restarted := previous != 0 && previous != msg.Incarnation
	s.lastIncarnations[remote.storeID] = msg.Incarnation
	remote.unanswered = 0
	if restarted {
		s.wakeLeaders(msg.From.StoreID)
	}
}

// checkFollowerStores answers heartbeats, and wakes the leaders whose followers are on a silent
// store. If several ticks have passed since the last call, they count as one tick: this store was
// slow itself, and the answers may be waiting in its queue.
func (s *Store) checkFollowerStores(w *replica.Work) {
	if !s.cfg.CheckFollowerStores {
		return
	}
	ticked := s.followersAt != s.nextTick
	s.followersAt = s.nextTick
	for i := range s.remotes {
		remote := &s.remotes[i]
		if remote.asks {
			remote.asks = false
			w.Immediate = append(w.Immediate, replica.Message{
				From:        region.Peer{StoreID: s.cfg.StoreID},
				To:          region.Peer{StoreID: remote.storeID},
				Incarnation: s.incarnation | 1, // it must not be 0, even if this store never hibernates
				Raft:        raft.Message{Type: raft.MsgHeartbeatResp},
			})
		}
		if remote.followers == 0 {
			remote.unanswered = 0
		} else if ticked {
			remote.unanswered++
		}
		if remote.unanswered > s.cfg.Raft.ElectionTicks {
			s.wakeLeaders(remote.storeID)
		}
	}
}

// wakeLeaders wakes the leaders that have a follower on a store. A leader that is awake postpones
// its hibernation, and so has the time to miss that follower.
func (s *Store) wakeLeaders(storeID uint64) {
	for _, p := range s.peers {
		_, hasFollowerThere := p.Region().PeerOn(storeID)
		mayLead := p.awake || p.leaderStore == s.cfg.StoreID // wake changes nothing for a follower that is awake
		if hasFollowerThere && mayLead {
			s.wake(p)
		}
	}
}

// The stores of followers (Config.CheckFollowerStores). A leader that hibernates doesn't check its
// quorum, so its store does: the other stores answer its heartbeats. If one is silent for an
// election timeout, the leaders with a follower there wake up. Then they do what they would have
// done all along: report the follower as down, and step down without a majority.

package store

import (
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// receiveStoreMessage handles the heartbeat of another store, or its answer to ours.
func (s *Store) receiveStoreMessage(msg *replica.Message) {
	if msg.Raft.Type == raft.MsgHeartbeatResp {
		s.remote(msg.From.StoreID).unanswered = 0
		return
	}
	s.heardFrom(msg)
	s.remote(msg.From.StoreID).asks = true
}

// checkFollowerStores answers heartbeats, and wakes the leaders whose followers are on a silent
// store. Late ticks count as one, because answers may be waiting in the queue.
func (s *Store) checkFollowerStores(w *replica.Work) {
	if !s.cfg.CheckFollowerStores {
		return
	}
	ticked := s.followersAt != s.nextTick
	s.followersAt = s.nextTick
	for i := range s.remotes {
		n := &s.remotes[i]
		if n.asks {
			n.asks = false
			w.Immediate = append(w.Immediate, replica.Message{
				From:        region.Peer{StoreID: s.cfg.StoreID},
				To:          region.Peer{StoreID: n.storeID},
				Incarnation: s.incarnation | 1, // it must not be 0, even if this store never hibernates
				Raft:        raft.Message{Type: raft.MsgHeartbeatResp},
			})
		}
		if n.followers == 0 {
			n.unanswered = 0
		} else if ticked {
			n.unanswered++
		}
		if n.unanswered > s.cfg.Raft.ElectionTicks {
			s.wakeLeaders(n.storeID)
		}
	}
}

// wakeLeaders wakes the leaders that have a follower on a store.
func (s *Store) wakeLeaders(storeID uint64) {
	for _, p := range s.peers {
		_, hasFollowerThere := p.Region().PeerOn(storeID)
		isHibernatingLeader := !p.awake && p.leaderStore == s.cfg.StoreID
		if hasFollowerThere && isHibernatingLeader {
			s.wake(p)
		}
	}
}

// Hibernation of idle regions: only awake peers get ticks. A store sends one heartbeat for all its
// leaders that hibernate. The heartbeat carries the store's incarnation, a random number that
// changes with each restart.
//
//	store of the leaders  ── heartbeats (StoreHeartbeatTicks) ──►  store of followers
//
// If the store of the leaders is silent for ElectionTicks, or has restarted, the followers wake up.
// They elect leaders as if they had ticked all the time.
//
// A follower assumes that its leader still leads while the leader's store sends heartbeats. That
// assumption is wrong if the leader has changed, and all messages about the change were lost. A
// member of the region that is awake still ticks. So it notices the change, and wakes the others.
// No member wakes a peer that was removed meanwhile, so the driver asks the scheduler now and then
// (StaleCheck).

package store

import (
	"cmp"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// remoteStore is another store that shares hibernating regions with this store.
type remoteStore struct {
	storeID     uint64
	followers   int    // followers there whose leaders hibernate here; that store gets heartbeats unless this is 0
	leaders     int    // leaders there whose followers hibernate here
	incarnation uint64 // the incarnation of that store, from the last append of these leaders
	silent      int    // ticks since its last heartbeat, or the last append of one of these leaders

	// Only for followers.go.
	asks       bool // it has sent a heartbeat, and gets an answer in the next turn
	unanswered int  // ticks since its last answer, while it has followers
}

// remote returns the remote store with this id, which it adds if necessary.
func (s *Store) remote(storeID uint64) *remoteStore {
	i, found := slices.BinarySearchFunc(s.remotes, storeID, func(remote remoteStore, id uint64) int {
		return cmp.Compare(remote.storeID, id)
	})
	if !found {
		s.remotes = slices.Insert(s.remotes, i, remoteStore{storeID: storeID})
	}
	return &s.remotes[i]
}

// setAwake adds a peer to s.awake, the peers that get ticks, or removes it.
func (s *Store) setAwake(p *peer, awake bool) {
	switch {
	case awake == p.awake:
		return
	case awake:
		p.position = len(s.awake)
		s.awake = append(s.awake, p)
	default:
		last := s.awake[len(s.awake)-1] // takes the place of p
		s.awake[p.position] = last
		last.position = p.position
		s.awake = s.awake[:len(s.awake)-1]
	}
	p.awake = awake
}

// hibernateLeader makes the leader of an idle region hibernate. Its next Ready tells the followers,
// whose stores get heartbeats from now on.
func (s *Store) hibernateLeader(p *peer) {
	p.Hibernate(s.incarnation)
	p.leaderStore = s.cfg.StoreID
	s.countFollowers(p, 1)
	s.setAwake(p, false)
}

// countFollowers adds n to remoteStore.followers for each other store of p's region. The peers of a
// region don't change while it hibernates.
func (s *Store) countFollowers(p *peer, n int) {
	for _, other := range p.Region().Peers {
		if other.StoreID != s.cfg.StoreID {
			s.remote(other.StoreID).followers += n
		}
	}
}

// hibernateFollower makes a follower hibernate after msg, the last append of its leader. That
// message also shows that the leader's store is alive, and whether that store has restarted.
func (s *Store) hibernateFollower(p *peer, msg *replica.Message) {
	s.heardFrom(msg)
	remote := s.remote(msg.From.StoreID)
	remote.leaders++
	remote.incarnation = msg.Incarnation
	p.leaderStore = msg.From.StoreID
	s.setAwake(p, false)
}

// wake marks a peer as in use, before it gets a request or a message. A peer that hibernates gets
// ticks again, and learns how much time has passed.
func (s *Store) wake(p *peer) {
	p.Touch()
	if p.awake {
		return
	}
	silent := 0 // ticks since the last message from the leader's store; 0 if p is the leader
	if p.leaderStore == s.cfg.StoreID {
		s.countFollowers(p, -1)
	} else {
		remote := s.remote(p.leaderStore)
		remote.leaders--
		silent = remote.silent
	}
	lastTickAt := s.nextTick - s.cfg.TickInterval
	p.Wake(lastTickAt, silent)
	s.setAwake(p, true)
}

// wakeFollowers wakes all hibernating peers whose leaders were on the given store.
func (s *Store) wakeFollowers(storeID uint64) {
	for _, p := range s.peers {
		if !p.awake && p.leaderStore == storeID {
			s.wake(p)
		}
	}
}

// heardFrom checks whether the store that has sent msg has restarted, and then records that this
// sender is alive. msg is the heartbeat of a store, or a leader's last append before hibernation.
// So you may assume that msg.Incarnation is not 0.
//
// Do these steps, in this order:
//  1. Call [Store.remote] with the sender's ID, msg.From.StoreID. The result, rec, is the record
//     that s keeps about the sender.
//  2. If msg.Incarnation differs from rec.incarnation, treat the sender as restarted: its peers are
//     no longer leaders. In that case, wake ([Store.wake]) each hibernating peer of s whose field
//     leaderStore is the sender's ID. Wake no other peer.
//  3. In every case, set rec.silent to 0. That field counts the ticks without a heartbeat or a last
//     append from the sender. Do this after step 2, because wake needs the old value, which says
//     how long the old leaders have been silent.
//
// You don't have to store the new incarnation. Given code does that whenever a follower hibernates.
func (s *Store) heardFrom(msg *replica.Message) {
	remote := s.remote(msg.From.StoreID)
	if remote.leaders > 0 && remote.incarnation != msg.Incarnation {
		s.wakeFollowers(remote.storeID)
	}
	remote.silent = 0
}

// tickRemotes sends heartbeats to other stores, and detects stores that have become silent.
// Hibernating regions need both, because they have no heartbeats and no election timeouts of their
// own.
//
// s.remotes has a record for each remote store. Two fields of a record say what this store needs:
//   - If followers > 0, this store has hibernating leaders with followers there. So this store must
//     send heartbeats.
//   - If leaders > 0, this store has hibernating followers with leaders there. So this store
//     expects heartbeats.
//
// There are three steps.
//
// Step 1: check for a new tick, because tickRemotes runs in every turn. s.nextTick changes at each
// tick, and s.remotesAt is the value that tickRemotes saw last. If the two are equal, return.
// Otherwise set s.remotesAt = s.nextTick, and do the next two steps once. If this store was paused
// and has missed many ticks, still count only one tick. If you counted all missed ticks, the other
// stores would look silent, although their heartbeats are perhaps waiting in this store's queue.
//
// Step 2: send heartbeats. Add one to s.heartbeatElapsed, even if no region hibernates. If it is
// still below StoreHeartbeatTicks, go on to step 3. Otherwise set it to 0, and go through
// s.remotes. For each record with followers > 0, add one replica.Message without a region to
// w.Immediate:
//   - From has only the StoreID of this store, and To has only the StoreID of the remote store.
//   - Incarnation is s.incarnation.
//   - Raft has the type raft.MsgHeartbeat.
//
// Step 3: detect silent stores. For each record with leaders > 0, add one to its field "silent". If
// the new value is >= ElectionTicks, the remote store is perhaps dead: wake each hibernating peer
// whose leader is on that store.
func (s *Store) tickRemotes(w *replica.Work) {
	if s.remotesAt == s.nextTick {
		return
	}
	s.remotesAt = s.nextTick
	s.heartbeatElapsed++
	due := s.heartbeatElapsed >= s.cfg.StoreHeartbeatTicks
	if due {
		s.heartbeatElapsed = 0
	}
	for i := range s.remotes {
		remote := &s.remotes[i]
		if due && remote.followers > 0 {
			w.Immediate = append(w.Immediate, replica.Message{
				From: region.Peer{StoreID: s.cfg.StoreID}, To: region.Peer{StoreID: remote.storeID},
				Incarnation: s.incarnation, Raft: raft.Message{Type: raft.MsgHeartbeat},
			})
		}
		if remote.leaders > 0 {
			remote.silent++
			if remote.silent >= s.cfg.Raft.ElectionTicks {
				s.wakeFollowers(remote.storeID)
			}
		}
	}
}

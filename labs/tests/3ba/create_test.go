// Which messages create a peer, and which must not.
//
// storetest.Peer(r, s) is region r's peer on store s. Its id is 10*r+s. Regions with ids of 50 and
// above are made up: no store has them initially.

package stage3ba_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// The epoch of a bootstrapped region, and its epoch after one membership change.
var (
	firstEpoch = region.Epoch{ConfVer: 1, Version: 1}
	nextEpoch  = region.Epoch{ConfVer: 2, Version: 1}
)

// A peer is added on a store that has none. The store creates the peer and receives the region's
// data.
func TestNewPeerGetsTheData(t *testing.T) {
	for _, kind := range []raft.ConfChangeType{addNode, addLearner} {
		c := newCluster(t, created, storetest.Options{Extra: 1})
		leader, s := c.Elect(1), c.Store(4)
		putMany(leader, 5)
		change(leader, kind, storetest.Peer(1, 4))
		c.Tick(5)
		c.Check(s.View().Peer == storetest.Peer(1, 4), "store 4 has peer 14", "%s", s)
		c.Check(s.Pairs() == leader.Pairs(), "store 4 has the leader's data: "+leader.Pairs(), "%s", s.Pairs())
		s.Restart(storetest.LoseUnsynced)
		c.Tick(3)
		leader.MustPut("k", "v")
		c.Tick(2)
		c.Check(s.Get("k") == "v", "store 4 applies later entries, even after a restart", "k=%s", s.Get("k"))
	}
}

func TestMessagesForOtherStoresAreRefused(t *testing.T) {
	c := newCluster(t, explain.NoRule, storetest.Options{})
	c.Network = storetest.DropAll
	s := c.Store(3)
	mustBe(c, accepted, deliver(s, heartbeat(storetest.Peer(1, 3), firstEpoch)), "a message for the peer on store 3")
	mustBe(c, replica.OtherStore, deliver(s, heartbeat(storetest.Peer(1, 2), firstEpoch)),
		"a message for a peer on store 2")
	mustBe(c, replica.OtherStore, deliver(s, heartbeat(region.Peer{ID: 13, StoreID: 2}, firstEpoch)),
		"a message for store 2")
}

// Every epoch change takes a log entry, so no correct peer can reach an epoch this high.
func TestEpochFarAheadIsRefused(t *testing.T) {
	c := newCluster(t, explain.NoRule, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	leader.MustPut("k", "v")
	c.Tick(1)
	c.Network = storetest.DropAll
	for _, to := range []region.Peer{storetest.Peer(1, 3), {ID: 99, StoreID: 3}} {
		for _, epoch := range []region.Epoch{{ConfVer: 1 << 60, Version: 1}, {ConfVer: 1, Version: 1 << 60}} {
			mustBe(c, replica.BadMessage, deliver(s, heartbeat(to, epoch)),
				fmt.Sprintf("a message with epoch %v", epoch))
		}
	}
	c.Check(s.Get("k") == "v" && s.View().Peer == storetest.Peer(1, 3), "store 3 keeps its peer and the data", "%s", s)
}

// Store 4 receives one message of each type, each for a different region that it doesn't have. Only
// heartbeats and vote requests create a peer.
func TestOnlyLeadersAndCandidatesCreatePeers(t *testing.T) {
	c := newCluster(t, created, storetest.Options{Extra: 1})
	c.Network = storetest.DropAll
	s := c.Store(4)
	for i, tt := range []struct {
		kind raft.MessageType
		want replica.Reason
	}{
		{raft.MsgAppResp, replica.UnknownRegion},
		{raft.MsgVoteResp, replica.UnknownRegion},
		{raft.MsgApp, replica.UnknownRegion},
		{raft.MsgHeartbeat, accepted},
		{raft.MsgVote, accepted},
		{raft.MsgPreVote, accepted},
	} {
		m := heartbeat(storetest.Peer(1, 4), nextEpoch)
		m.RegionID, m.Raft.Type = 50+uint64(i), tt.kind
		wantPeers := s.Core.Stats().Peers
		mustBe(c, tt.want, deliver(s, m), fmt.Sprintf("%v for a region that store 4 doesn't have", tt.kind))
		if tt.want == accepted {
			wantPeers++
		}
		c.Check(s.Core.Stats().Peers == wantPeers, fmt.Sprintf("store 4 then has %d peers", wantPeers), "%d",
			s.Core.Stats().Peers)
	}
}

// Store 3 receives heartbeats from six unknown regions but creates peers only up to its limit.
func TestNewPeersAreBounded(t *testing.T) {
	for _, tt := range []struct {
		limit string
		set   func(l *replica.Limits)
		more  int // how many peers store 3 can have besides its region 1 peer
	}{
		{"MaxUninitialized is 3", func(l *replica.Limits) { l.MaxUninitialized = 3 }, 3},
		{"MaxPeers is 3", func(l *replica.Limits) { l.MaxPeers = 3 }, 2},
	} {
		c := newCluster(t, created, storetest.Options{
			Regions: 2,
			Config:  func(cfg *store.Config) { tt.set(&cfg.Limits) },
		})
		c.Logf("%s", tt.limit)
		leader, s := c.Elect(1), c.Store(3)
		// Store 3 gives up region 2, so that none of its regions covers the keys from "b" on.
		change(leader, removeNode, storetest.Peer(2, 3), 2)
		c.Tick(destroyTicks)

		c.Network = storetest.DropAll
		for i := range 6 {
			m := heartbeat(storetest.Peer(1, 3), nextEpoch)
			m.RegionID = 50 + uint64(i)
			m.Range = &region.Range{Start: []byte("b")}
			want := accepted
			if i >= tt.more {
				want = replica.TooMany
			}
			mustBe(c, want, deliver(s, m), fmt.Sprintf("the first message for region %d", m.RegionID))
		}
		c.Check(s.Core.Stats().Peers == 1+tt.more, fmt.Sprintf("store 3 has %d peers", 1+tt.more), "%d",
			s.Core.Stats().Peers)
	}
}

// A message from an unknown region names keys that belong to another region on this store. The
// unknown region may come from a split that the store hasn't applied yet. That split would create
// the peer, so the message must not.
func TestPeerIsNotCreatedWhereAnotherRegionIs(t *testing.T) {
	c := newCluster(t, created, storetest.Options{Regions: 2})
	c.Network = storetest.DropAll
	s := c.Store(3)
	m := heartbeat(storetest.Peer(1, 3), nextEpoch)
	m.RegionID = 50
	m.Range = &region.Range{Start: []byte("x")}
	mustBe(c, replica.SplitPending, deliver(s, m), "a message for region 50, whose keys belong to region 2 here,")
	c.Check(s.Core.Stats().Peers == 2, "store 3 has peers only for regions 1 and 2", "%d peers",
		s.Core.Stats().Peers)
}

// Once peer 13 is destroyed, late messages for it or for older peers don't create a peer, either
// before or after a restart. A message for a newer peer does create that peer.
func TestRemovedPeerIsNotCreatedAgain(t *testing.T) {
	c := newCluster(t, neverReturns, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	c.Network = storetest.DropAll
	for range 2 {
		c.Check(s.Core.Stats().Peers == 0, "store 3 has no peer", "%s", s)
		for _, id := range []uint64{13, 12, 1} {
			mustBe(c, replica.StalePeer, deliver(s, heartbeat(region.Peer{ID: id, StoreID: 3}, firstEpoch)),
				fmt.Sprintf("a late message for peer %d", id))
		}
		s.Restart(storetest.LoseUnsynced)
	}
	c.Tick(2) // a crash may have restored peer 13's log, which the store must remove first
	mustBe(c, accepted, deliver(s, heartbeat(region.Peer{ID: 14, StoreID: 3}, nextEpoch)),
		"a message for peer 14, which is newer,")
	c.Check(s.Core.Stats().Peers == 1, "store 3 has peer 14", "%d peers", s.Core.Stats().Peers)
}

// A store deletes a destroyed peer's keys. Until that deletion is durable, a crash may restore the
// peer, and the store then deletes the keys again. Therefore, no other region may own those keys in
// the meantime.
func TestPeerIsNotCreatedWhereDeletionIsNotDurable(t *testing.T) {
	c := newCluster(t, created, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	s.HoldJobs = simstore.Is[store.SyncData]
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	c.Network = storetest.DropAll
	m := heartbeat(storetest.Peer(1, 3), nextEpoch)
	m.RegionID = 50
	m.Range = &region.Range{Start: []byte("x")}
	mustBe(c, replica.SplitPending, deliver(s, m), "a message for region 50, while a crash could still restore "+
		"region 1,")
	for _, j := range s.Jobs {
		j.Finish()
	}
	c.Run()
	mustBe(c, accepted, deliver(s, m), "the same message, once the deletion is durable,")
}

// A store has one log per region, so it creates a new peer only after removing the destroyed peer's
// log. The test delays that removal by holding back the data sync.
func TestNewPeerWaitsUntilOldLogIsRemoved(t *testing.T) {
	c := newCluster(t, explain.NoRule, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	s.HoldJobs = simstore.Is[store.SyncData]
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	c.Network = storetest.DropAll
	forNewPeer := heartbeat(region.Peer{ID: 99, StoreID: 3}, nextEpoch)
	mustBe(c, replica.StalePeer, deliver(s, forNewPeer), "a message for peer 99, while store 3 still has peer "+
		"13's log,")
	for _, j := range s.Jobs {
		j.Finish()
	}
	c.Run()
	c.Check(len(logs(s)) == 0, "peer 13's log is removed", "logs of regions %v", logs(s))
	mustBe(c, accepted, deliver(s, forNewPeer), "a message for peer 99, once the old log is removed,")
}

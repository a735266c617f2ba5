// Stale peers, which have missed their own removal, and what counts as proof of that removal.
//
// storetest.Peer(r, s) is region r's peer on store s. Its id is 10*r+s. A peer with a higher id is
// newer, so peer 99 is newer than peer 13. The store.CurrentRegion event tells a store what state
// the scheduler has for a region.

package stage3ba_test

import (
	"testing"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Store 3 misses the removal of its peer. Then the region adds another peer on store 3.
func TestNewPeerReplacesStalePeer(t *testing.T) {
	c := newCluster(t, replaced, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	c.Isolate(s)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(2)
	c.Heal()
	leader.MustPut("k", "v")
	next := region.Peer{ID: 99, StoreID: 3}
	change(leader, addNode, next)
	c.Tick(10)
	c.Check(s.View().Peer == next && s.Pairs() == leader.Pairs(),
		"store 3 has peer 99 with the leader's data", "%s: %s", s, s.Pairs())
	s.Restart(storetest.LoseUnsynced)
	c.Tick(5)
	c.Check(s.View().Peer == next && s.Pairs() == leader.Pairs(), "the same after a restart", "%s: %s", s, s.Pairs())
}

// Store 3 has peer 13 and receives a message for another peer in the same region. The store always
// refuses the message. It also destroys peer 13 if the message proves that peer 13 was removed.
func TestOnlyProofReplacesPeer(t *testing.T) {
	for _, tt := range []struct {
		name  string
		to    uint64 // the id of the peer the message is addressed to
		epoch region.Epoch
		kind  raft.MessageType
		gone  bool // whether store 3 destroys peer 13
	}{
		{"a message for a newer peer, with a later ConfVer,", 99, nextEpoch, raft.MsgHeartbeat, true},
		{"a vote request for a newer peer, with a later ConfVer,", 99, nextEpoch, raft.MsgVote, true},
		{"a message for a newer peer, with the same ConfVer,", 99, firstEpoch, raft.MsgHeartbeat, false},
		{"a message for a newer peer, with only a later Version,", 99, region.Epoch{ConfVer: 1, Version: 2},
			raft.MsgHeartbeat, false},
		{"a message for an older peer, with a later ConfVer,", 3, nextEpoch, raft.MsgHeartbeat, false},
		{"a response for a newer peer, with a later ConfVer,", 99, nextEpoch, raft.MsgAppResp, false},
	} {
		c := newCluster(t, replaced, storetest.Options{})
		leader, s := c.Elect(1), c.Store(3)
		leader.MustPut("k", "v")
		c.Tick(1)
		c.Network = storetest.DropAll
		m := heartbeat(region.Peer{ID: tt.to, StoreID: 3}, tt.epoch)
		m.Raft.Type = tt.kind
		mustBe(c, replica.StalePeer, deliver(s, m), tt.name)
		want := "v"
		what := "doesn't prove that peer 13 was removed: store 3 keeps k=v"
		if tt.gone {
			want = storetest.NoValue
			what = "proves that peer 13 was removed: store 3 deletes its data"
		}
		c.Check(s.Get("k") == want, tt.name+" "+what, "k=%s", s.Get("k"))
	}
}

// A message for a newer peer destroys the old peer immediately in two cases. On store 3, the old
// peer already knows that it was removed. On store 4, the old peer has no data, and the message has
// a later ConfVer than any the peer has seen.
func TestRemovedOrEmptyPeerIsReplacedAtOnce(t *testing.T) {
	c := newCluster(t, replaced, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(3)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(2)
	c.Check(s.View().Removed && s.Core.Stats().Peers == 1, "store 3 knows that its peer was removed", "%s", s)
	c.Network = storetest.DropAll
	empty := c.Store(4)
	mustBe(c, accepted, deliver(empty, heartbeat(storetest.Peer(1, 4), nextEpoch)), "the first message for peer 14")
	for _, s := range []*storetest.Store{s, empty} {
		m := heartbeat(region.Peer{ID: 99, StoreID: s.ID}, nextEpoch)
		if s == empty {
			m.Epoch.ConfVer += 2 // a removal and an addition
		}
		mustBe(c, replica.StalePeer, deliver(s, m), "a message for peer 99, while the old peer is being destroyed,")
		c.Tick(2)
		mustBe(c, accepted, deliver(s, m), "the same message, a little later,")
	}
}

// A peer that has missed its removal receives no more messages. Its store learns of the removal
// from the scheduler, which has the latest state of each region. Older states must not destroy the
// peer.
func TestSilentPeerLearnsOfItsRemoval(t *testing.T) {
	for _, tt := range []struct {
		name string
		miss func(leader, s *storetest.Store) // adds a peer on s, and makes s miss what follows
	}{
		{"store 4 is isolated when its peer is removed", func(leader, s *storetest.Store) {
			change(leader, addNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			leader.Cluster.Isolate(s)
		}},
		{"store 4 is down when its peer is removed", func(leader, s *storetest.Store) {
			change(leader, addNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			s.Crash(storetest.LoseUnsynced)
		}},
		{"the peer on store 4 has no data when it is removed", func(leader, s *storetest.Store) {
			leader.Cluster.Network = storetest.DropTypes(raft.MsgSnap)
			leader.HoldJobs = simstore.Is[store.Stream]
			change(leader, addLearner, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			leader.Cluster.Isolate(s)
		}},
	} {
		c := newCluster(t, silentLearns, storetest.Options{Extra: 1})
		c.Logf("%s", tt.name)
		leader, s := c.Elect(1), c.Store(4)
		putMany(leader, 5)
		beforeAdding := leader.View().Region
		tt.miss(leader, s)
		afterAdding := leader.View().Region
		change(leader, removeNode, storetest.Peer(1, 4))
		c.Tick(2)
		if !s.Running() {
			s.Start()
		}
		c.Tick(1)

		for _, r := range []region.Region{beforeAdding, afterAdding} {
			s.Deliver(store.CurrentRegion{Region: r})
			c.Tick(1)
			c.Check(s.Core.Stats().Peers == 1,
				"a region state from before the removal proves nothing: epoch "+r.Epoch.String(), "%s", s)
		}

		s.Deliver(store.CurrentRegion{Region: leader.View().Region})
		c.Tick(1)
		c.Check(s.Core.Stats().Peers == 0 && s.Pairs() == "" && len(logs(s)) == 0,
			"the newest state proves the removal, and nothing is left of the peer", "%s, data %q, logs of regions %v",
			s, s.Pairs(), logs(s))
	}

	// The latest state has a peer on this store, but it is a different peer.
	c := newCluster(t, silentLearns, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	c.Isolate(s)
	change(leader, removeNode, storetest.Peer(1, 3))
	change(leader, addLearner, region.Peer{ID: 99, StoreID: 3})
	s.Deliver(store.CurrentRegion{Region: leader.View().Region})
	c.Tick(1)
	c.Check(s.Core.Stats().Peers == 0, "a state with peer 99 on store 3 proves that peer 13 was removed", "%s", s)
}

// Only a state that has a later ConfVer and doesn't include the peer proves a removal. If the
// scheduler reports any other state, store 3 keeps its peer.
func TestMemberIsNotDestroyed(t *testing.T) {
	c := newCluster(t, silentLearns, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	c.Tick(1)
	withoutPeer := func(epoch region.Epoch) region.Region {
		r := leader.View().Region
		r.Epoch, r.Peers = epoch, r.Peers[:2] // drops the peer on store 3
		return r
	}
	withPeer := leader.View().Region
	withPeer.Epoch = region.Epoch{ConfVer: 5, Version: 5}
	for _, tt := range []struct {
		name    string
		current region.Region
	}{
		{"a newer state with the peer", withPeer},
		{"a state without the peer, at an earlier ConfVer", withoutPeer(region.Epoch{ConfVer: 0, Version: 1})},
		{"a state without the peer, at the same ConfVer", withoutPeer(firstEpoch)},
		{"a state without the peer, at an earlier ConfVer and a later Version",
			withoutPeer(region.Epoch{ConfVer: 0, Version: 9})},
	} {
		c.Logf("store 3 learns %s", tt.name)
		s.Deliver(store.CurrentRegion{Region: tt.current})
		c.Tick(2)
		c.Check(s.Core.Stats().Peers == 1 && s.Pairs() == leader.Pairs(),
			"store 3 keeps its peer and the data", "%s: %s", s, s.Pairs())
	}
}

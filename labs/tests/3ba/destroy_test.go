// Destroying a peer: when it happens, what is deleted, and in what order.
//
// storetest.Peer(r, s) is region r's peer on store s. Its id is 10*r+s. In a cluster with several
// regions, keys "a", "b" and "c" belong to regions 1, 2 and 3.

package stage3ba_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// The region has four voters, and the peer on store 4 is removed. Only that peer learns that the
// removal is committed before the leader crashes. Stores 2 and 3 still have the old configuration,
// in which an election takes three votes, so they need the removed peer.
func TestRemovedPeerStillVotes(t *testing.T) {
	c := newCluster(t, stillVotes, storetest.Options{Stores: 4})
	leader, removed := c.Elect(1), c.Store(4)
	committedBefore := leader.Applied().Index
	c.Logf("from now on, messages that tell stores 2 and 3 a new commit index are lost")
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From.StoreID == 1 && m.To.StoreID != 4 && m.Raft.Commit > committedBefore {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	change(leader, removeNode, storetest.Peer(1, 4))
	c.Tick(2)
	c.Check(removed.View().Removed, "store 4 knows that its peer was removed", "%s", removed)
	for _, s := range []*storetest.Store{c.Store(2), c.Store(3)} {
		c.Check(len(s.View().Region.Peers) == 4, "stores 2 and 3 still have a region with four peers", "%s", s)
	}

	leader.Crash(storetest.LoseUnsynced)
	c.Heal()
	c.Tick(destroyTicks)
	c.Check(c.Store(2).Leads() || c.Store(3).Leads(),
		"store 2 or 3 is elected, because the removed peer answers their vote requests", "%s", c)
}

// A removed peer doesn't serve requests. The store keeps it for a while and then destroys it.
func TestRemovedPeerIsDestroyed(t *testing.T) {
	c := newCluster(t, stillVotes, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(2)
	c.Check(s.View().Removed && s.Core.Stats().Peers == 1,
		"store 3 knows that its peer was removed, and keeps it for now", "%s", s)
	r := s.Read()
	c.Run()
	_, ok := storetest.ErrorAs[*region.NotFoundError](r)
	c.Check(ok, "a removed peer answers requests with NotFoundError", "%s", r)
	c.Tick(destroyTicks)
	c.Check(s.Core.Stats().Peers == 0, "store 3 has no peer", "%s", s)
}

// Destroying a peer deletes its own region's data, records and log.
func TestDestroyedPeerLeavesNothing(t *testing.T) {
	for _, tt := range []struct {
		remove []uint64 // the regions that remove their peer on store 3
		data   string   // the pairs that store 3 keeps
		logs   []uint64 // the regions whose logs store 3 keeps
	}{
		{[]uint64{1}, "default: b=1 c=1", []uint64{2, 3}},
		{[]uint64{2}, "default: a=1 c=1", []uint64{1, 3}},
		{[]uint64{3}, "default: a=1 b=1", []uint64{1, 2}},
		{[]uint64{1, 2, 3}, "", nil},
	} {
		c := newCluster(t, nothingLeft, storetest.Options{Regions: 3})
		leader, s := c.Elect(1), c.Store(3)
		for _, key := range []string{"a", "b", "c"} {
			leader.MustPut(key, "1")
		}
		for _, id := range tt.remove {
			change(leader, removeNode, storetest.Peer(id, 3), id)
		}
		c.Tick(destroyTicks)

		c.Check(s.Pairs() == tt.data,
			fmt.Sprintf("store 3 has %q after its removal from regions %v", tt.data, tt.remove), "%q", s.Pairs())
		keptLogs := slices.Sorted(slices.Values(logs(s)))
		c.Check(slices.Equal(keptLogs, tt.logs),
			fmt.Sprintf("store 3 has the logs of regions %v", tt.logs), "%v", logs(s))
		for _, id := range tt.remove {
			c.Check(s.Applied(id).Index == 0, fmt.Sprintf("store 3 has no applied position for region %d", id), "%d",
				s.Applied(id).Index)
			c.Check(record(s, id).Tombstone && record(s, id).Peer == storetest.Peer(id, 3),
				fmt.Sprintf("region %d's record is a tombstone for its peer", id), "%+v", record(s, id))
			last, kept := leader.View(id).Region, record(s, id).Region
			c.Check(kept.Epoch == last.Epoch && kept.Range.Equal(last.Range) && members(kept) == members(last),
				fmt.Sprintf("the tombstone keeps the region %+v", last), "%+v", kept)
			c.Check(s.View(id).Removed, "the last view says that the peer was removed", "%+v", s.View(id))
		}
		c.Check(leader.Pairs() == "default: a=1 b=1 c=1", "the leader keeps all its data", "%s", leader.Pairs())

		s.Restart(storetest.LoseUnsynced)
		c.Tick(1)
		c.Check(s.Pairs() == tt.data && s.Core.Stats().Peers == len(tt.logs), "a restart changes nothing", "%s", s)
	}
}

// The range of a peer without data is the zero value, which means all keys. The store therefore
// must not delete any keys when it destroys such a peer.
func TestPeerWithoutDataDeletesNothing(t *testing.T) {
	c := newCluster(t, nothingLeft, storetest.Options{Regions: 2})
	leader, s := c.Elect(1), c.Store(3)
	leader.MustPut("a", "1")
	// Store 3 gives up region 2, so that none of its regions covers the keys from "b" on.
	change(leader, removeNode, storetest.Peer(2, 3), 2)
	c.Tick(destroyTicks)

	// A heartbeat from the made-up region 50 creates peer 51. A heartbeat for peer 52 then destroys
	// peer 51.
	c.Network = lose(50)
	m := heartbeat(region.Peer{ID: 51, StoreID: 3}, firstEpoch)
	m.RegionID = 50
	m.Range = &region.Range{Start: []byte("b")}
	mustBe(c, accepted, deliver(s, m), "the first message for region 50")
	m.To.ID, m.Raft.To = 52, 52
	m.Epoch.ConfVer += 2 // a removal and an addition
	mustBe(c, replica.StalePeer, deliver(s, m), "a message for the next peer of region 50, while peer 51 is being "+
		"destroyed,")
	c.Tick(2)
	mustBe(c, accepted, deliver(s, m), "the same message, a little later,")
	c.Check(s.Get("a") == "1", "store 3 keeps region 1's data: a=1", "a=%s", s.Get("a"))
}

// Store 3 crashes before each of its effects in turn. Afterwards, its peer is either intact or
// completely gone.
func TestCrashWhilePeerIsDestroyed(t *testing.T) {
	create := func() (*storetest.Cluster, *storetest.Store) {
		c := newCluster(t, logGoesLast, storetest.Options{})
		leader := c.Elect(1)
		putMany(leader, 3)
		change(leader, removeNode, storetest.Peer(1, 3))
		return c, c.Store(3)
	}
	run := func(c *storetest.Cluster, s *storetest.Store) {
		c.Tick(destroyTicks)
	}
	afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
		c.Tick(destroyTicks)
		if s.Core.Stats().Peers == 1 { // the removal was lost in the crash, and no message repeats it
			c.Check(s.Pairs() == c.Store(1).Pairs(),
				"a peer that survives the crash has all its data: "+c.Store(1).Pairs(), "%s", s.Pairs())
			return
		}
		c.Check(s.Pairs() == "" && len(logs(s)) == 0, "nothing of the destroyed peer is left",
			"data %q, logs of regions %v", s.Pairs(), logs(s))
	}
	storetest.EachCrash(create, run, afterCrash)
}

// If the data deletion is lost in a crash, the peer comes back and needs its log. The store
// therefore removes the log only after syncing the deletion.
func TestLogIsRemovedAfterDeletionIsDurable(t *testing.T) {
	c := newCluster(t, logGoesLast, storetest.Options{Regions: 2})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	s.HoldJobs = simstore.Is[store.SyncData]
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	c.Check(s.Pairs() == "" && len(s.Jobs) == 1, "store 3 deletes the data and starts a sync",
		"data %q, %d jobs", s.Pairs(), len(s.Jobs))
	c.Check(len(logs(s)) == 2, "the log is kept until the sync completes", "logs of regions %v", logs(s))
	s.Jobs[0].Finish()
	c.Run()
	c.Check(slices.Equal(logs(s), []uint64{2}), "then only region 1's log is removed",
		"logs of regions %v", logs(s))
}

// A sync that began before the data was deleted doesn't make the deletion durable.
func TestEarlierSyncDoesNotCoverDeletion(t *testing.T) {
	c := newCluster(t, logGoesLast, storetest.Options{Config: func(cfg *store.Config) {
		cfg.Limits.CompactEntries = 4
		cfg.Limits.MaxLagEntries = 4
	}})
	leader, s := c.Elect(1), c.Store(3)
	s.HoldJobs = simstore.Is[store.SyncData]
	putMany(leader, 40)
	c.Tick(3)
	c.Check(len(s.Jobs) == 1, "store 3 syncs its data to compact the log", "%d jobs", len(s.Jobs))

	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	// The first iteration completes the earlier sync, and the second completes the sync that covers
	// the deletion.
	for range 2 {
		c.Check(len(logs(s)) == 1 && len(s.Jobs) == 1, "the log is kept until a later sync completes",
			"logs of regions %v, %d jobs", logs(s), len(s.Jobs))
		s.Jobs[0].Finish()
		c.Run()
	}
	c.Check(len(logs(s)) == 0, "the log is removed after the second sync", "logs of regions %v", logs(s))
}

// An isolated leader has a pending write and a pending read. The next leader removes the old
// leader's peer, whose store learns of the removal from the scheduler (store.CurrentRegion). The
// store must answer both requests when it destroys the peer.
func TestRequestsEndWithTheirPeer(t *testing.T) {
	c := newCluster(t, answered, storetest.Options{})
	old, next := c.Elect(1), c.Store(2)
	c.ElectBehind(old, next)
	put, read := old.Put("k", "v"), old.Read("k")
	c.Run()
	c.MustWait(put, "no follower acknowledges the entry")
	change(next, removeNode, storetest.Peer(1, 1))
	old.Deliver(store.CurrentRegion{Region: next.View().Region})
	c.Run()
	c.Citing(explain.NoRule).Check(old.Core.Stats().Peers == 0, "store 1 destroys its peer", "%s", old)
	_, undetermined := storetest.ErrorAs[*region.UndeterminedError](put)
	c.Check(undetermined, "the write fails with UndeterminedError", "%s", put)
	_, busy := storetest.ErrorAs[*region.BusyError](read)
	c.Check(busy, "the read fails with BusyError", "%s", read)
}

// Other goroutines read the data directly while the published view has a lease, so the store must
// revoke the lease before deleting the data.
func TestLeaseEndsBeforeDataIsDeleted(t *testing.T) {
	c := newCluster(t, answered, storetest.Options{
		Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease },
	})
	leader := c.Elect(1)
	leader.MustPut("k", "v")
	c.Tick(2)
	c.Check(leader.View().LeaseUntil > 0, "store 1 has a lease", "%s", leader)

	current := leader.View().Region
	current.Epoch.ConfVer++
	current.Peers = current.Peers[1:] // without the leader's peer
	c.Logf("the scheduler says that region 1 has epoch %v and members %s", current.Epoch, members(current))
	c.Before = func(s *storetest.Store, e store.Effect) {
		w, ok := e.(store.WriteData)
		if s != leader || !ok {
			return
		}
		for op := range w.Batch.Ops() {
			if op.Kind == engine.OpDeleteRange {
				c.Check(s.View().LeaseUntil == 0, "the lease is revoked before the data is deleted",
					"it lasts until %v", s.View().LeaseUntil)
			}
		}
	}
	leader.Deliver(store.CurrentRegion{Region: current})
	c.Run()
	c.Check(leader.Core.Stats().Peers == 0 && leader.View().LeaseUntil == 0 && leader.View().Removed,
		"store 1 has no peer and no lease", "%s", leader)
}

// A peer is removed while it is installing a snapshot. The installation is still writing the
// region's data, so the store destroys the peer only after the installation finishes.
func TestInstallationEndsBeforePeerIsDestroyed(t *testing.T) {
	c := newCluster(t, stillVotes, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	putMany(leader, 5)
	s.HoldJobs = simstore.Is[store.Install]
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(3)
	c.Check(len(s.Jobs) == 1, "store 4 is installing a snapshot", "%d jobs", len(s.Jobs))
	install := s.Jobs[0]
	install.Step()

	c.Isolate(s)
	change(leader, removeNode, storetest.Peer(1, 4))
	s.Deliver(store.CurrentRegion{Region: leader.View().Region})
	c.Tick(2)
	c.Check(s.Core.Stats().Peers == 1, "store 4 keeps its peer until the installation completes", "%s", s)

	install.Finish()
	c.Tick(2)
	c.Check(s.Core.Stats().Peers == 0 && s.Pairs() == "" && len(logs(s)) == 0, "then nothing is left of the peer",
		"%s, data %q, logs of regions %v",
		s, s.Pairs(), logs(s))
	c.Check(len(s.SnapshotFiles()) == 0, "the snapshot file is deleted", "%v", s.SnapshotFiles())
}

// A snapshot arrives in the same turn of the store's loop that destroys the receiving peer.
func TestReceivedSnapshotIsDeletedWithItsPeer(t *testing.T) {
	c := newCluster(t, nothingLeft, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	putMany(leader, 5)
	leader.HoldJobs = simstore.Is[store.Stream]
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(3)
	c.Check(len(leader.Jobs) == 1, "the leader sends a snapshot to store 4", "%d jobs", len(leader.Jobs))
	stream := leader.Jobs[0]
	change(leader, removeNode, storetest.Peer(1, 4))
	stream.Finish()
	s.Deliver(store.CurrentRegion{Region: leader.View().Region})
	c.Run()
	c.Check(s.Core.Stats().Peers == 0 && len(s.SnapshotFiles()) == 0,
		"store 4 has neither the peer nor the snapshot file",
		"%d peers, files %v", s.Core.Stats().Peers, s.SnapshotFiles())
}

func TestDestroyedPeerDeletesAllColumnFamilies(t *testing.T) {
	c := newCluster(t, nothingLeft, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	b := new(engine.Batch)
	for _, cf := range engine.ClientCFs {
		b.Put(cf, []byte("a"), []byte("1"))
	}
	c.MustSucceed(leader.Write(b))
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	c.Check(s.Pairs() == "", "store 3 has no pairs in any column family", "%s", s.Pairs())
}

// Tests of the store's loop: the order of effects, requests the store can't serve, failures, and
// shutdown.

package store_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

func TestPutReachesAllReplicas(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	c.Elect(1).MustPut("k", "v")
	c.Tick(1) // followers learn the commit index from a heartbeat
	for _, s := range c.Stores {
		assert.Equal(t, "v", s.Get("k"), "store %d", s.ID)
	}
}

// A single store commits an entry once its own log is durable, and applies it in the next turn.
func TestEffectsOfPut(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1})
	leader := c.Elect(1)
	var effects []string
	c.Before = func(_ *storetest.Store, e store.Effect) { effects = append(effects, simstore.Name(e)) }
	leader.MustPut("k", "v")
	// The first WriteLog carries the entry, and the second carries the new commit index.
	assert.Equal(t, []string{"WriteLog", "WriteLog", "WriteData", "Answer", "Publish"}, effects)
}

func TestRequestForWrongStoreIsRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	write := func(change func(w *store.Write)) error {
		r := leader.Write(storetest.PutBatch("k", "v"), change)
		c.Run()
		require.True(t, r.Answered())
		return r.Err()
	}
	assert.ErrorAs(t, write(func(w *store.Write) { w.ClusterID++ }), new(*store.ClusterError))
	assert.ErrorAs(t, write(func(w *store.Write) { w.StoreID++ }), new(*region.StoreNotMatchError))
	assert.ErrorAs(t, write(func(w *store.Write) { w.RegionID++ }), new(*region.NotFoundError))
	assert.NoError(t, write(func(w *store.Write) { w.RequestContext = store.RequestContext{RegionID: 1} }))
}

func TestFailedLogWriteStopsStore(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	diskError := errors.New("input/output error")
	leader.MayFail = true
	leader.LogDisk.FailSync(diskError)
	write, read := leader.Put("k", "v"), leader.Read("k")
	c.Run()
	assert.ErrorAs(t, write.Err(), new(*region.UndeterminedError))
	assert.ErrorAs(t, read.Err(), new(*region.BusyError))
	assert.True(t, leader.Stopped)
	assert.ErrorIs(t, leader.Err, diskError)

	var effects []string
	c.Before = func(s *storetest.Store, e store.Effect) {
		if s == leader {
			effects = append(effects, simstore.Name(e))
		}
	}
	late := leader.Read("k")
	c.Tick(3)
	assert.ErrorAs(t, late.Err(), new(*region.BusyError))
	assert.Equal(t, []string{"Answer"}, effects, "a stopped store only answers")

	// The other two stores elect a new leader.
	c.Isolate(leader)
	c.WaitForLeader()
}

func TestFailedDataWritePublishesNothing(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease }})
	leader := c.Elect(1)
	c.Tick(2)
	applied := leader.View().Applied
	leader.MayFail = true
	leader.DataDisk.SetOptions(mem.Options{Capacity: 1}) // the disk is full
	write := leader.Put("k", "v")
	c.Run()
	assert.ErrorAs(t, write.Err(), new(*region.UndeterminedError))
	assert.True(t, leader.Stopped)
	assert.Equal(t, applied, leader.View().Applied)
	assert.Zero(t, leader.View().LeaseUntil)
}

// The driver never starts a stream that follows a failed write, so the store closes its engine
// snapshot.
func TestFailedTurnClosesSnapshots(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader := lagging(c)
	c.Heal()
	leader.MayFail = true
	// The leader's disks fill up in the turn that would start the stream to store 3.
	c.Before = func(s *storetest.Store, _ store.Effect) {
		if s == leader && containsStream(s.Effects) {
			leader.LogDisk.SetOptions(mem.Options{Capacity: 1})
			leader.DataDisk.SetOptions(mem.Options{Capacity: 1})
		}
	}
	leader.Put("k", "v")
	for range 20 {
		leader.Put("k", "v")
		c.Tick(1)
	}
	assert.True(t, leader.Stopped)
	assert.Zero(t, leader.Data.OpenSnapshots)
}

func containsStream(effects []store.Effect) bool {
	for _, e := range effects {
		if simstore.Is[store.Stream](e) {
			return true
		}
	}
	return false
}

func TestStopAnswersPendingRequestsOfAllRegions(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	c.Isolate(leader)
	writes := []*storetest.Request{leader.Put("a", "1"), leader.Put("b", "1")}
	reads := []*storetest.Request{leader.Read("a"), leader.Read("b")}
	c.Run()
	leader.Deliver(store.Stop{})
	c.Run()
	for _, r := range writes {
		assert.ErrorAs(t, r.Err(), new(*region.UndeterminedError), r.Name)
	}
	for _, r := range reads {
		assert.ErrorAs(t, r.Err(), new(*region.BusyError), r.Name)
	}
	assert.True(t, leader.Stopped)
	assert.NoError(t, leader.Err)
}

func TestTurnBeforeDonePanics(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1})
	require.NotEmpty(t, c.Store(1).Core.Turn(0))
	assert.Panics(t, func() { c.Store(1).Core.Turn(0) })
}

// Each leader sends at most one append to an unreachable store until that store responds.
func TestUnreachableStoreIsProbedByAllRegions(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	c.Isolate(c.Store(3))
	leader.Deliver(store.Unreachable{StoreID: 3})
	c.Run()
	c.Sent = nil
	for range 20 {
		leader.Put("a", "1")
		leader.Put("b", "1")
		c.Run()
	}
	appends := map[uint64]int{}
	for _, m := range c.SentBy(leader, raft.MsgApp) {
		if m.To.StoreID == 3 {
			appends[m.RegionID]++
		}
	}
	assert.LessOrEqual(t, appends[1], 1)
	assert.LessOrEqual(t, appends[2], 1)
}

// A store must not start if one of its two disks was replaced with an empty one.
func TestOpenRefusesLostDisk(t *testing.T) {
	for name, lose := range map[string]func(s *storetest.Store){
		"log":  func(s *storetest.Store) { s.LogDisk = storetest.NewDisk(8) },
		"data": func(s *storetest.Store) { s.DataDisk = storetest.NewDisk(9) },
	} {
		c := storetest.New(t, storetest.Options{Stores: 1, Config: shortLogs})
		s := c.Elect(1)
		putMany(s, 40)
		c.Tick(2)
		s.Crash(storetest.KeepAll)
		lose(s)
		assert.ErrorIs(t, s.TryStart(), store.ErrCorrupt, "the %s is lost", name)
	}
}

func TestEqualSeedsGiveEqualEffects(t *testing.T) {
	// play runs a new cluster, always with the same seeds, and returns all its effects.
	play := func() (effects []string) {
		c := storetest.New(t, storetest.Options{Config: shortLogs})
		c.Before = func(s *storetest.Store, e store.Effect) {
			effects = append(effects, fmt.Sprintf("store %d: %s", s.ID, describe(e)))
		}
		c.WaitForLeader()
		putMany(c.WaitForLeader(), 30)
		c.Tick(30)
		return effects
	}
	first := play()
	assert.Greater(t, len(first), 100)
	assert.Equal(t, first, play())
}

// describe formats an effect. For a write, it shows the batch rather than its address.
func describe(e store.Effect) string {
	switch e := e.(type) {
	case store.WriteData:
		return storetest.FormatBatch(e.Batch)
	case store.WriteLog:
		return fmt.Sprintf("%d records, synced: %v", e.Batch.Len(), e.Durability == engine.Synced)
	}
	return fmt.Sprintf("%T %+v", e, e)
}

// shortLogs makes the leader compact its log after ten entries. A follower more than twenty entries
// behind doesn't delay compaction and gets a snapshot instead.
func shortLogs(cfg *store.Config) {
	cfg.Limits.CompactEntries = 10
	cfg.Limits.MaxLagEntries = 20
}

// putMany writes the keys k000, k001, ...
func putMany(s *storetest.Store, n int) {
	s.Cluster.T.Helper()
	for i := range n {
		s.MustPut(fmt.Sprintf("k%03d", i), "v")
	}
}

// lagging elects store 1 and isolates store 3 until it needs a snapshot.
func lagging(c *storetest.Cluster) (leader *storetest.Store) {
	c.T.Helper()
	leader = c.Elect(1)
	c.Isolate(c.Store(3))
	putMany(leader, 60)
	c.Tick(3)
	require.Greater(c.T, leader.LogState().Truncated.Index, c.Store(3).LogState().Last.Index)
	return leader
}

func TestOnlyVoterLeadsAtOnce(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1})
	c.Run() // no tick
	view := c.Store(1).View()
	assert.True(t, view.Leads())
}

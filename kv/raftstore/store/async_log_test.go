// Asynchronous log writes. labs/tests/5d tests asynchronous apply.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// holdLogSyncs returns a two-store cluster with asynchronous log writes. Store 1 is the leader.
// slow is the store with the given id. Its log syncs complete only when the test finishes their
// jobs.
func holdLogSyncs(t *testing.T, id uint64) (c *storetest.Cluster, leader, slow *storetest.Store) {
	c = storetest.New(t, storetest.Options{Stores: 2, Config: func(cfg *store.Config) { cfg.AsyncLogWrites = true }})
	leader, slow = c.Elect(1), c.Store(id)
	slow.HoldJobs = simstore.Is[store.SyncLog]
	return c, leader, slow
}

// The first put starts a sync. Two more puts are written while it is running, so they need a second
// sync. The test runs twice: once with slow syncs on the leader and once on the follower.
func TestLogSyncCoversOnlyEarlierWrites(t *testing.T) {
	for id := uint64(1); id <= 2; id++ {
		c, leader, slow := holdLogSyncs(t, id)
		var puts []*storetest.Request
		for range 3 {
			puts = append(puts, leader.Put("a", "1"))
			c.Run()
		}
		c.MustWait(puts[0], "its sync runs")
		require.Len(t, slow.Jobs, 1)
		slow.Jobs[0].Finish()
		c.MustSucceed(puts[0])
		c.MustWait(puts[1], "it was written after the first sync had started")
		slow.Jobs[0].Finish()
		c.MustSucceed(puts...)
	}
}

// The follower receives a duplicate append while it is still syncing the first copy. It has nothing
// new to write, but it must not acknowledge the entry yet.
func TestRepeatedAppendIsAcknowledgedAfterLogSync(t *testing.T) {
	c, leader, _ := holdLogSyncs(t, 2)
	put := leader.Put("a", "1")
	c.Run()
	appends := c.SentBy(leader, raft.MsgApp)
	c.Deliver(appends[len(appends)-1])
	c.Run()
	c.MustWait(put, "the follower has not synced it")
}

func TestNewTermIsSyncedInLoop(t *testing.T) {
	c, _, follower := holdLogSyncs(t, 2)
	c.Deliver(storetest.Message(1, 2, raft.Message{Type: raft.MsgHeartbeat, Term: 20}))
	c.Run()
	follower.Restart(storetest.LoseUnsynced)
	assert.EqualValues(t, 20, follower.LogState().Hard.Term)
}

// A background sync hangs for an election timeout. The store then syncs the next write in its loop.
func TestLoopWaitsForDiskThatHangs(t *testing.T) {
	c, leader, _ := holdLogSyncs(t, 1)
	before := leader.LogSyncs()
	leader.Put("a", "1")
	c.Run()
	c.Tick(10) // one election timeout
	leader.Put("a", "2")
	c.Run()
	assert.Equal(t, before+1, leader.LogSyncs())
}

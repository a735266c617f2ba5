// Lease reads that race with the loop.

package raftstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/raft"
)

// slowReader is an engine that forces a race. Once armed, it blocks the next call to Snapshot until
// a range has been deleted. The write that deletes the range then sleeps, so that the reader
// resumes before the loop does.
type slowReader struct {
	engine.Engine
	armed   atomic.Bool
	deleted chan struct{}
}

func (e *slowReader) Snapshot() (engine.Snapshot, error) {
	if e.armed.CompareAndSwap(true, false) {
		<-e.deleted
	}
	return e.Engine.Snapshot()
}

func (e *slowReader) Write(b *engine.Batch, d engine.Durability) error {
	err := e.Engine.Write(b, d)
	for op := range b.Ops() {
		if op.Kind == engine.OpDeleteRange {
			close(e.deleted)
			time.Sleep(time.Millisecond)
			break
		}
	}
	return err
}

// A reader checks the lease and pauses before taking its engine snapshot. Meanwhile, the peer is
// removed from its region and its data is deleted. The read must return the old value or an error;
// it must never see the emptied data.
func TestLeaseReadDoesNotSeeTheDestructionOfItsPeer(t *testing.T) {
	engines := map[uint64]*slowReader{}
	useSlowReader := func(o *Options) {
		engines[o.StoreID] = &slowReader{Engine: o.Data, deleted: make(chan struct{})}
		o.Data = engines[o.StoreID]
	}
	runCluster(t, useSlowReader, func(c *cluster) {
		old := c.leader(1, 2, 3)
		require.NoError(c, old.write("k", "v"))
		time.Sleep(5 * tick)
		peer := old.view().Peer
		done := make(chan struct{})
		engines[old.id].armed.Store(true)
		go func() {
			defer close(done)
			if value, err := old.read("k"); err == nil {
				assert.Equal(c, "v", value)
			}
		}()
		synctest.Wait() // the reader has checked the lease

		// A new leader removes the peer. ReportRegion notifies the old store, as the scheduler
		// would.
		c.cut(old.id)
		next := c.leader(c.others(old.id)...)
		time.Sleep(5 * tick)
		require.NoError(c, next.store.ChangePeer(c.Context(), next.rc(), raft.ConfChangeRemoveNode, peer))
		synctest.Wait()
		old.store.ReportRegion(next.view().Region)
		<-done
	})
}

// A read reaches the leader just before it steps down, and the read fails. No client requests
// follower reads, so the next leader must keep its lease while applying a write.
func TestFailedReadDoesNotCostTheNextLeaderItsLease(t *testing.T) {
	var applying stall
	stallWrites := func(o *Options) { o.Data = stallingEngine{Engine: o.Data, beforeWrite: &applying} }
	runCluster(t, stallWrites, func(c *cluster) {
		old := c.leader(1, 2, 3)
		require.NoError(c, old.write("k", "v"))
		c.cut(old.id)
		to := c.nodes[c.others(old.id)[0]].view().Peer
		require.NoError(c, old.store.TransferLeader(c.Context(), regionID, to.ID)) // ends the lease
		_, err := old.read("k")
		require.Error(c, err)
		next := c.leader(c.others(old.id)...)
		c.heal(old.id)
		time.Sleep(20 * tick)

		resume := applying.arm()
		written := make(chan error)
		go func() { written <- next.write("other", "v") }()
		synctest.Wait()
		assert.NotZero(c, next.view().LeaseUntil)
		resume()
		assert.NoError(c, <-written)
	})
}

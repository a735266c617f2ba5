// Tests of follower reads: reads served by a follower or a learner.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

func TestFollowerReadWaitsForAcknowledgedWrites(t *testing.T) {
	for _, id := range []uint64{3, 4} { // a voter and a learner
		c, leader := withLearner(t)
		c.Isolate(c.Store(id))
		leader.MustPut("k", "v")
		c.Heal()
		c.Network = storetest.DropTypes(raft.MsgApp)
		read := c.Store(id).ReplicaRead("k")
		c.Tick(2)
		c.MustWait(read, "the store lacks the put")
		c.Heal()
		c.Tick(3)
		assert.Equal(t, []string{"v"}, read.Values)
	}
}

func TestFollowerReadWakesRegion(t *testing.T) {
	c, _ := idleCluster(t, storetest.Options{})
	c.MustSucceed(c.Store(2).ReplicaRead())
}

// A read on store 3 stays pending because the network drops the leader's read index responses. Then
// something makes the read unsafe, and it must fail.
func TestPendingFollowerReadFails(t *testing.T) {
	for name, tt := range map[string]struct {
		happen func(c *storetest.Cluster, leader *storetest.Store)
		want   error
	}{
		"without a leader": {
			happen: func(c *storetest.Cluster, leader *storetest.Store) {
				c.Isolate(leader)
				c.Tick(20)
			},
			want: &region.NotLeaderError{},
		},
		"in a new term": {
			happen: func(c *storetest.Cluster, leader *storetest.Store) { leader.TransferLeader(c.Store(2)) },
			want:   &region.NotLeaderError{},
		},
		"at a split": {
			happen: func(_ *storetest.Cluster, leader *storetest.Store) { leader.Split(1, "g") },
			want:   &region.EpochNotMatchError{},
		},
		"at a snapshot": {
			happen: func(c *storetest.Cluster, leader *storetest.Store) {
				c.Isolate(c.Store(3))
				putMany(leader, 50)
				c.Tick(3)
				c.Isolate() // ends the isolation but keeps c.Network
			},
			want: &region.BusyError{},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := storetest.New(t, storetest.Options{Config: shortLogs})
			leader := c.Elect(1)
			c.Network = storetest.DropTypes(raft.MsgReadIndexResp)
			read := c.Store(3).ReplicaRead("k")
			c.Run()
			tt.happen(c, leader)
			c.Tick(4)
			assert.IsType(t, tt.want, read.Err())
		})
	}
}

// Region 2, which holds the key "k", is merged into region 1. On store 3, the source confirms a
// read of "k" in the same turn that the target takes over the key and writes to it. The read must
// fail.
func TestFollowerReadFailsInTurnOfMerge(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	c.Tick(1)

	// For messages to store 3, hold the target's messages and the read index, and drop the rest.
	c.Network = func(m *replica.Message) storetest.Delivery {
		switch {
		case m.To.StoreID != 3:
			return storetest.Deliver
		case m.RegionID == 1 || m.Raft.Type == raft.MsgReadIndexResp:
			return storetest.Hold
		}
		return storetest.Drop
	}
	read := c.Store(3).ReplicaRead("k")
	c.Run()
	c.MustSucceed(leader.Merge(2, 1))
	leader.MustPut("k", "v")
	c.Tick(1)

	// The first held message carries the read index. Deliver it after all the others.
	readIndex := c.Held[0]
	c.Held = c.Held[1:]
	c.DeliverHeld()
	c.Store(3).Turn() // writes the target's entries to the log; the next turn applies them
	c.Deliver(readIndex)
	c.Store(3).HandleInbox()
	c.Run()
	assert.IsType(t, &region.NotFoundError{}, read.Err())
}

// A follower serves reads, so the leader must not hold a lease while a follower may be ahead of it.
// This configuration makes the followers get ahead: the leader sends its commit index immediately
// (EagerCommit) but applies only one entry per turn (MaxApplyBytes).
func TestLeaseIsNeverBehindFollowerThatServesReads(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) {
		cfg.Raft = raft.Config{ReadMode: raft.ReadLease, EagerCommit: true, MaxApplyBytes: 1}
	}})
	leader := c.Elect(1)
	c.Tick(2)
	c.MustSucceed(c.Store(2).ReplicaRead("k"))
	early := 0
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.Raft.Commit > leader.Applied().Index {
			early++
		}
		return storetest.Deliver
	}
	c.After = func(*storetest.Store, store.Effect) {
		for _, m := range c.SentBy(leader) {
			followerMayBeAhead := m.Raft.Commit > leader.Applied().Index
			require.False(t, followerMayBeAhead && leader.View().LeaseUntil > 0)
		}
	}
	putTogether(leader, 3)
	assert.Positive(t, early, "messages with a commit index that the leader had not applied")
	assert.Positive(t, leader.View().LeaseUntil, "the lease is back")
}

// Follower reads, moves and the consistency check, between real stores.

package node

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/region/regionpb"
	"tinykv/kv/tools/admin"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
	"tinykv/raft"
)

func TestConsistencyCheckFindsCorruptReplica(t *testing.T) {
	nodes := startCluster(t, 3)
	regions := admin.Regions{Scheduler: schedulerClient(t, nodes[0].SchedulerAddr())}
	put(t, connect(t, nodes[0].SchedulerAddr()), "k", "v")
	good, err := regions.Check(step(t), 1)
	require.NoError(t, err)

	var damage engine.Batch
	damage.Delete(engine.Raw, []byte("k"))
	require.NoError(t, nodes[2].registration.data.Write(&damage, engine.Buffered))
	_, err = regions.Check(step(t), 1)
	require.ErrorIs(t, err, admin.ErrInconsistent)
	assert.ErrorContains(t, err, "store 2 has "+good.Sum+", store 3 has 0000000000000000")
}

func TestOnlyReplicaMoves(t *testing.T) {
	first := startCluster(t, 1)[0]
	kv := connect(t, first.SchedulerAddr())
	require.NoError(t, kv.Put(step(t), []byte("k"), []byte("v")))
	cfg := first.cfg
	cfg.DataDir = t.TempDir()
	second := start(t, cfg)
	regions := admin.Regions{Scheduler: schedulerClient(t, first.SchedulerAddr())}
	require.NoError(t, regions.Move(step(t), 1, first.StoreID(), second.StoreID()))
	assert.Equal(t, []uint64{second.StoreID()}, statusOf(t, second).Regions[0].Stores)
	value, _, err := kv.Get(step(t), []byte("k"))
	require.NoError(t, err)
	assert.Equal(t, "v", string(value))
	require.NoError(t, second.Close(step(t)))
	assert.True(t, hasJointChange(t, second))
}

// hasJointChange reports whether the log of region 1 on a closed node has a change of two peers.
func hasJointChange(t *testing.T, n *Node) bool {
	t.Helper()
	log, err := segment.Open(n.dir.Raft(), segment.Options{})
	require.NoError(t, err)
	defer log.Close()
	state, _, err := log.State(1)
	require.NoError(t, err)
	entries, err := log.Entries(1, state.Truncated.Index+1, state.Last.Index+1, math.MaxUint64)
	require.NoError(t, err)
	return slices.ContainsFunc(entries, func(e raft.Entry) bool {
		change, _ := raft.DecodeConfChange(e.Data)
		return e.Type == raft.EntryConfChange && len(change.Changes) == 2
	})
}

func TestReplicaRead(t *testing.T) {
	nodes := startCluster(t, 3)
	pd := schedulerClient(t, nodes[0].SchedulerAddr())
	put(t, connect(t, nodes[0].SchedulerAddr()), "k", "v")
	stores := &otherStores{scheduler: pd}
	defer stores.close(t.Context())
	key := []byte("k")
	// check repeats a test if the leader changes meanwhile.
	check := func(name string, test func(c *assert.CollectT, leader, follower tikvpb.TikvClient, rc *kvrpcpb.Context)) {
		assert.EventuallyWithT(t, func(c *assert.CollectT) {
			info, _, err := pd.RegionByID(step(t), 1)
			require.NoError(c, err)
			leader, err := stores.connect(step(t), info.Leader.StoreID)
			require.NoError(c, err)
			nextStore := 1 + info.Leader.StoreID%3 // the stores are 1, 2 and 3
			follower, err := stores.connect(step(t), nextStore)
			require.NoError(c, err)
			test(c, leader, follower, &kvrpcpb.Context{
				RegionId:    1,
				RegionEpoch: regionpb.FromEpoch(info.Region.Epoch),
				ReplicaRead: true,
			})
		}, stepLimit, 20*time.Millisecond, name)
	}
	check("a follower serves a get", func(c *assert.CollectT, _, follower tikvpb.TikvClient, rc *kvrpcpb.Context) {
		got, err := follower.RawGet(step(t), &kvrpcpb.RawGetRequest{Context: rc, Key: key})
		require.NoError(c, err)
		assert.Equal(c, "v", string(got.GetValue()))
	})
	check("a follower evaluates no write",
		func(c *assert.CollectT, _, follower tikvpb.TikvClient, rc *kvrpcpb.Context) {
			swap := &kvrpcpb.RawCASRequest{Context: rc, Key: key, PreviousNotExist: true}
			got, err := follower.RawCompareAndSwap(step(t), swap)
			require.NoError(c, err)
			assert.NotNil(c, got.GetRegionError().GetNotLeader())
		})
	check("a fast commit is above a follower's read",
		func(c *assert.CollectT, leader, follower tikvpb.TikvClient, rc *kvrpcpb.Context) {
			now := func() uint64 {
				ts, err := nodes[0].registration.timestamp(step(t))
				require.NoError(c, err)
				return ts
			}
			commit := func(startTS uint64) uint64 {
				own := fmt.Append(nil, startTS)
				written, err := leader.KvPrewrite(step(t), &kvrpcpb.PrewriteRequest{
					Context:      rc,
					PrimaryLock:  own,
					StartVersion: startTS,
					Mutations:    []*kvrpcpb.Mutation{{Key: own, Value: own}},
					TryOnePc:     true,
				})
				require.NoError(c, err)
				return written.GetOnePcCommitTs()
			}
			require.NotZero(c, commit(now())) // a leader's first fast commit is above all reads anyway
			startTS := now()
			readTS := now() // the leader can learn this timestamp only from the follower
			got, err := follower.KvGet(step(t), &kvrpcpb.GetRequest{Context: rc, Key: key, Version: readTS})
			require.NoError(c, err)
			require.True(c, got.GetNotFound(), "%v", got)
			assert.Greater(c, commit(startTS), readTS)
		})
}

// Tests for bootstrapping, stores, restarts and ids.
//
// A string such as "1 .-. 1/1 11 11 5" describes a region: id 1, all keys, epoch 1/1, peer 11 on
// store 1, led by peer 11 in term 5. The report function in region_test.go parses it.

package cluster_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

func TestCallsBeforeBootstrap(t *testing.T) {
	c, err := cluster.New(cluster.Meta{ClusterID: clusterID}, nil)
	require.NoError(t, err)
	require.False(t, c.Bootstrapped())
	_, err = c.PutStore(cluster.Store{ID: 1, Address: "a:1"})
	assert.ErrorIs(t, err, cluster.ErrNotBootstrapped, "PutStore")
	_, err = c.Store(1)
	assert.ErrorIs(t, err, cluster.ErrNotBootstrapped, "Store")
	assert.ErrorIs(t, c.StoreHeartbeat(cluster.StoreStats{StoreID: 1}, 1), cluster.ErrNotBootstrapped, "StoreHeartbeat")
	_, err = c.RegionHeartbeat(report(t, "1 .-. 1/1 11 11 5"))
	assert.ErrorIs(t, err, cluster.ErrNotBootstrapped, "RegionHeartbeat")
	_, err = cluster.New(cluster.Meta{}, nil)
	assert.ErrorIs(t, err, cluster.ErrInvalid, "New without an id")
}

func TestBootstrapTakesEffectAtCommit(t *testing.T) {
	c, _ := cluster.New(cluster.Meta{ClusterID: clusterID}, nil)
	first := report(t, "1 .-. 1/1 11 11 5").Region
	one := cluster.Store{ID: 1, Address: "127.0.0.1:1"}
	change, err := c.Bootstrap(one, first)
	require.NoError(t, err)
	assert.False(t, c.Bootstrapped(), "before the commit")
	assert.Empty(t, c.Stores())
	assert.Empty(t, c.Regions())
	c.Commit(change)
	assert.True(t, c.Bootstrapped(), "after the commit: %v %s", c.Bootstrapped(), layout(c))
	assert.Equal(t, "1:.-.", layout(c))
	_, err = c.Bootstrap(cluster.Store{ID: 2, Address: "127.0.0.1:2"}, first)
	assert.ErrorIs(t, err, cluster.ErrBootstrapped, "the second bootstrap")
}

// The first region has peers on stores 1, 2 and 3. Any of them may bootstrap the cluster.
func TestBootstrapWithSeveralPeers(t *testing.T) {
	first := report(t, "1 .-. 1/1 11,12,13 12 5").Region
	for _, comesFirst := range []uint64{1, 2, 3} {
		c, _ := cluster.New(cluster.Meta{ClusterID: clusterID}, nil)
		change, err := c.Bootstrap(cluster.Store{ID: comesFirst, Address: "a:1"}, first)
		require.NoError(t, err, "store %d", comesFirst)
		assert.Equal(t, uint64(13), change.LastID) // peer 13 has the highest id
		c.Commit(change)
		got := c.Regions()
		require.Len(t, got, 1, "store %d", comesFirst)
		assert.Len(t, got[0].Peers, 3, "store %d", comesFirst)
		assert.Len(t, c.Stores(), 1, "store %d", comesFirst)
	}
}

func TestInvalidBootstrapIsRefused(t *testing.T) {
	good := cluster.Store{ID: 1, Address: "127.0.0.1:1"}
	for name, test := range map[string]struct {
		store cluster.Store
		text  string
	}{
		"store id 0":             {cluster.Store{Address: "a:1"}, "1 .-. 1/1 11 11 5"},
		"no address":             {cluster.Store{ID: 1}, "1 .-. 1/1 11 11 5"},
		"address without port":   {cluster.Store{ID: 1, Address: "host"}, "1 .-. 1/1 11 11 5"},
		"address with port 0":    {cluster.Store{ID: 1, Address: "host:0"}, "1 .-. 1/1 11 11 5"},
		"part of the key space":  {good, "1 .-g 1/1 11 11 5"},
		"peers on other stores":  {good, "1 .-. 1/1 12,13 12 5"},
		"peer on another store":  {good, "1 .-. 1/1 12 12 5"},
		"region id 0":            {good, "0 .-. 1/1 11 11 5"},
		"epoch that begins at 0": {good, "1 .-. 0/0 11 11 5"},
	} {
		empty, _ := cluster.New(cluster.Meta{ClusterID: clusterID}, nil)
		_, err := empty.Bootstrap(test.store, report(t, test.text).Region)
		assert.ErrorIs(t, err, cluster.ErrInvalid, name)
	}
}

func TestPutStore(t *testing.T) {
	c := bootstrapped(t)
	put := func(s cluster.Store) error {
		change, err := c.PutStore(s)
		if err == nil {
			c.Commit(change)
		}
		return err
	}

	// Store 2 joins, sends a heartbeat at time 5000, and registers again. The second registration
	// changes its address but can't change its state.
	labels := []cluster.Label{{Key: "zone", Value: "eu1"}}
	err := put(cluster.Store{ID: 2, Address: "b:2", Labels: labels})
	require.NoError(t, err)
	require.NoError(t, c.StoreHeartbeat(cluster.StoreStats{StoreID: 2, Capacity: 100, RegionCount: 3}, 5000))
	require.NoError(t, put(cluster.Store{ID: 2, Address: "b:3", State: cluster.Tombstone}))
	got, err := c.Store(2)
	require.NoError(t, err)
	assert.Equal(t, "b:3", got.Store.Address)
	assert.Equal(t, cluster.Up, got.Store.State)
	assert.Equal(t, uint64(100), got.Stats.Capacity)
	assert.Equal(t, int64(5000), got.LastMillis)

	// Invalid stores are refused.
	assert.ErrorIs(t, put(cluster.Store{ID: 3, Address: "b:3"}), cluster.ErrInvalid, "an address that is taken")
	assert.ErrorIs(t, put(cluster.Store{Address: "c:1"}), cluster.ErrInvalid, "store id 0")
	assert.Len(t, c.Stores(), 2)

	// Store 9 is unknown. TiKV's clients recognize this error by its text.
	_, err = c.Store(9)
	assert.ErrorIs(t, err, cluster.ErrUnknownStore, "an unknown store")
	assert.ErrorContains(t, err, "invalid store ID")
	assert.ErrorContains(t, err, "not found")
	assert.ErrorIs(t, c.StoreHeartbeat(cluster.StoreStats{StoreID: 9}, 1), cluster.ErrUnknownStore,
		"an unknown store's report")
}

func TestTombstoneStaysAndFreesAddress(t *testing.T) {
	meta := cluster.Meta{ClusterID: clusterID, Bootstrapped: true, Stores: []cluster.Store{
		{ID: 1, Address: "a:1"}, {ID: 2, Address: "b:2", State: cluster.Tombstone}}}
	c, err := cluster.New(meta, nil)
	require.NoError(t, err)
	_, err = c.PutStore(cluster.Store{ID: 2, Address: "b:2"})
	assert.ErrorIs(t, err, cluster.ErrTombstone, "a removed store that returns")
	assert.ErrorIs(t, c.StoreHeartbeat(cluster.StoreStats{StoreID: 2}, 1), cluster.ErrTombstone, "its report")
	_, err = c.PutStore(cluster.Store{ID: 3, Address: "b:2"})
	assert.NoError(t, err, "a new store at the address of a removed one")
}

func TestDrainedStoreIsOffline(t *testing.T) {
	c := bootstrapped(t)
	change, err := c.DrainStore(1)
	require.NoError(t, err)
	c.Commit(change)
	change, err = c.PutStore(cluster.Store{ID: 1, Address: "a:1"}) // after a restart
	require.NoError(t, err)
	c.Commit(change)
	info, err := c.Store(1)
	require.NoError(t, err)
	assert.Equal(t, cluster.Offline, info.Store.State)
	_, err = c.DrainStore(9)
	assert.ErrorIs(t, err, cluster.ErrUnknownStore)
}

func TestOnlyAStoreWithoutReplicasIsRemoved(t *testing.T) {
	c := bootstrapped(t)
	change, err := c.PutStore(cluster.Store{ID: 2, Address: "b:2"})
	require.NoError(t, err)
	c.Commit(change)
	_, err = c.RemoveStore(1)
	assert.ErrorIs(t, err, cluster.ErrInvalid)
	assert.ErrorContains(t, err, "replicas on the store: 1")
	_, err = c.RemoveStore(9)
	assert.ErrorIs(t, err, cluster.ErrUnknownStore)
	change, err = c.RemoveStore(2)
	require.NoError(t, err)
	c.Commit(change)
	assert.ErrorIs(t, c.StoreHeartbeat(cluster.StoreStats{StoreID: 2}, 1), cluster.ErrTombstone)

	// After a recovery, the scheduler doesn't know any regions until the stores report them. Until
	// then, it can't tell whether a store has replicas.
	c, err = cluster.New(change.Meta, nil)
	require.NoError(t, err)
	_, err = c.RemoveStore(1)
	assert.ErrorContains(t, err, "not all regions are known")
}

func TestRestoreFromSavedState(t *testing.T) {
	c := threeRegions(t)
	change, err := c.PutStore(cluster.Store{ID: 2, Address: "b:2"})
	require.NoError(t, err)
	c.Commit(change)
	again, err := cluster.New(change.Meta, c.Regions())
	require.NoError(t, err)
	assert.Equal(t, layout(c), layout(again))
	assert.Len(t, again.Stores(), 2)
	assert.Equal(t, uint64(clusterID), again.ID())
	info, _ := again.RegionByKey([]byte("a"))
	assert.Equal(t, region.Peer{}, info.Leader) // leaders are not saved
}

// Four stores register at three addresses and are drained, undrained and removed, all at random.
// The next leader must be able to load the state after each accepted change.
func TestEveryAcceptedChangeOfStoresCanBeRestored(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := bootstrapped(t)
		putStore := func(id uint64) (cluster.Change, error) {
			return c.PutStore(cluster.Store{ID: id, Address: fmt.Sprintf("host%d:1", rng.IntN(3))})
		}
		// putStore is listed three times so that stores change address before they are all removed.
		calls := []func(id uint64) (cluster.Change, error){
			putStore, putStore, putStore, c.DrainStore, c.UndrainStore, c.RemoveStore, c.RemoveFailedStore,
		}
		for range 30 {
			call := calls[rng.IntN(len(calls))]
			change, err := call(1 + rng.Uint64N(4))
			if err != nil {
				continue // a refused change is not saved
			}
			c.Commit(change)
			_, err = cluster.New(change.Meta, c.Regions())
			require.NoError(t, err, "seed %d, stores %+v", seed, change.Meta.Stores)
		}
	}
}

func TestInterruptedBootstrapIsIgnored(t *testing.T) {
	orphan := report(t, "1 .-. 1/1 11 11 5").Region // regions are saved before Meta
	c, err := cluster.New(cluster.Meta{ClusterID: clusterID}, []region.Region{orphan})
	require.NoError(t, err)
	assert.False(t, c.Bootstrapped(), "%v, %v, %q", err, c.Bootstrapped(), layout(c))
	assert.Empty(t, layout(c))
}

// idStep is small enough that a few requests use up the ids below a saved bound.
const idStep = 5

// The allocator restarts twenty times from the saved bound, and each run makes more requests than
// the previous one. Every id must be greater than all earlier ids and less than the saved bound.
func TestIDsAreUniqueAcrossCrashes(t *testing.T) {
	durable := uint64(0) // the bound on disk
	last := uint64(0)    // the highest id so far
	for restart := range uint64(20) {
		ids := cluster.NewIDs(durable, idStep)
		for i := range restart {
			count := 1 + i%7 // some requests are larger than idStep
			bound, save, err := ids.Need(count)
			require.NoError(t, err)
			if save {
				durable = bound
				if i%3 == 2 {
					break // sometimes the scheduler crashes right after saving the bound
				}
				ids.Saved(bound)
			}
			first := ids.Take(count)
			require.Greater(t, first, last, "restart %d", restart)
			last = first + count - 1
			require.Less(t, last, durable)
		}
	}
	require.NotZero(t, last, "no id was allocated")
}

func TestRequestForMoreIDsThanAStep(t *testing.T) {
	ids := cluster.NewIDs(0, idStep)
	bound, save, err := ids.Need(100)
	require.NoError(t, err)
	require.True(t, save)
	require.GreaterOrEqual(t, bound, uint64(101))
	ids.Saved(bound)
	assert.Equal(t, uint64(1), ids.Take(100))
	_, save, _ = ids.Need(4)
	assert.False(t, save, "a step should be available")
}

// A request must be for at least one id and must not overflow. The next id is 1<<40.
func TestInvalidIDCountIsRefused(t *testing.T) {
	ids := cluster.NewIDs(1<<40, 0)
	for _, count := range []uint64{0, math.MaxUint64, math.MaxUint64 - 1<<40} {
		_, _, err := ids.Need(count)
		assert.ErrorIs(t, err, cluster.ErrInvalid, "count")
	}
}

func TestSkippedIDsAreNotAllocated(t *testing.T) {
	ids := cluster.NewIDs(0, idStep)
	bound, save, err := ids.NeedSkip(7)
	require.NoError(t, err)
	require.True(t, save)
	require.Greater(t, bound, uint64(7))
	ids.Saved(bound)
	ids.Skip(7)
	_, save, _ = ids.Need(1)
	assert.False(t, save, "ids should be available")
	assert.Equal(t, uint64(8), ids.Take(1))
	ids.Skip(3) // skipping an earlier id has no effect
	assert.Equal(t, uint64(9), ids.Take(1))
	_, _, err = ids.NeedSkip(math.MaxUint64)
	assert.ErrorIs(t, err, cluster.ErrInvalid, "an id that leaves none")
}

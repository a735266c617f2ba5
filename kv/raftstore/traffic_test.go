package raftstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

func TestTrafficCountsWritesGetsAndScans(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		before := n.store.Traffic(regionID).Requests
		require.NoError(c, n.write("a", "1"))
		require.NoError(c, n.write("b", "234"))
		n.assertValue("a", "1")
		snap, err := n.store.Snapshot(c.Context(), n.rc())
		require.NoError(c, err)
		defer snap.Close()
		it, err := snap.Iterator(engine.Default, engine.IterOptions{})
		require.NoError(c, err)
		for ok := it.First(); ok; ok = it.Next() {
			it.Value()
		}
		require.NoError(c, it.Close())
		// The requests are two writes and two snapshots. Pair "a" is 2 bytes and "b" is 4. Both are
		// written once; "a" is read twice and "b" once.
		assert.Equal(c, Traffic{Requests: before + 4, ReadBytes: 8, ReadKeys: 3, WrittenBytes: 6, WrittenKeys: 2},
			n.store.Traffic(regionID))
	})
}

func TestSampleCoversAllAccessesInOrder(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		stop := n.store.SampleKeys(regionID)
		for i := range 2000 {
			n.store.views.meter(regionID).read(engine.Default, fmt.Appendf(nil, "%04d", i), nil)
		}
		var keys []string
		for _, a := range stop() {
			keys = append(keys, string(a.Key))
		}
		require.Len(c, keys, sampleSize)
		assert.IsIncreasing(c, keys)
		// A uniform sample almost certainly includes keys from both the first and the last quarter.
		assert.Less(c, keys[0], "0500")
		assert.Greater(c, keys[sampleSize-1], "1500")
	})
}

func TestSharedSnapshotCountsOnlyTheRequestsThatUseIt(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		require.NoError(c, n.write("a", "1"))
		time.Sleep(time.Second) // the lease begins with a heartbeat
		before := n.store.Traffic(regionID).Requests
		snap, admit := n.store.LocalSnapshot([]*kvrpcpb.Context{n.rc(), n.rc(), n.rc()})
		require.NotNil(c, snap)
		require.NoError(c, admit())
		require.NoError(c, admit())
		require.NoError(c, snap.Close())
		assert.Equal(c, before+2, n.store.Traffic(regionID).Requests)
	})
}

func TestSnapshotIsNotSharedWithAnOutdatedRequest(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		require.NoError(c, n.write("a", "1"))
		time.Sleep(time.Second) // for a heartbeat to renew the lease
		outdated := n.rc()
		outdated.RegionEpoch.Version++
		snap, _ := n.store.LocalSnapshot([]*kvrpcpb.Context{n.rc(), outdated})
		assert.Nil(c, snap)
	})
}

func TestPutsThatShareAWriteCountAsSeparateRequests(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		before := n.store.Traffic(regionID).Requests
		stop := n.store.SampleKeys(regionID)
		batch := put("a", "1")
		batch.Put(engine.Default, []byte("z"), nil)
		require.NoError(c, n.store.Write(n.store.CountingEachOp(c.Context()), n.rc(), batch))

		assert.Equal(c, before+2, n.store.Traffic(regionID).Requests)
		var spans []string
		for _, a := range stop() {
			spans = append(spans, fmt.Sprintf("%s-%s", a.Lowest, a.Highest))
		}
		assert.Equal(c, []string{"a-a", "z-z"}, spans, "a split between the keys would divide no write")
	})
}

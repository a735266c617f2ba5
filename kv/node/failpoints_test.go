package node

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/raft"
	"tinykv/scheduler/balance"
)

func TestGetsThatShareASnapshotPassTheFailPoint(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{Faults: true, ReadMode: raft.ReadLease}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		require.NoError(c.t, kv.Raw().Put(c.ctx, []byte("a"), []byte("1")))
		_, _, err := kv.Raw().Get(c.ctx, []byte("a")) // the leader gets a lease
		require.NoError(c.t, err)

		leader, _ := c.leaderOf([]byte("a"))
		store := leader.store()
		require.NoError(c.t, store.failPoints.Enable(beforeRead, "1*fail"))
		snap, admit := store.LocalSnapshot(store.Contexts())
		require.NotNil(c.t, snap)
		assert.Error(c.t, admit())
		assert.NoError(c.t, admit())
		assert.NoError(c.t, snap.Close())
	})
}

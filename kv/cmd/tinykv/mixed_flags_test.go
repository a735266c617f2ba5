// Tests of a cluster whose processes were started with different flags.

package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
)

// Store 1's lease would last 3.6 seconds, but the other stores elect a leader sooner.
func TestLeaderWithALongerTickServesNoStaleRead(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/cmd/tinykv")
	t.Parallel()
	c, err := launcher.NewCluster(launcher.ClusterConfig{Dir: t.TempDir(), Program: program})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	require.NoError(t, c.StartSchedulers(step(t)))
	for _, tick := range []string{"450ms", "100ms", "100ms"} {
		_, err := c.AddStore(step(t), "--faults", "--tick", tick)
		require.NoError(t, err)
	}
	require.NoError(t, c.AwaitReplicas(step(t)))
	require.NoError(t, c.Shell(step(t), "transfer", 1, 1))
	key := []byte("a")
	reader := connect(t, c.SchedulerAddr()) // it caches store 1 as the leader
	require.NoError(t, reader.Put(step(t), key, []byte("old")))
	_, _, err = reader.Get(step(t), key) // without a lease, a read starts a round that could grant one
	require.NoError(t, err)

	require.NoError(t, c.Cut(step(t), 1))
	require.Eventually(t, func() bool {
		// A new client asks the scheduler for the leader and quickly gives up on the old one.
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		return connect(t, c.SchedulerAddr()).Put(ctx, key, []byte("new")) == nil
	}, time.Minute, 50*time.Millisecond)
	value, _, err := reader.Get(step(t), key)
	require.NoError(t, err)
	assert.Equal(t, "new", string(value))
}

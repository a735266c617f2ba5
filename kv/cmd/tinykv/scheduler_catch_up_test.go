// A scheduler that has fallen so far behind that etcd sends it a snapshot.

package main

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/scheduler/client"
)

// After a snapshot, etcd rejects all proposals until it has applied another entry. A scheduler that
// is starting would never become ready. The group has no stores, so only its leader writes.
func TestSchedulerAcceptsWritesAfterASnapshotInAnIdleGroup(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=failover")
	g := launchGroup(t, 3)
	pd, err := client.New(client.Options{Addrs: g.addrs})
	require.NoError(t, err)
	defer pd.Close()
	members, err := pd.Members(t.Context())
	require.NoError(t, err)
	leader := slices.Index(g.peers, members.Leader.Name)
	behind := (leader + 1) % 3
	put := func(through int) func() error {
		etcd := connectToEtcd(t, g.addrs[through])
		return func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := etcd.Put(ctx, "key", "value")
			return err
		}
	}
	retry := func(write func() error) {
		succeeds := func(c *assert.CollectT) { assert.NoError(c, write()) }
		assert.EventuallyWithT(t, succeeds, stepTimeout, time.Millisecond)
	}

	// etcd keeps 5,000 entries for a follower. It sends some more before it notices the pause.
	require.NoError(t, g.processes[behind].Pause())
	write := put(leader)
	var writers sync.WaitGroup
	for range 32 {
		writers.Go(func() {
			for range 400 {
				retry(write)
			}
		})
	}
	writers.Wait()
	require.NoError(t, g.processes[behind].Resume())

	local := connectToEtcd(t, g.addrs[behind])
	retry(func() error {
		_, err := local.Get(t.Context(), "key") // returns once the member has caught up
		return err
	})
	retry(put(behind))
}

// Tests of region splits in a cluster of real processes.

package main

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
)

// 900 pairs are spread over three regions, each led by a different store. After one of these stores
// is killed, every call that spans the regions must still return the right result.
func TestCallsOnManyRegionsSucceedWhileALeaderIsKilled(t *testing.T) {
	c := newCluster(t, slowTicks)
	connected, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	defer connected.Close()
	kv := connected.Raw()
	scheduler := connected.Scheduler()
	var pairs []client.Pair
	var keys [][]byte
	for i := range 900 {
		keys = append(keys, fmt.Appendf(nil, "key%03d", i))
		pairs = append(pairs, client.Pair{Key: keys[i], Value: fmt.Append(nil, i)})
	}
	require.NoError(t, kv.BatchPut(step(t), pairs))

	created, done, err := scheduler.SplitRegions(step(t), [][]byte{keys[300], keys[600]})
	require.NoError(t, err)
	assert.Equal(t, 100, done) // percentage of splits completed
	assert.Len(t, created, 2)
	infos, err := scheduler.ScanRegions(step(t), region.Range{}, 10)
	require.NoError(t, err)
	require.Len(t, infos, 3)
	for i, info := range infos { // each store leads one
		require.NoError(t, admin.Regions{Scheduler: scheduler}.TransferLeader(step(t), info.Region.ID, uint64(i+1)))
	}
	values, err := kv.BatchGet(step(t), keys) // the client now knows the leaders
	require.NoError(t, err)
	assert.Len(t, values, len(keys))

	require.NoError(t, c.Kill(2))
	scanned, err := kv.Scan(step(t), client.ScanOptions{}, 1000)
	require.NoError(t, err)
	assert.Equal(t, pairs, scanned)
	for i := range pairs {
		pairs[i].Value = fmt.Append(nil, -i)
	}
	require.NoError(t, kv.BatchPut(step(t), pairs))
	values, err = kv.BatchGet(step(t), keys)
	require.NoError(t, err)
	for i, value := range values {
		require.Equal(t, string(pairs[i].Value), string(value), "%s", keys[i])
	}
	sum, err := kv.Checksum(step(t), region.Range{})
	require.NoError(t, err)
	assert.Equal(t, uint64(900), sum.Pairs)
	require.NoError(t, kv.DeleteRange(step(t), region.Range{Start: keys[250], End: keys[650]}))
	scanned, err = kv.Scan(step(t), client.ScanOptions{Reverse: true}, 1000)
	require.NoError(t, err)
	assert.Len(t, scanned, 500) // the range held 400 of the 900 keys
}

// Eight clients put and get their own keys, and every call must succeed. Meanwhile, four regions
// are split off, change leaders, move a replica to a fourth store, and are merged back.
func TestClientsNoticeNoChangeOfRegions(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/cmd/tinykv")
	c := newCluster(t, slowTicks)
	fourth, err := c.AddStore(step(t))
	require.NoError(t, err)
	connected, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	defer connected.Close()

	ctx := step(t)
	var ended atomic.Bool
	defer ended.Store(true)
	var clients sync.WaitGroup
	var pause sync.RWMutex       // no put is in flight while the test holds it
	var longest [8]time.Duration // per client
	for id := range longest {
		kv := connect(t, c.SchedulerAddr())
		clients.Go(func() {
			for n := 0; !ended.Load(); n++ {
				key := fmt.Appendf(nil, "key%d-%d", id, n%10)
				value := fmt.Append(nil, n)
				pause.RLock()
				begun := time.Now()
				err := kv.Put(ctx, key, value)
				pause.RUnlock()
				if !assert.NoError(t, err) {
					return
				}
				got, _, err := kv.Get(ctx, key)
				if !assert.NoError(t, err) || !assert.Equal(t, string(value), string(got)) {
					return
				}
				longest[id] = max(longest[id], time.Since(begun))
			}
		})
	}

	// Split at key7, key5, key3 and key1. In this order, it is always the first region that splits.
	// Its replicas stay on stores 1 to 3, so each new region starts there too.
	regions := admin.Regions{Scheduler: connected.Scheduler()}
	for i := range 4 {
		key := fmt.Appendf(nil, "key%d", 7-2*i)
		created, _, err := connected.Scheduler().SplitRegions(step(t), [][]byte{key})
		require.NoError(t, err)
		require.Len(t, created, 1)
		store := 1 + uint64(i)%3
		require.NoError(t, regions.TransferLeader(step(t), created[0], store))
		require.NoError(t, regions.Move(step(t), created[0], store, fourth))
	}
	infos, err := connected.Scheduler().ScanRegions(step(t), region.Range{}, 10)
	require.NoError(t, err)
	require.Len(t, infos, 5)
	for _, info := range infos[1:] {
		merged := make(chan error, 1)
		limit := step(t)
		go func() { merged <- regions.Merge(limit, info.Region.ID, infos[0].Region.ID) }()
		select {
		case err = <-merged:
		case <-time.After(3 * time.Second):
			// A steady stream of writes can delay a merge indefinitely
			// (doc/architecture/balancing.md).
			pause.Lock()
			err = <-merged
			pause.Unlock()
		}
		require.NoError(t, err)
	}
	ended.Store(true)
	clients.Wait()
	t.Logf("the slowest put and get took %v", slices.Max(longest[:]))
}

// Regions split, move and merge while clients have them cached.

package interop_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/pingcap/kvproto/pkg/metapb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/tikv"
	pd "github.com/tikv/pd/client"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// The client has cached one region, which another client then splits into four. Every kind of
// request must still work across the new boundaries.
func TestRawClientWorksAcrossASplit(t *testing.T) {
	cluster := startCluster(t)
	client := connect(t, cluster.SchedulerAddr())
	const count = 1000
	var keys, values [][]byte
	for i := range count {
		keys = append(keys, fmt.Appendf(nil, "split-%04d", i))
		values = append(values, fmt.Append(nil, i))
	}
	check(t, client.BatchPut(t.Context(), keys, values))

	placement, err := tikv.NewPDClient([]string{cluster.SchedulerAddr()})
	check(t, err)
	defer placement.Close()
	split, err := placement.SplitRegions(t.Context(), [][]byte{keys[250], keys[500], keys[750]})
	check(t, err)
	assert.Equal(t, uint64(100), split.GetFinishedPercentage())
	assert.Len(t, split.GetRegionsId(), 3)

	got, err := client.BatchGet(t.Context(), keys)
	check(t, err)
	require.Equal(t, values, got)
	scanned, _, err := client.Scan(t.Context(), keys[100], keys[900], count)
	check(t, err)
	assert.Equal(t, keys[100:900], scanned)
	scanned, _, err = client.ReverseScan(t.Context(), keys[900], keys[100], count)
	check(t, err)
	assert.Len(t, scanned, 800)
	sum, err := client.Checksum(t.Context(), nil, nil)
	check(t, err)
	assert.Equal(t, uint64(count), sum.TotalKvs)
	check(t, client.Put(t.Context(), keys[600], []byte("new")))
	value, err := client.Get(t.Context(), keys[600])
	check(t, err)
	assert.Equal(t, "new", string(value))
	check(t, client.DeleteRange(t.Context(), keys[200], keys[800]))
	scanned, _, err = client.Scan(t.Context(), nil, nil, count)
	check(t, err)
	assert.Len(t, scanned, 400) // 200 keys are left on each side of the deleted range
}

// Raw clients and transactions keep working while regions split, move to a fourth store, lose that
// store, and merge.
func TestClientsContinueWhileRegionsChange(t *testing.T) {
	cluster := startCluster(t)
	fourth, err := cluster.AddStore(t.Context())
	check(t, err)
	raw := startLoad(t, connect(t, cluster.SchedulerAddr())) // its keys end up in the last region
	store := transactional(t, cluster.SchedulerAddr())
	transfers := openBank(t, store)
	// progress waits until both kinds of client have made progress.
	progress := func() {
		t.Helper()
		raw.awaitProgress(t, recovery)
		transfers.awaitTransfers(20)
	}
	regionsNow := func() []*pd.Region {
		t.Helper()
		regions, err := store.GetPDClient().ScanRegions(t.Context(), nil, nil, 10 /* limit */)
		check(t, err)
		return regions
	}

	created, err := store.SplitRegions(t.Context(), keysOf("account/1", "account/3", "b"), noScatter, nil)
	check(t, err)
	require.Len(t, created, 3)
	progress()
	regions := regionsNow()
	require.Len(t, regions, 4)

	// Make the fourth store the leader of all regions, and then kill it.
	for _, r := range regions {
		lead(t, cluster, store, r.Meta.GetId(), fourth)
		progress()
	}
	check(t, cluster.Kill(fourth))
	progress()
	check(t, cluster.Restart(t.Context(), fourth))

	// Merge the other regions into the first, from left to right.
	for _, r := range regions[1:] {
		merge := func() bool {
			merged := try(t, cluster, "merge", r.Meta.GetId(), regions[0].Meta.GetId())
			if merged {
				return true
			}
			// A merge may succeed even though its command returned an error.
			return bytes.Equal(regionsNow()[0].Meta.GetEndKey(), r.Meta.GetEndKey())
		}
		if !merge() {
			// A merge starts only when no peer is lagging. On a busy machine, that may never happen
			// under constant writes (doc/architecture/balancing.md). The readers keep running.
			withoutWrites(raw, transfers, func() { eventually(t, 3*recovery, "the region merges", merge) })
		}
		progress()
	}
	assert.Len(t, regionsNow(), 1)
	transfers.close()
	raw.finish(t)
}

// withoutWrites runs f while the writers in both workloads are paused.
func withoutWrites(raw *load, transfers *bank, f func()) {
	raw.pause.Lock()
	defer raw.pause.Unlock()
	transfers.pause.Lock()
	defer transfers.pause.Unlock()
	f()
}

// lead makes a store the leader of a region, first moving a replica there if necessary.
func lead(t *testing.T, cluster *launcher.Cluster, store *tikv.KVStore, region, to uint64) {
	t.Helper()
	eventually(t, 3*recovery, fmt.Sprintf("store %d leads region %d", to, region), func() bool {
		r, err := store.GetPDClient().GetRegionByID(t.Context(), region)
		check(t, err)
		hasReplica := slices.ContainsFunc(r.Meta.Peers, func(p *metapb.Peer) bool { return p.GetStoreId() == to })
		if !hasReplica {
			try(t, cluster, "move", region, r.Meta.Peers[0].GetStoreId(), to)
			return false
		}
		return try(t, cluster, "transfer", region, to)
	})
}

// try runs a "tinykv shell" command and reports whether it succeeded. A command may fail because
// the scheduler also moves replicas and leaders on its own.
func try(t *testing.T, cluster *launcher.Cluster, command ...any) bool {
	t.Helper()
	err := cluster.Shell(t.Context(), command...)
	if err != nil {
		t.Log(err)
	}
	return err == nil
}

func TestSplitRegionsAreScattered(t *testing.T) {
	cluster := startCluster(t)
	store := transactional(t, cluster.SchedulerAddr())
	table := int64(7) // an arbitrary table id
	created, err := store.SplitRegions(t.Context(), keysOf("a", "b", "c", "d", "e"), true /* scatter */, &table)
	check(t, err)
	require.Len(t, created, 5)
	leaders := map[uint64]int{}
	for _, id := range created {
		check(t, store.WaitScatterRegionFinish(t.Context(), id, 0 /* the default backoff */))
		region, err := store.GetPDClient().GetRegionByID(t.Context(), id)
		check(t, err)
		leaders[region.Leader.StoreId]++
	}
	assert.Len(t, leaders, 3, "each store leads some: %v", leaders)
}

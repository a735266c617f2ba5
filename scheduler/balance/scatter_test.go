// Tests of Scatter, which spreads a group of regions, such as a table, across all stores.

package balance_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

// Thirty regions start on three stores, and six more stores join. After scattering, each of the
// nine stores has about 90/9 replicas and 30/9 leaders.
func TestScatteredRegionsAreOnAllStores(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(30, replicasPerRegion)
	for range 6 {
		s.Join("", oneTiB)
	}

	// Repeat Scatter until every region is scattered and all operators are done. No patrol runs.
	var left []uint64
	for _, r := range s.Regions() {
		left = append(left, r.Region.ID)
	}
	for len(left)+len(s.Balancer.Operators()) > 0 {
		_, left = s.Balancer.Scatter(s.View, "table", left, s.Now)
		s.CarryOut()
		s.Now += balancetest.Tick
		s.ReportStores()
	}

	replicas, leaders := map[uint64]int{}, map[uint64]int{}
	for _, r := range s.Regions() {
		leaders[r.Leader.StoreID]++
		for _, p := range r.Region.Peers {
			replicas[p.StoreID]++
		}
	}
	for _, info := range s.View.Stores() {
		assert.InDelta(t, 10, replicas[info.Store.ID], 1, "replicas: %v", replicas)
		assert.InDelta(t, 3.3, leaders[info.Store.ID], 1, "leaders: %v", leaders)
	}
}

// When Scatter moves a replica off a store, that store must not become the target for another
// replica of the same region. The store's replica is removed only at the end of the operator, so
// the region would lose a replica.
func TestScatteredRegionKeepsItsNumberOfReplicas(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(5)...)
	// Stores 1, 2 and 3 hold 2, 4 and 6 of the group's regions, so store 1 looks like a better
	// place for a replica on store 2, and store 2 for a replica on store 3. Each list gives one
	// region's stores.
	var ids []uint64
	for i, stores := range [][]uint64{{1, 2, 3}, {1, 2, 3}, {2, 3, 5}, {2, 3, 5}, {3, 5}, {3, 5}} {
		r := region.Region{ID: s.NewID(), Epoch: region.Epoch{ConfVer: 1, Version: 1}}
		r.Range = region.Range{Start: []byte{byte(i)}, End: []byte{byte(i + 1)}}
		for _, store := range stores {
			r.Peers = append(r.Peers, region.Peer{ID: s.NewID(), StoreID: store})
		}
		s.Report(cluster.RegionInfo{Region: r, Leader: r.Peers[0], Term: 1})
		ids = append(ids, r.ID)
	}
	s.Balancer.Scatter(s.View, "table", ids, s.Now)
	for len(s.Balancer.Operators()) > 0 {
		s.CarryOut()
		s.Now += balancetest.Tick
		s.ReportStores()
	}
	for _, r := range s.Regions()[:4] { // the regions that started with three replicas
		assert.Len(t, r.Region.Peers, 3, "region %d", r.Region.ID)
	}
}

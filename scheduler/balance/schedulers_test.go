// Leader policies, hot regions and merges. Settle fails if one scheduler keeps undoing the work of
// another.

package balance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

type simulation struct{ *balancetest.Simulation }

// settled returns a cluster of 36 regions at rest.
func settled(t *testing.T, seed uint64, opts balance.Options, zones ...string) simulation {
	opts.LocationLabels = []string{"zone"}
	s := balancetest.New(test{t}, seed, opts, zones...)
	s.AddRegions(36, 3)
	s.Settle()
	s.Moves, s.Transfers = 0, 0
	return simulation{s}
}

func (s simulation) commit(change cluster.Change, err error) {
	s.Must("change a store", err)
	s.View.Commit(change)
	s.Settle()
}

func (s simulation) load(store uint64) cluster.Load { return s.View.Stores()[store-1].Load }

func (s simulation) ledBy(store uint64) (led []cluster.RegionInfo) {
	for _, r := range s.Regions() {
		if r.Leader.StoreID == store {
			led = append(led, r)
		}
	}
	return led
}

var (
	reads  = cluster.Flow{Read: cluster.Rate{Keys: 5000}, Measured: true}
	writes = cluster.Flow{Written: cluster.Rate{Bytes: 1 << 20}, Measured: true}
)

func (s simulation) heat(flow cluster.Flow, regions ...cluster.RegionInfo) {
	for _, r := range regions {
		r.Flow = flow
		s.Report(r)
		s.Report(r) // a region is hot only after two heartbeats
	}
}

// hot returns the leaders and the replicas of hot regions, by store.
func (s simulation) hot() (leaders, replicas map[uint64]int) {
	leaders, replicas = map[uint64]int{}, map[uint64]int{}
	for _, h := range s.View.HotRegions() {
		r, _ := s.View.RegionByID(h.ID)
		leaders[r.Leader.StoreID]++
		for _, p := range r.Region.Peers {
			replicas[p.StoreID]++
		}
	}
	return leaders, replicas
}

func (s simulation) shrink(regions ...cluster.RegionInfo) {
	for _, r := range regions {
		r.ApproximateSize = 1 << 10
		s.Report(r)
	}
}

func TestLeadersAreEvictedUntilThePolicyEnds(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "")
	s.commit(s.View.SetLeaderPolicy(1, cluster.EvictLeaders))
	assert.Zero(t, s.load(1).Leaders)
	assert.Equal(t, 18, s.load(2).Leaders)
	s.commit(s.View.SetLeaderPolicy(1, cluster.BalanceLeaders))
	assert.InDelta(t, 12, s.load(1).Leaders, 1)
}

func TestGrantedStoreLeadsAllItsRegions(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "", "")
	s.commit(s.View.SetLeaderPolicy(1, cluster.GrantLeaders))
	assert.Equal(t, s.load(1).Replicas, s.load(1).Leaders)
}

func TestLeaderPolicySurvivesARestartOfTheStore(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "")
	registration := s.View.Stores()[0].Store
	s.commit(s.View.SetLeaderPolicy(1, cluster.EvictLeaders))
	s.commit(s.View.PutStore(registration))
	assert.Zero(t, s.load(1).Leaders)
}

func TestLeadersOfARangeAreScattered(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "")
	for i, r := range s.Regions() {
		r.Leader, _ = r.Region.PeerOn(uint64(1 + i/12))
		s.Report(r)
	}
	s.Balancer.ScatterLeaders(s.View, region.Range{End: s.Regions()[12].Region.Range.Start}, s.Now)
	s.Settle()
	leaders := map[uint64]int{}
	for _, r := range s.Regions()[:12] {
		leaders[r.Leader.StoreID]++
	}
	assert.Equal(t, map[uint64]int{1: 4, 2: 4, 3: 4}, leaders)
}

func TestUndrainedStoreGetsReplicasAgain(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "", "")
	s.commit(s.View.DrainStore(1))
	require.Zero(t, s.load(1).Replicas)
	s.commit(s.View.UndrainStore(1))
	assert.InDelta(t, 27, s.load(1).Replicas, 3)
}

func TestStoresAreBalancedByBytes(t *testing.T) {
	s := settled(t, 1, balance.Options{}, make([]string, 6)...)
	for _, r := range s.Regions() {
		if _, has := r.Region.PeerOn(1); !has {
			s.shrink(r)
		}
	}
	s.Settle()
	for store := uint64(2); store <= 6; store++ {
		assert.InDelta(t, s.load(1).Bytes, s.load(store).Bytes, 256<<20, "two large regions")
	}
}

func TestHotReadsAreSpreadByTransfers(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "")
	s.heat(reads, s.ledBy(1)[:6]...)
	s.Settle()
	leaders, _ := s.hot()
	assert.Equal(t, map[uint64]int{1: 2, 2: 2, 3: 2}, leaders)
}

func TestHotReadsMoveToStoresWithoutAReplica(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "", "", "")
	s.heat(reads, s.Regions()[:4]...)
	s.Join("", 1<<30) // too small for a share of the bytes
	s.Settle()
	leaders, _ := s.hot()
	assert.Len(t, leaders, 4)
}

func TestHotWritesAreSpreadWithinZones(t *testing.T) {
	s := settled(t, 1, balance.Options{}, "a", "a", "a", "a", "b", "c")
	s.heat(writes, s.ledBy(1)[:4]...)
	s.Settle()
	_, replicas := s.hot()
	assert.Equal(t, map[uint64]int{1: 1, 2: 1, 3: 1, 4: 1, 5: 4, 6: 4}, replicas)
}

func TestSingleHotRegionStays(t *testing.T) {
	for _, flow := range []cluster.Flow{reads, writes} {
		s := settled(t, 1, balance.Options{}, "", "", "", "")
		s.heat(flow, s.Regions()[0])
		s.Settle()
		assert.Zero(t, s.Moves+s.Transfers)
	}
}

func TestSmallNeighboursMergeAfterTheInterval(t *testing.T) {
	s := settled(t, 1, balance.Options{MaxMergeMiB: 20, SplitMergeInterval: 10 * time.Minute}, make([]string, 7)...)
	s.shrink(s.Regions()[10:20]...)
	s.Pass(5 * time.Minute)
	assert.Len(t, s.Regions(), 36)
	s.Pass(5 * time.Minute)
	s.Settle()
	assert.Len(t, s.Regions(), 27)
}

func TestSmallRegionsThatDoNotMerge(t *testing.T) {
	for name, change := range map[string]func(r *cluster.RegionInfo){
		"hot":            func(r *cluster.RegionInfo) { r.Flow = reads },
		"many keys":      func(r *cluster.RegionInfo) { r.ApproximateKeys = 200_000 },
		"a peer is down": func(r *cluster.RegionInfo) { r.Down = []uint64{r.Region.Peers[0].ID} },
		"just split": func(r *cluster.RegionInfo) {
			r.Region.Range.Start = []byte("0")
			r.Region.Epoch.Version = 2
		},
	} {
		s := settled(t, 1, balance.Options{MaxMergeMiB: 20, SplitMergeInterval: 5 * time.Minute}, "", "", "")
		s.Pass(5 * time.Minute)
		r := s.Regions()[0]
		change(&r)
		s.shrink(r, r, s.Regions()[1]) // r reports twice, so that it can become hot
		s.Settle()
		assert.Len(t, s.Regions(), 36, name)
	}
}

func TestMergeEndsWhenItsTargetChanges(t *testing.T) {
	s := settled(t, 1, balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}, "", "", "")
	s.shrink(s.Regions()[:2]...)
	started := s.Balancer.Patrol(s.View, s.Now)
	require.Len(t, started, 1)
	target, _ := s.View.RegionByID(started[0].Target.ID)
	target.Region.Epoch.ConfVer++
	s.Report(target)
	_, ordered := s.Balancer.Order(s.View, started[0].RegionID, s.Now)
	assert.False(t, ordered)
}

func TestAllSchedulersTogetherComeToRest(t *testing.T) {
	for seed := range uint64(40) {
		opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}
		s := settled(t, seed, opts, "a", "a", "b", "b", "c", "c", "d")
		rate := func() cluster.Rate { // half of all rates are zero
			return cluster.Rate{Keys: s.Random.Uint64N(2) * s.Random.Uint64N(9000)}
		}
		for _, r := range s.Regions() {
			if s.Random.IntN(3) == 0 {
				s.shrink(r)
			} else {
				s.heat(cluster.Flow{Read: rate(), Written: rate(), Measured: true}, r)
			}
		}
		s.Join("a", 1<<40)
		for range 4 {
			store := 1 + s.Random.Uint64N(7)
			policy := cluster.EvictLeaders + cluster.LeaderPolicy(s.Random.IntN(3))
			s.commit(s.View.SetLeaderPolicy(store, policy))
		}
	}
}

func TestMergesContinueWhileThePatrolIsElsewhere(t *testing.T) {
	opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}
	s := simulation{balancetest.New(test{t}, 1, opts, "", "", "")}
	s.AddRegions(3000, 3) // three patrols
	s.shrink(s.Regions()[:100]...)
	for range 6 {
		s.Step()
	}
	assert.Equal(t, 3000-3*8, s.View.RegionCount(), "eight merges in each patrol of the second round")
}

// Tests of leader policies, hot regions and merges. PD calls each of these kinds of decision a
// scheduler. Simulation.Settle runs until the cluster is at rest, and fails if one scheduler keeps
// undoing another's work.

package balance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

// simulation extends balancetest.Simulation with helpers for these tests.
type simulation struct{ *balancetest.Simulation }

// settled returns a cluster at rest with 36 regions. It has one store per element of zones, with
// ids 1, 2, and so on.
func settled(t *testing.T, seed uint64, opts balance.Options, zones ...string) simulation {
	opts.LocationLabels = []string{"zone"}
	s := balancetest.New(test{t}, seed, opts, zones...)
	s.AddRegions(36, replicasPerRegion)
	s.Settle()
	s.Moves, s.Transfers = 0, 0
	return simulation{s}
}

// commit applies a change to a store and runs until the cluster settles again.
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

// Flows that make a region hot.
var (
	reads  = cluster.Flow{Read: cluster.Rate{Keys: 5000}, Measured: true}
	writes = cluster.Flow{Written: cluster.Rate{Bytes: 1 << 20}, Measured: true}
)

// heat makes the regions report the given flow.
func (s simulation) heat(flow cluster.Flow, regions ...cluster.RegionInfo) {
	for _, r := range regions {
		r.Flow = flow
		s.Report(r)
		s.Report(r) // a region is hot only after two heartbeats
	}
}

// hot counts the leaders and replicas of hot regions, by store.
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

// shrink makes the regions report a size of 1 KiB, which is small enough to merge.
func (s simulation) shrink(regions ...cluster.RegionInfo) {
	for _, r := range regions {
		r.ApproximateSize = 1 << 10
		s.Report(r)
	}
}

func TestLeadersAreEvictedUntilThePolicyEnds(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.commit(s.View.SetLeaderPolicy(1, cluster.EvictLeaders))
	assert.Zero(t, s.load(1).Leaders)
	assert.Equal(t, 18, s.load(2).Leaders) // two stores share the 36 leaders
	s.commit(s.View.SetLeaderPolicy(1, cluster.BalanceLeaders))
	assert.InDelta(t, 12, s.load(1).Leaders, 1) // three stores share them again
}

func TestGrantedStoreLeadsAllItsRegions(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
	s.commit(s.View.SetLeaderPolicy(1, cluster.GrantLeaders))
	assert.Equal(t, s.load(1).Replicas, s.load(1).Leaders)
}

func TestLeaderPolicySurvivesARestartOfTheStore(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	registration := s.View.Stores()[0].Store
	s.commit(s.View.SetLeaderPolicy(1, cluster.EvictLeaders))
	s.commit(s.View.PutStore(registration)) // a store re-registers when it restarts
	assert.Zero(t, s.load(1).Leaders)
}

// Each store leads twelve consecutive regions, so the cluster as a whole is balanced.
// ScatterLeaders must still spread the first twelve regions, all led by store 1, across the three
// stores.
func TestLeadersOfARangeAreScattered(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	for i, r := range s.Regions() {
		r.Leader, _ = r.Region.PeerOn(uint64(1 + i/12))
		s.Report(r)
	}
	firstTwelve := region.Range{End: s.Regions()[12].Region.Range.Start}
	s.Balancer.ScatterLeaders(s.View, firstTwelve, s.Now)
	s.Settle()
	leaders := map[uint64]int{}
	for _, r := range s.Regions()[:12] {
		leaders[r.Leader.StoreID]++
	}
	assert.Equal(t, map[uint64]int{1: 4, 2: 4, 3: 4}, leaders)
}

func TestUndrainedStoreGetsReplicasAgain(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
	s.commit(s.View.DrainStore(1))
	require.Zero(t, s.load(1).Replicas)
	s.commit(s.View.UndrainStore(1))
	assert.InDelta(t, 27, s.load(1).Replicas, 3) // four stores share 36*3 replicas
}

// All regions without a replica on store 1 shrink. The stores still have equal numbers of replicas,
// but store 1 has the most bytes. The balancer must even out the bytes.
func TestStoresAreBalancedByBytes(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(6)...)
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
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.heat(reads, s.ledBy(1)[:6]...)
	s.Settle()
	leaders, _ := s.hot()
	assert.Equal(t, map[uint64]int{1: 2, 2: 2, 3: 2}, leaders)
}

// Four regions are hot, but only three stores have replicas. A fourth store joins and must end up
// leading one hot region.
func TestHotReadsMoveToStoresWithoutAReplica(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.heat(reads, s.Regions()[:4]...)
	s.Join("", 1<<30) // 1 GiB: the balancer won't move replicas here to even out bytes
	s.Settle()
	leaders, _ := s.hot()
	assert.Len(t, leaders, 4)
}

// Each region has one replica per zone. The four hot regions spread across the four stores in zone
// a. Zones b and c each have only one store, which keeps all four.
func TestHotWritesAreSpreadWithinZones(t *testing.T) {
	s := settled(t, fixedSeed, balance.Options{}, "a", "a", "a", "a", "b", "c")
	s.heat(writes, s.ledBy(1)[:4]...)
	s.Settle()
	_, replicas := s.hot()
	assert.Equal(t, map[uint64]int{1: 1, 2: 1, 3: 1, 4: 1, 5: 4, 6: 4}, replicas)
}

// Moving the only hot region would just make another store hot.
func TestSingleHotRegionStays(t *testing.T) {
	for _, flow := range []cluster.Flow{reads, writes} {
		s := settled(t, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
		s.heat(flow, s.Regions()[0])
		s.Settle()
		assert.Zero(t, s.Moves+s.Transfers)
	}
}

func TestSmallNeighboursMergeAfterTheInterval(t *testing.T) {
	opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: 10 * time.Minute}
	s := settled(t, fixedSeed, opts, storesWithoutZone(7)...)
	s.shrink(s.Regions()[10:20]...)
	s.Pass(5 * time.Minute)
	assert.Len(t, s.Regions(), 36)
	s.Pass(5 * time.Minute)
	s.Settle()
	assert.Len(t, s.Regions(), 27) // the ten small regions have become one
}

func TestSmallFirstRegionTakesOverALargerNeighbour(t *testing.T) {
	opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}
	s := settled(t, fixedSeed, opts, storesWithoutZone(5)...)
	first, second := s.Regions()[0], s.Regions()[1]
	first.ApproximateSize = 1 << 20
	second.ApproximateSize = 10 << 20
	s.Report(first)
	s.Report(second)
	s.Settle()
	merged := s.Regions()[0].Region
	assert.Equal(t, first.Region.ID, merged.ID)
	assert.Equal(t, second.Region.Range.End, merged.Range.End)
}

// The first two regions become small enough to merge. Each case changes the first region in a way
// that must prevent the merge.
func TestSmallRegionsThatDoNotMerge(t *testing.T) {
	for name, change := range map[string]func(r *cluster.RegionInfo){
		"hot":            func(r *cluster.RegionInfo) { r.Flow = reads },
		"many keys":      func(r *cluster.RegionInfo) { r.ApproximateKeys = 200_000 }, // the limit for 20 MiB
		"a peer is down": func(r *cluster.RegionInfo) { r.Down = []uint64{r.Region.Peers[0].ID} },
		"just split": func(r *cluster.RegionInfo) {
			r.Region.Range.Start = []byte("0")
			r.Region.Epoch.Version = 2
		},
	} {
		opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: 5 * time.Minute}
		s := settled(t, fixedSeed, opts, storesWithoutZone(3)...)
		s.Pass(5 * time.Minute)
		r := s.Regions()[0]
		change(&r)
		s.shrink(r, r, s.Regions()[1]) // r reports twice, so that it can become hot
		s.Settle()
		assert.Len(t, s.Regions(), 36, name)
	}
}

func TestMergeEndsWhenItsTargetChanges(t *testing.T) {
	opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}
	s := settled(t, fixedSeed, opts, storesWithoutZone(3)...)
	s.shrink(s.Regions()[:2]...)
	started := s.Balancer.Patrol(s.View, s.Now)
	require.Len(t, started, 1)
	target, _ := s.View.RegionByID(started[0].Target.ID)
	target.Region.Epoch.ConfVer++
	s.Report(target)
	_, ordered := s.Balancer.Order(s.View, started[0].RegionID, s.Now)
	assert.False(t, ordered)
}

// Each seed mixes small regions, hot regions, a new store and changing leader policies. The test
// has no assertions of its own: commit fails if the cluster doesn't settle.
func TestAllSchedulersTogetherComeToRest(t *testing.T) {
	for seed := range prerequisite.Size[uint64](8, 40) {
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
		s.Join("a", oneTiB)
		for range 4 {
			store := 1 + s.Random.Uint64N(7)
			policy := cluster.EvictLeaders + cluster.LeaderPolicy(s.Random.IntN(3)) // evict, balance or grant
			s.commit(s.View.SetLeaderPolicy(store, policy))
		}
	}
}

// A patrol examines 1000 regions, so a round over all regions takes three patrols. Nothing merges
// in the first round, because a newly seen region counts as just split. In the second round, only
// the first patrol visits the small regions, but each of the three patrols must start eight merges,
// the maximum that can run concurrently.
func TestMergesContinueWhileThePatrolIsElsewhere(t *testing.T) {
	opts := balance.Options{MaxMergeMiB: 20, SplitMergeInterval: time.Second}
	s := simulation{balancetest.New(test{t}, fixedSeed, opts, storesWithoutZone(3)...)}
	s.AddRegions(3000, replicasPerRegion)
	s.shrink(s.Regions()[:100]...)
	for range 6 {
		s.Step()
	}
	assert.Equal(t, 3000-3*8, s.View.RegionCount(), "eight merges in each patrol of the second round")
}

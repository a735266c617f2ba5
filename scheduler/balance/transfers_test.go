// Tests of the limits on leadership transfers (B6).

package balance_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

// ledByFirstStore returns three stores, with store 1 leading all 3,000 regions.
func ledByFirstStore(t *testing.T) simulation {
	s := simulation{balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)}
	s.AddRegions(3000, replicasPerRegion)
	for _, r := range s.Regions() {
		s.elect(r.Region.ID, 1)
	}
	return s
}

// elect makes a store report that it is a region's new leader.
func (s simulation) elect(regionID, storeID uint64) {
	r, _ := s.View.RegionByID(regionID)
	r.Leader, _ = r.Region.PeerOn(storeID)
	r.Term++
	s.Report(r)
	s.Balancer.Order(s.View, regionID, s.Now)
}

// reportProblem makes a store send a heartbeat that reports a problem.
func reportProblem(s *balancetest.Simulation, storeID uint64, kind cluster.Kind) {
	info, err := s.View.Store(storeID)
	s.Must("look up a store", err)
	info.Stats.Problems = cluster.Health{{Kind: kind, What: kind.String()}}
	s.Must("report a store", s.View.StoreHeartbeat(info.Stats, s.Now))
}

func TestTransfersUnderWayAreBounded(t *testing.T) {
	s := ledByFirstStore(t)
	for range 10 {
		s.Balancer.Patrol(s.View, s.Now)
	}
	assert.Equal(t, 64, len(s.Balancer.Operators()))
}

// No transfer to store 3 ever completes, and the scheduler hasn't yet noticed that the store is
// dead.
func TestTargetThatHangsKeepsNoLeadersOnABadDisk(t *testing.T) {
	s := ledByFirstStore(t)
	reportProblem(s.Simulation, 1, cluster.SlowDisk)
	for range 100 {
		for _, o := range s.Balancer.Patrol(s.View, s.Now) {
			if o.Steps[0].Store == 2 {
				s.elect(o.RegionID, 2)
			}
		}
	}
	assert.Equal(t, 32, s.load(1).Leaders, "only the transfers to store 3 are left")
}

func TestOverloadedStoreGetsLeadersOnlyFromABadDisk(t *testing.T) {
	s := ledByFirstStore(t)
	reportProblem(s.Simulation, 2, cluster.Overloaded)
	reportProblem(s.Simulation, 3, cluster.Overloaded)
	require.Empty(t, s.Balancer.Patrol(s.View, s.Now))
	reportProblem(s.Simulation, 1, cluster.SlowDisk)
	assert.NotEmpty(t, s.Balancer.Patrol(s.View, s.Now))
}

// Only every third patrol examines the regions led by store 1.
func TestEachPatrolMovesLeadersOffABadDisk(t *testing.T) {
	s := ledByFirstStore(t)
	for _, r := range s.Regions()[640:] {
		s.elect(r.Region.ID, 2)
	}
	reportProblem(s.Simulation, 1, cluster.SlowDisk)
	for range 640 / 64 {
		for _, o := range s.Balancer.Patrol(s.View, s.Now) {
			s.elect(o.RegionID, o.Steps[0].Store)
		}
	}
	assert.Zero(t, s.load(1).Leaders)
}

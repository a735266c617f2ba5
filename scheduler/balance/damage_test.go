// Tests of B7: a region gives up its most broken replica first.

package balance_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
)

// replicasOn returns the number of replicas on a store.
func replicasOn(s *balancetest.Simulation, id uint64) int {
	info, err := s.View.Store(id)
	s.Must("Store", err)
	return info.Load.Replicas
}

// withDeadStore returns three stores with six regions. Store 2 has been dead for a minute, so it
// doesn't count as lost yet.
func withDeadStore(t *testing.T) *balancetest.Simulation {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(6, replicasPerRegion)
	s.Kill(2)
	s.ReportDown()
	s.Pass(time.Minute)
	return s
}

func TestOnlyTargetGoesToTheDeadOfTwoDrainedStores(t *testing.T) {
	s := withDeadStore(t)
	s.Drain(1)
	s.Drain(2)
	s.Join("", oneTiB)
	s.Settle()
	assert.Equal(t, 0, replicasOn(s, 2))
	assert.Equal(t, 6, replicasOn(s, 1))
}

func TestDrainReplacesADeadReplicaFirst(t *testing.T) {
	s := withDeadStore(t)
	s.Drain(1)
	s.Join("", oneTiB)
	s.Settle()
	assert.Equal(t, 0, replicasOn(s, 2))
	assert.Equal(t, 6, replicasOn(s, 1))
}

func TestRestartedSchedulerStillReplacesADeadReplicaFirst(t *testing.T) {
	s := withDeadStore(t)
	s.Drain(1)
	s.RestartScheduler()
	s.Join("", oneTiB)
	s.Settle()
	assert.Equal(t, 0, replicasOn(s, 2))
	assert.Equal(t, 6, replicasOn(s, 1))
}

func TestRebalancingWaitsWhileAReplicaIsDead(t *testing.T) {
	s := withDeadStore(t)
	s.Join("", oneTiB)
	s.Settle()
	assert.Equal(t, 0, s.Moves)
}

func TestExtraReplicaLeavesADeadStoreBeforeOneThatOnlyTheSchedulerMisses(t *testing.T) {
	for _, stores := range []struct{ dead, cutOff uint64 }{{3, 4}, {4, 3}} {
		s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
		s.AddRegions(1, 4)
		r := s.Regions()[0]
		r.Leader, _ = r.Region.PeerOn(1)
		r.Term++
		s.Report(r)
		s.Kill(stores.dead)
		s.ReportDown()
		s.CutOff[stores.cutOff] = true
		s.Balancer.PauseUntil(s.Now + time.Minute.Milliseconds())
		s.Pass(2 * time.Minute)
		assert.Equal(t, 0, replicasOn(s, stores.dead))
		assert.Equal(t, 1, replicasOn(s, stores.cutOff))
	}
}

// The simulation checks each operator and each order.
func TestNoCombinationOfFaultsCostsALiveReplicaInPlaceOfADeadOne(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			opts := balance.Options{Replicas: 3 + 2*int(seed%2), DownAfter: 3 * time.Minute}
			if seed%3 == 0 {
				opts.LocationLabels = []string{"zone"}
			}
			s := balancetest.New(test{t}, seed, opts)
			extra := s.Random.IntN(2) // the number of excess replicas per region
			for range opts.Replicas + extra + s.Random.IntN(2) {
				joinAnyZone(s)
			}
			s.AddRegions(6, opts.Replicas+extra)
			for range 12 {
				causeFault(s)
				for range []int{0, 0, 3, 25, 70}[s.Random.IntN(5)] {
					s.Step()
				}
			}
			clear(s.CutOff)
			s.ReportDown()
			s.Pass(opts.DownAfter)
			s.Settle()
		})
	}
}

func joinAnyZone(s *balancetest.Simulation) { s.Join(fmt.Sprint(s.Random.IntN(3)), oneTiB) }

// causeFault applies one random event to the cluster. No region loses its majority.
func causeFault(s *balancetest.Simulation) {
	stores := s.View.Stores()
	id := stores[s.Random.IntN(len(stores))].Store.ID
	switch s.Random.IntN(7) {
	case 0:
		joinAnyZone(s)
	case 1:
		s.Drain(id)
	case 2:
		if len(s.Dead) < s.Balancer.Options().Replicas/2 {
			s.Kill(id)
		}
	case 3:
		s.CutOff[id] = !s.CutOff[id]
	case 4:
		s.ReportDown()
	case 5: // non-urgent repairs then face several faults at once
		s.Balancer.PauseUntil(s.Now + time.Minute.Milliseconds())
	case 6:
		s.RestartScheduler()
	}
}

// Tests of what the health report promises. kv/node/remedies_test.go follows its remedies.

package balance_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

// promise matches the remedies that announce a move.
const promise = `replicas will move|scheduler will (move|replace|add)|once its replicas have moved`

// oneRegion returns a cluster with one region on stores 1 to 3, plus some empty stores. Store 3
// leads the region.
func oneRegion(t *testing.T, emptyStores int) *balancetest.Simulation {
	t.Helper()
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(1, replicasPerRegion)
	for range emptyStores {
		s.Join("", oneTiB)
	}
	r := s.Regions()[0]
	r.Leader, _ = r.Region.PeerOn(3)
	r.Term++
	s.Report(r)
	return s
}

// healthAfter kills stores, advances time without patrols, and returns the health report. The
// leader has just reported that the replicas on those stores aren't responding.
func healthAfter(s *balancetest.Simulation, d time.Duration, killed ...uint64) cluster.Health {
	r := s.Regions()[0]
	for _, id := range killed {
		s.Dead[id] = true
		p, _ := r.Region.PeerOn(id)
		r.Down = append(r.Down, p.ID)
	}
	s.Now += d.Milliseconds()
	s.ReportStores()
	r.Reported = s.Now
	s.Report(r)
	return s.Balancer.Health(s.View, s.Now)
}

func TestHealthPromisesAMoveIfAStoreCanTakeTheReplica(t *testing.T) {
	report := healthAfter(oneRegion(t, 1), time.Minute, 1).String()
	assert.Contains(t, report, "its replicas will move after 30 minutes")
	assert.Contains(t, report, "the scheduler will replace the replica after 30 minutes")
}

func TestHealthPromisesNoMoveWithoutAnotherStore(t *testing.T) {
	health := healthAfter(oneRegion(t, 0), time.Minute, 1)
	require.True(t, health.Has(cluster.Disconnected) && health.Has(cluster.DownPeer), health)
	assert.NotRegexp(t, promise, health.String())
	assert.Contains(t, health.String(), "until another store can take it")
}

// After a second, only the leader has noticed the loss. After a minute, the stores are
// disconnected, and after an hour they are down.
func TestHealthPromisesNoMoveAfterQuorumLoss(t *testing.T) {
	for _, d := range []time.Duration{time.Second, time.Minute, time.Hour} {
		report := healthAfter(oneRegion(t, 2), d, 1, 2).String()
		assert.NotRegexp(t, promise, report, d)
		assert.NotContains(t, report, "drain", d)
		assert.Contains(t, report, "without a majority", d)
	}
}

func TestHealthPromisesNoMoveWithoutALeader(t *testing.T) {
	s := oneRegion(t, 1)
	s.Dead[3] = true
	s.Now += time.Minute.Milliseconds()
	s.ReportStores()
	report := s.Balancer.Health(s.View, s.Now).String()
	assert.NotRegexp(t, promise, report)
	assert.Contains(t, report, "until its region has a leader")
}

func TestHealthPromisesNoMoveOffAFullStoreWithoutAnotherStore(t *testing.T) {
	s := oneRegion(t, 0)
	healthAfter(s, time.Second)
	require.NoError(t, s.View.StoreHeartbeat(cluster.StoreStats{StoreID: 1, Capacity: oneTiB}, s.Now))
	health := s.Balancer.Health(s.View, s.Now)
	require.True(t, health.Has(cluster.OutOfSpace), health)
	assert.NotRegexp(t, promise, health.String())
}

func TestHealthSaysHowToUndoADrainThatCannotFinish(t *testing.T) {
	s := oneRegion(t, 0)
	s.Drain(2)
	assert.Contains(t, healthAfter(s, time.Second).String(), "add a store, or run tinykv shell undrain 2")
}

func TestHealthBlamesAnOverloadAndNotTheNetwork(t *testing.T) {
	s := oneRegion(t, 0)
	s.Now += time.Minute.Milliseconds()
	s.ReportStores()
	reportProblem(s, 1, cluster.Overloaded)
	health := s.Balancer.Health(s.View, s.Now)
	require.True(t, health.Has(cluster.NoLeader), health)
	assert.NotContains(t, health.String(), "network")
}

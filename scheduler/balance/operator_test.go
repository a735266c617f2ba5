// Tests of how operators start, advance and end, in small simulated clusters.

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

// moving returns a cluster whose only region is moving a replica from store 3 to a new, fourth
// store. The learner on the new store has just been added and has no data yet. It is the region's
// Peers[3].
func moving(t *testing.T) *balancetest.Simulation {
	t.Helper()
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(1, replicasPerRegion)
	s.Join("", oneTiB)
	s.Drain(3)
	s.Step()
	require.Equal(t, 1, s.Moves)
	return s
}

// The scheduler is suspended for an hour, which is longer than Options.DownAfter. When it resumes,
// it must not move replicas off stores whose next heartbeat hasn't arrived yet.
func TestSuspendedSchedulerTakesNoStoreForLost(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
	s.AddRegions(4, replicasPerRegion)
	s.Settle()
	s.Now += time.Hour.Milliseconds()
	// The other stores have not reported yet.
	require.NoError(t, s.View.StoreHeartbeat(cluster.StoreStats{StoreID: 1}, s.Now))
	assert.Empty(t, s.Balancer.Patrol(s.View, s.Now))
}

func TestOperatorEndsWhenTheRegionSplits(t *testing.T) {
	s := moving(t)
	r := s.Regions()[0]
	r.Region.Range.End = []byte("m")
	r.Region.Epoch.Version++
	s.Report(r)
	_, ok := s.Balancer.Order(s.View, r.Region.ID, s.Now)
	assert.False(t, ok)
	assert.Empty(t, s.Balancer.Operators())
}

// A heartbeat may report both the result of an order and a split, which ends the operator. A new
// operator must then complete the move immediately. The balancer must not leave the region alone
// for a minute, as it does after a manual change: the region would keep an extra replica and could
// not be scattered.
func TestMoveThatASplitInterruptsIsCompletedAtOnce(t *testing.T) {
	for seed := range uint64(50) {
		s := balancetest.New(test{t}, seed, balance.Options{}, storesWithoutZone(3)...)
		s.AddRegions(1, replicasPerRegion)
		s.Step()
		id := s.Regions()[0].Region.ID
		from := 1 + s.Random.Uint64N(3)
		s.Join("", oneTiB)
		s.Drain(from)
		for range 20 {
			s.Step()
			if s.Random.IntN(3) == 0 { // the region reports a split
				r, _ := s.View.RegionByID(id)
				r.Region.Epoch.Version++
				s.Report(r)
			}
		}
		r, _ := s.View.RegionByID(id)
		_, stays := r.Region.PeerOn(from)
		require.False(t, stays, "seed %d: after 20 seconds store %d still has a replica: %v",
			seed, from, r.Region.Peers)
	}
}

// A learner has ten minutes to catch up. The operator is still running after nine minutes and has
// ended after eleven.
func TestOperatorEndsWhenAStepTakesTooLong(t *testing.T) {
	s := moving(t)
	id := s.Regions()[0].Region.ID
	s.Now += 9 * time.Minute.Milliseconds()
	s.ReportStores()
	_, ok := s.Balancer.Order(s.View, id, s.Now)
	assert.False(t, ok, "the learner exists")
	assert.Len(t, s.Balancer.Operators(), 1, "it may be waiting for a snapshot")
	s.Now += 2 * time.Minute.Milliseconds()
	s.ReportStores()
	_, _ = s.Balancer.Order(s.View, id, s.Now)
	assert.Empty(t, s.Balancer.Operators())
}

func TestInterruptedMoveIsCompletedByAnotherScheduler(t *testing.T) {
	s := moving(t)
	s.Balancer = balance.New(balance.Options{}, s.Now) // it knows nothing about the old operator
	s.Settle()
	info, err := s.View.Store(3)
	require.NoError(t, err)
	assert.Zero(t, info.Load.Replicas)
	assert.Equal(t, 1, s.Moves)
}

func TestLearnerIsNotPromotedIfTheQuorumWouldBeLost(t *testing.T) {
	s := moving(t)
	r := s.Regions()[0]
	learner := r.Learners[0]
	voter, otherVoter := r.Region.Peers[0].ID, r.Region.Peers[1].ID

	// The learner has the data, but after its promotion, two of the four voters would be down.
	r.Pending = nil
	for _, down := range [][]uint64{{voter, learner}, {voter, otherVoter}} {
		r.Down = down
		s.Report(r)
		_, ok := s.Balancer.Order(s.View, r.Region.ID, s.Now)
		assert.False(t, ok, "an order while the peers %v are down", down)
	}

	// Only one voter is down, so three of the four voters would be up.
	r.Down = []uint64{voter}
	s.Report(r)
	order, ok := s.Balancer.Order(s.View, r.Region.ID, s.Now)
	assert.True(t, ok)
	assert.Equal(t, balance.Step{Kind: balance.Promote, Store: r.Region.Peers[3].StoreID}, order)
}

// Once the learner has the data, the step that promotes it also demotes the voter on store 3.
func TestMovePromotesAndDemotesInOneStep(t *testing.T) {
	s := moving(t)
	r := s.Regions()[0]
	_, joint := s.Balancer.Operators()[0].Replaced(&r)
	assert.False(t, joint, "the learner has no data yet")
	r.Pending = nil
	s.Report(r)
	_, _ = s.Balancer.Order(s.View, r.Region.ID, s.Now)
	voter, _ := s.Balancer.Operators()[0].Replaced(&r)
	assert.Equal(t, uint64(3), voter.StoreID)
}

// A store's removal has been decided, but takes effect only on Commit, after it has been saved. In
// the meantime, an operator may start with that store as its target. The operator must then end
// without adding a learner.
func TestRemovedStoreGetsNoLearner(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(1, replicasPerRegion)
	target := s.Join("", oneTiB)
	removal, err := s.View.RemoveStore(target)
	require.NoError(t, err)
	id := s.Regions()[0].Region.ID
	_, err = s.Balancer.MoveReplica(s.View, id, 3, target, s.Now)
	require.NoError(t, err)
	s.View.Commit(removal)
	s.CarryOut()
	assert.Empty(t, s.Regions()[0].Learners)
	assert.Empty(t, s.Balancer.Operators())
}

// The leader never carries out a transfer. The wait doubles each time the order is resent, until
// the step times out after ten seconds.
func TestOrderWithoutAResultIsRepeatedLessAndLessOften(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(3)...)
	s.AddRegions(1, replicasPerRegion)
	r := s.Regions()[0]
	_, err := s.Balancer.MoveLeader(s.View, r.Region.ID, r.Region.Peers[1].StoreID, s.Now)
	require.NoError(t, err)
	_, ordered := s.Balancer.Order(s.View, r.Region.ID, s.Now)
	require.True(t, ordered)
	var repeated []int64 // when the order was resent, in milliseconds since the first order
	for after := int64(0); after < 20_000; after += 100 {
		for _, id := range s.Balancer.Overdue(s.Now + after) {
			if _, ordered := s.Balancer.Order(s.View, id, s.Now+after); ordered {
				repeated = append(repeated, after)
			}
		}
	}
	assert.Equal(t, []int64{100, 200, 400, 800, 1600, 3200, 6400}, repeated)
}

func TestAdministratorWaitsForAStoreThatReceivesEnoughReplicas(t *testing.T) {
	s := balancetest.New(test{t}, fixedSeed, balance.Options{AddLimit: 1}, storesWithoutZone(3)...)
	s.AddRegions(2, replicasPerRegion)
	target := s.Join("", oneTiB)
	first, second := s.Regions()[0].Region.ID, s.Regions()[1].Region.ID
	_, err := s.Balancer.MoveReplica(s.View, first, 3, target, s.Now)
	require.NoError(t, err)
	_, err = s.Balancer.MoveReplica(s.View, second, 3, target, s.Now)
	require.ErrorIs(t, err, balance.ErrNotNow)

	s.Balancer.Cancel(first, s.Now)
	_, err = s.Balancer.MoveReplica(s.View, second, 3, target, s.Now)
	assert.NoError(t, err)
}

func TestAdministratorRemovesALearnerThatDoesNotCatchUp(t *testing.T) {
	s := moving(t)
	id := s.Regions()[0].Region.ID
	learnerStore := s.Regions()[0].Region.Peers[3].StoreID
	const noTarget = 0
	_, err := s.Balancer.MoveReplica(s.View, id, learnerStore, noTarget, s.Now)
	require.NoError(t, err)
	s.CarryOut()
	assert.Empty(t, s.Regions()[0].Learners)
	assert.Len(t, s.Regions()[0].Region.Peers, 3)
}

// Random requests arrive between the steps of other operators. For every other seed, a store dies
// first. The simulation checks each order and verifies that the cluster settles.
func TestRequestsOfAdministratorsAreSafeAtAnyTime(t *testing.T) {
	accepted := map[int]int{} // the number of accepted requests, by kind
	for seed := range uint64(30) {
		s := balancetest.New(test{t}, seed, balance.Options{}, storesWithoutZone(5)...)
		s.AddRegions(6, replicasPerRegion)
		if seed%2 == 1 {
			s.Kill(1 + s.Random.Uint64N(5))
			s.Pass(time.Minute)
		}
		for range 150 {
			regions := s.Regions()
			id := regions[s.Random.IntN(len(regions))].Region.ID
			other := regions[s.Random.IntN(len(regions))].Region.ID
			from, to := s.Random.Uint64N(7), s.Random.Uint64N(7) // 0 means no store; 6 is an unknown one
			before := s.Balancer.Operators()
			kind := s.Random.IntN(3)
			var err error
			switch kind {
			case 0:
				_, err = s.Balancer.MoveLeader(s.View, id, to, s.Now)
			case 1:
				_, err = s.Balancer.MoveReplica(s.View, id, from, to, s.Now)
			default:
				_, err = s.Balancer.MergeInto(s.View, id, other, s.Now)
			}
			if err == nil {
				accepted[kind]++
			} else {
				require.Equal(t, before, s.Balancer.Operators(),
					"seed %d: a refused request has no effect: %v", seed, err)
			}
			s.Step()
		}
		s.Settle()
		for _, r := range s.Regions() {
			assert.Len(t, r.Region.Peers, 3, "seed %d", seed)
			assert.Empty(t, r.Learners, "seed %d", seed)
		}
	}
	assert.Len(t, accepted, 3, "each kind of request was accepted sometimes")
}

// The region has four replicas. Without a fault, it would lose the one on store 2, which is being
// drained.
func TestExtraReplicaThatDoesNotWorkGoesFirst(t *testing.T) {
	type fault func(s *balancetest.Simulation, r *cluster.RegionInfo)
	peerOn := func(r *cluster.RegionInfo, store uint64) []uint64 {
		peer, _ := r.Region.PeerOn(store)
		return []uint64{peer.ID}
	}
	for name, cause := range map[string]fault{
		"silent":  func(s *balancetest.Simulation, _ *cluster.RegionInfo) { s.Kill(4) },
		"down":    func(_ *balancetest.Simulation, r *cluster.RegionInfo) { r.Down = peerOn(r, 4) },
		"pending": func(_ *balancetest.Simulation, r *cluster.RegionInfo) { r.Pending = peerOn(r, 4) },
		"silent, and another is down": func(s *balancetest.Simulation, r *cluster.RegionInfo) {
			s.Kill(4)
			r.Down = peerOn(r, 3)
		},
		"silent, and another is pending": func(s *balancetest.Simulation, r *cluster.RegionInfo) {
			s.Kill(4)
			r.Pending = peerOn(r, 3)
		},
	} {
		s := balancetest.New(test{t}, fixedSeed, balance.Options{}, storesWithoutZone(4)...)
		s.AddRegions(1, 4)
		r := s.Regions()[0]
		cause(s, &r)
		r.Leader, _ = r.Region.PeerOn(1)
		r.Term += 2 // a store's death may have started a new term
		s.Report(r)
		s.Drain(2)
		s.Balancer.PauseUntil(s.Now + time.Minute.Milliseconds())
		s.Pass(time.Minute)

		assert.Len(t, s.Regions()[0].Region.Peers, 3, name)
		_, stays := s.Regions()[0].Region.PeerOn(4)
		assert.False(t, stays, name)
	}
}

// Scenarios for the balancer, each on a simulated cluster (see harness_test.go).
//
// h.AddRegions(n, r) adds n regions with r replicas each. h.Settle runs the cluster until the
// balancer has nothing left to do. Each added replica counts as a move, and h.requireMoves(n)
// allows 20 percent more than the n necessary moves. By default, a region should have 3 replicas,
// and a store is considered lost after 30 minutes of silence. The balancer examines the regions in
// rounds, called patrols, and starts an operator (a list of steps) for a region that needs a
// change.

package stage3cb_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
)

func TestMissingReplicasAreAdded(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.AddRegions(10, 1)
	h.Settle()
	h.requireReplicas(3)
	h.requireMoves(20) // two for each of the 10 regions
}

// Four replicas tolerate only one failure, the same as three. Two replicas tolerate none.
func TestFewStoresHaveOddNumbersOfReplicas(t *testing.T) {
	for _, tt := range []struct{ stores, replicas int }{{1, 1}, {2, 1}, {3, 3}, {4, 3}} {
		h := newHarness(t, testSeed, balance.Options{}, withoutZones(tt.stores)...)
		h.AddRegions(1, 1)
		h.Settle()
		h.requireReplicas(tt.replicas)
	}
}

func TestNewReplicasGoToTheEmptiestStores(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{AddLimit: 100}, withoutZones(3)...)
	h.AddRegions(60, 1)
	h.Join(noZone, tebibyte)
	h.Join(noZone, tebibyte)
	h.Settle()
	h.requireReplicas(3)
	h.requireEven()
	h.requireMoves(120) // two for each of the 60 regions
}

// A region has a learner because the operator that added it ended early. The balancer promotes the
// learner and doesn't add another replica.
func TestLearnerGetsAVote(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
	h.AddRegions(1, 3)
	r := h.Regions()[0]
	r.Region.Epoch.ConfVer++
	r.Learners = []uint64{r.Region.Peers[2].ID}
	h.Logf("%v is a learner", r.Region.Peers[2])
	h.Report(r)
	h.Settle()
	h.requireReplicas(3)
	h.requireMoves(0)
}

func TestExtraReplicaIsRemoved(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(5)...)
	h.AddRegions(10, 5)
	h.Settle()
	h.requireReplicas(3)
	// Depending on how ties between equally full stores are broken, the last removals may leave the
	// stores uneven.
	h.require(cheap, h.Moves <= 2, "at most 2 moves, to even out the stores after the removals", "%d", h.Moves)
}

func TestExtraReplicaIsRemovedFromADrainedStore(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.AddRegions(10, 4)
	h.Drain(2)
	h.Settle()
	h.requireReplicas(3)
	h.requireMoves(0)
}

func TestDrainedStoreEmpties(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.AddRegions(40, 3)
	h.Drain(2)
	h.Settle()
	h.requireReplicas(3)
	h.requireMoves(30) // store 2 had a quarter of the 120 replicas
	h.require(cheap, h.Transfers <= 20,
		"at most 20 transfers: drained store 2 led 10 regions and must not get any new leaders", "%d", h.Transfers)
}

func TestLostStoreIsReplaced(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(10)...)
	h.AddRegions(300, 3)
	h.Settle()
	h.Moves = 0
	h.Kill(4)
	h.Pass(29 * time.Minute)
	h.require(rests, h.Moves == 0, "nothing moves until the store has been silent for 30 minutes", "%d moves", h.Moves)
	h.Pass(2 * time.Minute)
	h.Settle()
	h.requireReplicas(3)
	h.requireEven()
	h.requireMoves(90) // store 4 had a tenth of the 900 replicas
}

// Store 1 has been silent for less than 30 minutes, so it is not yet lost. Its replicas stay in
// place even though an empty store has joined.
func TestSilentStoreKeepsItsReplicas(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
	h.AddRegions(40, 3)
	h.Kill(1)
	h.Pass(2 * time.Minute)
	h.Join(noZone, tebibyte)
	h.Pass(20 * time.Minute)
	for _, r := range h.Regions() {
		_, has := r.Region.PeerOn(1)
		h.require(cheap, has, fmt.Sprintf("region %d keeps its replica on store 1, which may come back", r.Region.ID),
			"%v", r.Region.Peers)
	}
	requireAction(t)
}

// One patrol starts at most AddLimit additions per store. With 1 replica, the regions are
// under-replicated; with 3, they only need balancing.
func TestStoreReceivesFewReplicasAtATime(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		h := newHarness(t, testSeed, balance.Options{AddLimit: 2}, withoutZones(3)...)
		h.AddRegions(30, replicas)
		joined := h.Join(noZone, tebibyte)
		h.Balancer.Patrol(h.View, h.Now)
		adding := map[uint64]int{} // by store id
		for _, o := range h.Balancer.Operators() {
			for _, step := range o.Steps {
				if step.Kind == balance.AddLearner {
					adding[step.Store]++
				}
			}
		}
		for _, info := range h.View.Stores() {
			got := adding[info.Store.ID]
			h.require(limited, got <= 2, fmt.Sprintf("at most 2 replicas being added to store %d", info.Store.ID),
				"%d", got)
		}
		h.require(even, adding[joined] == 2, "2 replicas being added to the new store", "%d", adding[joined])
	}
}

func TestNewStoreGetsItsShare(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(9)...)
	h.AddRegions(300, 3)
	h.Settle()
	h.Moves = 0
	h.Join(noZone, tebibyte)
	h.Settle()
	h.requireEven()
	h.requireMoves(90) // a tenth of the 900 replicas
	h.require(rests, h.Returns == 0, "no replica moves back", "%d", h.Returns)
}

func TestStoresThatJoinTogetherAreFilledTogether(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{AddLimit: 100}, withoutZones(3)...)
	h.AddRegions(100, 3)
	for range 3 {
		h.Join(noZone, tebibyte)
	}
	h.Settle()
	h.requireEven()
	h.requireMoves(150) // half of the 300 replicas
}

func TestLargeStoreGetsMore(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.Join(noZone, 2*tebibyte)
	h.AddRegions(200, 3)
	h.Settle()
	stores := h.View.Stores()
	small := stores[0].Load.Bytes
	large := stores[4].Load.Bytes
	aboutTwice := float64(large) > 1.7*float64(small) && float64(large) < 2.3*float64(small)
	h.require(even, aboutTwice, "a store twice the size has about twice the data",
		"%d and %d MiB", small>>20, large>>20)
}

func TestReplicasAreInDifferentZones(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{LocationLabels: []string{"zone"}}, "a", "a", "a", "b", "c")
	h.AddRegions(30, 3)
	h.Settle()
	h.requireZones(3)
}

func TestNewReplicasGoToOtherZones(t *testing.T) {
	opts := balance.Options{LocationLabels: []string{"zone"}, AddLimit: 100}
	h := newHarness(t, testSeed, opts, "a", "a", "a", "b", "c")
	h.AddRegions(30, 1)
	h.Settle()
	h.requireZones(3)
	h.requireMoves(60) // two for each of the 30 regions
}

// Store 5 in zone c is lost. Its replicas must move to store 6, the other store in that zone.
func TestReplacementStaysInTheLostZone(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{LocationLabels: []string{"zone"}}, "a", "a", "b", "b", "c", "c")
	h.AddRegions(30, 3)
	h.Settle()
	h.Kill(5)
	h.Pass(31 * time.Minute)
	h.Settle()
	h.requireReplicas(3)
	h.requireZones(3)
}

// Store 1 leads all regions. With 60 leaders, 40 must move to the other two stores. With two
// leaders, as after the first split, one must move.
func TestLeadersAreSpread(t *testing.T) {
	settle := func(regions int) harness {
		h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
		h.AddRegions(regions, 3)
		for _, r := range h.Regions() { // store 1 leads all of them
			r.Region.Epoch.ConfVer++
			slices.SortFunc(r.Region.Peers, func(a, b region.Peer) int { return int(a.StoreID) - int(b.StoreID) })
			r.Leader, _ = r.Region.PeerOn(1)
			r.Term++
			h.Report(r)
		}
		h.Settle()
		return h
	}
	h := settle(60)
	h.requireEven()
	h.require(rests, h.Transfers <= 44 && h.Moves == 0, "40 transfers or a few more, and no moves",
		"%d transfers, %d moves", h.Transfers, h.Moves)

	h = settle(2)
	h.require(even, h.Transfers == 1, "one transfer, because store 1 leads both regions and the others lead none",
		"%d transfers", h.Transfers)
}

// Leadership must not move to replicas that are down or pending (behind the leader's log). The
// simulation checks every order the balancer issues, so the test itself only checks that some
// leaders move.
func TestNextLeaderRespondsAndHasTheData(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
	h.AddRegions(20, 3)
	for i, r := range h.Regions() {
		r.Leader, _ = r.Region.PeerOn(1)
		r.Term++
		other, _ := r.Region.PeerOn(3)
		if i%2 == 0 {
			r.Down = []uint64{other.ID}
		} else {
			r.Pending = []uint64{other.ID}
		}
		h.Report(r)
	}
	h.Logf("store 1 leads all regions, and the replicas on store 3 are down or pending")
	h.Settle()
	h.require(even, h.Transfers > 0, "some of the leaders move to store 2", "no transfers")
}

// The leader's store is drained, but all other replicas are pending. The leader must stay.
func TestLeaderStaysWhileNoOtherReplicaHasTheData(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.AddRegions(1, 4)
	r := h.Regions()[0]
	for _, p := range r.Region.Peers {
		if p != r.Leader {
			r.Pending = append(r.Pending, p.ID)
		}
	}
	h.Report(r)
	h.Drain(r.Leader.StoreID)
	h.Pass(2 * time.Minute)
	h.require(safe, h.Regions()[0].Leader == r.Leader, fmt.Sprintf("%v leads, since the others are pending", r.Leader),
		"%v", h.Regions()[0].Leader)
	requireAction(t)
}

// Region sizes constantly fluctuate by up to 2 MiB. This must not keep replicas moving.
func TestBalancedClusterRests(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(5)...)
	h.AddRegions(200, 3)
	h.Settle()
	h.Moves, h.Transfers = 0, 0
	sizes := map[uint64]uint64{}
	for _, r := range h.Regions() {
		sizes[r.Region.ID] = r.ApproximateSize
	}
	for range 100 { // sizes keep changing slightly
		for _, r := range h.Regions() {
			r.ApproximateSize = sizes[r.Region.ID] + h.Random.Uint64N(2<<20)
			h.Report(r)
		}
		h.Step()
	}
	h.require(rests, h.Moves <= 2 && h.Returns == 0, "at most 2 moves, and none back", "%d moves, %d back",
		h.Moves, h.Returns)
	requireAction(t)
}

// An administrator moves a replica manually, starting by adding a fourth one. The balancer leaves
// the region alone for a minute before removing the extra replica.
func TestRegionIsLeftAloneWhileItIsMovedByHand(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(4)...)
	h.AddRegions(1, 3)
	h.Settle()
	r := h.Regions()[0]
	for store := uint64(1); store <= 4; store++ {
		if _, has := r.Region.PeerOn(store); !has {
			h.Logf("a replica is manually added on store %d", store)
			const noSource = 0 // no replica is removed
			_, err := h.Balancer.MoveReplica(h.View, r.Region.ID, noSource, store, h.Now)
			h.Must("MoveReplica", err)
		}
	}
	h.Pass(50 * time.Second)
	h.require(settled, len(h.Regions()[0].Region.Peers) == 4, "four replicas after 50 seconds", "%v",
		h.Regions()[0].Region.Peers)
	h.Pass(time.Minute)
	h.requireReplicas(3)
}

// The balancer doesn't rebalance regions for a minute after a manual change, even though a new
// store is empty. It still moves replicas off a drained store.
func TestReplicasAndLeadersStayWhereTheyAreMovedByHand(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
	h.AddRegions(40, 3)
	h.Settle()
	h.Join(noZone, tebibyte)
	for _, r := range h.Regions() {
		r.Leader, _ = r.Region.PeerOn(1)
		r.Term++
		h.Report(r)
	}
	h.Logf("all regions are changed manually: store 1 leads them")
	h.Moves, h.Transfers = 0, 0
	h.Pass(50 * time.Second)
	h.require(settled, h.Moves == 0 && h.Transfers == 0, "no moves and no transfers for a minute",
		"%d moves, %d transfers", h.Moves, h.Transfers)
	h.Drain(2)
	h.Pass(5 * time.Second)
	h.require(settled, h.Moves > 0, "replicas leave a drained store immediately", "no moves")
}

func TestRegionWithoutALeaderGetsNoOperator(t *testing.T) {
	for _, silent := range []bool{true, false} {
		h := newHarness(t, testSeed, balance.Options{}, withoutZones(1)...)
		h.AddRegions(1, 1)
		r := h.Regions()[0]
		if silent {
			h.Logf("store 1, which leads the region, dies")
			h.Dead[1] = true
			h.Pass(2 * time.Minute)
		} else {
			h.Logf("the region has a new epoch that no leader has reported: its term is 0")
			r.Region.Epoch.Version++
			r.Term = 0
			h.Report(r)
		}
		h.Join(noZone, tebibyte)
		h.Join(noZone, tebibyte)
		h.Balancer.Patrol(h.View, h.Now)
		h.require(safe, len(h.Balancer.Operators()) == 0, "no operator, because no leader could execute it", "%v",
			h.Balancer.Operators())
	}
	requireAction(t)
}

func TestLearnerOnALostStoreIsRemoved(t *testing.T) {
	h := newHarness(t, testSeed, balance.Options{DownAfter: time.Minute}, withoutZones(3)...)
	h.AddRegions(1, 3)
	lost := h.Join(noZone, 1<<20)
	h.Kill(lost)
	h.Pass(2 * time.Minute)

	r := h.Regions()[0]
	r.Region.Epoch.ConfVer++
	r.Learners = []uint64{h.NewID()}
	r.Region.Peers = append(r.Region.Peers[:3:3], region.Peer{ID: r.Learners[0], StoreID: lost})
	h.Logf("the region has a learner on store %d, which is lost", lost)
	h.Report(r)
	h.Settle()
	h.requireReplicas(3)
}

// Any way of breaking ties is correct as long as it is deterministic. The simulator in later stages
// runs this balancer and must be able to replay a seed.
func TestEqualClustersGetEqualOperators(t *testing.T) {
	// Many cases are needed because a small map often iterates in the same order.
	for seed := range uint64(60) {
		first := statesWithTies(t, seed)
		for i, state := range statesWithTies(t, seed) {
			if state != first[i] {
				t.Fatalf("The code is not deterministic: identical clusters got different operators.\n"+
					"Look for a range over a map, or for math/rand. Break ties by store id instead.\nfirst:  %s\n"+
					"second: %s", first[i], state)
			}
		}
	}
}

// statesWithTies takes a cluster through each kind of change and returns the regions after each
// one. The cluster has few regions so that many stores are equally full.
func statesWithTies(t *testing.T, seed uint64) (states []string) {
	regions, replicas := 1+int(seed%7), 1+int(seed%5)
	h := newHarness(t, seed, balance.Options{}, withoutZones(5)...)
	for _, change := range []func(){
		func() { h.AddRegions(regions, replicas) },
		func() { h.Join(noZone, tebibyte) },
		func() { h.Drain(2) },
		func() { h.Join("another zone", tebibyte) },
	} {
		change()
		h.Settle()
		for _, r := range h.Regions() {
			states = append(states, fmt.Sprintf("region %d: %v, led by %v", r.Region.ID, r.Region.Peers, r.Leader))
		}
	}
	h.requireReplicas(3)
	return states
}

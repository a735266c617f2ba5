// Package stage3cb_test grades exercise 3cb: where replicas and leaders belong.
//
// There are many good balancers, so the tests check what they all have in common. Package
// balancetest simulates the cluster and checks each step the balancer orders.
package stage3cb_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

// The rules from handout 3cb.
var (
	complete = explain.Rule{ID: "INV-3cb.1",
		Says: "each region gets as many replicas as it should have, on stores that are neither lost nor drained"}
	safe = explain.Rule{ID: "INV-3cb.2",
		Says: "every order can be executed and leaves the region with a majority of its voters alive"}
	apart = explain.Rule{ID: "INV-3cb.3",
		Says: "a region's replicas are in different zones if there are enough zones"}
	even = explain.Rule{ID: "INV-3cb.4",
		Says: "stores are equally full and lead about the same number of regions"}
	rests = explain.Rule{ID: "INV-3cb.5",
		Says: "a cluster that doesn't change comes to rest, and no replica moves back"}
	cheap = explain.Rule{ID: "INV-3cb.6",
		Says: "a change to the cluster causes at most 20 percent more moves than necessary"}
	settled = explain.Rule{ID: "INV-3cb.7",
		Says: "a region that was changed by hand is left alone for a minute, unless it has a learner, is missing a " +
			"replica, or needs to replace one on a lost store"}
	limited = explain.Rule{ID: "INV-3cb.8",
		Says: "a store receives only a few replicas at a time: Options.AddLimit"}
)

// harness is a simulated cluster that reports to a test.
type harness struct {
	*balancetest.Simulation
	*explain.History
}

const (
	testSeed = 1       // the seed for most simulations
	noZone   = ""      // for stores whose zone doesn't matter
	tebibyte = 1 << 40 // the capacity of a cluster's initial stores
)

// withoutZones returns the zones for n stores whose zones don't matter.
func withoutZones(n int) []string { return make([]string, n) }

// newHarness returns a cluster with one store per element of zones. Tests in which zones don't
// matter pass withoutZones(n).
func newHarness(t testing.TB, seed uint64, opts balance.Options, zones ...string) harness {
	t.Helper()
	h := &explain.History{T: t}
	return harness{balancetest.New(reporter{h}, seed, opts, zones...), h}
}

// reporter reports a violated simulation invariant as the corresponding handout rule.
type reporter struct{ *explain.History }

func (r reporter) Broken(invariant, want, got string) {
	r.T.Helper()
	rules := map[string]explain.Rule{"orders": safe, "rest": rests}
	r.History.Broken(rules[invariant], want, got)
}

// require fails the test, citing rule, unless ok is true. got is a format string for args.
func (h harness) require(rule explain.Rule, ok bool, want, got string, args ...any) {
	h.T.Helper()
	h.Rule = rule
	h.Check(ok, want, got, args...)
}

// requireReplicas checks each region's replica count, and that no replica is on a lost or drained
// store.
func (h harness) requireReplicas(want int) {
	h.T.Helper()
	lost := map[uint64]bool{}
	for _, info := range h.View.Stores() {
		lost[info.Store.ID] = h.Dead[info.Store.ID] || info.Store.State != cluster.Up
	}
	for _, r := range h.Regions() {
		h.require(complete, len(r.Region.Peers) == want && len(r.Learners) == 0,
			fmt.Sprintf("region %d has %d voters", r.Region.ID, want),
			"peers %v, learners %v", r.Region.Peers, r.Learners)
		for _, p := range r.Region.Peers {
			h.require(complete, !lost[p.StoreID],
				fmt.Sprintf("region %d has no replica on store %d", r.Region.ID, p.StoreID), "%v", r.Region.Peers)
		}
	}
}

// requireEven checks that the live stores have about the same number of replicas and about the same
// number of leaders.
func (h harness) requireEven() {
	h.T.Helper()
	var replicas, leaders []int
	for _, info := range h.View.Stores() {
		if !h.Dead[info.Store.ID] && info.Store.State == cluster.Up {
			replicas = append(replicas, info.Load.Replicas)
			leaders = append(leaders, info.Load.Leaders)
		}
	}
	h.require(even, withinATenth(replicas, 1), "replica counts that differ by at most a tenth", "%v", replicas)
	h.require(even, withinATenth(leaders, 2), "leader counts that differ by at most a tenth", "%v", leaders)
}

// withinATenth reports whether the largest count exceeds the smallest by at most a tenth plus
// slack.
func withinATenth(counts []int, slack float64) bool {
	return float64(slices.Max(counts)) <= 1.1*float64(slices.Min(counts))+slack
}

// requireZones checks that each region's replicas span the given number of zones.
func (h harness) requireZones(want int) {
	h.T.Helper()
	zones := map[uint64]string{}
	for _, info := range h.View.Stores() {
		zones[info.Store.ID] = info.Store.Labels[0].Value
	}
	for _, r := range h.Regions() {
		used := map[string]bool{}
		for _, p := range r.Region.Peers {
			used[zones[p.StoreID]] = true
		}
		h.require(apart, len(used) == want, fmt.Sprintf("region %d is in %d zones", r.Region.ID, want),
			"peers %v in %v", r.Region.Peers, zones)
	}
}

// requireMoves checks that the balancer has added at most 20 percent more replicas than needed.
func (h harness) requireMoves(needed int) {
	h.T.Helper()
	most := needed + needed/5
	h.require(cheap, h.Moves <= most, fmt.Sprintf("at most %d moves, since %d are needed", most, needed), "%d", h.Moves)
}

// requireAction checks that the balancer acts when it must. A balancer that never creates an
// operator would pass the tests that expect none.
func requireAction(t *testing.T) {
	t.Helper()
	h := newHarness(t, testSeed, balance.Options{}, withoutZones(3)...)
	h.AddRegions(1, 1)
	h.Settle()
	h.requireReplicas(3)
}

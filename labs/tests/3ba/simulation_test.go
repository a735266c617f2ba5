// Simulated clusters whose regions move between stores.

package stage3ba_test

import (
	"testing"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// rules maps the simulator's invariants to the rules of this stage. When an invariant is violated,
// the report begins with the corresponding rule.
var rules = map[string]string{
	"replicas-equal":       sameEverywhere.Headline(),
	"data-removed":         nothingLeft.Headline(),
	"range":                nothingLeft.Headline(),
	"log-kept":             logGoesLast.Headline(),
	"acknowledged-applied": together.Headline(),
	"state-machine-safety": together.Headline(),
	"linearizable":         together.Headline(),
}

// Peers move to extra stores and are destroyed while stores crash.
func TestMovesUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     12,
		Rules:     rules,
		Options:   sim.Options{ExtraStores: 2, Ticks: 250, Bias: sim.BiasRegions},
		MustCover: []string{"peer moved", "peer destroyed", "crash"},
	})
}

// Peers move while leaders serve lease reads.
func TestMovesWithLeases(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 8,
		Rules: rules,
		Options: sim.Options{ExtraStores: 1, Ticks: 250, Bias: sim.BiasRegions,
			Raft: raft.Config{ReadMode: raft.ReadLease}},
		MustCover: []string{"peer destroyed", "lease read"},
	})
}

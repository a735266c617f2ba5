// Simulated clusters whose regions split and move between stores.

package stage3bb_test

import (
	"testing"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// rules maps the simulator's invariants to the rules of this stage. When an invariant is violated,
// the report begins with the corresponding rule.
var rules = map[string]string{
	"coverage":             covered.Headline(),
	"epoch":                newer.Headline(),
	"durable":              ownLog.Headline(),
	"fresh":                leaseEnds.Headline(),
	"acknowledged-applied": together.Headline(),
	"copies":               together.Headline(),
	"state-machine-safety": together.Headline(),
	"linearizable":         together.Headline(),
}

// One region splits into as many as ten while peers move and stores crash.
func TestSplitsUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 12,
		Rules: rules,
		Options: sim.Options{Regions: 1, MaxRegions: 10, ExtraStores: 1, Ticks: 250,
			Bias: sim.BiasRegions},
		MustCover: []string{"split", "region created", "call ended by a split", "crash"},
	})
}

// Regions split while leaders serve lease reads.
func TestSplitsWithLeases(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 8,
		Rules: rules,
		Options: sim.Options{Regions: 1, MaxRegions: 10, Ticks: 250, Bias: sim.BiasRegions,
			Raft: raft.Config{ReadMode: raft.ReadLease}},
		MustCover: []string{"region created", "lease read"},
	})
}

// Simulated clusters whose regions merge, split and move.

package stage3bc_test

import (
	"testing"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// rules maps the simulator's invariants to the rules of this stage. When an invariant is violated,
// the report begins with the corresponding rule. The key "" stands for all other safety invariants.
var rules = map[string]string{
	"coverage":   covered.Headline(),
	"fresh":      leaseEnds.Headline(),
	"one-answer": ends.Headline(),
	"":           together.Headline(),
}

// Merges are committed and rolled back while stores crash and leaders serve lease reads.
func TestMergesUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 8,
		Rules: rules,
		Options: sim.Options{Regions: 6, MaxRegions: 7, ExtraStores: 1, Ticks: 200,
			Bias: sim.BiasAll, Raft: raft.Config{ReadMode: raft.ReadLease}},
		MustCover: []string{"merge committed", "merge rolled back", "crash", "lease read"},
	})
}

// Simulated clusters whose stores crash while jobs are running.

package stage5d_test

import (
	"testing"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// rules maps the simulator's invariants to the rules of this stage. When an invariant is violated,
// the report begins with the corresponding rule. The key "" stands for all other safety invariants.
var rules = map[string]string{
	"acknowledged-applied": written.Headline(),
	"published-applied":    written.Headline(),
	"apply-order":          ordered.Headline(),
	"one-answer":           reported.Headline(),
	"data-removed":         exclusive.Headline(),
	"":                     together.Headline(),
}

func TestAsyncApplyUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 4,
		Rules: rules,
		Options: sim.Options{
			AsyncApply:      sim.On,
			AsyncLogWrites:  sim.BySeed,
			Regions:         4,
			MaxRegions:      6,
			ExtraStores:     1,
			FollowerReaders: 1,
			Ticks:           200,
			Bias:            sim.BiasAll,
			Raft:            raft.Config{ReadMode: raft.ReadLease},
		},
		MustCover: []string{"split", "snapshot installed", "crash", "lease read"},
	})
}

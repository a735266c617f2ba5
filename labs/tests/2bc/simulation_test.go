// Simulated clusters with faults. The simulator checks that client histories are linearizable and
// that leases don't overlap.

package stage2bc_test

import (
	"testing"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// rules maps the simulator's invariants to the rules of this stage.
var rules = map[string]string{
	"fresh":             newest.Headline(),
	"swap-atomic":       linearizable.Headline(),
	"linearizable":      linearizable.Headline(),
	"published-applied": viewRule.Headline(),
	"monotone":          viewRule.Headline(),
	"one-answer":        oneAnswer.Headline(),
	"stop":              "A store stopped on its own. Reads and views never stop a store; the error gives the cause.",
}

var byLease = raft.Config{ReadMode: raft.ReadLease}

func TestReadsWhileLeadersFail(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{Seeds: 20, Rules: rules, Options: sim.Options{Bias: sim.BiasLeaderFaults, Ticks: 300}})
}

func TestLeasesWhileLeadersFail(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: []string{"lease read"},
		Options:   sim.Options{Bias: sim.BiasLeaderFaults, Raft: byLease, Ticks: 300},
	})
}

func TestLeasesWithClockDrift(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: []string{"lease read", "paused"},
		Options:   sim.Options{Bias: sim.BiasClocks, Raft: byLease, Ticks: 300},
	})
}

func TestLeasesDuringInstallations(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     15,
		Rules:     rules,
		MustCover: []string{"lease read"},
		Options:   sim.Options{Bias: sim.BiasSnapshots, Raft: byLease, Ticks: 300},
	})
}

// Running simulations in tests.

package sim

import (
	"testing"

	"tinykv/internal/simkit"
)

// Scenario is a kind of cluster for which a test runs seeds.
type Scenario = simkit.Scenario[Options]

// RunSeeds runs a scenario's seeds and fails the test at the first one that violates an invariant.
// It honours the flags of package simkit. A non-linearizable history is saved as a page next to the
// trace.
func RunSeeds(t testing.TB, scenario Scenario) {
	t.Helper()
	simulator := simkit.Simulator[Options]{Unit: "ticks", Run: runSeed, Replay: replayTrace, Shrink: shrinkTrace}
	simulator.RunSeeds(t, scenario)
}

func runSeed(seed uint64, opts Options, withLog bool) simkit.Outcome {
	opts.LogEvents = withLog
	return Run(seed, opts).Outcome
}

func replayTrace(trace simkit.Trace, opts Options) (simkit.Outcome, error) {
	decisions, err := ParseDecisions(trace)
	if err != nil {
		return simkit.Outcome{}, err
	}
	opts.LogEvents = true
	return Replay(trace.Seed, decisions, opts).Outcome, nil
}

func shrinkTrace(trace simkit.Trace, opts Options, stop func() bool) simkit.Shrunk {
	decisions, _ := ParseDecisions(trace) // the replay already checked them
	return shrink(trace.Seed, decisions, func(seed uint64) *Cluster { return newCluster(seed, opts) }, stop)
}

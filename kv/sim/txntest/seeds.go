// Running simulations in tests.

package txntest

import (
	"errors"
	"testing"

	"tinykv/internal/simkit"
)

// Scenario is a kind of run that a test tries with different seeds.
type Scenario = simkit.Scenario[Options]

// RunSeeds runs a scenario's seeds and fails the test at the first one that violates an invariant.
// The flags defined by package simkit apply.
func RunSeeds(t testing.TB, scenario Scenario) {
	t.Helper()
	simulator := simkit.Simulator[Options]{Unit: "milliseconds", Run: runSeed, Replay: replayTrace}
	simulator.RunSeeds(t, scenario)
}

func runSeed(seed uint64, options Options, withLog bool) simkit.Outcome {
	options.LogEvents = withLog
	return Run(seed, options)
}

// replayTrace reruns a trace's seed. In this simulator, the seed determines everything.
func replayTrace(trace simkit.Trace, options Options) (simkit.Outcome, error) {
	if len(trace.Steps) > 0 {
		return simkit.Outcome{}, errors.New("a transaction trace has only a seed: remove the lines without a #")
	}
	return runSeed(trace.Seed, options, true /* withLog */), nil
}

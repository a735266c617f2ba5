// Simulations in tests.

package txntest

import (
	"errors"
	"testing"

	"tinykv/internal/simkit"
)

// Scenario is a kind of run for which a test tries seeds.
type Scenario = simkit.Scenario[Options]

// RunSeeds runs the seeds of a scenario, and fails the test at the first one that breaks an
// invariant. The flags of package simkit apply.
func RunSeeds(t testing.TB, scenario Scenario) {
	t.Helper()
	simulator := simkit.Simulator[Options]{Unit: "milliseconds", Run: runSeed, Replay: replayTrace}
	simulator.RunSeeds(t, scenario)
}

func runSeed(seed uint64, options Options, withLog bool) simkit.Outcome {
	options.LogEvents = withLog
	return Run(seed, options)
}

// replayTrace runs the seed of a trace again. The seed decides everything in this simulator.
func replayTrace(trace simkit.Trace, options Options) (simkit.Outcome, error) {
	if len(trace.Steps) > 0 {
		return simkit.Outcome{}, errors.New("a transaction trace has only a seed: remove the lines without a #")
	}
	return runSeed(trace.Seed, options, true /* withLog */), nil
}

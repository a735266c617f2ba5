// RunSeeds connects this simulator to package simkit, which runs seeds in a test and replays and
// shrinks failure traces.

package rafttest

import (
	"testing"

	"tinykv/internal/simkit"
)

// Scenario is a kind of cluster for which a test runs seeds.
type Scenario = simkit.Scenario[Options]

// RunSeeds runs a scenario's seeds and fails the test at the first one that violates an invariant.
// The flags defined by package simkit apply.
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
	decisions, err := simkit.ParseDecisions(trace, parseDecision)
	if err != nil {
		return simkit.Outcome{}, err
	}
	opts.LogEvents = true
	return replay(trace.Seed, decisions, opts).Outcome, nil
}

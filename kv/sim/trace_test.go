// Tests that a seed or a trace reproduces a run, and tests for the text format of traces.

package sim_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/simkit"
	"tinykv/kv/sim"
)

// parseText parses the text of a trace into decisions.
func parseText(text string) ([]sim.Decision, error) {
	trace, err := simkit.ParseTrace(text)
	if err != nil {
		return nil, err
	}
	return sim.ParseDecisions(trace)
}

// traceWith returns the text of a trace with one decision.
func traceWith(decision string) string {
	return simkit.Trace{Steps: []simkit.Step{{Decision: decision}}}.Format()
}

func TestSeedDeterminesRun(t *testing.T) {
	opts := scenarios[0].Options
	assert.Equal(t, sim.Run(3, opts).Hash, sim.Run(3, opts).Hash)
	assert.NotEqual(t, sim.Run(3, opts).Hash, sim.Run(4, opts).Hash)
}

// TestTraceReproducesRun formats a run's decisions, parses them, and replays them.
func TestTraceReproducesRun(t *testing.T) {
	prerequisite.Long(t, "make sim")
	for _, s := range scenarios {
		const seed = 1
		opts := s.Options
		opts.Record = true
		run := sim.Run(seed, opts)
		decisions, err := parseText(run.Trace().Format())
		require.NoError(t, err)
		again := sim.Replay(seed, decisions, opts)
		assert.Equal(t, run.Hash, again.Hash, s.Name)
		assert.Zero(t, again.Skipped, s.Name)
	}
}

// TestPartialTraceKeepsInvariants replays traces with some decisions missing.
func TestPartialTraceKeepsInvariants(t *testing.T) {
	prerequisite.Long(t, "make sim")
	for _, s := range scenarios {
		opts := s.Options
		opts.Record = true
		const seed = 7
		run := sim.Run(seed, opts)
		for _, n := range []int{2, 5} { // omit every n-th decision
			var some []sim.Decision
			for i, d := range run.Decisions {
				isFirstStart := d.Verb == sim.VerbStart && d.At == 0
				if i%n != 0 || isFirstStart {
					some = append(some, d)
				}
			}
			assert.NoError(t, sim.Replay(seed, some, s.Options).Err, "%s without one decision in %d", s.Name, n)
		}
	}
}

func TestDecisionsSurviveTheirText(t *testing.T) {
	for _, line := range []string{
		"start 1",
		"crash 2",
		"crash 2 within WriteLog 1",
		"crash 2 before any 3",
		"stop 3",
		"pause 1 for 40.000",
		"stall 1 for 4.000",
		"stall 1 before Publish for 4.000",
		"jump 1 for 0.50000001",
		"drift 1 slow",
		"call 3 of 1 put 0,4 at 2 for 23.000",
		"cut 1->2",
		"delay 2->1 for 30.000",
		"heal",
		"network loss 10 duplicates 20 delays 100",
		"disk 2 log full",
		"flip 2 data",
		"transfer region 4 at 2 to 3",
		"change region 4 at 2 add 1001 on 4",
		"split region 4 at 2 keys 3,0 ids 100011",
		"merge region 4 at 2 into 100011",
		"forge 1 term",
		"liveness without 2,3",
		"liveness",
		"hold 3 messages of 2 for 80.000",
		"replace region 2 at 1 from 3 to 4",
		"check region 2 at 1",
	} {
		decisions, err := parseText(traceWith(line))
		require.NoError(t, err)
		assert.Equal(t, line, decisions[0].String())
	}
}

func TestInvalidDecisionsAreRefused(t *testing.T) {
	for _, line := range []string{
		"", "tick 1", "start", "start x", "start 1 2", "cut 1", "crash 1 after Send 1", "call 1 of 0 put 0 at 1",
		"call 1 of 0 put a at 1 for 2.0", "liveness with 1", "network loss 1", "pause 1", "disk 1 log wet",
		"transfer 1 to 2",
	} {
		_, err := parseText(traceWith(line))
		assert.ErrorContains(t, err, "line 4", line) // the trace's header comes before the decision
	}
}

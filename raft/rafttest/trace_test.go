// Tests for the text format and replay of traces. A trace's decisions determine the run, so a
// replay doesn't need the original run's seed.

package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/simkit"
)

// parseText parses the text of a trace into decisions.
func parseText(text string) ([]Decision, error) {
	trace, err := simkit.ParseTrace(text)
	if err != nil {
		return nil, err
	}
	return simkit.ParseDecisions(trace, parseDecision)
}

// Replaying a run's trace reproduces the run.
func TestTraceReplaysTheRun(t *testing.T) {
	for _, scenario := range prerequisite.Size(scenarios[:2], scenarios) {
		scenario.opts.LogEvents = true
		run := Run(1, scenario.opts)
		decisions, err := parseText(run.Trace().Format())
		require.NoError(t, err)
		again := replay(1, decisions, scenario.opts)
		require.NoError(t, again.Err, scenario.name)
		assert.Zero(t, again.Skipped, scenario.name)
		assert.Equal(t, run.Acks, again.Acks, scenario.name)
		assert.Equal(t, run.Reads, again.Reads, scenario.name)
		for i := range min(len(run.EventLog), len(again.EventLog)) {
			require.Equal(t, run.EventLog[i], again.EventLog[i], "%s: line %d of the event log", scenario.name, i)
		}
		assert.Equal(t, run.Hash, again.Hash, scenario.name)
		assert.Equal(t, len(run.EventLog), len(again.EventLog), scenario.name)
	}
}

// A trace with missing decisions still produces a run that satisfies the invariants.
func TestPartialTraceKeepsInvariants(t *testing.T) {
	for _, scenario := range scenarios {
		scenario.opts.Record = true
		run := Run(7, scenario.opts)
		for _, n := range []int{2, 5} {
			// Leave out every nth decision, except for node starts.
			var some []Decision
			for i, d := range run.Decisions {
				if i%n != 0 || d.Verb == VerbStart {
					some = append(some, d)
				}
			}
			res := replay(1, some, scenario.opts)
			require.NoError(t, res.Err, "%s, one decision in %d left out", scenario.name, n)
			assert.NotZero(t, res.Skipped, "%s, one decision in %d left out", scenario.name, n)
			assert.NotZero(t, len(res.Decisions), "%s, one decision in %d left out", scenario.name, n)
		}
	}
}

// Parsing and reformatting each kind of decision must give the same text and the same time.
func TestDecisionsSurviveTheirText(t *testing.T) {
	for _, line := range []string{
		"start 1 rand 8271",
		"tick 1",
		"deliver 1->3 PreVote ~1",
		"deliver 1->3 App ! crash at 1 keep 0",
		"synced 2 ! crash at 3 keep 1 torn",
		"drop 1->2 App",
		"duplicate 1->2 App",
		"apply 3",
		"crash 3 keep 0",
		"crash 3 keep 2 torn",
		"propose 1 command 17 count 3",
		"read 2",
		"transfer 2 to 3",
		"change 2 explicit +1 -2 ~3 ! crash at 1 keep 0",
		"change 2 auto leave",
		"flush 2 keeping 7",
		"report 1->2 snapshot failed",
		"unreachable 1->2",
		"cut 1->2",
		"heal",
		"recover",
	} {
		trace := simkit.Trace{Steps: []simkit.Step{{At: 103_101 * microsecond, Decision: line}}}
		decisions, err := parseText(trace.Format())
		require.NoError(t, err)
		assert.Equal(t, trace.Steps, steps(decisions))
	}
}

func TestInvalidDecisionsAreRefused(t *testing.T) {
	for _, line := range []string{
		"", "tick", "tick x", "tick 1 2", "sneeze 1", "deliver 1", "deliver 1->2 Letter", "propose 1 count",
		"change 1 auto 4", "synced 1 ! keep 1",
	} {
		_, err := parseText(simkit.Trace{Steps: []simkit.Step{{Decision: line}}}.Format())
		assert.Error(t, err, "%q is accepted", line)
	}
}

// The default cluster has nodes 1 to 3, so node 9 is unknown.
func TestDecisionsAboutUnknownNodesAreSkipped(t *testing.T) {
	res := replay(1, []Decision{{Verb: VerbStart, Node: 9}, {Verb: VerbCut, Node: 9, To: 1}}, Options{})
	assert.NoError(t, res.Err)
	assert.Equal(t, 2, res.Skipped)
}

// If a trace ends when the faults do, the replay continues until clients make progress.
func TestReplayContinuesToLiveness(t *testing.T) {
	for _, scenario := range scenarios {
		scenario.opts.Record = true
		run := Run(3, scenario.opts)
		recovery := slices.IndexFunc(run.Decisions, func(d Decision) bool {
			return d.Verb == VerbRecover
		})
		duringFaults := replay(1, run.Decisions[:recovery], scenario.opts)

		// The second trace also ends the faults and starts all nodes. No scenario has more than 8
		// nodes, and the replay skips starting a node that is unknown or already running.
		withRecovery := slices.Clone(run.Decisions[:recovery+1])
		for id := range uint64(8) {
			withRecovery = append(withRecovery, Decision{Verb: VerbStart, Node: id + 1})
		}
		res := replay(1, withRecovery, scenario.opts)

		// Progress means three more writes and three more reads (Cluster.progressed).
		require.NoError(t, duringFaults.Err, scenario.name)
		require.NoError(t, res.Err, scenario.name)
		assert.GreaterOrEqual(t, res.Acks, duringFaults.Acks+3, scenario.name)
		assert.GreaterOrEqual(t, res.Reads, duringFaults.Reads+3, scenario.name)
	}
}

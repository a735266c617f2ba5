package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/sim/simkit"
)

// parseText returns the decisions of a trace's text.
func parseText(text string) ([]Decision, error) {
	trace, err := simkit.ParseTrace(text)
	if err != nil {
		return nil, err
	}
	return simkit.ParseDecisions(trace, parseDecision)
}

// Replaying the trace of a run gives the same run.
func TestTraceReplaysTheRun(t *testing.T) {
	for _, w := range scenarios {
		w.opts.LogEvents = true
		run := Run(1, w.opts)
		decisions, err := parseText(run.Trace().Format())
		require.NoError(t, err)
		again := replay(1, decisions, w.opts)
		require.NoError(t, again.Err, w.name)
		assert.Zero(t, again.Skipped, w.name)
		assert.Equal(t, run.Acks, again.Acks, w.name)
		assert.Equal(t, run.Reads, again.Reads, w.name)
		for i := range min(len(run.EventLog), len(again.EventLog)) {
			require.Equal(t, run.EventLog[i], again.EventLog[i], "%s: line %d of the event log", w.name, i)
		}
		assert.Equal(t, run.Hash, again.Hash, w.name)
		assert.Equal(t, len(run.EventLog), len(again.EventLog), w.name)
	}
}

// A trace with missing decisions still gives a run that keeps the invariants.
func TestPartialTraceKeepsInvariants(t *testing.T) {
	for _, w := range scenarios {
		w.opts.Record = true
		run := Run(7, w.opts)
		for _, keep := range []int{2, 5} {
			var some []Decision
			for i, d := range run.Decisions {
				if i%keep != 0 || d.Verb == VerbStart {
					some = append(some, d)
				}
			}
			p := replay(1, some, w.opts)
			require.NoError(t, p.Err, "%s, one decision in %d left out", w.name, keep)
			assert.NotZero(t, p.Skipped, "%s, one decision in %d left out", w.name, keep)
			assert.NotZero(t, len(p.Decisions), "%s, one decision in %d left out", w.name, keep)
		}
	}
}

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

func TestDecisionsAboutUnknownNodesAreSkipped(t *testing.T) {
	res := replay(1, []Decision{{Verb: VerbStart, Node: 9}, {Verb: VerbCut, Node: 9, To: 1}}, Options{})
	assert.NoError(t, res.Err)
	assert.Equal(t, 2, res.Skipped)
}

// If a trace ends when the faults do, the replay continues until clients make progress.
func TestReplayContinuesToLiveness(t *testing.T) {
	for _, w := range scenarios {
		w.opts.Record = true
		run := Run(3, w.opts)
		calm := slices.IndexFunc(run.Decisions, func(d Decision) bool {
			return d.Verb == VerbRecover
		})
		upTo := replay(1, run.Decisions[:calm], w.opts)
		after := slices.Clone(run.Decisions[:calm+1])
		for id := range uint64(8) { // all nodes are back
			after = append(after, Decision{Verb: VerbStart, Node: id + 1})
		}
		p := replay(1, after, w.opts)
		require.NoError(t, upTo.Err, w.name)
		require.NoError(t, p.Err, w.name)
		assert.GreaterOrEqual(t, p.Acks, upTo.Acks+3, w.name)
		assert.GreaterOrEqual(t, p.Reads, upTo.Reads+3, w.name)
	}
}

package rafttest_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/raft/rafttest"
)

// Replaying the trace of a run gives the same run.
func TestTraceReplaysTheRun(t *testing.T) {
	for _, w := range scenarios {
		const seed = 1
		w.opts.Record, w.opts.Trace = true, true
		run := rafttest.Run(seed, w.opts)
		text := (&rafttest.Trace{Test: "x", Decisions: run.Decisions}).Format()
		trace, err := rafttest.ParseTrace(text)
		require.NoError(t, err)
		again := rafttest.Replay(trace.Decisions, w.opts)
		require.NoError(t, again.Err, w.name)
		assert.LessOrEqual(t, again.Skipped, 0, w.name)
		assert.Equal(t, run.Acks, again.Acks, w.name)
		assert.Equal(t, run.Reads, again.Reads, w.name)
		for i := range min(len(run.EventLog), len(again.EventLog)) {
			require.Equal(t, again.EventLog[i], run.EventLog[i],
				"%s: seed %d: line %d of the story was\n%s\nand is\n%s",
				w.name, seed, i, run.EventLog[i], again.EventLog[i])
		}
		assert.Equal(t, run.Hash, again.Hash, w.name)
		assert.Equal(t, len(again.EventLog), len(run.EventLog), w.name)
	}
}

// A trace with missing decisions still gives a run that keeps the invariants.
func TestPartialTraceKeepsInvariants(t *testing.T) {
	for _, w := range scenarios {
		w.opts.Record = true
		run := rafttest.Run(7, w.opts)
		for _, keep := range []int{2, 5} {
			var some []rafttest.Decision
			for i, d := range run.Decisions {
				if i%keep != 0 || d.Verb == rafttest.VerbStart {
					some = append(some, d)
				}
			}
			p := rafttest.Replay(some, w.opts)
			require.NoError(t, p.Err, "%s, one decision in %d left out", w.name, keep)
			assert.NotZero(t, p.Skipped, "%s, one decision in %d left out", w.name, keep)
			assert.NotZero(t, p.Applied, "%s, one decision in %d left out", w.name, keep)
		}
	}
}

func TestParseTrace(t *testing.T) {
	const text = `# trace of rafttest, version 1
# test: ./raft/rafttest TestSeeds/three
# scenario: three nodes
0.0000 start 1 rand 8271
10.3100 tick 1
#   n1 an event
10.5200 deliver 1->3 PreVote ~1
10.6000 synced 2 ! crash at 3 keep 1 torn
11.0000 drop 1->2 App
11.0000 duplicate 1->2 App
11.0000 apply 3
12.0000 crash 3 keep 0
12.0000 crash 3 keep 2 torn
12.0000 propose 1 command 17 count 3
12.0000 read 2
12.0000 transfer 2 to 3
12.0000 change 2 explicit +1 -2 ~3
12.0000 flush 2 keeping 7
12.0000 report 1->2 snapshot failed
12.0000 unreachable 1->2
12.0000 cut 1->2
12.0000 heal
12.0000 recover
# failure: election-safety: nodes 1 and 2 lead term 4
`
	trace, err := rafttest.ParseTrace(text)
	require.NoError(t, err)
	trace.Decisions[1].Log = []string{"n1 an event"}
	assert.Equal(t, text, trace.Format())
	assert.Equal(t, "./raft/rafttest TestSeeds/three", trace.Test)
	assert.Len(t, trace.Decisions, 19)
	again, err := rafttest.ParseTrace(trace.Format())
	again.Decisions[1].Log = trace.Decisions[1].Log
	require.NoError(t, err)
	assert.Equal(t, trace, again)
	for _, bad := range []string{"", "tick", "tick x", "sneeze 1", "deliver 1", "propose 1 count", "12.0"} {
		if bad == "" {
			bad = "x"
		}
		_, err := rafttest.ParseTrace("# trace of rafttest, version 1\n" + bad)
		assert.Error(t, err, "%q is accepted", bad)
	}
}

// If a trace ends when the faults do, the replay continues until clients make progress.
func TestReplayContinuesToLiveness(t *testing.T) {
	for _, w := range scenarios {
		w.opts.Record = true
		run := rafttest.Run(3, w.opts)
		calm := slices.IndexFunc(run.Decisions, func(d rafttest.Decision) bool {
			return d.Verb == rafttest.VerbRecover
		})
		upTo := rafttest.Replay(run.Decisions[:calm], w.opts)
		after := run.Decisions[:calm+1]
		for id := range uint64(8) { // all nodes are back
			after = append(after[:len(after):len(after)], rafttest.Decision{Verb: rafttest.VerbStart, Node: id + 1})
		}
		p := rafttest.Replay(after, w.opts)
		require.NoError(t, upTo.Err, w.name)
		require.NoError(t, p.Err, w.name)
		assert.GreaterOrEqual(t, p.Acks, upTo.Acks+3, w.name)
		assert.GreaterOrEqual(t, p.Reads, upTo.Reads+3, w.name)
	}
}

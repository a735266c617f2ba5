package sim_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/sim"
)

func TestSeedDeterminesRun(t *testing.T) {
	opts := scenarios[0].Options
	assert.Equal(t, sim.Run(3, opts).Hash, sim.Run(3, opts).Hash)
	assert.NotEqual(t, sim.Run(3, opts).Hash, sim.Run(4, opts).Hash)
}

// TestTraceReproducesRun formats and parses the decisions of a run, and replays them.
func TestTraceReproducesRun(t *testing.T) {
	if testing.Short() {
		t.Skip("runs each scenario twice: make sim")
	}
	for _, s := range scenarios {
		const seed = 1
		opts := s.Options
		opts.Record = true
		run := sim.Run(seed, opts)
		trace, err := sim.ParseTrace((&sim.Trace{Test: "x", Seed: seed, Decisions: run.Decisions}).Format())
		require.NoError(t, err)
		again := sim.Replay(trace.Seed, trace.Decisions, opts)
		assert.Equal(t, run.Hash, again.Hash, s.Name)
		assert.Zero(t, again.Skipped, s.Name)
	}
}

// TestPartialTraceKeepsInvariants replays traces in which some decisions are missing.
func TestPartialTraceKeepsInvariants(t *testing.T) {
	if testing.Short() {
		t.Skip("runs each scenario three times: make sim")
	}
	for _, s := range scenarios {
		opts := s.Options
		opts.Record = true
		run := sim.Run(7, opts)
		for _, n := range []int{2, 5} {
			var some []sim.Decision
			for i, d := range run.Decisions {
				if i%n != 0 || d.Verb == sim.VerbStart && d.At == 0 {
					some = append(some, d)
				}
			}
			assert.NoError(t, sim.Replay(7, some, s.Options).Err, "%s without one decision in %d", s.Name, n)
		}
	}
}

func TestParseTrace(t *testing.T) {
	const text = `# trace of sim, version 1
# test: ./kv/sim TestSeeds/three
# scenario: three stores
# seed: 17
0.000 start 1
12.34567891 crash 2
12.400 crash 2 within WriteLog 1
12.400 crash 2 before any 3
12.500 stop 3
#   s3 stopped
13.000 pause 1 for 40.000
13.000 stall 1 for 4.000
13.000 stall 1 before Publish for 4.000
13.000 jump 1 for 0.50000001
13.000 drift 1 slow
14.000 call 3 of 1 put 0,4 at 2 for 23.000
14.000 cut 1->2
14.000 delay 2->1 for 30.000
14.000 heal
14.000 network loss 10 duplicates 20 delays 100
15.000 disk 2 log full
15.000 flip 2 data
15.000 transfer region 4 at 2 to 3
15.000 change region 4 at 2 add 1001 on 4
15.000 split region 4 at 2 keys 3,0 ids 100011
15.000 merge region 4 at 2 into 100011
15.000 forge 1 term
15.000 liveness without 2,3
16.000 liveness
# failure: one-answer: store 1
`
	trace, err := sim.ParseTrace(text)
	require.NoError(t, err)
	trace.Decisions[4].Log = []string{"s3 stopped"}
	assert.Equal(t, text, trace.Format())
	again, err := sim.ParseTrace(trace.Format())
	require.NoError(t, err)
	again.Decisions[4].Log = trace.Decisions[4].Log
	assert.Equal(t, trace, again)
	for _, line := range []string{
		"tick 1", "start", "start x", "start 1 2", "cut 1", "crash 1 after Send 1", "12.0", "call 1 of 0 put 0 at 1",
		"call 1 of 0 put a at 1 for 2.0", "liveness with 1", "network loss 1", "pause 1", "disk 1 log wet",
		"transfer 1 to 2",
	} {
		_, err := sim.ParseTrace("# trace of sim, version 1\n" + line)
		assert.ErrorContains(t, err, "line 2", line)
	}
	_, err = sim.ParseTrace("start 1")
	assert.Error(t, err, "a text without the header")
}

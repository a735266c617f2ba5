// Simulations in tests.

package sim

import (
	"testing"

	"tinykv/kv/sim/simkit"
)

// Scenario describes the clusters of a test.
type Scenario struct {
	Options
	Name      string            // distinguishes several scenarios of one test; may be empty
	Seeds     int               // how many seeds the test runs; default 40
	MustCover []string          // coverage points that some seed must reach
	Rules     map[string]string // by invariant (doc.go): the first line of a failure, for example a rule of a handout
}

// RunSeeds runs seeds in a scenario and ends the test at the first that breaks an invariant. The
// failure contains the invariant, the end of the event log and a command that repeats the run. The
// whole trace, and the history page if a history is not linearizable, are written to files. The
// flags of simkit apply: -seed, -seeds, -replay.
func RunSeeds(t testing.TB, w Scenario) {
	t.Helper()
	simkit.RunSimulation(t, simkit.Simulation{Scenario: w.Name, Seeds: w.Seeds, MustCover: w.MustCover, Rules: w.Rules,
		Run: w.run, Replay: w.replay, Shrink: w.shrink})
}

func (w *Scenario) run(seed uint64, tell bool) simkit.Outcome {
	opts := w.Options
	opts.LogEvents, opts.Record = tell, tell
	return outcome(Run(seed, opts))
}

func (w *Scenario) replay(text string) (simkit.Outcome, error) {
	trace, err := ParseTrace(text)
	if err != nil {
		return simkit.Outcome{}, err
	}
	opts := w.Options
	opts.LogEvents = true
	p := Replay(trace.Seed, trace.Decisions, opts)
	out := outcome(p.Result)
	out.Decisions = len(trace.Decisions)
	out.Skipped = p.Skipped
	return out, nil
}

func (w *Scenario) shrink(text string, stop func() bool) simkit.Shrunk {
	trace, _ := ParseTrace(text) // it has been replayed
	return shrink(&trace, func(seed uint64) *Cluster { return newCluster(seed, w.Options) }, stop)
}

func outcome(res Result) simkit.Outcome {
	out := simkit.Outcome{
		Seed:     res.Seed,
		Err:      res.Err,
		Hash:     res.Hash,
		Events:   res.Events,
		Coverage: res.Coverage,
		EventLog: res.EventLog,
		Causes:   res.Causes,
		State:    res.State,
		Trace: func(test, scenario string) string {
			trace := Trace{Test: test, Scenario: scenario, Seed: res.Seed, Decisions: res.Decisions}
			if res.Err != nil {
				trace.Failure = res.Err.Error() + "\n" + res.State
			}
			return trace.Format()
		},
	}
	if len(res.HistoryPage) > 0 {
		out.Attachments = append(out.Attachments,
			simkit.Attachment{Name: "picture", Extension: ".html", Content: res.HistoryPage})
	}
	return out
}

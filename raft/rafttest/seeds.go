package rafttest

import (
	"testing"

	"tinykv/kv/sim/simkit"
)

// Scenario is a kind of cluster for which a test runs seeds. See simkit.Simulation for the fields.
type Scenario struct {
	Options
	Name      string   // distinguishes several scenarios of one test; may be empty
	Seeds     int      // default 40
	MustCover []string // coverage points that some seed must reach
	// by invariant: the first line of a failure; the key "" is for all other rules of safety
	Rules map[string]string
}

// RunSeeds runs the seeds of a scenario and fails the test at the first one that violates an
// invariant. See simkit.RunSimulation.
func RunSeeds(t testing.TB, w Scenario) {
	t.Helper()
	simkit.RunSimulation(t, simkit.Simulation{Scenario: w.Name, Seeds: w.Seeds, MustCover: w.MustCover, Rules: w.Rules,
		Run: w.run, Replay: w.replay, Shrink: w.shrink})
}

func (w *Scenario) run(seed uint64, withLog bool) simkit.Outcome {
	opts := w.Options
	opts.Trace, opts.Record = withLog, withLog
	return newOutcome(Run(seed, opts))
}

func (w *Scenario) replay(text string) (simkit.Outcome, error) {
	trace, err := ParseTrace(text)
	if err != nil {
		return simkit.Outcome{}, err
	}
	opts := w.Options
	opts.Trace = true
	p := Replay(trace.Decisions, opts)
	out := newOutcome(p.Result)
	out.Decisions = len(trace.Decisions)
	out.Skipped = p.Skipped
	return out, nil
}

func newOutcome(res Result) simkit.Outcome {
	return simkit.Outcome{
		Seed:     res.Seed,
		Err:      res.Err,
		Hash:     res.Hash,
		Events:   res.Events,
		Coverage: res.Coverage,
		EventLog: res.EventLog,
		Causes:   causes(res.Decisions),
		State:    res.State,
		Trace: func(test, scenario string) string {
			trace := Trace{Test: test, Scenario: scenario, Decisions: res.Decisions}
			if res.Err != nil {
				trace.Failure = res.Err.Error() + "\n" + res.State
			}
			return trace.Format()
		},
	}
}

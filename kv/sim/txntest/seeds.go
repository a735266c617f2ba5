// Simulations in tests.

package txntest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"tinykv/kv/sim/simkit"
)

// Scenario describes the simulations of a test.
type Scenario struct {
	Options
	Name      string            // distinguishes several scenarios of one test; may be empty
	Seeds     int               // how many seeds the test runs; default 40
	MustCover []string          // coverage points that some seed must reach
	Rules     map[string]string // by invariant (doc.go): the first line of a failure
}

// RunSeeds runs seeds in a scenario, and ends the test at the first that breaks an invariant. The
// flags of simkit apply.
func RunSeeds(t testing.TB, s Scenario) {
	t.Helper()
	run := func(seed uint64, withLog bool) simkit.Outcome {
		options := s.Options
		options.LogEvents = withLog
		return Run(seed, options)
	}
	replay := func(trace string) (simkit.Outcome, error) { // the trace is for people: only its seed counts
		for line := range strings.Lines(trace) {
			var seed uint64
			if _, err := fmt.Sscanf(line, "seed %d", &seed); err == nil {
				return run(seed, true), nil
			}
		}
		return simkit.Outcome{}, errors.New("the trace has no line with a seed")
	}
	simkit.RunSimulation(t, simkit.Simulation{Scenario: s.Name, Seeds: s.Seeds, MustCover: s.MustCover, Rules: s.Rules,
		Unit: "milliseconds", Run: run, Replay: replay})
}

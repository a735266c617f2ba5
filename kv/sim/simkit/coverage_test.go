package simkit_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/sim/simkit"
)

// complaints is a test that keeps its errors.
type complaints struct {
	testing.TB
	errors []string
}

func (c *complaints) Errorf(format string, args ...any) {
	c.errors = append(c.errors, fmt.Sprintf(format, args...))
}

func TestMoreSeedsRunUntilACoveragePointIsReached(t *testing.T) {
	for _, c := range []struct{ reachedBy, runs, errors int }{{3, 10, 0}, {23, 23, 0}, {51, 50, 1}} {
		test, runs := &complaints{TB: t}, 0
		simkit.RunSimulation(test, simkit.Simulation{
			Seeds:     10,
			MustCover: []string{"rare"},
			Run: func(uint64, bool) (out simkit.Outcome) {
				if runs++; runs == c.reachedBy {
					out.Coverage = []simkit.CoveragePoint{{Name: "rare", Count: 1}}
				}
				return out
			},
		})
		assert.Equal(t, c.runs, runs, "runs, if run %d reaches the point", c.reachedBy)
		assert.Len(t, test.errors, c.errors, "errors, if run %d reaches the point", c.reachedBy)
	}
}

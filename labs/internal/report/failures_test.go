// Which of several failures is shown.

package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
)

// handWritten returns a failure with the given headline and number of steps.
func handWritten(name, headline string, steps int) grade.TestResult {
	return grade.TestResult{Test: name, Outcome: grade.Failed, Message: headline + strings.Repeat("\na step", steps)}
}

func seeded(name, headline string, steps int) grade.TestResult {
	result := handWritten(name, headline, steps)
	result.Seeded = true
	return result
}

func TestMostTellingFailure(t *testing.T) {
	const shown, other, idle = "TestShown", "TestOther", "The node is never idle."
	const rule4, rule5 = "INV-2cb.4 is broken: a rule", "INV-2cb.5 is broken: a rule"
	for name, results := range map[string][]grade.TestResult{
		"an earlier test, before a later one that summarizes its steps": {
			handWritten(shown, rule4, 30), handWritten(other, rule5, 9),
		},
		"a hand-written test, before a shorter seeded one": {handWritten(shown, rule4, 30), seeded(other, rule5, 9)},
		"the rule that the shortest seeded failure cites": {
			handWritten(other, rule4, 30), handWritten(shown, rule5, 30),
			seeded(other, rule4, 40), seeded(other, rule5, 9),
		},
		"a counterexample, before an interrupted test": {handWritten(other, idle, 30), seeded(shown, rule4, 9)},
		"the interruption of most tests, before a corner case": {
			handWritten(shown, idle, 30), handWritten(other, rule4, 9), handWritten(other, idle, 20),
		},
		"a cited rule, before a rare interruption": {handWritten(other, idle, 9), handWritten(shown, rule4, 30)},
	} {
		assert.Equal(t, shown, report.MostTelling(results).Test, name)
	}
}

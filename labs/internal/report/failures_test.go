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

func mostTelling(results ...grade.TestResult) string { return report.MostTelling(results).Test }

func TestEarlierTestIsShownBeforeALaterOneThatSummarizesItsSteps(t *testing.T) {
	assert.Equal(t, "TestBasic", mostTelling(
		handWritten("TestBasic", "INV-2cb.4 is broken: a rule", 30),
		handWritten("TestCorner", "INV-2cb.5 is broken: a rule", 9)))
}

func TestHandWrittenTestIsShownBeforeAShorterSeededOne(t *testing.T) {
	assert.Equal(t, "TestBasic", mostTelling(
		handWritten("TestBasic", "INV-2cc.11 is broken: a rule", 30),
		seeded("TestGenerated", "INV-2cc.9 is broken: a rule", 9)))
}

func TestShortestSeededFailureChoosesAmongCitedRules(t *testing.T) {
	assert.Equal(t, "TestAnswers", mostTelling(
		handWritten("TestLimit", "INV-2bb.4 is broken: a rule", 30),
		handWritten("TestAnswers", "INV-2bb.5 is broken: a rule", 30),
		seeded("TestUnderFaults", "INV-2bb.4 is broken: a rule", 40),
		seeded("TestGenerated", "INV-2bb.5 is broken: a rule", 9)))
}

func TestInterruptedTestGivesWayToAShorterCounterexample(t *testing.T) {
	assert.Equal(t, "TestGenerated", mostTelling(
		handWritten("TestBasic", "The stores are never idle.", 30),
		seeded("TestGenerated", "INV-2ba.6 is broken: a rule", 9)))
}

func TestInterruptionOfMostTestsIsShownBeforeACornerCase(t *testing.T) {
	assert.Equal(t, "TestIdle", mostTelling(
		handWritten("TestIdle", "The node is never idle.", 30),
		handWritten("TestSnapshot", "INV-2ac.2 is broken: a rule", 9),
		handWritten("TestEntries", "The node is never idle.", 20)))
}

func TestRareInterruptionGivesWayToACitedRule(t *testing.T) {
	assert.Equal(t, "TestSnapshot", mostTelling(
		handWritten("TestIdle", "The node is never idle.", 9),
		handWritten("TestSnapshot", "INV-2ac.2 is broken: a rule", 30)))
}

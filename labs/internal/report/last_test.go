package report_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
)

// stageWithOneTest returns a stage whose only test is worth 100 points.
func stageWithOneTest(id string) course.Stage {
	return course.Stage{ID: id, Tests: []course.Test{{Name: "TestAll", Points: 100}}}
}

// record records a run of stageWithOneTest(id) and returns the resulting line for stage 2ba.
func record(t *testing.T, root, id string, result grade.TestResult, began time.Time) report.Line {
	t.Helper()
	result.Stage = id
	result.Test = "TestAll"
	stage := grade.StageResult{Stage: stageWithOneTest(id), Tests: []grade.TestResult{result}}
	require.NoError(t, report.Record(root, &grade.Report{Stages: []grade.StageResult{stage}}, nil, began))
	last, err := report.ReadLast(root)
	require.NoError(t, err)
	noSources := func(course.Stage, grade.Fallback) string { return "" }
	return last.Lines([]course.Stage{stageWithOneTest("2ba")}, noSources)[0]
}

var (
	passedResult = grade.TestResult{Outcome: grade.Passed, Points: 100}
	failedResult = grade.TestResult{Outcome: grade.Failed}
)

func TestSlowRunDoesNotReplaceTheResultOfALaterRun(t *testing.T) {
	root := t.TempDir()
	record(t, root, "2ba", passedResult, time.Unix(2, 0))
	assert.Equal(t, 100, record(t, root, "2ba", failedResult, time.Unix(1, 0)).Points)
	assert.Zero(t, record(t, root, "2ba", failedResult, time.Unix(3, 0)).Points)
}

func TestSelectedRunDoesNotSettleWhetherAStageBuilds(t *testing.T) {
	for old, selected := range map[grade.Outcome]grade.Outcome{
		grade.Passed: grade.NotBuilt, grade.NotBuilt: grade.Passed,
	} {
		root := t.TempDir()
		record(t, root, "2ba", grade.TestResult{Outcome: old}, time.Unix(1, 0))
		last, err := report.ReadLast(root)
		require.NoError(t, err)
		one := grade.StageResult{
			Stage: course.Stage{ID: "2ba", Tests: []course.Test{{Name: "TestAll"}, {Name: "TestOther"}}},
			Tests: []grade.TestResult{{Stage: "2ba", Test: "TestAll", Outcome: selected}},
		}
		last.Add(&grade.Report{Stages: []grade.StageResult{one}}, nil, time.Unix(2, 0))
		assert.Equal(t, old, last.Tests["2ba"]["TestAll"].Outcome)
	}
}

func TestResultIsReplacedAfterTheClockWasSetBack(t *testing.T) {
	root := t.TempDir()
	record(t, root, "2ba", failedResult, time.Now().Add(time.Hour))
	assert.Equal(t, 100, record(t, root, "2ba", passedResult, time.Now()).Points)
}

func TestStatusStopsBlamingAStageThatHasPassedSince(t *testing.T) {
	root := t.TempDir()
	blamed := grade.TestResult{Outcome: grade.Failed, Points: 100, Blame: grade.Blame{Stage: "2ac"}}
	record(t, root, "2ac", passedResult, time.Unix(1, 0))
	assert.Equal(t, "a mistake in 2ac", record(t, root, "2ba", blamed, time.Unix(2, 0)).State)
	assert.Equal(t, "a mistake in 2ac", record(t, root, "2ac", failedResult, time.Unix(3, 0)).State)

	line := record(t, root, "2ac", passedResult, time.Unix(4, 0))
	assert.NotContains(t, line.State, "mistake")
	assert.Equal(t, "2ac passed since", line.Note)
	assert.Equal(t, 100, line.Points)
}

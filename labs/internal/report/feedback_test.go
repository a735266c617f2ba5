package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/grade"
)

func TestFeedbackWrapsProseButNotCommands(t *testing.T) {
	prose := strings.Repeat("word ", 40)
	command := "make project1a RUN=Test" + strings.Repeat("Long", 20)
	failed := grade.TestResult{Test: "TestLong", Outcome: grade.Failed, Message: prose, Replay: command}
	r := &grade.Report{Stages: []grade.StageResult{{Tests: []grade.TestResult{failed}, Notices: []string{prose}}}}

	var text strings.Builder
	require.NoError(t, Feedback(&text, r))
	require.NoError(t, Feedback(&text, &grade.Report{Refused: true, NotGraded: prose}))
	assert.Contains(t, text.String(), command)
	for line := range strings.SplitSeq(strings.Replace(text.String(), command, "", 1), "\n") {
		assert.LessOrEqual(t, len(line), feedbackColumns, line)
	}
}

func TestFeedbackShowsAFewFailuresAndListsTheRest(t *testing.T) {
	var stage grade.StageResult
	for i := range 30 {
		stage.Tests = append(stage.Tests, grade.TestResult{
			Test: fmt.Sprint("Test", i), Outcome: grade.Failed, Message: "wrong byte" + strings.Repeat("\nstep", 12),
		})
	}
	var text strings.Builder
	require.NoError(t, Feedback(&text, &grade.Report{Stages: []grade.StageResult{stage}}))
	assert.Equal(t, feedbackFailures, strings.Count(text.String(), "wrong byte"))
	assert.Equal(t, 30, strings.Count(text.String(), ": failed, 0 of 0 points"))
}

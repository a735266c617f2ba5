package report

import (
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

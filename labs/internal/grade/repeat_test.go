package grade_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// This stage has the two kinds of tests found in an optimization stage. The first exceeds a budget,
// and the report must include the measured cost. The second repeats a failing test from an earlier
// stage, and the message must name that test's original file.
func TestOptimizationReportsFiguresAndEarlierTests(t *testing.T) {
	earlier := course.Stages()[0]
	root := t.TempDir()
	var except []string // only the first test of the earlier stage is repeated
	for _, test := range earlier.Tests[1:] {
		except = append(except, test.Name)
	}
	budget, err := os.ReadFile("../../tests/budget/budget.go")
	require.NoError(t, err)
	write(t, root, map[string]string{
		"go.mod":           "module tiny\n\ngo 1.26\n",
		"budget/budget.go": string(budget),
		earlier.TestDir + "/old_test.go": fmt.Sprintf(`package old_test
			import "testing"
			func %s(t *testing.T) { t.Fatal("wrong") }`, earlier.Tests[0].Name),
		"9a/new_test.go": `package new_test
			import ("testing"; "tiny/budget")
			func TestCost(t *testing.T) { budget.Budget{What: "syncs", Max: 4, Reference: 3, Limit: 2}.Check(t, 6.501) }`,
	})
	stage := course.Stage{ID: "9a", TestDir: "9a", Tests: []course.Test{
		{Name: "TestCost"},
		{Name: "TestOld", Repeats: earlier.ID, Except: strings.Join(except, " ")},
	}}

	report, err := grade.Run(t.Context(), grade.Options{Root: root, Stages: []course.Stage{stage}})
	require.NoError(t, err)
	assert.Equal(t, earlier.Tests[0].Name+": wrong\nat "+earlier.TestDir+"/old_test.go:3",
		find(t, report, "TestOld").Message)

	// Package budget rounds the cost from 6.501 to 6.5.
	cost := find(t, report, "TestCost")
	assert.Equal(t, []grade.Figure{{What: "syncs", Measured: 6.5, Budget: 4, Reference: 3, Limit: 2}}, cost.Figures)
	assert.Contains(t, cost.Message, "Over budget by 2.5")
}

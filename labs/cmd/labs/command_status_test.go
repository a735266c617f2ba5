package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func TestWithoutAStageAllOfTheWorkspaceAreSelected(t *testing.T) {
	all := course.Stages()
	first, last := all[0], all[len(all)-1]
	ids := func(here *workspace.Tree, words ...string) (chosen []string) {
		t.Helper()
		stages, err := selectedStages(here, words)
		require.NoError(t, err)
		for _, s := range stages {
			chosen = append(chosen, s.ID)
		}
		return chosen
	}
	startingAt := func(from string) *workspace.Tree {
		tree, err := workspace.Find(".")
		require.NoError(t, err)
		tree.Student, tree.From = from != "", from
		return tree
	}
	whole := ids(startingAt(""))
	assert.Equal(t, len(all), len(whole))
	assert.Equal(t, whole, ids(startingAt(first.ID)))

	// In a workspace that starts at the last stage, an earlier stage is selected only by name.
	late := startingAt(last.ID)
	assert.Equal(t, []string{last.ID}, ids(late))
	assert.Equal(t, []string{first.ID}, ids(late, first.ID), "%s by name", first.ID)
	_, err := selectedStages(late, []string{"9z"})
	assert.Error(t, err, "a stage that does not exist was chosen")
}

func TestStatusListsStubs(t *testing.T) {
	stubs := map[string][]course.Function{
		"1b": {{File: "b.go", Name: "Get"}, {File: "b.go", Name: "Put"}},
		"2a": {{File: "c.go", Name: "Tick"}},
		"2b": {{File: "d.go", Name: "A"}, {File: "d.go", Name: "B"}},
	}
	var stages []course.Stage
	for _, id := range []string{"1a", "1b", "2a", "2b"} {
		stages = append(stages, course.Stage{ID: id})
	}
	var out strings.Builder
	err := printStubs(&out, stages, func(s course.Stage) ([]course.Function, error) { return stubs[s.ID], nil })
	require.NoError(t, err)
	want := "not implemented in 1b:\n  Get in b.go\n  Put in b.go\nand 3 more in 2a, 2b: make status STAGE=...\n"
	assert.Equal(t, want, out.String())
}

func TestEditedStageLeavesRoomForTheTitles(t *testing.T) {
	line := report.Line{
		Stage: "2ab", Title: "A title of thirty characters..", State: "31 of 32 tests", Note: report.EditedSince,
		Points: 90, MaxPoints: 100,
	}
	var out strings.Builder
	require.NoError(t, printOverview(&out, []report.Line{line}))
	assert.Regexp(t, `(?s)2ab\* .*`+line.Title+`.*\n\* edited since; for details`, out.String())
	assertFits(t, "the board", out.String())
}

package report

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func passedLine(stage string) Line {
	return Line{Stage: stage, Points: 100, MaxPoints: 100, Passed: 8, Tests: 8, State: "passed"}
}

func untouchedLine(stage string) Line {
	return Line{Stage: stage, MaxPoints: 100, Tests: 8, State: notRunYet}
}

func TestProjectsBeforeAndAfterTheCurrentOneAreFolded(t *testing.T) {
	lines := []Line{
		passedLine("1a"), passedLine("1b"),
		untouchedLine("2a"), untouchedLine("2b"),
		untouchedLine("3a"), untouchedLine("3b"),
	}
	want := []Line{
		{Stage: "1", Title: "1a to 1b", Points: 200, MaxPoints: 200, Passed: 16, Tests: 16, State: "passed"},
		untouchedLine("2a"), untouchedLine("2b"),
		{Stage: "3", Title: "3a to 3b", MaxPoints: 200, Tests: 16, State: notRunYet},
	}
	assert.Equal(t, want, FoldProjects(lines))
}

func TestProjectWhoseStagesDifferIsNotFolded(t *testing.T) {
	edited := passedLine("3b")
	edited.Note = "edited since"
	lines := []Line{untouchedLine("1a"), passedLine("2a"), untouchedLine("2b"), passedLine("3a"), edited}
	assert.Equal(t, lines, FoldProjects(lines))
}

func TestBonusIsNextOnlyAfterAllRequiredStages(t *testing.T) {
	bonus := untouchedLine("3b")
	bonus.Bonus = true
	next, _ := Next([]Line{passedLine("3a"), bonus, untouchedLine("3c")})
	assert.Equal(t, "3c", next.Stage)
	next, _ = Next([]Line{passedLine("3a"), bonus, passedLine("3c")})
	assert.Equal(t, "3b", next.Stage)
}

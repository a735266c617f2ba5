// Tests a workspace's ladder as the student solves project 5. It builds the study five times:
//
//	make stress NAME=study

package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var climbs = flag.Bool("ladder", false, "measure a student's ladder and own optimization in new workspaces")

// figure identifies a number in a study.
type figure struct{ Name, Row, Column string }

// measureLadder returns the single-rack ladders for the workspace in the working directory.
func measureLadder(t *testing.T) map[figure]float64 {
	return studyFigures(t, "ladder", "--network", "200us")
}

// studyFigures runs a study in the working directory.
func studyFigures(t *testing.T, args ...string) map[figure]float64 {
	var out, messages bytes.Buffer
	command := studyCommand()
	command.SetArgs(append(args, "--json"))
	command.SetOut(&out)
	command.SetErr(&messages)
	require.NoError(t, command.ExecuteContext(t.Context()), messages.String())
	var records []struct {
		figure
		Value float64
	}
	require.NoError(t, json.Unmarshal(out.Bytes(), &records))
	figures := map[figure]float64{}
	for _, r := range records {
		figures[r.figure] = r.Value
	}
	return figures
}

// enterStudyWorkspace is like enterWorkspace, for the tests that build studies.
func enterStudyWorkspace(t *testing.T) *student {
	if !*climbs {
		t.Skip("long: make stress NAME=study")
	}
	return enterWorkspace(t)
}

func TestLadderRisesWithTheStudentsWork(t *testing.T) {
	l := enterStudyWorkspace(t)

	const puts, gets = "ladder of puts in one rack", "ladder of gets in one rack"
	before := measureLadder(t)
	for _, step := range []struct{ stage, ladder, rung string }{
		{"5a", puts, "+ lazy-commit"},
		{"5b", puts, "+ parallel-append"},
		{"5c", gets, "+ follower-reads*"},
		{"5d", puts, "+ async-apply*"},
	} {
		s := l.stage(step.stage)
		l.write(s.ID)
		after := measureLadder(t)

		yours := figure{step.ladder, step.rung, "ops/s yours"}
		reference := before[figure{step.ladder, step.rung, "ops/s reference"}]
		t.Logf("%s: %s rises from %.0f to %.0f of %.0f", s.ID, step.rung, before[yours], after[yours], reference)
		assert.Less(t, before[yours], reference, "before %s", s.ID)
		assert.Greater(t, after[yours], before[yours], "after %s", s.ID)
		before = after
	}

	for f, value := range before {
		if column, isYours := strings.CutSuffix(f.Column, " yours"); isYours {
			assert.Equal(t, before[figure{f.Name, f.Row, column + " reference"}], value, "at the end: %v", f)
		}
	}
}

func TestLadderKeepsPrintsOutOfItsResults(t *testing.T) {
	l := enterStudyWorkspace(t)
	l.succeeds("echo y | make solution STAGE=2aa")
	l.edit("raft/election.go", `package raft\n`, `${0}import (stdfmt "fmt"; "log"; "os")`)
	l.prepend("raft/election.go", "handleVote",
		`stdfmt.Println("print 1"); stdfmt.Fprintln(os.Stderr, "print 2"); log.Print("print 3"); println("print 4")`)

	messages := l.succeeds("make study NAME=ladder FLAGS='--json --network 200us --runs 1' 2>&1 >result.json")
	assert.True(t, json.Valid([]byte(readFile(t, "result.json"))))
	assert.NotRegexp(t, `print \d`, messages)
	assert.Contains(t, messages, "is in bin/study.log")
	assert.Contains(t, readFile(t, "bin/study.log"), "print 4")
}

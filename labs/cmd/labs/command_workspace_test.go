// Runs start, solution, catchup, status and overlay in sequence in one workspace, as a student
// would.

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// typed runs a command and returns its output. words holds the command's arguments, and answers is
// its standard input.
func typed(t *testing.T, command *cobra.Command, answers string, words ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	command.SetArgs(words)
	command.SetIn(strings.NewReader(answers))
	command.SetOut(&out)
	command.SetErr(&out)
	command.SilenceUsage, command.SilenceErrors = true, true
	err := command.ExecuteContext(t.Context())
	return out.String(), err
}

func TestCommandsOfAWorkspace(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	stages := course.Stages()
	first := stages[0]
	second := stages[1]
	last := stages[len(stages)-1]
	dir := filepath.Join(t.TempDir(), "my-tinykv")

	// start rejects invalid arguments, then creates a workspace that begins at project 1.
	for _, wrong := range [][]string{{}, {"--dir", dir, "--from", "9z"}, {"--dir", "."}, {"--dir", dir, "1a"}} {
		_, err := typed(t, startCommand(), "", wrong...)
		require.Error(t, err, wrong)
		assert.NotContains(t, err.Error(), "\n", "an error is one line")
	}
	out, err := typed(t, startCommand(), "", "--dir", dir, "--from", first.ID[:1])
	require.NoError(t, err, out)
	assert.Contains(t, out, "make project"+first.ID)
	assert.Contains(t, out, first.Handout)
	t.Chdir(dir)

	// solution shows a function, and replaces the files only if the answer is yes.
	file := first.Functions[0].File
	function := first.Functions[0].Name
	out, err = typed(t, solutionCommand(), "", "--show", first.ID, function)
	require.NoError(t, err)
	assert.Contains(t, out, "// "+file)
	assert.NotContains(t, out, "not implemented")

	stub := readFile(t, file)
	for _, answer := range []string{"", "\n", "n\n", "yess\n"} {
		_, err := typed(t, solutionCommand(), answer, first.ID)
		assert.Error(t, err, answer)
		assert.Equal(t, stub, readFile(t, file), "only yes is a yes")
	}
	assert.Contains(t, overlaid(t), file, "what is not implemented comes from the reference")

	out, err = typed(t, solutionCommand(), "y\n", first.ID)
	require.NoError(t, err, out)
	assert.Contains(t, out, ".labs/backup/"+first.ID+"-1")
	assert.NotContains(t, readFile(t, file), course.PanicText(first.ID, function))
	assert.NotContains(t, overlaid(t), file, "an implemented stage is the student's")

	out, err = typed(t, statusCommand(), "", second.ID)
	require.NoError(t, err, out)
	assert.Contains(t, out, "not implemented in "+second.ID)

	out, err = typed(t, statusCommand(), "")
	require.NoError(t, err, out)
	assert.Contains(t, out, "make status STAGE="+second.ID)
	assert.Contains(t, out, "written, not run here", "as in a clone, the first stage has code and no results")
	assert.Contains(t, out, "next: make project"+second.ID)

	// outline adds a stage's helpers only once. Project 1 already has its helpers, so use 2ab.
	withoutHelpers := stages[3]
	outlined := withoutHelpers.Functions[0].File
	before := readFile(t, outlined)
	out, err = typed(t, outlineCommand(), "", withoutHelpers.ID)
	require.NoError(t, err, out)
	assert.Contains(t, out, "added ")
	assert.Equal(t, before, readFile(t, ".labs/backup/"+withoutHelpers.ID+"-1/"+outlined), "the write may fail halfway")
	out, err = typed(t, outlineCommand(), "", withoutHelpers.ID)
	require.NoError(t, err, out)
	assert.Contains(t, out, "Nothing to add")

	// The first stage is complete, so catchup keeps the student's code unless told to replace all
	// stages.
	mine := readFile(t, file) + "\n// mine\n"
	require.NoError(t, os.WriteFile(file, []byte(mine), 0o644))
	markComplete(t, first)
	out, err = typed(t, catchupCommand(), "", "--yes", last.ID)
	require.NoError(t, err, out)
	assert.Equal(t, mine, readFile(t, file))
	assert.NotContains(t, readFile(t, second.Functions[0].File), course.PanicText(second.ID, second.Functions[0].Name))
	assert.Contains(t, readFile(t, last.Functions[0].File), last.ID+": "+last.Functions[0].Name+" is",
		"it is still a stub")
	out, err = typed(t, catchupCommand(), "", last.ID)
	require.NoError(t, err, out)
	assert.Contains(t, out, "Nothing to do")
	_, err = typed(t, catchupCommand(), "", "--yes", "--all", last.ID)
	require.NoError(t, err)
	assert.NotContains(t, readFile(t, file), "// mine")
	_, err = typed(t, catchupCommand(), "", "9z")
	assert.Error(t, err)

	makeIgnoresSettings(t)
}

// markComplete records that all of a stage's tests have passed.
func markComplete(t *testing.T, s course.Stage) {
	t.Helper()
	last, err := report.ReadLast(".")
	require.NoError(t, err)
	last.Tests[s.ID] = map[string]report.LastTest{}
	for _, test := range s.Tests {
		last.Tests[s.ID][test.Name] = report.LastTest{Outcome: grade.Passed}
	}
	require.NoError(t, last.Write("."))
}

// makeIgnoresSettings checks that make works in the workspace, even if the environment has Go
// settings that would break a module build.
func makeIgnoresSettings(t *testing.T) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "make", "status")
	command.Env = append(os.Environ(), "GO111MODULE=off", "GOFLAGS=-mod=vendor",
		"GOWORK=/nowhere/go.work", "MAKEFLAGS=", "MAKELEVEL=")
	out, err := command.CombinedOutput()
	assert.NoError(t, err, string(out))
}

// stepsAfter returns the steps suggested to a student when a stage passes.
func stepsAfter(t *testing.T, id string) string {
	t.Helper()
	done, _ := course.ByID(id)
	var out bytes.Buffer
	require.NoError(t, printNextStage(&out, &workspace.Tree{Root: "../../.."}, done))
	return out.String()
}

func TestPassingTestNamesANextStepWhenNoStubRemains(t *testing.T) {
	stage, _ := course.ByID("4d")
	passed := []grade.TestResult{{Test: stage.Tests[0].Name, Outcome: grade.Passed}}
	var out bytes.Buffer
	printNextFunction(&out, &grade.Report{Stages: []grade.StageResult{{Stage: stage, Tests: passed}}})
	assert.Equal(t, "\nnext: continue with the handout's tasks, or run all tests: make project4d\n", out.String())
}

// Task 2 of 2ab leaves maybeCommit empty, and task 3 implements it. The first stub belongs to
// task 4.
func TestPassingTestDoesNotSkipAnEmptiedFunction(t *testing.T) {
	stage, _ := course.ByID("2ab")
	result := grade.StageResult{
		Stage:         stage,
		Tests:         []grade.TestResult{{Test: stage.Tests[0].Name, Outcome: grade.Passed}},
		Unimplemented: []string{stage.Functions[len(stage.Functions)-1].String()},
	}
	var out bytes.Buffer
	printNextFunction(&out, &grade.Report{Stages: []grade.StageResult{result}})
	assert.Contains(t, out.String(), "continue with the handout's tasks")
}

func TestCompletedStageNamesTheNext(t *testing.T) {
	stages := course.Stages()
	assert.Contains(t, stepsAfter(t, stages[0].ID), "make read STAGE="+stages[1].ID)
	assert.NotContains(t, stepsAfter(t, stages[len(stages)-1].ID), "the next stage")
}

func TestCompletedStageNamesTheRequiredStageBeforeABonus(t *testing.T) {
	assert.Regexp(t, `the next stage +make read STAGE=3ca .*\n +optional bonus +make read STAGE=3bc `,
		stepsAfter(t, "3bb"))
}

func TestRunOfAProjectLeadsToTheRequiredStageBeforeABonus(t *testing.T) {
	var r grade.Report
	for _, id := range []string{"3bc", "3ca"} {
		s, _ := course.ByID(id)
		stub := grade.TestResult{Outcome: grade.NotImplemented, MaxPoints: 1}
		r.Stages = append(r.Stages, grade.StageResult{Stage: s, Tests: []grade.TestResult{stub}})
	}
	var out bytes.Buffer
	printNextSteps(&out, &r)
	assert.Contains(t, out.String(), "make read STAGE=3ca")
}

func TestCompletedStageNamesTheCommandThatRunsItsCode(t *testing.T) {
	assert.Contains(t, stepsAfter(t, "1a"), "make play ENGINE=badger\n")
	assert.Contains(t, stepsAfter(t, "2aa"), "make play\n")
	assert.Contains(t, stepsAfter(t, "5d"), "make play WITH=async-apply\n")
}

func TestCompletedStageOffersItsHuntFromReplicationOn(t *testing.T) {
	for _, s := range course.Before(course.Stages(), "2ab") {
		assert.NotContains(t, stepsAfter(t, s.ID), "make hunt")
	}
	for _, s := range course.From(course.Stages(), "2ab") {
		assert.Contains(t, stepsAfter(t, s.ID), "make hunt STAGE="+s.ID+" ")
	}
}

func TestCompletedStageNamesTheChapterBeforeTheNext(t *testing.T) {
	for id, chapter := range map[string]string{"2ac": "put", "3ba": "split", "4a": "transaction"} {
		steps := stepsAfter(t, id)
		assert.Contains(t, steps, "make read STAGE="+chapter+" ")
		assertFits(t, id, steps)
	}
}

func TestCompletedStageNamesTheHandoutOfTheLocale(t *testing.T) {
	t.Setenv("LC_ALL", "zh_CN.UTF-8")
	assert.Contains(t, stepsAfter(t, "1a"), `"运行看看" in labs/handouts/1a.zh.md`)
}

// endingAfter completes stages in a workspace that begins at from, and returns the student's next
// steps.
func endingAfter(t *testing.T, from string, passed ...string) string {
	t.Chdir(t.TempDir())
	stages, err := course.Select(passed...)
	require.NoError(t, err)
	for _, s := range stages {
		markComplete(t, s)
	}
	var out bytes.Buffer
	here := &workspace.Tree{Root: ".", Student: true, Setup: workspace.Setup{From: from}}
	require.NoError(t, printEnding(&out, here, stages[0].Project))
	return out.String()
}

func TestCompleteProjectLeadsOn(t *testing.T) {
	const page = "doc/reference/tikv.md"
	require.FileExists(t, "../../../"+page)
	require.True(t, workspace.IsHandedOut(page))

	assert.Empty(t, endingAfter(t, "3ca", "3cb"), "3ca is open")
	assert.Contains(t, endingAfter(t, "3ca", "3c"), "make soak STAGE=all ")
	assert.Contains(t, endingAfter(t, "2cc", "2cc"), "make read STAGE=6a")
	assert.Contains(t, endingAfter(t, "4e", "4e"), page)
}

// onPath puts a script in front of the real command with that name, until the test ends. The
// script finds the real one in $REAL.
func onPath(t *testing.T, name, script string) {
	realCommand, err := exec.LookPath(name)
	require.NoError(t, err)
	dir := t.TempDir()
	writeFile(t, dir, name, fmt.Sprintf("#!/bin/sh\nREAL=%q\n%s", realCommand, script))
	t.Setenv("PATH", dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
}

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	require.NoError(t, overlay.Files{name: []byte(text)}.WriteTo(dir))
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}

// overlaid returns the text of the file from labs overlay, which names the paths that it replaces.
func overlaid(t *testing.T) string {
	t.Helper()
	out, err := typed(t, overlayCommand(), "")
	require.NoError(t, err, out)
	whose, path, _ := strings.Cut(out, "\n")
	assert.Contains(t, whose, "reference code")
	return readFile(t, strings.TrimSpace(path))
}

// Ways to run a test other than make project: which code they run and which flags they pass on.

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// beginner returns a student of the real course whose workspace doesn't exist yet.
func beginner(t *testing.T) *student {
	clone, err := workspace.Find(".")
	require.NoError(t, err)
	reference, err := clone.Reference()
	require.NoError(t, err)
	return &student{t: t, clone: clone, reference: reference, dir: filepath.Join(t.TempDir(), "my-tinykv")}
}

// handedOut holds the files of a new workspace, which take seconds to generate.
var handedOut overlay.Files

// studentWithFiles writes the files of a workspace for the real course.
func studentWithFiles(t *testing.T) *student {
	prerequisite.Long(t, "make proof STAGE=tools")
	l := beginner(t)
	if handedOut == nil {
		var err error
		handedOut, err = workspace.Files(l.reference, course.Stages(), workspace.Setup{From: "1a"})
		require.NoError(t, err)
	}
	require.NoError(t, handedOut.WriteTo(l.dir))
	return l
}

// enterWorkspace creates such a workspace and changes into it.
func enterWorkspace(t *testing.T) *student {
	l := studentWithFiles(t)
	t.Chdir(l.dir)
	return l
}

func TestOwnTestsRunAllFinishedStages(t *testing.T) {
	l := enterWorkspace(t)
	l.write("1a")
	l.unwrite("1a", "EncodeKey")
	for _, id := range []string{"2aa", "2ab", "2ac"} {
		l.write(id)
		l.declare(l.stage(id).Files()[0], "// This file is mine.")
	}
	out, err := typed(t, overlayCommand(), "", "--current")
	require.NoError(t, err)
	assert.Contains(t, out, "Your code: 1a, 2aa, 2ab, 2ac.")
}

func TestPlayNamesOnlyTheStagesThatItRuns(t *testing.T) {
	l := enterWorkspace(t)
	for _, id := range []string{"1a", "2aa", "5d", "6a"} {
		l.write(id)
		l.declare(l.stage(id).Files()[0], "// This file is mine.")
	}
	for command, want := range map[string]string{
		"make play":          "Your code: 2aa.",
		"make play STORES=1": "doesn't run any of your stages",
		l.stage("1a").Play(): "Your code: 1a.",
		l.stage("5d").Play(): "Your code: 2aa, 5d.",
	} {
		idle := regexp.MustCompile(`--idle '(.*?)'`).FindStringSubmatch(l.succeeds(command + " --dry-run"))
		require.NotNil(t, idle, command)
		out, err := typed(t, overlayCommand(), "", "--idle", idle[1])
		require.NoError(t, err)
		assert.Contains(t, out, want, command)
	}
}

func TestPackageSelectsTheCodeOfItsTests(t *testing.T) {
	l := enterWorkspace(t)
	for pkg, code := range map[string]string{
		"./raft":                   "--current",
		"./labs/tests/raftharness": "--current",
		"./labs/tests/2ab":         "2ab",
		"./labs/tests/2ab/":        "2ab",
		"./labs/tests/2ab/...":     "2ab",
		"./labs/together":          "all",
	} {
		for _, verb := range []string{"unit", "debug"} {
			assert.Contains(t, l.succeeds("make --dry-run RUN=TestX PKG="+pkg+" "+verb), "overlay "+code+")", pkg)
		}
	}
}

func TestStoredFlagsOfGoDoNotChangeTheSelectedCode(t *testing.T) {
	l := enterWorkspace(t)
	settings := filepath.Join(t.TempDir(), "env")
	require.NoError(t, os.WriteFile(settings, []byte("GOFLAGS=-mod=vendor\n"), 0o644))
	t.Setenv("GOENV", settings)
	assert.Contains(t, l.succeeds("make --dry-run unit PKG=./labs/tests/2ab"), "overlay 2ab)")
}

func TestGradedTestsOfSeveralStagesAreRefused(t *testing.T) {
	assert.Contains(t, enterWorkspace(t).fails("make --dry-run unit PKG=./labs/tests/..."), "several stages")
}

func TestWorkspacePassesFlagsOn(t *testing.T) {
	l := enterWorkspace(t)
	for command, want := range map[string]string{
		"debug PKG=./labs/tests/2ab RUN=TestX SEED=11":  "-seed '11'",
		"debug PKG=./labs/tests/2ab RUN=TestX STAGE=5a": "'5a'",
		"unit PKG=./labs/tests/2ab SEED=11":             "-seed '11'",
		"unit PKG=./raft RACE=1":                        " -race ",
		"watch STAGE=2ab RUN=TestX":                     "--run 'TestX'",
		"overlay STAGE=2ab":                             "'2ab'",
	} {
		assert.Contains(t, l.succeeds("make --dry-run "+command), want, command)
	}
}

func TestWorkspaceRefusesOtherFlags(t *testing.T) {
	l := enterWorkspace(t)
	for _, command := range []string{
		"debug PKG=./raft RUN=TestX RACE=1", "unit PKG=./raft SEEDS=9", "watch STAGE=2ab SEED=7",
		"soak STAGE=2ab RACE=1", "test RUN=TestX", "replay FILE=run.trace SEED=7",
	} {
		assert.Contains(t, l.fails("make --dry-run "+command), "does not take")
	}
}

func TestAdviceToDebugNamesTheCodeAndTheSeed(t *testing.T) {
	s, _ := course.ByID("5a")
	for want, failed := range map[string]grade.TestResult{
		"PKG=./labs/tests/5a RUN=TestX SEED=7":          {Test: "TestX", TestReplays: []string{"make SEED=7"}},
		"PKG=./labs/tests/5a RUN=TestX SEED=8":          {Test: "TestX", Replay: "make SEED=8"},
		"PKG=./labs/tests/2ab RUN=Test STAGE=5a":        {Test: "TestStage2ab"},
		"PKG=./labs/tests/2ab RUN=Test STAGE=5a SEED=9": {Test: "TestStage2ab", Replay: "make SEED=9"},
	} {
		assert.Equal(t, want, debugArguments(s, failed))
	}
}

func TestCommandThatRepeatsATestKeepsTheFlags(t *testing.T) {
	var opts grade.Options
	flags := runFlags{seed: 11, race: true}
	flags.applyTo(&opts)
	assert.Equal(t, "make project2ab RUN=TestX RACE=1 SEED=11", opts.Replay("2ab", "TestX"))
}

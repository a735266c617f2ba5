package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// artificial matches common ways to disable code: a bound that no value reaches, arithmetic that
// has no effect, and a check on a lock's start timestamp, which is never 0.
var artificial = regexp.MustCompile(`1<<[3-6]\d|\* ?0\b|\+= 0\b|(lock|held)\.StartTS (==|>) 0`)

func TestEachStageHasMistakesToHunt(t *testing.T) {
	reference := beginner(t).reference
	for _, s := range course.Stages() {
		mistakes, err := mutant.Huntable(reference, s)
		require.NoError(t, err)
		assert.NotEmpty(t, mistakes, "make hunt needs a mutant of %s that mutant.Huntable accepts", s.ID)
		for _, e := range mistakes {
			assert.NotRegexp(t, `_(8|16|64|100|256|1024)_`, e.Name, "%s: a limit needs arbitrary = true", s.ID)
			for _, edit := range e.Edits {
				assert.NotRegexp(t, `if false|false &&|true \|\|`, edit.New, "%s gives itself away", e.Name)
				if !artificial.MatchString(edit.Old) {
					assert.NotRegexp(t, artificial, edit.New, "%s/%s needs arbitrary = true", s.ID, e.Name)
				}
			}
		}
	}
}

func TestHuntSaysThatGivenFunctionsAreSuspects(t *testing.T) {
	stage, _ := course.ByID("2ba")
	h := &hunt{Stage: stage.ID, stage: stage, scratch: &workspace.Tree{Root: workspace.ScratchDir}}
	var out strings.Builder
	h.printRun(&out, &grade.TestResult{Test: "TestPutCostsOneSync", Outcome: grade.Failed})
	assert.Contains(t, out.String(), "including the provided ones")
}

// A complete hunt in a new workspace. The hunt is refused until the stage is finished. Once it
// starts, the check fails, then passes after the reference solution replaces the mistake.
func TestHuntFromFailingRunToRepair(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	dir := filepath.Join(t.TempDir(), "my-tinykv")
	out, err := typed(t, startCommand(), "", "--dir", dir, "--from", "2ab")
	require.NoError(t, err, out)
	t.Chdir(dir)
	stage, _ := course.ByID("2ab")
	_, err = typed(t, huntCommand(), "", "--answer")
	assert.ErrorContains(t, err, "only once a hunt has started")
	_, err = typed(t, huntCommand(), "", stage.ID)
	assert.ErrorContains(t, err, "finish the stage first")

	// Mark the stage as finished and start the hunt.
	last, err := report.ReadLast(".")
	require.NoError(t, err)
	last.Finished[stage.ID] = true // it stays finished even though no test passes now
	require.NoError(t, last.Write("."))
	run, err := typed(t, huntCommand(), "", stage.ID, "--seed", "1")
	require.NoError(t, err, run)
	t.Log(run)
	assert.Contains(t, run, "replay the run")
	assert.Less(t, strings.Count(run, "\n"), report.ScreenLines)
	assert.Empty(t, git(t, "status", "--porcelain"), "the workspace is not touched")
	assert.Contains(t, readFile(t, workspace.ScratchDir+"/raft/ready.go"), "2ac: RawNode.Ready is not implemented",
		"later stages stay secret")

	// In the scratch copy, the check fails and doesn't reveal the mistake.
	t.Chdir(workspace.ScratchDir)
	assert.Empty(t, git(t, "status", "--porcelain"), "git diff doesn't show the mistake")
	assert.Equal(t, "1\n", git(t, "rev-list", "--count", "HEAD"))
	out, err = typed(t, huntCommand(), "")
	require.ErrorIs(t, err, errSilent, out)
	assert.NotContains(t, run+out, "The bug:")
	answer, err := typed(t, huntCommand(), "", "--answer")
	require.NoError(t, err)
	t.Log(answer)

	// Fix the mistake.
	out, err = typed(t, solutionCommand(), "", "--yes", stage.ID)
	require.NoError(t, err, out)
	out, err = typed(t, huntCommand(), "")
	require.NoError(t, err, out)
	assert.Contains(t, out, "Fixed:")
	assert.Contains(t, out, answer)

	// A new hunt asks before discarding the fix.
	repair := git(t, "diff")
	t.Chdir(dir)
	out, err = typed(t, huntCommand(), "n\n", stage.ID)
	assert.ErrorContains(t, err, "nothing was changed", out)
	assert.Equal(t, repair, git(t, "-C", workspace.ScratchDir, "diff"))
}

func git(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "git", args...).CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

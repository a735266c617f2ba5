// Tests labs grade, from submission to result files. The course has a single stage, sumStage from
// run_test.go, which is worth 6 points.

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// sumJob returns a job that grades a workspace and writes Gradescope and JUnit results. written
// maps the names of the student's files to their contents.
func sumJob(t *testing.T, written map[string]string) gradeJob {
	student, out := sumTree(t, sumHole).Root, t.TempDir()
	for name, content := range written {
		require.NoError(t, overlay.Files{name: []byte(content)}.WriteTo(student))
	}
	stages := []course.Stage{sumStage}
	return gradeJob{
		course: sumTree(t, sumWrong).Root, student: student, table: stages, stages: stages,
		flags: runFlags{
			jobs:       1,
			gradescope: filepath.Join(out, "results.json"),
			junit:      filepath.Join(out, "junit.xml"),
		},
	}
}

// gradescopeResults is the part of results.json that the tests read.
type gradescopeResults struct {
	Score  float64
	Output string
	Tests  []struct{ Name, Output, Visibility string }
}

// graded grades a job as labs grade does, and returns the report and the output.
func graded(t *testing.T, job gradeJob) (*grade.Report, string) {
	t.Helper()
	var out strings.Builder
	r, err := gradeTree(t.Context(), &out, job)
	require.NoError(t, err, out.String())
	return r, out.String()
}

func gradeForGradescope(t *testing.T, job gradeJob) (results gradescopeResults) {
	t.Helper()
	graded(t, job)
	require.NoError(t, json.Unmarshal([]byte(readFile(t, job.flags.gradescope)), &results))
	return results
}

func TestEmptyListOfStagesOrPacksIsRejected(t *testing.T) {
	for _, flag := range []string{"--hidden", "--stages"} {
		_, err := typed(t, gradeCommand(), "", t.TempDir(), flag, "")
		assert.ErrorContains(t, err, flag+" has an empty value")
		_, err = typed(t, gradeCommand(), "", t.TempDir(), flag, "1a", flag, "")
		assert.ErrorContains(t, err, flag+" has an empty value", "after another value")
	}
}

func TestUnknownStageLeavesNoEarlierReport(t *testing.T) {
	file := filepath.Join(t.TempDir(), "report.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"points": 100}`), 0o644))
	_, err := typed(t, gradeCommand(), "", t.TempDir(), "--stages", "1a,9z", "--json", file)
	assert.ErrorContains(t, err, `there is no stage "9z"`)
	assert.Contains(t, readFile(t, file), `"points": null`)
}

func TestRunWritesItsResultsAtTheTimeLimit(t *testing.T) {
	job := sumJob(t, map[string]string{"sum/sum.go": sumRight})
	job.limit = time.Nanosecond
	results := gradeForGradescope(t, job)
	assert.Zero(t, results.Score)
	assert.Contains(t, results.Output, "time limit")
	assert.Contains(t, readFile(t, job.flags.junit), "the time limit of 1ns cut the run short")
}

func TestInterruptedRunGivesNoGrade(t *testing.T) {
	job := sumJob(t, map[string]string{"sum/sum.go": sumRight})
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := gradeTree(ctx, io.Discard, job)
	assert.ErrorContains(t, err, "not graded: ")
	assert.Empty(t, readFile(t, job.flags.gradescope))
}

// After ctrl-C, a shell's loop over a class goes on unless the command ended by the signal.
func TestInterruptedGradeEndsByTheSignal(t *testing.T) {
	prerequisite.Long(t, "make proof STAGE=tools")
	labs := filepath.Join(t.TempDir(), "labs")
	output, err := exec.CommandContext(t.Context(), "go", "build", "-o", labs, ".").CombinedOutput()
	require.NoError(t, err, "%s", output)
	scratch := t.TempDir()
	cmd := exec.CommandContext(t.Context(), labs, "grade", "../../..")
	cmd.Env = append(os.Environ(), "TMPDIR="+scratch)
	require.NoError(t, cmd.Start())
	hasBegun := func() bool {
		entries, err := os.ReadDir(scratch)
		return err == nil && len(entries) > 0
	}
	require.Eventually(t, hasBegun, time.Minute, 10*time.Millisecond)

	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	assert.EqualError(t, cmd.Wait(), "signal: interrupt")
}

// The autograder's setup.sh grades the course itself. This must fill the cache that later
// grading runs use.
func TestGradingTheCourseWarmsTheBuildCache(t *testing.T) {
	require.Contains(t, readFile(t, "../../instructor/gradescope/setup.sh"), " grade . --stages ")
	// With -x, go logs its commands, including each package compiled. The latest invocation counts.
	log := filepath.Join(t.TempDir(), "log")
	onPath(t, "go", fmt.Sprintf(`GOFLAGS=-x exec "$REAL" "$@" 2>%q`, log))

	job := sumJob(t, map[string]string{"sum/sum.go": sumRight})
	// The random constant ensures that this package isn't in the build cache yet.
	given := overlay.Files{
		"given/given.go": fmt.Appendf(nil, "package given\n\nconst NeverCompiled = %q\n", rand.Text()),
		"sum/given.go":   []byte("package sum\n\nimport _ \"example.com/tiny/given\"\n"),
	}
	require.NoError(t, given.WriteTo(job.course))
	require.NoError(t, given.WriteTo(job.student))

	// Grading the course compiles the package. Grading a student then takes it from the cache.
	setup := job
	setup.student = job.course
	const compiled = " -p example.com/tiny/given "
	gradeForGradescope(t, setup)
	require.Contains(t, readFile(t, log), compiled)
	assert.EqualValues(t, 6, gradeForGradescope(t, job).Score)
	assert.NotContains(t, readFile(t, log), compiled)
}

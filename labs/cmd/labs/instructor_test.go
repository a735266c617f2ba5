// Tests the files in labs/instructor, and submissions from earlier releases, on the real course.

package main

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

// firstSubmission was written by make submit at commit 230b4958. It solves 2aa and 3ca, and 2aa
// needs a helper in the file of 2ab, which is unfinished.
const firstSubmission = "testdata/submission-230b4958.zip"

func realJob(t *testing.T, stages ...string) gradeJob {
	prerequisite.Long(t, "make proof STAGE=tools")
	job, err := (&graderFlags{stages: stages}).job(firstSubmission, runFlags{})
	require.NoError(t, err)
	return job
}

// The submission from c0a22a3f solves 2aa, and has a helper of its own.
func TestSubmissionsFromEarlierReleasesKeepTheirPoints(t *testing.T) {
	job := realJob(t, "2aa")
	for _, job.student = range []string{firstSubmission, "testdata/submission-c0a22a3f.zip"} {
		r, _ := graded(t, job)
		assert.Equal(t, 100, r.Points(), job.student)
	}
}

// The provided code in this stage's file has changed since the first release.
func TestSubmissionFromTheFirstReleaseGetsTodaysProvidedCode(t *testing.T) {
	const file = "kv/txn/prewrite.go"
	job := realJob(t, "4b")
	released, err := zip.OpenReader("../../instructor/releases/230b4958.zip")
	require.NoError(t, err)
	defer released.Close()
	handedOut, err := fs.ReadFile(released, file)
	require.NoError(t, err)

	job.student = t.TempDir()
	require.NoError(t, overlay.Files{
		handin.ManifestFile: []byte(`{"from": "1a", "changed": ["` + file + `"]}`),
		"changes/" + file:   append(handedOut, "\nvar _ = Prewritten{}.unseen\n"...),
	}.WriteTo(job.student))
	r, _ := graded(t, job)
	assert.Empty(t, r.Stages[0].BuildError)
}

func TestReferencePassesTheSamplePack(t *testing.T) {
	job := realJob(t, "1a")
	job.packs = []string{"../../instructor/sample-pack"}
	g, err := newGrader(job)
	require.NoError(t, err)
	require.Equal(t, "sample/1a", g.stages[1].ID)
	assert.NoError(t, g.checkPacks(t.Context(), g.stages))
}

func TestAutograderWorksInABareEnvironment(t *testing.T) {
	clone := realJob(t).course
	files, err := overlay.Read(filepath.Join(clone, "labs/instructor/gradescope"))
	require.NoError(t, err)
	files["settings.sh"] = []byte(strings.Replace(string(files["settings.sh"]), "STAGES=1", "STAGES=3ca", 1))
	dir := t.TempDir()
	require.NoError(t, files.WriteTo(filepath.Join(dir, "source")))
	require.NoError(t, os.Symlink(clone, filepath.Join(dir, "source", "course")))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "results"), 0o755))
	require.NoError(t, overlay.Files{"submission/submission.zip": []byte(readFile(t, firstSubmission))}.WriteTo(dir))

	// These variables only move what the scripts would otherwise install under / and download.
	env := []string{"AUTOGRADER=" + dir, "GOPROXY=off"}
	for _, name := range []string{"GOROOT", "GOMODCACHE", "GOCACHE"} {
		value, err := exec.CommandContext(t.Context(), "go", "env", name).Output()
		require.NoError(t, err)
		env = append(env, name+"="+strings.TrimSpace(string(value)))
	}
	for _, script := range []string{"setup.sh", "run_autograder"} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "source", script))
		cmd.Dir, cmd.Env = dir, env
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", script, output)
	}
	var results gradescopeResults
	require.NoError(t, json.Unmarshal([]byte(readFile(t, filepath.Join(dir, "results/results.json"))), &results))
	stage, _ := course.ByID("3ca")
	assert.EqualValues(t, stage.Points(), results.Score)
}

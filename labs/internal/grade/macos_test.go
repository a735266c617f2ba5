// The grader as it runs on macOS, which has no /proc and can't tie a child process to its parent.

package grade_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

func gradeAsOnMacOS(t *testing.T, tests string) *grade.Report {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	sharedRun(t) // writes the tree to shared.root
	grade.ObserveAsOnMacOS(t)
	report, err := grade.Run(t.Context(), grade.Options{
		Root: shared.root, Stages: []course.Stage{stage9a}, Only: regexp.MustCompile(tests), MemoryBytes: 256 << 20,
	})
	require.NoError(t, err)
	return report
}

func TestLimitsHoldWithoutProc(t *testing.T) {
	report := gradeAsOnMacOS(t, "^Test(Eats|Spins|Hangs|IsStopped)$")
	assert.Regexp(t, `^killed because it used \d+ MiB`, find(t, report, "TestEats").Message)
	assert.Equal(t, grade.TimedOut, find(t, report, "TestSpins").Outcome)
	assert.Equal(t, grade.TimedOut, find(t, report, "TestHangs").Outcome)
	assert.Equal(t, grade.Passed, find(t, report, "TestIsStopped").Outcome, "it only waited for the machine")
	assert.Empty(t, report.Notices)
}

func TestReportSaysSoIfPSIsForbidden(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, overlay.Files{"ps": []byte("#!/bin/sh\nexit 1\n")}.WriteTo(dir))
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	report := gradeAsOnMacOS(t, "^TestHangs$")
	assert.Equal(t, grade.TimedOut, find(t, report, "TestHangs").Outcome)
	require.Len(t, report.Notices, 1)
	assert.Contains(t, report.Notices[0], "tests have no memory limit here")
}

// endlessTest writes its process ID to a file and loops forever.
const endlessTest = `package stage9a_test

import (
	"fmt"
	"os"
	"testing"
)

func TestLoops(*testing.T) {
	os.WriteFile(os.Getenv("LABS_TEST_PID_FILE"), fmt.Append(nil, os.Getpid()), 0o644)
	for {
	}
}
`

// The test reruns itself in a child process, which acts as the grader, and then kills it.
func TestEndlessLoopEndsWithAKilledGrader(t *testing.T) {
	if root := os.Getenv("LABS_TEST_ROOT"); root != "" {
		loops := course.Test{Name: "TestLoops", Points: 1, TimeoutSeconds: 600}
		stage := course.Stage{ID: "9a", TestDir: "labs/tests/9a", Tests: []course.Test{loops}}
		_, err := grade.Run(t.Context(), grade.Options{Root: root, Stages: []course.Stage{stage}})
		require.NoError(t, err)
		return
	}
	root := t.TempDir()
	write(t, root, map[string]string{"go.mod": "module tiny\n\ngo 1.26\n", "labs/tests/9a/loop_test.go": endlessTest})
	pidFile := filepath.Join(root, "pid")
	grader := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	grader.Env = append(os.Environ(), "LABS_TEST_ROOT="+root, "LABS_TEST_PID_FILE="+pidFile, "TMPDIR="+t.TempDir())
	require.NoError(t, grader.Start())

	var pid int
	loops := func() bool {
		text, _ := os.ReadFile(pidFile)
		pid, _ = strconv.Atoi(string(text))
		return pid != 0
	}
	require.Eventually(t, loops, 10*time.Minute, 100*time.Millisecond)
	require.NoError(t, grader.Process.Kill())
	_ = grader.Wait()
	assert.NoError(t, waitGone(pid), "process %d still loops", pid)
}

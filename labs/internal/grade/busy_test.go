// A busy machine costs no points. To the grader, a process stopped by SIGSTOP looks like one
// waiting for a CPU.

package grade_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// busyTests detect their first run using a directory named in the environment.
const busyTests = `package stage9a_test

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func isFirstRun() bool { return os.Mkdir(os.Getenv("HAS_RUN"), 0o755) == nil }

func init() { // as if a virus scanner held up the new binary
	if os.Getenv("STALL") != "" && isFirstRun() {
		time.Sleep(time.Hour)
	}
}

func starve() {
	syscall.Kill(os.Getpid(), syscall.SIGSTOP)
	select {}
}

func failLate(t *testing.T) {
	exec.Command("sh", "-c", fmt.Sprintf("kill -STOP %d; sleep 3; kill -CONT %[1]d", os.Getpid())).Run()
	t.Fatal("no answer in time")
}

func TestAlwaysStarved(t *testing.T) { starve() }

func TestAlwaysLate(t *testing.T) { failLate(t) }

func TestStarvedOnce(t *testing.T) {
	if isFirstRun() {
		starve()
	}
}

func TestLateOnce(t *testing.T) {
	if isFirstRun() {
		failLate(t)
	}
}

func TestAlwaysKilled(t *testing.T) { syscall.Kill(os.Getpid(), syscall.SIGKILL) }

func TestKilledOnce(t *testing.T) {
	if isFirstRun() {
		TestAlwaysKilled(t)
	}
}

func TestFailsOnce(t *testing.T) {
	if isFirstRun() {
		t.Fatal("a race")
	}
}
`

// busyOptions returns the options for running one of busyTests.
func busyOptions(t *testing.T, test course.Test) grade.Options {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	root := t.TempDir()
	write(t, root, map[string]string{
		"go.mod":                     "module example.com/tiny\n\ngo 1.26\n",
		"labs/tests/9a/busy_test.go": busyTests,
	})
	stage := course.Stage{ID: "9a", Project: 9, TestDir: "labs/tests/9a", Tests: []course.Test{test}}
	hasRun := "HAS_RUN=" + filepath.Join(t.TempDir(), "has-run")
	return grade.Options{Root: root, Stages: []course.Stage{stage}, Env: []string{hasRun}}
}

func TestOnlyADoubtfulFailureGetsASecondRun(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		test course.Test
		want grade.Outcome
	}{
		{course.Test{Name: "TestStarvedOnce", TimeoutSeconds: 1}, grade.Passed},
		{course.Test{Name: "TestLateOnce"}, grade.Passed},
		{course.Test{Name: "TestAlwaysLate"}, grade.Failed},
		{course.Test{Name: "TestKilledOnce"}, grade.Passed},
		{course.Test{Name: "TestAlwaysKilled"}, grade.Crashed},
		{course.Test{Name: "TestFailsOnce"}, grade.Failed},
	} {
		t.Run(tt.test.Name, func(t *testing.T) {
			t.Parallel()
			report, err := grade.Run(t.Context(), busyOptions(t, tt.test))
			require.NoError(t, err)
			assert.Equal(t, tt.want, find(t, report, tt.test.Name).Outcome)
		})
	}
}

func TestMachineThatStaysTooBusyGivesNoGrade(t *testing.T) {
	t.Parallel()
	_, err := grade.Run(t.Context(), busyOptions(t, course.Test{Name: "TestAlwaysStarved", TimeoutSeconds: 1}))
	assert.ErrorContains(t, err, "The machine is too busy")
}

func TestStallAtStartupCostsNoPoints(t *testing.T) {
	t.Parallel()
	opts := busyOptions(t, course.Test{})
	opts.Env = append(opts.Env, "STALL=1")
	opts.Stages[0].Tests = slices.Repeat([]course.Test{{Name: "TestFailsOnce", Points: 10}}, 4)
	opts.Jobs = 1
	opts.StartTimeout = 2 * time.Second
	report, err := grade.Run(t.Context(), opts)
	require.NoError(t, err)
	assert.Equal(t, 40, report.Points())
	assert.Empty(t, report.Stages[0].Hang)
}

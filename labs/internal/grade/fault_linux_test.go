// These tests use system limits to simulate machines that are short of a resource. The runs must
// not produce a grade.

package grade_test

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// gradeTwo grades one passing and one failing test and returns the error from grade.Run.
func gradeTwo(t *testing.T, env ...string) error {
	t.Helper()
	report, err := grade.Run(t.Context(), grade.Options{
		Root: shared.root, Stages: []course.Stage{stage9a}, Only: regexp.MustCompile("^Test(Passes|Fails)$"), Env: env,
	})
	if err == nil {
		assert.Equal(t, grade.Passed, find(t, report, "TestPasses").Outcome)
	}
	return err
}

func TestWithoutAToolThereIsNoGrade(t *testing.T) {
	sharedRun(t) // writes the tree to shared.root
	// This script kills itself. Run in place of the compiler, it looks like a compiler that the
	// kernel killed for lack of memory.
	killed := t.TempDir() + "/killed"
	require.NoError(t, os.WriteFile(killed, []byte("#!/bin/sh\nkill -9 $$\n"), 0o755))
	nowhere := shared.root + "/go.mod/cache" // under a file, where no directory can be created
	for env, want := range map[string]string{
		"GOCACHE=" + nowhere:          "set HOME, or GOCACHE",
		"GOCACHE=off":                 "set HOME, or GOCACHE",
		"GOFLAGS=-toolexec=" + killed: "memory",
	} {
		err := gradeTwo(t, env)
		require.ErrorContains(t, err, want, env)
		assert.NotContains(t, err.Error(), "\n", env)
	}
	t.Setenv("PATH", "")
	assert.ErrorContains(t, gradeTwo(t), "add go to your PATH")
}

func TestStoredFlagsOfGoDoNotReachTheGrade(t *testing.T) {
	sharedRun(t) // writes the tree to shared.root
	settings := t.TempDir() + "/env"
	require.NoError(t, os.WriteFile(settings, []byte("GOFLAGS=-no-such-flag\n"), 0o644))
	assert.NoError(t, gradeTwo(t, "GOENV="+settings))
}

func TestOnlyTheRaceDetectorNeedsACCompiler(t *testing.T) {
	sharedRun(t) // writes the tree to shared.root
	assert.NoError(t, gradeTwo(t, "CGO_ENABLED=0"))
	for env, want := range map[string]string{
		"CGO_ENABLED=0":                   "unset CGO_ENABLED",
		"CC=a-compiler-that-is-not-there": "install gcc or clang",
	} {
		_, err := grade.Run(t.Context(), grade.Options{
			Root: shared.root, Stages: []course.Stage{stage9a}, Race: true, Env: []string{"CGO_ENABLED=1", env},
		})
		assert.ErrorContains(t, err, want, env)
	}
}

// limitedTemp is an environment variable set only in the child processes of the test below. It
// holds the mount options for the file system that the child uses as TMPDIR.
const limitedTemp = "LABS_TEST_TMPDIR_OPTIONS"

// Each case reruns this test in a child process that is allowed to mount its own file system.
func TestWithoutResourcesThereIsNoGrade(t *testing.T) {
	if options, set := os.LookupEnv(limitedTemp); set {
		gradeInLimitedTemp(t, options)
		return
	}
	for _, c := range []struct{ name, ulimit, options, want string }{
		{"programs can't run", "", "noexec", "set TMPDIR to a directory where programs can run"},
		{"no space for the program", "", "size=1m", "free up disk space"},
		{"no space for the tests", "", "size=30m", "free up disk space"},
		{"read-only", "", "ro", "set TMPDIR to a writable directory"},
		{"few file descriptors", "ulimit -n 100;", "", "raise the open file limit"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := exec.Command("sh", "-c", c.ulimit+` exec "$0" "$@"`, os.Args[0],
				"-test.run=^TestWithoutResourcesThereIsNoGrade$", "-test.v")
			cmd.Env = append(os.Environ(), limitedTemp+"="+c.options)
			// The child is root in its own user namespace and has its own mount table.
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
				UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
				GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
			}
			output, err := cmd.CombinedOutput()
			if errors.Is(err, syscall.EPERM) || strings.Contains(string(output), "--- SKIP") {
				prerequisite.Missing(t, "the system allows tests no mounts of their own: %v: %s", err, output)
			}
			require.NoError(t, err, string(output))
			assert.Contains(t, string(output), "no grade: ")
			assert.Contains(t, string(output), c.want)
		})
	}
}

// gradeInLimitedTemp mounts a file system visible only to this process and its children, and logs
// why there is no grade.
func gradeInLimitedTemp(t *testing.T, options string) {
	layOut(t, "tree", shared.root)
	dir := t.TempDir()
	// The system call takes two of the options as flags and the rest as a string.
	var flags uintptr
	var text string
	switch options {
	case "noexec":
		flags = syscall.MS_NOEXEC
	case "ro":
		flags = syscall.MS_RDONLY
	default:
		text = options
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", flags, text); err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	t.Setenv("TMPDIR", dir)
	t.Log("no grade: ", gradeTwo(t))
}

// Rebuilding a test binary. The rebuild uses an overlay: a file for the go command's -overlay flag
// that fills in the reference code for the stages the student hasn't written.

package editor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// editorEnv is the environment variable indicating that an editor is running the test. It is set by
// the workspace's VS Code and GoLand settings. Those settings can't specify an overlay instead,
// because it would be out of date as soon as the student started another stage.
const editorEnv = "TINYKV_EDITOR"

// init runs before the tests. If they need the reference code, init doesn't return: in an editor it
// runs the rebuilt binary and exits, and elsewhere it fails and prints the right command. Other
// programs, such as the scene player, import this package only through test helpers.
func init() {
	root, pkg, found := findWorkspace()
	if !testing.Testing() || !found || os.Getenv("LABS_GRADE_PROCESS") != "" {
		return
	}
	stage, inTests := strings.CutPrefix(pkg, "labs/tests/")
	graded := inTests && '0' <= stage[0] && stage[0] <= '9' // stage names begin with a digit
	command := "make project" + stage
	if pkg == "labs/together" {
		stage, graded = "all", true
		command = "make soak STAGE=all"
	}
	inEditor := os.Getenv(editorEnv) != ""
	if !graded && !inEditor {
		// The student's own test may pass without the other stages, so let it run as is.
		fmt.Fprintf(os.Stderr, "note: if a test stops at a stub from another stage, run make unit PKG=./%s\n", pkg)
		return
	}
	if !graded {
		stage = "--current" // not a stage: see overlayFor
	}

	overlay, needed, err := overlayFor(root, stage)
	if err == nil && !needed {
		return // this binary already has all the code the test needs
	}
	if !inEditor {
		exit(fmt.Errorf("plain go test doesn't include the reference code for the other stages: run %s in the "+
			"workspace root", command))
	}
	if err != nil {
		exit(err)
	}
	exit(runWith(overlay))
}

// exit terminates the process, with status 1 if err is non-nil. It prints the error unless it is
// the exit status of a child process, which has already printed its own messages.
func exit(err error) {
	if err == nil {
		os.Exit(0)
	}
	if _, printed := errors.AsType[*exec.ExitError](err); !printed {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(1)
}

// findWorkspace returns the workspace root and the relative path of the test's package. Tests run
// in their package's directory.
func findWorkspace() (root, pkg string, found bool) {
	dir, _ := os.Getwd()
	for root = dir; root != filepath.Dir(root); root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, ".labs", "workspace.json")); err == nil {
			pkg, _ = filepath.Rel(root, dir)
			return root, filepath.ToSlash(pkg), true
		}
	}
	return "", "", false
}

// overlayFor returns the path of the overlay for a stage. If stage is "--current", it returns the
// overlay that make unit uses. needed reports whether the overlay replaces any of the student's
// files.
func overlayFor(root, stage string) (file string, needed bool, err error) {
	var messages strings.Builder
	cmd := goCommand("run", "-trimpath", filepath.Join(root, "labs", "cmd", "labs"), "overlay", stage)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", false, fmt.Errorf("combine your code with the reference: %v\n%s", err, &messages)
	}
	file = strings.TrimSpace(string(out))
	text, err := os.ReadFile(file)
	if err != nil {
		return file, false, err
	}
	var overlay struct{ Replace map[string]string }
	if err := json.Unmarshal(text, &overlay); err != nil {
		return file, false, err
	}
	needed = len(overlay.Replace) > 1 // there is always one entry, which removes rebuild.go
	return file, needed, nil
}

// runWith rebuilds the tests with the overlay and runs them with this process's arguments.
func runWith(overlay string) error {
	binary := filepath.Join(filepath.Dir(overlay), fmt.Sprint(os.Getpid(), ".test"))
	race := fmt.Sprintf("-race=%t", detectsRaces())
	build := goCommand("test", "-c", "-trimpath", "-vet=off", race, "-overlay="+overlay, "-o", binary, ".")
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return err
	}
	defer os.Remove(binary)

	// The new binary doesn't measure coverage. It doesn't write a test log either: go test must not
	// cache the result, because it doesn't know the new binary's sources.
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return slices.Contains([]string{"-test.testlogfile", "-test.coverprofile", "-test.gocoverdir"}, name)
	})
	run := exec.Command(binary, args...)
	run.Stdout, run.Stderr = os.Stdout, os.Stderr
	return run.Run()
}

// detectsRaces reports whether this binary was built with -race, which its arguments don't show.
func detectsRaces() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func goCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOWORK=off")
	return cmd
}

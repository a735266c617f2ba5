// Graded tests that go test or an editor has built in a workspace, with the stubs of the other stages.
//
// The grader marks its processes, and labs overlay leaves this file out, so neither is affected.

package explain

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// editorEnv is set by the workspace's settings for VS Code and GoLand. A build flag with an overlay would be out of date as soon as the
// learner begins another stage.
const editorEnv = "TINYKV_EDITOR"

// A test runs in the directory of its package.
const rootFromStage = "../../.."

func init() {
	dir, _ := os.Getwd()
	stage := filepath.Base(dir)
	_, err := os.Stat(filepath.Join(rootFromStage, ".labs", "workspace.json"))
	if err != nil || stage[0] < '0' || stage[0] > '9' || os.Getenv("LABS_GRADE_PROCESS") != "" {
		return
	}
	overlay, needed, err := overlayFor(stage)
	switch {
	case err == nil && !needed:
		return
	case os.Getenv(editorEnv) == "":
		err = fmt.Errorf("go test alone lacks the reference's code for the other stages: run make project%s in the root of the workspace", stage)
	case err == nil:
		err = runWith(overlay)
	}
	if err == nil {
		os.Exit(0)
	}
	if _, printed := errors.AsType[*exec.ExitError](err); !printed {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(1)
}

// overlayFor returns the path of the overlay for the stage's tests, and reports whether it replaces any of the learner's files.
func overlayFor(stage string) (file string, needed bool, err error) {
	var messages strings.Builder
	cmd := goCommand("run", "-trimpath", rootFromStage+"/labs", "overlay", stage)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", false, fmt.Errorf("complete stage %s with the reference: %v\n%s", stage, err, &messages)
	}
	file = strings.TrimSpace(string(out))
	var overlay struct{ Replace map[string]string }
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &overlay)
	}
	return file, len(overlay.Replace) > 1, err // one entry removes this file
}

// runWith builds the tests again with the overlay, and runs them with the arguments of this process.
func runWith(overlay string) error {
	binary := filepath.Join(filepath.Dir(overlay), "stage.test")
	build := goCommand("test", "-c", "-trimpath", "-vet=off", "-overlay="+overlay, "-o", binary, ".")
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return err
	}
	defer os.Remove(binary)
	// The new program measures no coverage. Without the log, go test doesn't cache a result whose sources it doesn't know.
	args := slices.DeleteFunc(slices.Clone(os.Args[1:]), func(arg string) bool {
		name, _, _ := strings.Cut(arg, "=")
		return slices.Contains([]string{"-test.testlogfile", "-test.coverprofile", "-test.gocoverdir"}, name)
	})
	run := exec.Command(binary, args...)
	run.Stdout, run.Stderr = os.Stdout, os.Stderr
	return run.Run()
}

func goCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOWORK=off")
	return cmd
}

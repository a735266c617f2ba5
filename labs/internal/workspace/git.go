// The git repository of a workspace.

package workspace

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// The author of the commits that contain the starter. The newest such commit is the base of the
// next update.
const (
	courseName  = "TinyKV"
	courseEmail = "course@tinykv.invalid"
)

// repository is the git repository of a workspace.
type repository struct {
	ctx  context.Context
	root string
}

// git runs git and returns its output.
func (r repository) git(args ...string) (string, error) { return r.gitWith(nil, args...) }

// gitWith is like git, with more variables in the environment.
func (r repository) gitWith(env []string, args ...string) (string, error) {
	// The learner's configuration could make a commit fail: a missing name, signing, or hooks.
	args = append([]string{
		"-c", "user.name=" + courseName, "-c", "user.email=" + courseEmail, "-c", "commit.gpgsign=false",
		"-c", "core.hooksPath=/dev/null",
	}, args...)
	cmd := exec.CommandContext(r.ctx, "git", args...)
	cmd.Dir = r.root
	cmd.Env = append(withoutGit(os.Environ()), env...)
	output, err := cmd.CombinedOutput()
	text := strings.TrimSpace(string(output))
	if err != nil {
		return "", fmt.Errorf("%w\n%s", err, text)
	}
	return text, nil
}

// withoutGit removes the variables by which a git hook names its repository: they would redirect
// our git commands.
func withoutGit(env []string) []string {
	var kept []string
	for _, e := range env {
		switch name, _, _ := strings.Cut(e, "="); name {
		case "GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_OBJECT_DIRECTORY", "GIT_COMMON_DIR":
			// Drop the variable.
		default:
			kept = append(kept, e)
		}
	}
	return kept
}

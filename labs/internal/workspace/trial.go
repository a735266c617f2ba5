// The trial of an update: what a merge would do to the stages that the learner has worked on.

package workspace

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// compilerLines limits the compiler's messages about one stage.
const compilerLines = 8

// tryMerge merges the commit of a starter into a copy of the workspace. It returns a text for each
// stage that would no longer compile, or would have stubs again. Only the stages with a file in
// edited are tried.
func (t *Tree) tryMerge(r repository, starter string, edited []string, logf func(string, ...any)) ([]string, error) {
	dir, err := os.MkdirTemp("", "labs-update-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := r.copyTo(dir); err != nil {
		return nil, fmt.Errorf("copy the workspace: %w", err)
	}
	if err := (repository{ctx: r.ctx, root: dir}).merge(starter); err != nil {
		return nil, err
	}
	merged, err := open(dir, t.stages)
	if err != nil {
		return nil, err
	}

	var broken []string
	for _, s := range t.stages {
		if !slices.ContainsFunc(s.Files(), func(file string) bool { return slices.Contains(edited, file) }) {
			continue
		}
		logf("trying your stage %s with the new version", s.ID)
		problem, err := t.tryStage(r.ctx, merged, s)
		if err != nil {
			return nil, err
		}
		if problem == "" {
			continue
		}
		broken = append(broken, problem)

		// Later stages are built on this one, and must not repeat its errors.
		solution, err := merged.Solution(s)
		if err != nil {
			return nil, err
		}
		if err := solution.Changes.WriteTo(dir); err != nil {
			return nil, err
		}
	}
	return broken, nil
}

// copyTo clones the repository into an empty directory, and adds the Go files that git doesn't
// track yet. The clone can read all commits, even those that are on no branch.
func (r repository) copyTo(dir string) error {
	if _, err := r.git("clone", "--quiet", "--shared", ".", dir); err != nil {
		return err
	}
	names, err := r.git("ls-files", "-z", "--others", "--exclude-standard", "*.go")
	if err != nil {
		return err
	}
	untracked, err := overlay.ReadFiles(r.root, strings.FieldsFunc(names, func(r rune) bool { return r == 0 }))
	if err != nil {
		return err
	}
	return untracked.WriteTo(dir)
}

// tryStage returns what is wrong with a stage in the merged copy of t, or "".
func (t *Tree) tryStage(ctx context.Context, merged *Tree, s course.Stage) (problem string, err error) {
	messages, err := merged.compile(ctx, s)
	if err != nil {
		return "", err
	}
	if len(messages) > 0 {
		shown := messages[:min(len(messages), compilerLines)]
		return fmt.Sprintf("Stage %s would not compile:\n  %s", s.ID, strings.Join(shown, "\n  ")), nil
	}
	before, err := t.Unimplemented(s)
	if err != nil {
		return "", err
	}
	after, err := merged.Unimplemented(s)
	if err != nil || len(before) > 0 || len(after) == 0 {
		return "", err
	}
	problem = fmt.Sprintf("Stage %s would have more for you to write:", s.ID)
	for _, f := range after {
		problem += "\n  " + f.String()
	}
	return problem, nil
}

// compile compiles the tests of a stage without linking them, and returns the compiler's messages.
func (t *Tree) compile(ctx context.Context, s course.Stage) (messages []string, err error) {
	changes, err := t.Overlay(s.ID)
	if err != nil {
		return nil, err
	}
	mounted, err := overlay.Mount(t.Root, changes)
	if err != nil {
		return nil, err
	}
	defer mounted.Close()
	cmd := exec.CommandContext(ctx, "go", "list", "-export", "-test", "-trimpath", mounted.Flag(), "./"+s.TestDir)
	cmd.Dir = t.Root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	err = cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); !failed || ctx.Err() != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	messages = strings.Split(strings.TrimSpace(mounted.Origin(stderr.String())), "\n")
	namesPackage := func(line string) bool { return strings.HasPrefix(line, "# ") }
	return slices.DeleteFunc(messages, namesPackage), nil
}

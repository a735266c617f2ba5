// A scratch copy of the course, in which "labs hunt" plants a bug for the student to find.

package workspace

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"tinykv/labs/course"
)

// ScratchDir is where a tree keeps its scratch copy. Git and the go command ignore it there.
const ScratchDir = ".labs/hunt"

// ScratchHasWork reports whether the scratch copy may contain student changes, which Scratch would
// remove. It returns true if git can't tell.
func (t *Tree) ScratchHasWork(ctx context.Context) bool {
	root := filepath.Join(t.Root, filepath.FromSlash(ScratchDir))
	if _, err := os.Stat(root); errors.Is(err, fs.ErrNotExist) {
		return false
	}
	// Without this variable, git would use the workspace's repository if the copy has none.
	env := []string{"GIT_DIR=" + filepath.Join(root, ".git")}
	repo := repository{ctx: ctx, root: root}
	uncommitted, statusErr := repo.gitWith(env, "status", "--porcelain")
	commits, listErr := repo.gitWith(env, "rev-list", "--count", "--all", "--reflog")
	return statusErr != nil || listErr != nil || uncommitted != "" || commits != "1"
}

// Scratch replaces the scratch copy with a new workspace that starts at stage s. The caller writes
// the stage's files and then calls Commit. Later stages are stubs, so the copy doesn't reveal their
// solutions.
func (t *Tree) Scratch(s course.Stage) (*Tree, error) {
	reference, err := t.Reference()
	if err != nil {
		return nil, err
	}
	setup := Setup{From: s.ID}
	files, err := Files(reference, t.stages, setup)
	if err != nil {
		return nil, err
	}
	root := filepath.Join(t.Root, filepath.FromSlash(ScratchDir))
	if err := os.RemoveAll(root); err != nil {
		return nil, fmt.Errorf("remove the last scratch copy: %w", err)
	}
	if err := files.WriteTo(root); err != nil {
		return nil, fmt.Errorf("write a scratch copy: %w", err)
	}
	return &Tree{Root: root, Student: true, Setup: setup, stages: t.stages, reference: reference}, nil
}

// Commit records a scratch copy's current files as its first commit, so that git diff shows only
// later changes.
func (t *Tree) Commit(ctx context.Context) error {
	return commit(ctx, t.Root, t.From, func(string, ...any) {})
}

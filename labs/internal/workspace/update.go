// Update: brings what the course has changed into an existing workspace.
//
//	commits of the course   starter ───────────────► starter of today
//	                           │                            │
//	commits of the learner     └──► work ──► work ──────────┴──► merge

package workspace

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/internal/overlay"
)

// Update makes a new starter from t, which must be a clone of the course, and merges that starter
// into the workspace that contains dir. This brings new stages, tests and handouts, and all else
// that the course has changed. The learner's changes stay, also where the course has changed the
// same lines. Update logs what is new, and which files both sides have changed.
//
// Update first merges in a copy. If that breaks stages which the learner has worked on, Update logs
// them with the reasons, and calls proceed.
//
// It returns an error and leaves the workspace unchanged if proceed reports false, if there are
// uncommitted changes, or if git can't merge, for example because the learner has removed a file
// that the course has changed.
func (t *Tree) Update(ctx context.Context, dir string, logf func(string, ...any), proceed func() bool) error {
	w, err := FindFor(dir, t.stages)
	switch {
	case err != nil:
		return err
	case t.Learner || !w.Learner:
		return errors.New(
			"only a workspace can be updated, and only from the reference: run make update DIR=../my-tinykv in a " +
				"clone of TinyKV")
	}
	reference, err := t.Reference()
	if err != nil {
		return err
	}
	files, err := Files(reference, t.stages, w.Setup)
	if err != nil {
		return fmt.Errorf("update the workspace: %w", err)
	}

	repo := repository{ctx: ctx, root: w.Root}
	changed, err := repo.git("status", "--porcelain", "--untracked-files=no")
	if err != nil {
		return fmt.Errorf("update the workspace: it needs git, which merges your work with the new version: %w", err)
	}
	if changed != "" {
		return errors.New(
			"the workspace has changes that are not committed: run git commit -am 'my work' there first, so that " +
				"nothing can get lost")
	}

	// The previous starter is the newest commit of the course. The new starter becomes its child.
	old, err := repo.git("log", "-1", "--topo-order", "--no-merges", "--author="+courseEmail, "--format=%H")
	if err != nil || old == "" {
		return errors.New(
			"the history of the workspace lacks the commit with which it began, so your changes can't be told from " +
				"the course's: create a new workspace, and copy your files into it")
	}
	starter, err := repo.commitFiles(files, old)
	if err != nil {
		return fmt.Errorf("update the workspace: %w", err)
	}
	return w.merge(repo, old, starter, logf, proceed)
}

// commitFiles commits the files on top of parent, and returns the new commit. No branch changes.
func (r repository) commitFiles(files overlay.Files, parent string) (string, error) {
	dir, err := os.MkdirTemp("", "labs-update-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	tree := filepath.Join(dir, "tree")
	if err := files.WriteTo(tree); err != nil {
		return "", err
	}
	// git uses the repository's objects with a temporary work tree and index, so the learner's
	// files and index don't change.
	env := []string{"GIT_WORK_TREE=" + tree, "GIT_INDEX_FILE=" + filepath.Join(dir, "index"),
		"GIT_DIR=" + filepath.Join(r.root, ".git")}
	if _, err := r.gitWith(env, "add", "-A", tree); err != nil {
		return "", err
	}
	hash, err := r.gitWith(env, "write-tree")
	if err != nil {
		return "", err
	}
	return r.gitWith(env, "commit-tree", hash, "-p", parent, "-m", "The starter of the TinyKV course, updated")
}

// merge merges the new starter into the learner's branch. The arguments old and starter are the
// commits of the previous and the new starter. As in git, "ours" is the learner's side and "theirs"
// the course's.
func (t *Tree) merge(r repository, old, starter string, logf func(string, ...any), proceed func() bool) error {
	theirs, err := r.changed(old, starter)
	if err != nil {
		return err
	}
	if len(theirs) == 0 {
		logf("The workspace is up to date.")
		return nil
	}
	ours, err := r.changed(old, "HEAD")
	if err != nil {
		return err
	}
	broken, err := t.tryMerge(r, starter, ours, logf)
	if err != nil {
		return err
	}
	if len(broken) > 0 {
		logf("\nThe course has changed what your code relies on. After the update:")
		logf("\n%s\n", strings.Join(broken, "\n\n"))
		logf("These stages would lose points until you adapt them. CHANGELOG.md in the clone says what has changed.")
		if !proceed() {
			return errors.New("nothing was changed: you can finish the course in this version, or update later")
		}
	}
	if err := r.merge(starter); err != nil {
		return err
	}
	logf("%d files are new or changed.", len(theirs))
	both := slices.DeleteFunc(theirs, func(file string) bool { return !slices.Contains(ours, file) })
	if len(both) > 0 {
		logf("You have changed these, too. Where both changed the same lines, yours were kept:")
	}
	for _, file := range both {
		logf("  git diff %.10s -- %s", starter, file)
	}
	return nil
}

// merge merges a commit. Where both sides have changed the same lines, the learner's lines stay.
func (r repository) merge(commit string) error {
	if _, err := r.git("merge", "--no-edit", "--strategy-option=ours", commit); err != nil {
		_, _ = r.git("merge", "--abort") // an error means that the merge has not begun
		return fmt.Errorf(
			"git can't merge the new version, and nothing was changed: rename your files, or restore those that you "+
				"removed: %w", err)
	}
	return nil
}

// changed returns the files that differ between two commits.
func (r repository) changed(from, to string) ([]string, error) {
	names, err := r.git("diff", "--name-only", "--no-renames", "-z", from, to)
	return strings.FieldsFunc(names, func(r rune) bool { return r == 0 }), err
}

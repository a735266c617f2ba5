// Tree: the workspace or clone containing a directory.

package workspace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Paths within a workspace.
const (
	Dir           = ".labs"
	recordFile    = ".labs/workspace.json"
	referenceFile = ".labs/reference.tar.gz"
	starterFile   = ".labs/starter.tar.gz"
	backupDir     = ".labs/backup"
	overlayDir    = ".labs/overlay"
)

// format is the version of workspace.json and the archive.
const format = 2

// Tree is the root directory of a student's workspace or of the reference.
type Tree struct {
	Root    string
	Student bool // true for a workspace
	Setup        // zero in the reference

	stages    []course.Stage
	reference overlay.Files // nil until first read
}

// record is the content of workspace.json.
type record struct {
	Format int `json:"format"`
	Setup
}

// Find returns the tree that contains dir.
func Find(dir string) (*Tree, error) { return FindFor(dir, course.Stages()) }

// FindFor is like Find but uses the given stage table.
func FindFor(dir string, stages []course.Stage) (*Tree, error) {
	start, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("find the workspace: %w", err)
	}
	for root := start; ; root = filepath.Dir(root) {
		if isRoot(root) {
			return open(root, stages)
		}
		if filepath.Dir(root) == root {
			return nil, fmt.Errorf(
				"%s is not in a TinyKV workspace: cd to the one that make start created, or to the clone",
				start)
		}
	}
}

// isRoot reports whether dir is a module (with any name) that contains the course or is a
// workspace.
func isRoot(dir string) bool {
	has := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return err == nil
	}
	return has("go.mod") && (has("labs/tests") || has(Dir))
}

// open returns the tree at root. It is a workspace if it has a recordFile, and the reference
// otherwise.
func open(root string, stages []course.Stage) (*Tree, error) {
	var r record
	found, err := jsonfile.Read(filepath.Join(root, recordFile), &r)
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the workspace: %s is corrupt (%w): restore it with git checkout %s",
			recordFile, err, recordFile)
	case !found && hasEditorFile(root, stages):
		return nil, fmt.Errorf("this is a workspace, but %s is missing. Copying with * skips hidden folders: copy %s "+
			"from the original workspace too, or run git checkout %[2]s", recordFile, Dir)
	case !found:
		return &Tree{Root: root, stages: stages}, nil
	case r.Format != format:
		return nil, fmt.Errorf("read the workspace: %s has format %d, but this version of labs reads format %d: use "+
			"the workspace's own labs", recordFile, r.Format, format)
	case len(course.From(stages, r.From)) == 0:
		return nil, fmt.Errorf("read the workspace: %s names stage %q, which the course does not have",
			recordFile, r.From)
	}
	return &Tree{Root: root, Student: true, Setup: r.Setup, stages: stages}, nil
}

// hasEditorFile reports whether the tree at root has an EditorFile, which only workspaces have.
func hasEditorFile(root string, stages []course.Stage) bool {
	return slices.ContainsFunc(starter.Dirs(stages...), func(dir string) bool {
		_, err := os.Stat(filepath.Join(root, dir, EditorFile))
		return err == nil
	})
}

// Stages returns the table of the tree's course. Callers must not modify it.
func (t *Tree) Stages() []course.Stage { return t.stages }

// Reference returns the reference files. Callers must not modify them.
func (t *Tree) Reference() (overlay.Files, error) {
	if t.reference != nil {
		return t.reference, nil
	}
	var err error
	if t.Student {
		t.reference, err = unpack(t.Root, referenceFile)
	} else {
		t.reference, err = tracked(t.Root)
	}
	return t.reference, err
}

// ErrNotAWorkspace is returned by operations that need a student's workspace.
var ErrNotAWorkspace = errors.New("this is the reference, not a workspace: create one with make start DIR=../my-tinykv")

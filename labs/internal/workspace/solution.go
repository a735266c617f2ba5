// What a workspace takes from the reference: the code for stages that are not the student's.

package workspace

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Collect reads the tree's code as it is now.
func (t *Tree) Collect() (*combine.Code, error) {
	reference, err := t.Reference()
	if err != nil {
		return nil, err
	}
	return combine.Collect(t.Root, reference, t.stages)
}

// Written can be used in place of a stage ID. It selects the code for a student's own tests: all
// finished stages, plus the last partly written stage, including its stubs.
const Written = "written"

// Supplied returns the stages that the reference supplies when the given stage is tested. If stage
// is "", it returns those for building the student's program. See [starter.Supplied] and [Written].
func (t *Tree) Supplied(stage string) ([]course.Stage, error) {
	student, err := starter.Read(t.Root, t.stages...)
	if err != nil {
		return nil, err
	}
	if stage != Written {
		return starter.Supplied(student, t.stages, stage), nil
	}
	unfinished := starter.Supplied(student, t.stages, "")
	for i, s := range slices.Backward(unfinished) {
		if len(starter.Unimplemented(student, s)) < len(s.Functions) {
			return slices.Delete(unfinished, i, i+1), nil
		}
	}
	return unfinished, nil
}

// Own returns the stages that use the student's code when the given stage is tested: their files
// differ from the reference, and the reference doesn't supply them.
func (t *Tree) Own(stage string) ([]course.Stage, error) {
	if !t.Student {
		return nil, nil
	}
	code, err := t.Collect()
	if err != nil {
		return nil, err
	}
	supplied, err := t.Supplied(stage)
	return slices.DeleteFunc(slices.Clone(t.stages), func(s course.Stage) bool {
		return !code.IsEdited(s) || code.Plan(supplied).Supplies(s)
	}), err
}

// plainTestFile is for tests built by plain "go test", as in an editor. Its code rebuilds the tests
// with the overlay. That overlay (see OverlayFile) deletes the file, so that the rebuilt tests
// don't rebuild themselves again.
const plainTestFile = "internal/editor/rebuild.go"

// OverlayFile returns the path of a JSON file that holds the changes for a stage, for the go
// command's -overlay flag. Each call replaces the previous file for the same stage. The reference
// files are kept in the user's cache directory, where an editor's search won't find them.
func (t *Tree) OverlayFile(stage string, changes overlay.Files) (string, error) {
	changes = overlay.Files{plainTestFile: nil}.Over(changes)
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("unpack the reference: %w", err)
	}
	file := filepath.Join(t.Root, overlayDir, cmp.Or(stage, "program")+".json")
	return file, overlay.MountCached(file, filepath.Join(cache, "tinykv", "reference"), t.Root, changes)
}

// Unimplemented returns the stage's functions that are still stubs.
func (t *Tree) Unimplemented(stage course.Stage) ([]course.Function, error) {
	files, err := starter.Read(t.Root, stage)
	if err != nil {
		return nil, err
	}
	return starter.Unimplemented(files, stage), nil
}

// Solution returns the changes that solve the stages; see [combine.Code.Solution].
func (t *Tree) Solution(stages ...course.Stage) (overlay.Files, error) {
	if !t.Student {
		return nil, ErrNotAWorkspace
	}
	code, err := t.Collect()
	if err != nil {
		return nil, err
	}
	return code.Solution(stages...)
}

// Rewrite copies the student's versions of the changed files to a new directory in .labs/backup,
// replaces the originals, and returns the directory's path relative to the workspace.
func (t *Tree) Rewrite(changes overlay.Files, name string) (backup string, err error) {
	old, err := overlay.ReadFiles(t.Root, changes.Paths())
	if err != nil {
		return "", err
	}
	if backup, err = t.newBackup(name); err != nil {
		return "", fmt.Errorf("back up your files: %w", err)
	}
	if err := old.WriteTo(filepath.Join(t.Root, backup)); err != nil {
		return "", fmt.Errorf("back up your files: %w", err)
	}
	if err := changes.WriteTo(t.Root); err != nil {
		return backup, fmt.Errorf("%w: your versions are in %s", err, backup)
	}
	return backup, nil
}

// newBackup creates the first of .labs/backup/1a-1, 1a-2, ... that doesn't exist yet.
func (t *Tree) newBackup(name string) (string, error) {
	if err := os.MkdirAll(filepath.Join(t.Root, backupDir), 0o755); err != nil {
		return "", err
	}
	for n := 1; ; n++ {
		dir := fmt.Sprintf("%s/%s-%d", backupDir, name, n)
		err := os.Mkdir(filepath.Join(t.Root, dir), 0o755)
		if os.IsExist(err) {
			continue
		}
		return dir, err
	}
}

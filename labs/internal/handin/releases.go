// Submissions from earlier releases. Their files hold that release's provided code, which may not
// compile with today's, so the grader updates them as make update would.

package handin

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// releases lists a zip file for each earlier release, oldest first. It holds the Go files, except
// tests, of the packages that have exercises, as make start wrote them without options.
var releases = []string{"labs/instructor/releases/230b4958.zip", "labs/instructor/releases/c0a22a3f.zip"}

// update merges the course's changes since a release into the files that a student has changed.
// release is manifest.Release.
func (c *Course) update(changes overlay.Files, release uint) error {
	if release >= uint(len(releases)) {
		return nil
	}
	packed := c.files[releases[release]]
	released, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return fmt.Errorf("read the course's %s: %w", releases[release], err)
	}
	current, err := c.starter(workspace.Setup{From: c.table[0].ID})
	if err != nil {
		return err
	}
	for _, p := range changes.Paths() {
		if !changes.Has(p) || !current.Has(p) {
			continue
		}
		previous, err := fs.ReadFile(released, p)
		if errors.Is(err, fs.ErrNotExist) || bytes.Equal(previous, current[p]) {
			continue
		}
		if err == nil {
			changes[p], err = workspace.MergeFile(changes[p], previous, current[p])
		}
		if err != nil {
			return fmt.Errorf("update %s to this version of the course: %w", p, err)
		}
	}
	return nil
}

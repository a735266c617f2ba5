// Submit: the zip file that a student hands in.

package workspace

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"regexp"

	"tinykv/labs/internal/overlay"
)

// submissionFile is the name of the zip file, at the root of the workspace.
const submissionFile = "submission.zip"

// generated matches the files that commands leave in a workspace, unless overlay.Read skips them.
var generated = regexp.MustCompile(`^(data|site)/|\.(zip|test|prof)$`)

// Submit packs the workspace's files as they are on disk and returns the path of the zip file. It
// doesn't use git.
func (t *Tree) Submit() (string, error) {
	if !t.Student {
		return "", ErrNotAWorkspace
	}
	files, err := overlay.Read(t.Root)
	if err != nil {
		return "", err
	}
	hidden, err := overlay.ReadFiles(t.Root, []string{recordFile, referenceFile, starterFile})
	if err != nil {
		return "", err
	}
	files = hidden.Over(files)

	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range files.Paths() {
		if generated.MatchString(name) && filepath.Ext(name) != ".go" {
			continue
		}
		w, err := archive.Create(name)
		if err != nil {
			return "", err
		}
		if _, err := w.Write(files[name]); err != nil {
			return "", err
		}
	}
	if err := archive.Close(); err != nil {
		return "", err
	}
	file := filepath.Join(t.Root, submissionFile)
	return file, os.WriteFile(file, out.Bytes(), 0o644)
}

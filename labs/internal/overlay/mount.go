// Mount: an overlay for the go command.

package overlay

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// Mounted is a set of changes that the go command can build with, until Close.
type Mounted struct {
	JSON string // path of the overlay file

	dir    string         // holds the overlay file, and the changed files in its subdirectory "tree"
	origin *regexp.Regexp // matches the start of a changed file's path, through "tree/"
}

// Mount writes changes to a temporary directory, so that the go command can build the tree at root
// with them. An overlay refers to files by their absolute paths. So run the go command in root, and
// don't reach root by another path, such as a symbolic link.
func Mount(root string, changes Files) (*Mounted, error) {
	dir, err := os.MkdirTemp("", "labs-overlay-")
	if err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	m, err := MountIn(dir, root, changes)
	if err != nil {
		os.RemoveAll(dir)
	}
	return m, err
}

// MountIn is like Mount with a directory of the caller, whose content it deletes first.
func MountIn(dir, root string, changes Files) (*Mounted, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}

	// The go command prints a path as absolute or as relative, whichever is shorter. Both forms
	// contain the last element of dir, so the pattern m.origin looks for that element.
	treePrefix := filepath.Join(filepath.Base(dir), "tree") + string(filepath.Separator)
	m := &Mounted{
		JSON:   filepath.Join(dir, "overlay.json"),
		dir:    dir,
		origin: regexp.MustCompile(`[^\s:"]*` + regexp.QuoteMeta(treePrefix)),
	}

	// The overlay file maps the path of each file in the tree to the path of its replacement.
	replace := map[string]string{}
	present := Files{}
	for p, content := range changes {
		if !fs.ValidPath(p) {
			return nil, fmt.Errorf("mount an overlay: %q is not a path inside a tree", p)
		}
		at := filepath.Join(root, filepath.FromSlash(p))
		replace[at] = "" // for the go command, the file does not exist
		if content != nil {
			replace[at] = filepath.Join(dir, "tree", filepath.FromSlash(p))
			present[p] = content
		}
	}
	text, err := json.MarshalIndent(map[string]any{"Replace": replace}, "", "\t")
	if err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	if err := present.WriteTo(filepath.Join(dir, "tree")); err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	if err := (Files{"overlay.json": text}).WriteTo(dir); err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	return m, nil
}

// Flag returns the flag for go build, go test and go vet.
func (m *Mounted) Flag() string { return "-overlay=" + m.JSON }

// Origin replaces the paths of the temporary files in the go command's output with their paths in
// the tree.
func (m *Mounted) Origin(output string) string { return m.origin.ReplaceAllString(output, "") }

// Close removes the files that Mount wrote.
func (m *Mounted) Close() error { return os.RemoveAll(m.dir) }

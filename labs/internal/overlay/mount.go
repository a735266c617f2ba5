// Mount: an overlay for the go command.

package overlay

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// Mounted is a set of changes that the go command can build with until Close is called.
type Mounted struct {
	JSON string // path to the overlay file

	dir    string         // holds the overlay file; the changed files are in subdirectory "tree"
	origin *regexp.Regexp // matches the start of a changed file's path, through "tree/"
}

// Mount writes changes to a temporary directory so that the go command can build the tree at root
// with them. An overlay refers to files by absolute path, so run the go command in root, and don't
// access root through another path, such as a symbolic link.
func Mount(root string, changes Files) (*Mounted, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	dir, err := os.MkdirTemp("", "labs-overlay-")
	if err != nil {
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}

	// The go command prints a path in absolute or relative form, whichever is shorter. Both forms
	// contain the last element of dir, so that is what m.origin looks for.
	treePrefix := filepath.Join(filepath.Base(dir), "tree") + string(filepath.Separator)
	m := &Mounted{
		JSON:   filepath.Join(dir, "overlay.json"),
		dir:    dir,
		origin: regexp.MustCompile(`[^\s:"]*` + regexp.QuoteMeta(treePrefix)),
	}

	inTree := func(p string) string { return filepath.Join("tree", filepath.FromSlash(p)) }
	if err := write(m.JSON, dir, root, changes, inTree); err != nil {
		m.Close()
		return nil, fmt.Errorf("mount an overlay: %w", err)
	}
	return m, nil
}

// MountCached writes an overlay to the given file, for a go command that runs after this process
// has exited. The changed files are stored under cacheDir and named after their contents, so all
// trees share them and repeated calls don't grow the cache. cacheDir and root must be absolute.
func MountCached(file, cacheDir, root string, changes Files) error {
	byContent := func(p string) string {
		sum := sha256.Sum256(changes[p])
		return fmt.Sprintf("%x-%s", sum[:8], path.Base(p))
	}
	if err := write(file, cacheDir, root, changes, byContent); err != nil {
		return fmt.Errorf("mount an overlay: %w", err)
	}
	return nil
}

// write writes each changed file to its place under dir. It also writes the overlay file, which
// maps each file's path in the tree to the path of its replacement. root and dir must be absolute.
func write(file, dir, root string, changes Files, place func(p string) string) error {
	replace := map[string]string{}
	for p, content := range changes {
		if !fs.ValidPath(p) {
			return fmt.Errorf("%q is not a path inside a tree", p)
		}
		at := filepath.Join(root, filepath.FromSlash(p))
		replace[at] = "" // tells the go command that the file does not exist
		if content != nil {
			replace[at] = filepath.Join(dir, place(p))
			if err := update(replace[at], content); err != nil {
				return err
			}
		}
	}
	text, err := json.MarshalIndent(map[string]any{"Replace": replace}, "", "\t")
	if err != nil {
		return err
	}
	return update(file, text)
}

// update writes a file unless it already has that content, because another build may be reading it.
func update(file string, content []byte) error {
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, content, 0o644)
}

// Flag returns the flag for go build, go test and go vet.
func (m *Mounted) Flag() string { return "-overlay=" + m.JSON }

// Origin replaces the paths of the temporary files in the go command's output with their paths in
// the tree.
func (m *Mounted) Origin(output string) string { return m.origin.ReplaceAllString(output, "") }

// Close removes the files that Mount wrote.
func (m *Mounted) Close() error { return os.RemoveAll(m.dir) }

// Go runs a go command, such as "build" or "vet", in the tree at root with changes overlaid on it.
// If the command fails, messages is what it printed, with the paths of the tree. An error means
// that it couldn't run, or was interrupted.
func Go(ctx context.Context, root string, changes Files, verb string, args ...string) (messages string, err error) {
	m, err := Mount(root, changes)
	if err != nil {
		return "", err
	}
	defer m.Close()
	cmd := exec.CommandContext(ctx, "go", append([]string{verb, "-trimpath", "-buildvcs=false", m.Flag()}, args...)...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = root, &stderr
	err = cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); !failed || ctx.Err() != nil {
		return "", cmp.Or(ctx.Err(), err)
	}
	return cmp.Or(strings.TrimSpace(m.Origin(stderr.String())), err.Error()), nil
}

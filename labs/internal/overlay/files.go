// Files: a tree, or changes to one.

package overlay

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Files maps paths to contents. Paths are slash-separated and relative to the root of the tree. A
// nil value means that the file does not exist or, in a set of changes, that it is deleted.
// Contents must not be modified.
type Files map[string][]byte

// Delete records that there is no file at path.
func (f Files) Delete(path string) { f[path] = nil }

// Has reports whether there is a file at path.
func (f Files) Has(path string) bool { return f[path] != nil }

// Paths returns the sorted paths, including those of deleted files.
func (f Files) Paths() []string { return slices.Sorted(maps.Keys(f)) }

// Over returns a copy of base with f applied as a set of changes. Deletions remain recorded so that
// the result can be applied to another base.
func (f Files) Over(base Files) Files {
	result := maps.Clone(base)
	if result == nil {
		result = Files{}
	}
	maps.Copy(result, f)
	return result
}

// Changes returns the changes that turn base into f.
func (f Files) Changes(base Files) Files {
	changes := Files{}
	for p, content := range f {
		// bytes.Equal alone can't tell an empty file from a deleted one.
		if base.Has(p) != f.Has(p) || !bytes.Equal(base[p], content) {
			changes[p] = content
		}
	}
	for p, old := range base {
		if _, mentioned := f[p]; !mentioned && old != nil {
			changes.Delete(p)
		}
	}
	return changes
}

// Dir returns the files directly in dir, keyed by name. The root is ".".
func (f Files) Dir(dir string) Files {
	inDir := Files{}
	for p, content := range f {
		if path.Dir(p) == dir && content != nil {
			inDir[path.Base(p)] = content
		}
	}
	return inDir
}

// Under returns the files under dir, keyed by path.
func (f Files) Under(dir string) Files {
	under := Files{}
	for p, content := range f {
		if strings.HasPrefix(p, dir+"/") && content != nil {
			under[p] = content
		}
	}
	return under
}

// Version returns a hash of the paths and contents.
func (f Files) Version() string {
	h := sha256.New()
	for _, p := range f.Paths() {
		fmt.Fprintf(h, "%s %x\n", p, sha256.Sum256(f[p]))
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// WriteTo writes the files under dir and removes deleted ones. It is an error if a path escapes
// dir.
func (f Files) WriteTo(dir string) error {
	for _, p := range f.Paths() {
		if !fs.ValidPath(p) {
			return fmt.Errorf("write files to %s: %q is not a path inside a tree", dir, p)
		}
		target := filepath.Join(dir, filepath.FromSlash(p))
		if !f.Has(p) {
			if err := os.Remove(target); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			continue
		}
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, f[p], modeOf(f[p])); err != nil {
			return err
		}
	}
	return nil
}

// modeOf returns a file's permissions. Scripts are executable.
func modeOf(content []byte) fs.FileMode {
	if bytes.HasPrefix(content, []byte("#!")) {
		return 0o755
	}
	return 0o644
}

// ZstdModule is the directory of the only nested module that the tree needs in order to build:
// go.mod substitutes it for a C library. Every copy of the tree therefore includes it.
const ZstdModule = "internal/zstd"

// Read returns the source files in the tree at root. It skips the directories in except, hidden
// directories except .ci, the bin directory, nested modules except ZstdModule, hidden Go files,
// Windows' download marks, and files larger than maxSourceBytes.
func Read(root string, except ...string) (Files, error) { return read(root, false, except) }

// ReadWithModules is like Read, but includes nested modules.
func ReadWithModules(root string) (Files, error) { return read(root, true, nil) }

// DownloadMark ends the name of the file that WSL creates beside each file downloaded on Windows.
const DownloadMark = "Zone.Identifier"

func read(root string, withModules bool, except []string) (Files, error) {
	files := Files{}
	// Without the trailing separator, WalkDir would find nothing in a root that is a symbolic link.
	top := filepath.Clean(root) + string(filepath.Separator)
	err := filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		if rel == "." {
			return nil
		}
		if d.IsDir() && slices.ContainsFunc(except, func(dir string) bool { return isSameFile(dir, p) }) {
			return fs.SkipDir
		}
		if d.IsDir() {
			return skipDir(p, rel, d.Name(), withModules)
		}
		// The go command skips these files too. macOS leaves a binary ._NAME next to a copied file.
		isSkipped, _ := filepath.Match("[._]*.go", d.Name()) // the pattern is valid
		if isSkipped || strings.HasSuffix(p, DownloadMark) || !d.Type().IsRegular() {
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return ignoreVanished(err)
		}
		if info.Size() > maxSourceBytes {
			return nil
		}
		content, err := os.ReadFile(p)
		if err != nil {
			return ignoreVanished(err)
		}
		files[filepath.ToSlash(rel)] = append([]byte{}, content...) // never nil, even if the file is empty
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the tree at %s: %w", root, err)
	}
	return files, nil
}

// isSameFile reports whether two paths name the same existing file.
func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// ReadFiles reads the named files, skipping any that don't exist.
func ReadFiles(root string, names []string) (Files, error) {
	files := Files{}
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
		switch {
		case err == nil:
			files[name] = append([]byte{}, content...) // never nil, even if the file is empty
		case !errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("read the tree at %s: %w", root, err)
		}
	}
	return files, nil
}

// ReadText is like ReadFiles, for files whose line ends don't matter. See WithLF.
func ReadText(root string, names []string) (Files, error) {
	files, err := ReadFiles(root, names)
	for name, text := range files {
		files[name] = WithLF(text)
	}
	return files, err
}

// WithLF returns code or a page with Unix line ends. Whatever reads a file that an editor may have
// saved calls it, so that nothing else has to know about carriage returns. The result is never nil.
func WithLF(text []byte) []byte {
	return append([]byte{}, bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))...)
}

// maxSourceBytes distinguishes source files from binaries.
const maxSourceBytes = 4 << 20

// skipDir returns fs.SkipDir if read must skip directory p, and nil otherwise. rel is p relative to
// the root, and name is the last element of p.
func skipDir(p, rel, name string, withModules bool) error {
	hidden := strings.HasPrefix(name, ".") && name != ".ci"
	if hidden || rel == "bin" {
		return fs.SkipDir
	}
	_, err := os.Stat(filepath.Join(p, "go.mod"))
	if isModule := err == nil; isModule && !withModules && rel != ZstdModule {
		return fs.SkipDir
	}
	return nil
}

// ignoreVanished ignores the error if a file vanished while the tree was being read, because
// editors write temporary files.
func ignoreVanished(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// The reference's files: a clone uses the files that git tracks, and a workspace uses its archive.

package workspace

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip" // twice as fast as the standard library, and every command unpacks

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// tidbBuild lists the only nested-module files in a workspace, apart from [overlay.ZstdModule]:
// what "make sql" needs to build TiDB.
var tidbBuild = []string{"kv/tests/tidb/build.sh", "kv/tests/tidb/go.mod", "kv/tests/tidb/go.sum"}

// topLevel lists the course's own files and folders at the root of a clone. Whatever else an
// instructor commits there, such as submissions or grades, must not reach a workspace.
var topLevel = []string{
	".ci", ".gitattributes", ".github", ".gitignore", "CHANGELOG.md", "CONTRIBUTING.md", "LICENSE", "Makefile",
	"NOTICE", "README.md", "README.zh.md", "go.mod", "go.sum",
	"doc", "examples", "internal", "kv", "labs", "proto", "raft", "scheduler",
}

// PackFile is the name of the table in a pack of hidden tests.
const PackFile = "pack.toml"

// WithoutPacks returns a clone's files without the hidden packs among them.
func WithoutPacks(files overlay.Files) overlay.Files {
	rest := maps.Clone(files)
	for p := range files {
		if strings.EqualFold(path.Base(p), PackFile) {
			maps.DeleteFunc(rest, func(q string, _ []byte) bool { return gofile.Within(q, path.Dir(p)) })
		}
	}
	return rest
}

// tracked returns the course's files that git tracks in the tree at root, as they are on disk. If
// the tree is not a repository or git is not installed, it takes all source files for tracked.
func tracked(root string) (overlay.Files, error) {
	output, err := repository{ctx: context.Background(), root: root}.git("ls-files", "-z", "--cached")
	names := splitNames(output)
	if err != nil || !slices.Contains(names, "go.mod") { // git doesn't track this tree
		files, err := overlay.Read(root)
		if err != nil {
			return nil, err
		}
		names = files.Paths()
	}
	for _, name := range slices.Clone(names) { // leave out the nested modules
		if module := path.Dir(name); path.Base(name) == "go.mod" && module != "." && module != overlay.ZstdModule {
			names = slices.DeleteFunc(names, func(n string) bool { return strings.HasPrefix(n, module+"/") })
		}
	}
	for _, name := range slices.Clone(names) { // git may track a pack's tests without its table
		for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
			names = append(names, path.Join(dir, PackFile))
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !gofile.Within(name, topLevel...) })
	slices.Sort(names)
	files, err := overlay.ReadFiles(root, append(slices.Compact(names), tidbBuild...))
	return WithoutPacks(files), err
}

// pack creates an archive. Files are sorted and have no times or owners, so that identical files
// produce identical archives.
func pack(files overlay.Files) ([]byte, error) {
	var out bytes.Buffer
	zip := gzip.NewWriter(&out)
	archive := tar.NewWriter(zip)
	for _, name := range files.Paths() {
		header := &tar.Header{
			Typeflag: tar.TypeReg, Format: tar.FormatPAX, Name: name, Size: int64(len(files[name])), Mode: 0o644,
		}
		if err := archive.WriteHeader(header); err != nil {
			return nil, fmt.Errorf("pack %s: %w", name, err)
		}
		if _, err := archive.Write(files[name]); err != nil {
			return nil, fmt.Errorf("pack %s: %w", name, err)
		}
	}
	if err := errors.Join(archive.Close(), zip.Close()); err != nil {
		return nil, fmt.Errorf("finish the archive: %w", err)
	}
	return out.Bytes(), nil
}

// keepEqualArchives replaces each archive in next with the previous one if their contents are the
// same. Another version of Go may compress them differently, and that is no update.
func keepEqualArchives(next, previous overlay.Files) error {
	for _, name := range []string{referenceFile, starterFile} {
		now, err := decompress(next[name])
		if err != nil {
			return err
		}
		if before, err := decompress(previous[name]); err == nil && bytes.Equal(before, now) { // else it is replaced
			next[name] = previous[name]
		}
	}
	return nil
}

func decompress(packed []byte) ([]byte, error) {
	zip, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(zip)
}

// unpack reads an archive created by pack. name is relative to root.
func unpack(root, name string) (overlay.Files, error) {
	damaged := func(err error) error {
		return fmt.Errorf("read the workspace: %s is corrupt (%w): restore it with git checkout %s", name, err, name)
	}
	packed, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return nil, fmt.Errorf("read the workspace: %w: restore it with git checkout %s", err, name)
	}

	zip, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, damaged(err)
	}
	files := overlay.Files{}
	archive := tar.NewReader(zip)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, damaged(err)
		}
		if !fs.ValidPath(header.Name) {
			return nil, damaged(fmt.Errorf("it contains the path %q", header.Name))
		}
		// The size only saves copying. If it is corrupt, it must not allocate much.
		content := bytes.NewBuffer(make([]byte, 0, min(header.Size, 1<<20)+bytes.MinRead))
		if _, err := content.ReadFrom(archive); err != nil {
			return nil, damaged(err)
		}
		files[header.Name] = content.Bytes() // never nil, which would mean a deleted file
	}
	if !files.Has("go.mod") {
		return nil, damaged(errors.New("it has no go.mod"))
	}
	return files, nil
}

// Inside reports whether p is dir or is under it, after resolving symbolic links. p need not exist.
func Inside(p, dir string) bool {
	rel, err := filepath.Rel(resolved(dir), resolved(p))
	return err == nil && (rel == "." || filepath.IsLocal(rel))
}

// resolved resolves the symbolic links in the part of a path that exists.
func resolved(p string) string {
	abs, err := filepath.Abs(p)
	if err != nil {
		return p
	}
	// Walk up the path to a directory that exists, then append the rest of the path.
	rest := ""
	for dir := abs; ; dir = filepath.Dir(dir) {
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			return filepath.Join(real, rest)
		}
		if filepath.Dir(dir) == dir { // the file system root
			return abs
		}
		rest = filepath.Join(filepath.Base(dir), rest)
	}
}

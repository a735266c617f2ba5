// A submission: the directory or zip file that a student hands in. It may be malicious.

package grade

import (
	"archive/zip"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Limits on a submission. Oversized files are ignored with a notice.
const (
	maxFileBytes = 1 << 20  // per Go file
	maxTreeBytes = 32 << 20 // for all Go files combined
	maxEntries   = 50_000   // files and directories
	maxDepth     = 20       // nested directories
)

// ErrSubmission means that a submission is not a whole workspace that the grader can read. It gets
// no grade, because the work may be correct.
var ErrSubmission = errors.New("a whole workspace is needed, so run make submit and hand in submission.zip")

var errTooLarge = fmt.Errorf("it has more than %d files or %d MiB of Go code", maxEntries, maxTreeBytes>>20)

// unreadable blames the submission for err, unless err comes from the operating system.
func unreadable(err error) error {
	if _, isMachines := errors.AsType[syscall.Errno](err); isMachines {
		return fmt.Errorf("read the submission: %w", err)
	}
	return fmt.Errorf("the submission can't be read (%w): %w", err, ErrSubmission)
}

// readSubmission reads the Go files and build files from a directory or zip file.
func readSubmission(name string) (files overlay.Files, notices []string, err error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, nil, fmt.Errorf("read the submission: %w", err)
	}
	if info.IsDir() {
		root, err := os.OpenRoot(name)
		if err != nil {
			return nil, nil, fmt.Errorf("read the submission: %w", err)
		}
		defer root.Close()
		return readTree(anyNames{root})
	}
	archive, err := zip.OpenReader(name)
	if err != nil {
		return nil, nil, unreadable(err)
	}
	defer archive.Close()
	byName := map[string]*zip.File{} // a file added again replaces its earlier version
	for _, file := range archive.File {
		file.Name = portable(file.Name)
		byName[file.Name] = file
	}
	archive.File = slices.DeleteFunc(archive.File, func(file *zip.File) bool { return byName[file.Name] != file })
	return readTree(archive)
}

// anyNames exposes a directory as an fs.FS. Unlike os.Root.FS, it accepts non-UTF-8 names.
type anyNames struct{ *os.Root }

func (dir anyNames) Open(name string) (fs.File, error) { return dir.Root.Open(name) }

// portable converts a Windows path to one that package fs accepts. Windows separates directories
// with backslashes and writes names in a local encoding such as GBK, whose bytes are escaped here.
func portable(name string) string {
	name = strings.ReplaceAll(name, `\`, "/")
	return strings.ReplaceAll(strings.Trim(strconv.Quote(name), `"`), `\`, "")
}

// archiveExtensions are the extensions of files that may contain the student's code.
var archiveExtensions = []string{".zip", ".rar", ".7z", ".tar", ".gz", ".tgz", ".bz2", ".xz", ".bundle", ".patch"}

// nestedRepository explains the usual reason why a submission contains only an empty directory.
const nestedRepository = "; git omits the files in a workspace that is inside another repository, so push the " +
	"workspace's own repository"

// readTree reads the Go files and build files in a tree. It doesn't follow symbolic links.
func readTree(tree fs.FS) (files overlay.Files, notices []string, err error) {
	files = overlay.Files{}
	var ignored, empty, skipped []string
	total, entries := 0, 0
	err = fs.WalkDir(tree, ".", func(p string, d fs.DirEntry, err error) error {
		entries++
		if entries > maxEntries {
			return errTooLarge
		}

		switch {
		case err != nil:
			return err
		case p == ".":
			return nil
		case d.IsDir():
			if skippedByGo(d.Name()) || strings.Count(p, "/") >= maxDepth {
				skipped = append(skipped, portable(p)+" (a folder that Go skips)")
				return fs.SkipDir
			}
			if inside, err := fs.ReadDir(tree, p); err == nil && len(inside) == 0 {
				empty = append(empty, "the folder "+portable(p)+" is empty"+nestedRepository)
			}
			return nil
		case d.Type()&fs.ModeSymlink != 0 && mayBeDir(tree, p):
			ignored = append(ignored, p+" (a symbolic link, which is not followed: put the actual files there)")
			return nil
		case slices.ContainsFunc(strings.Split(portable(p), "/"), skippedByGo):
			return nil
		case strings.HasSuffix(p, ".txt.gz"): // a single compressed text file, such as a coprocessor table
			return nil
		case slices.Contains(archiveExtensions, strings.ToLower(path.Ext(p))):
			ignored = append(ignored, portable(p)+" (an archive, which is not unpacked)")
			return nil
		case !isGoOrBuildFile(path.Base(portable(p))):
			return nil
		}

		if problem := whyIgnored(d); problem != "" {
			ignored = append(ignored, portable(p)+" ("+problem+")")
			return nil
		}
		content, err := fs.ReadFile(tree, p)
		if err != nil {
			return fmt.Errorf("%s: %w", portable(p), err)
		}
		total += len(content)
		if total > maxTreeBytes {
			return errTooLarge
		}
		files[portable(p)] = append([]byte{}, content...) // never nil, because nil means a deleted file
		return nil
	})
	unread := slices.Concat(ignored, empty, skipped)
	if err == nil && len(files) == 0 && len(unread) > 0 {
		err = errors.New(unread[0])
	}
	if err != nil {
		return nil, nil, unreadable(err)
	}
	return files, notice("ignored", ignored), nil
}

func isGoOrBuildFile(name string) bool {
	return path.Ext(name) == ".go" || name == "go.mod" || name == "go.sum"
}

// skippedByGo reports whether the go command skips a file or directory when looking for packages.
func skippedByGo(name string) bool {
	return name == "" || name[0] == '.' || name[0] == '_' || name == "testdata" || name == "vendor"
}

// mayBeDir reports whether a symbolic link points to a directory or outside the tree.
func mayBeDir(tree fs.FS, link string) bool {
	info, err := fs.Stat(tree, link)
	return err != nil || info.IsDir()
}

// whyIgnored returns what is wrong with a file, or "" for a regular file within the size limit.
func whyIgnored(d fs.DirEntry) string {
	if !d.Type().IsRegular() {
		return "not a regular file"
	}
	// A zip file may claim a size so large that it becomes negative as an int64.
	if info, err := d.Info(); err != nil || info.Size() < 0 || info.Size() > maxFileBytes {
		return fmt.Sprintf("larger than %d KiB", maxFileBytes>>10)
	}
	return ""
}

// workspaceIn returns the files of the workspace in a submission, keyed by their paths in the
// course, and the paths of the files outside it. The workspace is the outermost directory whose
// go.mod names the same module as the course's.
func workspaceIn(submitted, ours overlay.Files, table []course.Stage) (overlay.Files, []string, error) {
	var roots []string // such as "" or "alice/"
	for p, content := range submitted {
		if path.Base(p) == "go.mod" && modfile.ModulePath(content) == modfile.ModulePath(ours["go.mod"]) {
			roots = append(roots, strings.TrimSuffix(p, "go.mod"))
		}
	}
	if len(roots) == 0 {
		return nil, nil, fmt.Errorf("the submission has no go.mod for module %s: %w",
			modfile.ModulePath(ours["go.mod"]), ErrSubmission)
	}
	slices.Sort(roots) // a directory comes before its subdirectories
	top, last := roots[0], roots[len(roots)-1]
	if !strings.HasPrefix(last, top) {
		return nil, nil, fmt.Errorf("the submission has two workspaces, %s and %s: %w", top, last, ErrSubmission)
	}

	files := overlay.Files{}
	var outside []string
	for _, p := range submitted.Paths() {
		if inside, ok := strings.CutPrefix(p, top); ok {
			files[inside] = submitted[p]
		} else {
			outside = append(outside, p)
		}
	}
	dropNestedModules(files)
	return files, outside, checkWhole(files, table)
}

// checkWhole returns an error unless a workspace has every stage's packages and tests. The student
// may have renamed any file in them.
func checkWhole(files overlay.Files, table []course.Stage) error {
	dirs := stageDirs(table)
	for _, s := range table {
		dirs[s.TestDir] = true
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		if len(files.Dir(dir)) == 0 {
			return fmt.Errorf("the workspace has no Go files in %s: %w", dir, ErrSubmission)
		}
	}
	return nil
}

// dropNestedModules removes the directories that have their own go.mod.
func dropNestedModules(files overlay.Files) {
	all := maps.Clone(files)
	for p := range all {
		for dir := path.Dir(p); dir != path.Dir(dir); dir = path.Dir(dir) {
			if all.Has(dir + "/go.mod") {
				delete(files, p)
			}
		}
	}
}

// isSource reports whether p is a non-test Go file.
func isSource(p string) bool { return path.Ext(p) == ".go" && !strings.HasSuffix(p, "_test.go") }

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

	"tinykv/labs/internal/overlay"
)

// Limits on a submission. Oversized files are ignored with a notice.
const (
	maxFileBytes = 1 << 20  // per Go file
	maxTreeBytes = 32 << 20 // for all Go files combined
	maxEntries   = 50_000   // files and directories
	maxDepth     = 20       // nested directories
)

// whatToHandIn is appended to every error about a submission.
const whatToHandIn = "hand in your workspace or the Go files that you changed, in their folders, " +
	"as a directory or a zip file"

// ErrSubmission means that the grader read a submission and found no Go files, so it earns no
// points. An unreadable submission is left ungraded instead, because it may be correct.
var ErrSubmission = errors.New(whatToHandIn)

var errTooLarge = fmt.Errorf("it has more than %d files or %d MiB of Go code", maxEntries, maxTreeBytes>>20)

func unreadable(err error) error {
	return fmt.Errorf("the submission can't be read (%w): %s", err, whatToHandIn)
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

// locate returns the submitted files, keyed by their paths in the course. dirs holds the stages'
// package directories.
//
// The workspace may be in any directory of the submission. If none is laid out like a workspace,
// each file goes to the package named in its package clause.
func locate(submitted, course overlay.Files, dirs map[string]bool) (overlay.Files, error) {
	// A submission can have thousands of files, so the course is parsed only once.
	given := map[string]map[string]bool{}
	for dir := range dirs {
		given[dir] = namesIn(course.Dir(dir))
	}

	located := overlay.Files{}
	if top, ok := topFolder(submitted, dirs); ok {
		outside := maps.Clone(submitted)
		for p, content := range submitted {
			if inside, ok := strings.CutPrefix(p, top); ok {
				located[inside] = content
				delete(outside, p)
			}
		}
		if other, ok := topFolder(outside, dirs); ok {
			return nil, unreadable(fmt.Errorf("it isn't clear whether ./%s or ./%s is the workspace", top, other))
		}
		dropNestedModules(located)
		return located, checkPlaces(located.Over(outside), course, given)
	}

	// No directory is laid out like a workspace.
	packages := map[string]overlay.Files{} // by the name in the package clause
	for p, content := range submitted {
		if isSource(p) {
			name := syntaxOf(content).Name.Name
			if packages[name] == nil {
				packages[name] = overlay.Files{}
			}
			packages[name][p] = content
		}
	}
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		files := packages[name]
		if name == "main" && len(packages) > 1 {
			continue // no test can import a program
		}
		dir, ok := packageDir(name, files, given)
		if !ok {
			return nil, unreadable(fmt.Errorf("it isn't clear which package %s belongs to", files.Paths()[0]))
		}
		for _, p := range files.Paths() {
			located[path.Join(dir, path.Base(p))] = files[p]
		}
	}
	if len(located) == 0 {
		return nil, fmt.Errorf("the submission has no Go files: %w", ErrSubmission)
	}
	return located, nil
}

// checkPlaces returns an error if a file from a stage's package was submitted only in the wrong
// directory, because its stage would then be graded with the stubs. See packageDir for given.
func checkPlaces(files, course overlay.Files, given map[string]map[string]bool) error {
	for _, p := range files.Paths() {
		if !isSource(p) || course.Has(p) || given[path.Dir(p)] != nil {
			continue
		}
		dir, ok := packageDir(syntaxOf(files[p]).Name.Name, overlay.Files{p: files[p]}, given)
		if home := path.Join(dir, path.Base(p)); ok && course.Has(home) && !files.Has(home) {
			return unreadable(fmt.Errorf("%s seems to belong in %s", p, dir))
		}
	}
	return nil
}

// topFolder returns the workspace directory as a prefix, such as "" or "alice/". For each prefix,
// it counts the source files whose directory is that prefix plus one of dirs. The highest count
// wins. Ties go to the first prefix in sorted order, so a directory wins over its subdirectories.
func topFolder(files overlay.Files, dirs map[string]bool) (top string, ok bool) {
	counts := map[string]int{}
	for p := range files {
		for dir := range dirs {
			// The added slashes ensure that only whole names match. If p is a file in
			// "alice/kv/raw" and dir is "kv/raw", then before is "/alice" and prefix is "alice/".
			before, found := strings.CutSuffix("/"+path.Dir(p), "/"+dir)
			if found && isSource(p) {
				prefix := strings.TrimPrefix(before+"/", "/")
				counts[prefix]++
			}
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(counts)) {
		if counts[prefix] > counts[top] {
			top = prefix
		}
	}
	return top, len(counts) > 0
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

// packageDir returns the directory that the named package's files belong in. given maps the stages'
// package directories to the names the course declares there. If several directories match the
// package name, packageDir chooses the one that shares the most names with the files. ok is false
// if there is no such directory or there is a tie.
func packageDir(name string, files overlay.Files, given map[string]map[string]bool) (best string, ok bool) {
	theirs := namesIn(files)
	most := -1 // the highest number of shared names so far
	for dir, ours := range given {
		if path.Base(dir) != name {
			continue
		}
		shared := 0
		for declared := range theirs {
			if ours[declared] {
				shared++
			}
		}
		if shared == most {
			ok = false // a tie, unless a later directory shares more
		} else if shared > most {
			best = dir
			most = shared
			ok = true
		}
	}
	return best, ok
}

// namesIn returns the names declared in a package's files, ignoring test files.
func namesIn(files overlay.Files) map[string]bool {
	names := map[string]bool{}
	for p, content := range files {
		if !isSource(p) {
			continue
		}
		for _, decl := range syntaxOf(content).Decls {
			for _, name := range declaredNames(decl) {
				names[name] = true
			}
		}
	}
	// A package may declare these two names more than once.
	delete(names, "_")
	delete(names, "init")
	return names
}

// isSource reports whether p is a non-test Go file.
func isSource(p string) bool { return path.Ext(p) == ".go" && !strings.HasSuffix(p, "_test.go") }

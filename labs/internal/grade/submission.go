// A submission: the directory or zip file that a student hands in. It may be malicious.

package grade

import (
	"archive/zip"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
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
	"tinykv/labs/internal/zipfile"
)

// Limits on a submission. Oversized files are ignored with a notice.
const (
	maxFileBytes = 1 << 20  // per Go file
	maxTreeBytes = 32 << 20 // for all Go files combined
	maxEntries   = 50_000   // files and directories
	maxDepth     = 20       // nested directories
)

// ErrSubmission means that a submission is neither a whole workspace nor what make submit writes.
// It gets no grade, because the work may be correct.
var ErrSubmission = errors.New("run make submit in your workspace, and hand in the " + SubmissionFile +
	" that it writes")

var errNoWorkspace = errors.New("no workspace")

var errTooLarge = fmt.Errorf("it has more than %d files or %d MiB of Go code", maxEntries, maxTreeBytes>>20)

// refusal blames the submission for err, unless err comes from the operating system.
func refusal(err error) error {
	if isMachines(err) {
		return err
	}
	return fmt.Errorf("%w: %w", err, ErrSubmission)
}

func isMachines(err error) bool {
	_, ok := errors.AsType[syscall.Errno](err)
	return ok
}

// submission holds what the grader has read from a directory or a zip file.
type submission struct {
	files   overlay.Files     // the Go files, build files and manifests
	ignored map[string]string // for each path that may hold code but wasn't read, the reason
	zips    []string          // the zip files, under their original names
	unread  []string          // describes the folders that are empty or were skipped
}

// unpacked returns the Go files and build files of a submission's workspace, keyed by their paths
// in the course, and notices about the rest of the submission. top is the result of s.root.
func (c *Course) unpacked(s submission, top string) (*Submission, error) {
	files, outside := s.split(top)
	if isCourseModule(files["go.mod"], c.files) {
		code, err := s.wholeWorkspace(top, c.table)
		if err != nil {
			return nil, refusal(err)
		}
		delete(s.ignored, top+SubmissionFile) // make submit leaves it in the workspace
		for _, release := range releases {    // these are part of the course
			delete(s.ignored, top+release)
		}
		return &Submission{code: code, notices: s.notices(outside)}, nil
	}
	for _, p := range files.Paths() {
		if p != ManifestFile && !strings.HasPrefix(p, changesDir) {
			outside = append(outside, top+p)
		}
	}
	code, more, err := c.rebuild(files)
	return &Submission{code: code, notices: append(more, s.notices(outside)...)}, err
}

// notices lists the ignored paths, and the given files outside the workspace.
func (s submission) notices(outside []string) []string {
	return append(notice("ignored", s.describeIgnored()), notice("ignored (outside the workspace)", outside)...)
}

// readWorkspace returns the Go files and build files that a grader would take from the workspace at
// root.
func readWorkspace(root string, ours overlay.Files, table []course.Stage) (overlay.Files, error) {
	tree, closer, err := openTree(root)
	if err != nil {
		return nil, err
	}
	defer closer.Close()
	s, err := readTree(tree)
	if err != nil {
		return nil, err
	}
	if !isCourseModule(s.files["go.mod"], ours) {
		return nil, fmt.Errorf("go.mod doesn't declare module %s: restore it", modfile.ModulePath(ours["go.mod"]))
	}
	return s.wholeWorkspace("", table)
}

// openTree opens a directory or a zip file.
func openTree(name string) (fs.FS, io.Closer, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, nil, err
	}
	if info.IsDir() {
		root, err := os.OpenRoot(name)
		return anyNames{root}, root, err
	}
	archive, err := zipfile.Open(name, maxEntries)
	if err != nil {
		return nil, nil, err
	}
	byName := map[string]*zip.File{} // a file added again replaces its earlier version
	for _, file := range archive.File {
		file.Name = portable(file.Name)
		byName[file.Name] = file
	}
	// Package zip makes an entry for each folder in a name, even where readTree won't look.
	archive.File = slices.DeleteFunc(archive.File, func(file *zip.File) bool {
		return byName[file.Name] != file || strings.Count(file.Name, "/") > maxDepth+1
	})
	return archive, archive, nil
}

// describeIgnored lists the ignored paths with their reasons.
func (s submission) describeIgnored() (list []string) {
	for _, p := range slices.Sorted(maps.Keys(s.ignored)) {
		list = append(list, p+" ("+s.ignored[p]+")")
	}
	return list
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

// readTree reads a tree. It doesn't follow symbolic links.
func readTree(tree fs.FS) (submission, error) {
	s := submission{files: overlay.Files{}, ignored: map[string]string{}}
	var empty, skipped []string
	total, entries := 0, 0
	err := fs.WalkDir(tree, ".", func(p string, d fs.DirEntry, err error) error {
		entries++
		if entries > maxEntries {
			return errTooLarge
		}

		name := path.Base(portable(p))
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
		case slices.ContainsFunc(strings.Split(portable(p), "/"), skippedByGo):
			return nil
		case d.Type()&fs.ModeSymlink != 0 && mayBeDir(tree, p):
			s.ignored[portable(p)] = "a symbolic link, which is not followed: put the actual files there"
			return nil
		case strings.HasSuffix(p, ".txt.gz"): // a single compressed text file, such as a coprocessor table
			return nil
		case slices.Contains(archiveExtensions, strings.ToLower(path.Ext(p))):
			s.ignored[portable(p)] = "an archive, which is not unpacked"
			if d.Type().IsRegular() && strings.EqualFold(path.Ext(p), ".zip") {
				s.zips = append(s.zips, p)
			}
			return nil
		case !isGoOrBuildFile(name) && name != ManifestFile:
			return nil
		}

		if problem := whyIgnored(d); problem != "" {
			s.ignored[portable(p)] = problem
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
		// The compiler ignores these carriage returns, so they don't make a file differ.
		content = bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n"))
		s.files[portable(p)] = append([]byte{}, content...) // never nil, because nil means a deleted file
		return nil
	})
	s.unread = slices.Concat(empty, skipped)
	return s, err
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

// isCourseModule reports whether a go.mod file names the same module as the course's.
func isCourseModule(goMod []byte, ours overlay.Files) bool {
	return modfile.ModulePath(goMod) == modfile.ModulePath(ours["go.mod"])
}

// root returns the directory that has the course's go.mod or a manifest, as a prefix such as "" or
// "alice/". It is an error if there are several, even if one is inside the other.
func (s submission) root(ours overlay.Files) (string, error) {
	var roots []string
	for p, content := range s.files {
		dir, name := path.Split(p)
		isModule := name == "go.mod" && isCourseModule(content, ours)
		parent, inChanges := strings.CutSuffix(dir, changesDir)
		isChange := inChanges && s.files.Has(parent+ManifestFile) // the student has edited go.mod
		if name == ManifestFile || (isModule && !isChange) {
			roots = append(roots, dir)
		}
	}
	if len(roots) == 0 {
		return "", errNoWorkspace
	}
	first, last := slices.Min(roots), slices.Max(roots)
	if first != last {
		return "", fmt.Errorf("the submission has two workspaces, %s and %s", cmp.Or(first, "./"), last)
	}
	return first, nil
}

// split returns the files under top, keyed by their paths from there, and the other files' paths.
func (s submission) split(top string) (inside overlay.Files, outside []string) {
	inside = overlay.Files{}
	for _, p := range s.files.Paths() {
		if rest, ok := strings.CutPrefix(p, top); ok {
			inside[rest] = s.files[p]
		} else {
			outside = append(outside, p)
		}
	}
	return inside, outside
}

// wholeWorkspace returns the code of the workspace under top. It is an error if a source file in a
// stage's package was ignored, because correct code might not compile without it.
func (s submission) wholeWorkspace(top string, table []course.Stage) (overlay.Files, error) {
	dirs := stageDirs(table)
	for _, p := range slices.Sorted(maps.Keys(s.ignored)) {
		file, isInside := strings.CutPrefix(p, top)
		if isInside && dirs[path.Dir(file)] && isSource(file) && !skippedByGo(path.Base(file)) {
			return nil, fmt.Errorf("%s can't be read (%s)", file, s.ignored[p])
		}
	}
	files, _ := s.split(top)
	code := codeIn(files)
	return code, checkWhole(code, table)
}

// checkWhole returns an error unless a workspace has every stage's packages and tests. The student
// may have renamed any file in them.
func checkWhole(files overlay.Files, table []course.Stage) error {
	for _, s := range table {
		for _, file := range s.Files() {
			if len(files.Dir(path.Dir(file))) == 0 {
				return fmt.Errorf("the workspace has no Go files in %s, where %s belongs", path.Dir(file), file)
			}
		}
	}
	for _, s := range table {
		if len(files.Dir(s.TestDir)) == 0 {
			return fmt.Errorf("the workspace has no Go files in %s, where stage %s's tests belong", s.TestDir, s.ID)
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

// Pristine: a learner's implementation in a clean copy of the course.
//
//	from the learner: .go files without tests, in       from the course: everything else, that is go.mod, go.sum,
//	 - packages that have functions of the course        labs, all tests, other packages, files that are not Go
//	 - packages that the course does not have

package grade

import (
	"bytes"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Limits of a learner's tree. Larger files are ignored with a notice.
const (
	maxFileBytes = 1 << 20  // of a Go file
	maxTreeBytes = 32 << 20 // of all Go files together
	maxEntries   = 50_000   // files and directories
	maxDepth     = 20       // nested directories
	maxListed    = 8        // files in one notice
)

// Pristine writes a copy of the course with the learner's implementation to dst, which must be empty or not exist. It
// returns notices for the instructor. table is the whole course, because a learner may have implemented more than the
// stages that are graded. Pristine does not follow symbolic links in the learner's tree.
func Pristine(courseRoot, learnerRoot, dst string, table []course.Stage) (notices []string, err error) {
	ours, err := overlay.Read(courseRoot)
	if err != nil {
		return nil, err
	}
	for p := range ours {
		if path.Base(p) == PackFile { // an instructor may keep hidden packs in the clone
			maps.DeleteFunc(ours, func(q string, _ []byte) bool { return strings.HasPrefix(q, path.Dir(p)+"/") })
		}
	}
	theirs, notices, err := readLearner(learnerRoot)
	if err != nil {
		return nil, err
	}
	a := assembly{course: ours, learner: theirs, learnerDirs: stageDirs(table), courseDirs: goDirs(ours)}
	if !a.isWorkspace() {
		return nil, fmt.Errorf("%s has none of the course's packages: is it a workspace?",
			learnerRoot)
	}
	result := a.combine()
	if err := result.WriteTo(dst); err != nil {
		return nil, fmt.Errorf("write the tree to grade: %w", err)
	}
	return append(notices, a.notices()...), nil
}

// assembly decides for each file whether the learner's or the course's version is graded.
type assembly struct {
	course, learner overlay.Files
	learnerDirs     map[string]bool // see stageDirs
	courseDirs      map[string]bool // directories of all packages of the course
}

// stageDirs returns the directories of the packages in which learners implement functions.
func stageDirs(table []course.Stage) map[string]bool {
	dirs := map[string]bool{}
	for _, s := range table {
		for _, file := range s.Files() {
			dirs[path.Dir(file)] = true
		}
	}
	return dirs
}

func goDirs(files overlay.Files) map[string]bool {
	dirs := map[string]bool{}
	for p := range files {
		if path.Ext(p) == ".go" {
			dirs[path.Dir(p)] = true
		}
	}
	return dirs
}

func (a assembly) isWorkspace() bool {
	for p := range a.learner {
		if a.learnerDirs[path.Dir(p)] {
			return true
		}
	}
	return false
}

// fromLearner reports whether the file is taken from the learner.
func (a assembly) fromLearner(p string) bool {
	if path.Ext(p) != ".go" || strings.HasSuffix(p, "_test.go") {
		return false
	}
	dir := path.Dir(p)
	afterGuard := dir >= "A" // see guardFiles
	return a.learnerDirs[dir] || !a.courseDirs[dir] && afterGuard && dir != "labs" && !strings.HasPrefix(dir, "labs/")
}

func (a assembly) combine() overlay.Files {
	result := overlay.Files{}
	for p, content := range a.course {
		if !a.fromLearner(p) {
			result[p] = content
		}
	}
	for p, content := range a.learner {
		if a.fromLearner(p) {
			result[p] = content
		}
	}
	return result
}

// notices lists the learner's files that differ but are not used, and unusual imports and directives.
func (a assembly) notices() []string {
	var unused, unusual []string
	for _, p := range a.learner.Paths() {
		content := a.learner[p]
		switch {
		case !a.fromLearner(p) && !bytes.Equal(content, a.course[p]):
			unused = append(unused, p)
		case a.fromLearner(p) && !bytes.Equal(content, a.course[p]):
			for _, what := range unusualCode(content, a.course[p]) {
				unusual = append(unusual, p+" "+what)
			}
		}
	}
	var notices []string
	if len(unused) > 0 {
		notices = append(notices, "not used (the course has its own): "+list(unused))
	}
	if len(unusual) > 0 {
		notices = append(notices, "check before you trust the grade: "+list(unusual))
	}
	return notices
}

func list(all []string) string {
	if len(all) > maxListed {
		return strings.Join(all[:maxListed], ", ") + fmt.Sprintf(" and %d more", len(all)-maxListed)
	}
	return strings.Join(all, ", ")
}

// unusualImports can reach the grader, or the system outside the process.
var unusualImports = []string{"unsafe", "reflect", "runtime", "plugin", "os", "io/ioutil", "syscall", "golang.org/x/sys", "net"}

// unusualCode returns the unusual imports and directives of a file that the course's version of it does not have.
func unusualCode(content, original []byte) []string {
	var found []string
	before := fileImports(original)
	for _, imported := range fileImports(content) {
		unusual := slices.ContainsFunc(unusualImports, func(door string) bool {
			return imported == door || strings.HasPrefix(imported, strings.TrimSuffix(door, "/")+"/")
		})
		if unusual && !slices.Contains(before, imported) {
			found = append(found, "imports "+imported)
		}
	}
	for _, directive := range []string{"//go:embed", "//go:cgo", "func init()"} {
		if bytes.Contains(content, []byte(directive)) && !bytes.Contains(original, []byte(directive)) {
			found = append(found, "has "+directive)
		}
	}
	return found
}

func fileImports(content []byte) []string {
	parsed, _ := parser.ParseFile(token.NewFileSet(), "", content, parser.ImportsOnly)
	if parsed == nil {
		return nil
	}
	var all []string
	for _, spec := range parsed.Imports {
		all = append(all, strings.Trim(spec.Path.Value, "`\""))
	}
	return all
}

var errTooLarge = errors.New("too large")

// readLearner reads the Go files and build files of a tree that may be malicious.
func readLearner(root string) (overlay.Files, []string, error) {
	dir, err := os.OpenRoot(root)
	if err != nil {
		return nil, nil, fmt.Errorf("read the tree to grade: %w", err)
	}
	defer dir.Close()
	files := overlay.Files{}
	var ignored []string
	total, entries := 0, 0
	err = fs.WalkDir(dir.FS(), ".", func(p string, d fs.DirEntry, err error) error {
		if entries++; entries > maxEntries {
			return errTooLarge
		}
		if err != nil {
			ignored = append(ignored, p+" (can't be read)")
			if d != nil && d.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if d.IsDir() {
			return enter(dir, p, d.Name())
		}
		if isLink := d.Type()&fs.ModeSymlink != 0; isLink && mayBeDir(dir, p) {
			ignored = append(ignored, p+" (a symbolic link, which is not followed: put the files themselves there)")
			return nil
		}
		if path.Ext(p) != ".go" && p != "go.mod" && p != "go.sum" {
			return nil
		}
		content, problem := readSmall(dir, p, d)
		if problem != "" {
			ignored = append(ignored, p+" ("+problem+")")
			return nil
		}
		if total += len(content); total > maxTreeBytes {
			return errTooLarge
		}
		files[p] = content
		return nil
	})
	if errors.Is(err, errTooLarge) {
		return nil, nil, fmt.Errorf("%s has more than %d files or %d MiB of Go code: it is not a workspace of this course",
			root, maxEntries, maxTreeBytes>>20)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the tree to grade: %w", err)
	}
	var notices []string
	if len(ignored) > 0 {
		notices = append(notices, "ignored: "+list(ignored))
	}
	return files, notices, nil
}

// enter returns fs.SkipDir for a directory that can't hold packages of the tree.
func enter(root *os.Root, p, name string) error {
	if p == "." {
		return nil
	}
	if name[0] == '.' || name[0] == '_' || name == "testdata" || name == "vendor" || p == "bin" {
		return fs.SkipDir
	}
	if _, err := root.Lstat(path.Join(p, "go.mod")); err == nil {
		return fs.SkipDir // a nested module
	}
	if strings.Count(p, "/") >= maxDepth {
		return fs.SkipDir
	}
	return nil
}

// mayBeDir reports whether a symbolic link points to a directory or out of the tree.
func mayBeDir(root *os.Root, link string) bool {
	info, err := root.Stat(filepath.FromSlash(link))
	return err != nil || info.IsDir()
}

// readSmall reads a regular file of limited size. problem explains why it could not.
func readSmall(root *os.Root, p string, d fs.DirEntry) (content []byte, problem string) {
	if !d.Type().IsRegular() {
		return nil, "not a regular file"
	}
	if info, err := d.Info(); err != nil || info.Size() > maxFileBytes {
		return nil, fmt.Sprintf("larger than %d KiB", maxFileBytes>>10)
	}
	content, err := root.ReadFile(filepath.FromSlash(p))
	if err != nil {
		return nil, "can't be read"
	}
	return append([]byte{}, content...), ""
}

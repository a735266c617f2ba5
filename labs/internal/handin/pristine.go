// Pristine: a student's implementation in a clean copy of the course.

package handin

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/module"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// Course is an instructor's clone, read once for any number of submissions. It is not safe for
// concurrent use.
type Course struct {
	root  string
	table []course.Stage
	files overlay.Files // without hidden packs

	// These fields are slow to compute, and are filled in on demand.
	starters  map[workspace.Setup]overlay.Files // the code that workspaces begin with
	solutions map[string]map[string]int         // the shapes in each stage's solution; see copied.go
}

// ReadCourse reads the clone at root, except for the given directories, in which an instructor may
// keep submissions and results. table lists all stages.
func ReadCourse(root string, table []course.Stage, except ...string) (*Course, error) {
	files, err := overlay.Read(root, except...)
	if err != nil {
		return nil, err
	}
	return &Course{
		root: root, table: table, files: workspace.WithoutPacks(files),
		starters: map[workspace.Setup]overlay.Files{}, solutions: map[string]map[string]int{},
	}, nil
}

// Files returns the course's files, for grade.Options.Reference. Callers must not modify them.
func (c *Course) Files() overlay.Files { return c.files }

// Version returns a hash of the course's code and tests.
func (c *Course) Version() string {
	return codeIn(c.files).Over(c.files.Under("labs/tests")).Version()
}

// Pristine writes a copy of the course with the student's implementation to dst, which must be
// empty or not exist. graded lists the stages to grade. It returns notices for the instructor.
func (c *Course) Pristine(s *Submission, dst string, graded []course.Stage) (notices []string, err error) {
	a := newAssembly(c.files, c.table)
	a.student = s.code
	result := a.combine()
	if err := result.WriteTo(dst); err != nil {
		return nil, fmt.Errorf("write the tree to grade: %w", err)
	}
	copies := c.copied(a.studentsPart(result), a.studentsPart(c.files), graded)
	return slices.Concat(s.notices, a.notices(), copies), nil
}

// assembly decides, for each file, whether to grade the student's version or the course's.
type assembly struct {
	course, student overlay.Files
	studentDirs     map[string]bool // see grade.StageDirs
	courseDirs      map[string]bool // directories of all course packages, in lowercase
	reserved        []string        // directories under which a student can't add packages
}

// newAssembly returns an assembly without the student's files.
func newAssembly(ours overlay.Files, table []course.Stage) assembly {
	a := assembly{course: ours, studentDirs: grade.StageDirs(table), courseDirs: goDirs(ours)}
	// The grader's check doesn't read generated code, or nested modules with their own paths.
	a.reserved = []string{grade.GeneratedDir}
	for p := range ours {
		if path.Base(p) == "go.mod" && p != "go.mod" {
			a.reserved = append(a.reserved, path.Dir(p))
		}
	}
	return a
}

// goDirs returns the directories that contain a Go file, in lowercase.
func goDirs(files overlay.Files) map[string]bool {
	dirs := map[string]bool{}
	for p := range files {
		if path.Ext(p) == ".go" {
			dirs[strings.ToLower(path.Dir(p))] = true
		}
	}
	return dirs
}

// fromStudent reports whether the student may supply the file.
func (a assembly) fromStudent(p string) bool {
	dir := path.Dir(p)
	// Go initializes packages in path order, and the guard's package begins with "0" (see
	// grade/guard.go). A student's package must sort after it, or it could read the guard's input.
	// This also keeps a student's files out of the guard's own directory.
	afterGuard := dir >= "A"
	// Some file systems are case-insensitive, so Labs/tests is the course's test directory there.
	// Import paths contain only ASCII characters.
	lower := strings.ToLower(dir)
	inTools := gofile.Within(lower, "labs") && !gofile.Within(lower, grade.TextbookDir)
	isFree := !a.courseDirs[lower] && !inTools && !gofile.Within(lower, a.reserved...)
	if !a.studentDirs[dir] && !(isFree && afterGuard) {
		return false
	}
	if isGoOrBuildFile(strings.ToLower(path.Base(p))) {
		return gofile.IsSource(p) && module.CheckImportPath(dir) == nil
	}
	return !a.course.Has(p) // an embedded file
}

// studentsPart keeps only the files that the student may supply.
func (a assembly) studentsPart(files overlay.Files) overlay.Files {
	part := maps.Clone(files)
	maps.DeleteFunc(part, func(p string, _ []byte) bool { return !a.fromStudent(p) })
	return part
}

// combine returns the tree to grade. None of the course's files remain where the student supplies
// them, so deleting a file doesn't bring back the reference's solution.
func (a assembly) combine() overlay.Files {
	given := maps.Clone(a.course)
	maps.DeleteFunc(given, func(p string, _ []byte) bool { return a.fromStudent(p) })
	return a.studentsPart(a.student).Over(given)
}

// notices lists the student's files that differ but are not used, and any unusual code that isn't
// in the course's version of a file.
func (a assembly) notices() []string {
	given := importsByDir(a.studentsPart(a.course))
	var notices []string
	for _, p := range a.studentsPart(a.student).Paths() {
		if !gofile.IsSource(p) || bytes.Equal(a.student[p], a.course[p]) {
			continue
		}
		if found := a.newUnusualCode(p, given[path.Dir(p)]); len(found) > 0 {
			notice := "check before you trust the grade: " + p + " " + strings.Join(found, ", ")
			notices = append(notices, grade.Printable(notice))
		}
	}
	return append(notices, grade.Notice("ignored (the course uses its own)", a.unused())...)
}

// unused returns the files that the student has changed or added but is not allowed to supply.
func (a assembly) unused() (files []string) {
	for _, p := range a.student.Paths() {
		isOwnTest := strings.HasSuffix(p, "_test.go") && !gofile.Within(p, "labs/tests")
		if !a.fromStudent(p) && !isOwnTest && !bytes.Equal(a.student[p], a.course[p]) {
			files = append(files, p)
		}
	}
	return files
}

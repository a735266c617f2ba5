// Hidden packs: directories with tests that students do not see, and a table of their points.
//
//	midterm/
//	  pack.toml        name = "midterm"
//	                   [[test]]
//	                   name = "TestBatchOfTenThousand"
//	                   points = 5
//	                   stage = "1a"              # the report names it midterm/1a
//	                   package = "engine"        # the directory of its file; "." if there is only one package
//	                   timeout_seconds = 20      # default 10
//	  engine/batch_test.go
//
// The files are in the graded tree only while the tests are being compiled. Tests embed any data
// they need.

package grade

import (
	"fmt"
	"go/token"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
)

// PackFile is the name of a pack's table.
const PackFile = workspace.PackFile

// packDir is where pack files are placed in the tree being graded.
const packDir = "labs/tests/hidden"

// Pack is a hidden pack.
type Pack struct {
	Name   string
	Stages []course.Stage // one per stage and package; the ids are NAME/STAGE
	Files  overlay.Files  // overlaid on the tree during compilation
}

// packList is the content of a PackFile.
type packList struct {
	Name  string     `toml:"name"`
	Tests []packTest `toml:"test"`
}

type packTest struct {
	Name           string `toml:"name"`
	Points         int    `toml:"points"`
	Stage          string `toml:"stage"`
	Package        string `toml:"package"`
	TimeoutSeconds int    `toml:"timeout_seconds"`
}

var packName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)

// LoadPack reads and validates a hidden pack. Its PackFile must list exactly the tests that its
// files declare. table holds the course's stages, and each test must name one of them. Errors
// identify the pack.
func LoadPack(dir string, table []course.Stage) (*Pack, error) {
	var l packList
	meta, err := toml.DecodeFile(filepath.Join(dir, PackFile), &l)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", filepath.Join(dir, PackFile), err)
	}
	fail := func(format string, args ...any) error {
		return fmt.Errorf("hidden pack %s: %s", dir, fmt.Sprintf(format, args...))
	}
	if unknown := meta.Undecoded(); len(unknown) > 0 {
		return nil, fail("%s has an unknown key: %s", PackFile, unknown[0])
	}
	if !packName.MatchString(l.Name) {
		return nil, fail("it needs a name of lowercase letters, digits, - and _, but has %q", l.Name)
	}
	if len(l.Tests) == 0 {
		return nil, fail("%s lists no tests", PackFile)
	}
	files, err := overlay.ReadWithModules(dir)
	if err != nil {
		return nil, err
	}
	// An editor may have made the pack a module, but its tests are compiled in the course's.
	maps.DeleteFunc(files, func(p string, _ []byte) bool { return path.Base(p) == "go.mod" })
	for i, t := range l.Tests {
		if err := checkPackTest(t, table); err != nil {
			return nil, fail("test %d: %v", i+1, err)
		}
	}
	if err := checkPackFiles(files, l.Tests); err != nil {
		return nil, fail("%v", err)
	}
	return makePack(l, files), nil
}

// checkPackTest validates one test in a PackFile. table holds the course's stages.
func checkPackTest(t packTest, table []course.Stage) error {
	switch {
	case !gofile.IsTestName(t.Name) || !token.IsIdentifier(t.Name):
		return fmt.Errorf("%q is not a valid test function name", t.Name)
	case t.Points < 1:
		return fmt.Errorf("%s is worth %d points: give it at least 1", t.Name, t.Points)
	case t.TimeoutSeconds < 0:
		return fmt.Errorf("%s has a negative timeout", t.Name)
	case !filepath.IsLocal(path.Join(".", t.Package)):
		return fmt.Errorf("%s: package %q is not a directory inside the pack", t.Name, t.Package)
	case !slices.ContainsFunc(table, func(s course.Stage) bool { return s.ID == t.Stage }):
		return fmt.Errorf("%s: there is no stage %q", t.Name, t.Stage)
	}
	return nil
}

// checkPackFiles compares the table with the tests in the files, package by package.
func checkPackFiles(files overlay.Files, tests []packTest) error {
	// The tests that have not been found yet, by directory and name.
	listed := map[string]bool{}
	for _, t := range tests {
		key := path.Join(".", t.Package, t.Name)
		if listed[key] {
			return fmt.Errorf("%s is listed twice", t.Name)
		}
		listed[key] = true
	}

	for _, p := range filter(files.Paths(), isTestFile) {
		s := newTestSources()
		if err := s.add(p, files[p]); err != nil {
			return err
		}
		for name := range s.tests {
			key := path.Join(path.Dir(p), name)
			if !listed[key] {
				return fmt.Errorf("%s declares %s, which %s does not list", p, name, PackFile)
			}
			delete(listed, key)
		}
	}
	for _, t := range tests {
		if listed[path.Join(".", t.Package, t.Name)] {
			return fmt.Errorf("%s is listed, but package %q does not declare it", t.Name, path.Join(".", t.Package))
		}
	}
	return nil
}

// AboutStage returns the course stage that a pack's stage tests: 1a for "midterm/1a/engine".
func AboutStage(id string) string {
	if parts := strings.Split(id, "/"); len(parts) > 1 {
		return parts[1]
	}
	return id
}

// makePack returns the pack, with its stages in the order of their first tests.
func makePack(l packList, files overlay.Files) *Pack {
	p := &Pack{Name: l.Name, Files: overlay.Files{}}
	for name, content := range files {
		if name != PackFile {
			p.Files[path.Join(packDir, l.Name, name)] = content
		}
	}

	for _, t := range l.Tests {
		id := l.Name + "/" + t.Stage
		dir := path.Join(packDir, l.Name, t.Package)
		i := slices.IndexFunc(p.Stages, func(s course.Stage) bool { return s.ID == id && s.TestDir == dir })
		if i < 0 {
			i = len(p.Stages)
			p.Stages = append(p.Stages, course.Stage{ID: id, Title: "hidden tests for " + t.Stage, TestDir: dir})
		}
		p.Stages[i].Tests = append(p.Stages[i].Tests, course.Test{Name: t.Name, Points: t.Points,
			TimeoutSeconds: t.TimeoutSeconds})
	}

	// If a stage's tests span several packages, their ids are still identical at this point. Every
	// package but the first appends its name to the id.
	for i := range p.Stages {
		for j := range i {
			if p.Stages[j].ID == p.Stages[i].ID {
				p.Stages[i].ID += "/" + path.Base(p.Stages[i].TestDir)
			}
		}
	}
	return p
}

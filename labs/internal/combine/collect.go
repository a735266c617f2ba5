// Step 1: collect the student's code.

package combine

import (
	"bytes"
	"fmt"
	"go/build"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Code is a student's code, together with the course that it belongs to. It is not safe for
// concurrent use.
type Code struct {
	// Files holds the Go files that are built in the packages with exercises, and in the student's
	// own packages that these import. A stage's file that is missing is recorded as deleted.
	Files overlay.Files

	reference overlay.Files
	table     []course.Stage
	module    string
	provided  map[string][]string // the reference's Go files by directory, without tests

	dirs   []string  // the packages that were read
	theirs []*source // the student's files that differ from the reference's

	// These fields describe the reference, and are filled in on demand.
	ours     map[string]*source              // by path
	declared map[string]map[fullName]*symbol // by directory and key
	helpers  map[string]*helpers             // by stage ID
}

// Collect reads the code in the tree at root, including the student's tests. The reference must
// hold go.mod and all the course's packages.
func Collect(root string, reference overlay.Files, table []course.Stage) (*Code, error) {
	c := &Code{
		Files: overlay.Files{}, reference: reference, table: table, module: modfile.ModulePath(reference["go.mod"]),
		provided: map[string][]string{}, ours: map[string]*source{}, helpers: map[string]*helpers{},
		declared: map[string]map[fullName]*symbol{},
	}
	for _, name := range reference.Paths() {
		if gofile.IsSource(name) && reference.Has(name) {
			c.provided[path.Dir(name)] = append(c.provided[path.Dir(name)], name)
		}
	}
	for _, s := range table {
		for _, file := range s.Files() {
			c.Files.Delete(file)
		}
	}

	dirs := c.StageDirs()
	for i := 0; i < len(dirs); i++ {
		files, err := c.readDir(root, dirs[i])
		if err != nil {
			return nil, fmt.Errorf("read the code in %s: %w", dirs[i], err)
		}
		c.theirs = append(c.theirs, files...)
		for _, s := range symbolsOf(files) {
			if dir, isOwn := c.ownPackage(s); isOwn && !slices.Contains(dirs, dir) {
				dirs = append(dirs, dir)
			}
		}
	}
	c.dirs = dirs
	return c, nil
}

// Covers reports whether Collect has read the package in dir.
func (c *Code) Covers(dir string) bool { return slices.Contains(c.dirs, dir) }

// OwnDirs returns the directories of the student's own packages.
func (c *Code) OwnDirs() []string { return slices.Clone(c.dirs[len(c.StageDirs()):]) }

// Supplied returns the stages whose exercises the reference supplies while a stage is tested. See
// [starter.Supplied].
func (c *Code) Supplied(stage string) []course.Stage {
	return starter.Supplied(c.Files, c.table, stage)
}

// WithoutTests returns the code for a build that doesn't include the student's tests.
func (c *Code) WithoutTests() *Code {
	rest := *c
	rest.theirs = slices.DeleteFunc(slices.Clone(c.theirs), func(file *source) bool { return isTest(file.path) })
	return &rest
}

// readDir adds a package to c.Files, and returns the files that the student has changed or added.
func (c *Code) readDir(root, dir string) (changed []*source, err error) {
	names, err := fs.Glob(os.DirFS(root), dir+"/[^._]*.go")
	if err != nil {
		return nil, err
	}
	files, err := overlay.ReadText(root, names)
	if err != nil {
		return nil, err
	}
	for _, name := range files.Paths() {
		text := files[name]
		isBuilt := matchesConstraints(name, text)
		if isBuilt {
			c.Files[name] = text
		}
		if c.reference.Has(name) && bytes.Equal(text, c.reference[name]) {
			continue
		}
		file := parseSource(name, text)
		packageName := file.syntax.Name.Name
		if isTest(name) && strings.HasSuffix(packageName, "_test") {
			continue // an external test is a separate package
		}
		isStray := len(c.provided[dir]) > 0 && packageName != c.parsed(c.provided[dir][0]).syntax.Name.Name
		if !isBuilt || isStray {
			file = unbuilt(name, text)
		}
		changed = append(changed, file)
	}
	return changed, nil
}

// matchesConstraints reports whether the go command builds a file, or at least tries to.
func matchesConstraints(name string, text []byte) bool {
	context := build.Default
	context.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
	matches, err := context.MatchFile(path.Split(name))
	return matches || err != nil
}

// ownPackage returns the directory of an imported package, if the student has added that package.
func (c *Code) ownPackage(s *symbol) (dir string, isOwn bool) {
	if s.kind != imported {
		return "", false
	}
	dir, inModule := strings.CutPrefix(s.importPath(), c.module+"/")
	isPlain := fs.ValidPath(dir) && !strings.ContainsAny(dir, `*?[\`)
	return dir, inModule && isPlain && len(c.provided[dir]) == 0
}

// StageDirs returns the directories of the packages with exercises, sorted.
func (c *Code) StageDirs() []string { return slices.Sorted(slices.Values(starter.Dirs(c.table...))) }

// IsEdited reports whether any of a stage's files differs from the reference's.
func (c *Code) IsEdited(s course.Stage) bool {
	return slices.ContainsFunc(s.Files(), func(file string) bool {
		return !bytes.Equal(c.Files[file], c.reference[file])
	})
}

// parsed returns one of the reference's files.
func (c *Code) parsed(name string) *source {
	if c.ours[name] == nil {
		c.ours[name] = parseSource(name, c.reference[name])
	}
	return c.ours[name]
}

// inReference returns the reference's declaration with the same key as s, or nil.
func (c *Code) inReference(s *symbol) *symbol {
	if !s.isDeclaration() {
		return nil
	}
	if c.declared[s.dir] == nil {
		c.declared[s.dir] = map[fullName]*symbol{}
		for _, name := range c.provided[s.dir] {
			for _, ours := range c.parsed(name).symbols {
				if ours.isDeclaration() {
					c.declared[s.dir][ours.key()] = ours
				}
			}
		}
	}
	return c.declared[s.dir][s.key()]
}

func symbolsOf(files []*source) (symbols []*symbol) {
	for _, file := range files {
		symbols = append(symbols, file.symbols...)
	}
	return symbols
}

// stageOf returns the stage that a file belongs to, if it is one of the given stages.
func stageOf(stages []course.Stage, file string) (stage course.Stage, found bool) {
	for _, s := range stages {
		if slices.ContainsFunc(s.Functions, func(f course.Function) bool { return f.File == file }) {
			return s, true
		}
	}
	return course.Stage{}, false
}

func belongsTo(stages []course.Stage, file string) bool {
	_, found := stageOf(stages, file)
	return found
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

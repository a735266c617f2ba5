// The files that a stage's tests depend on.

package grade

import (
	"errors"
	"fmt"
	"go/parser"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/prune"
)

// Sources returns testDir, the directories of the module's packages that its tests import directly
// or indirectly, and all the Go files in them. Paths are relative to root. The code need not
// compile.
func Sources(root, testDir string) (dirs, files []string, err error) {
	p, err := readProgram(root, testDir, nil)
	if err != nil {
		return nil, nil, err
	}
	dirs = p.reachable(testDir)
	for _, dir := range dirs {
		files = append(files, p.packages[dir].files.Paths()...)
	}
	slices.Sort(files)
	return dirs, files, nil
}

// program is the part of the module from which the go command builds a test binary.
type program struct {
	module   string
	packages map[string]*sourcePackage // by directory
}

// sourcePackage is one directory in a program.
type sourcePackage struct {
	files   overlay.Files     // the Go files, by path relative to the root
	foreign []string          // files that the go command would pass to an assembler, C compiler or linker
	imports map[string]string // maps each import path to the first file that imports it
	err     error             // why a file's imports are unknown
}

// foreignExtensions are the extensions of the non-Go files that the go command builds.
var foreignExtensions = strings.Fields(".s .S .sx .syso .c .cc .cpp .cxx .m .f .F .for .f90 .swig .swigcxx")

// readProgram reads the tests in testDir and the module's packages that they import, directly or
// indirectly. It sees the tree with changes overlaid on it.
func readProgram(root, testDir string, changes overlay.Files) (*program, error) {
	p := &program{module: modulePath(root), packages: map[string]*sourcePackage{}}
	if p.module == "" {
		return nil, fmt.Errorf("%s has no go.mod: run this at the root of the tree", root)
	}
	for queue := []string{testDir}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		if p.packages[dir] != nil {
			continue
		}
		pkg, err := readPackage(root, dir, dir == testDir, changes)
		if err != nil {
			return nil, fmt.Errorf("look for the sources of %s: %w", testDir, err)
		}
		p.packages[dir] = pkg
		queue = append(queue, p.importedBy(dir)...)
	}
	if len(p.packages[testDir].files) == 0 {
		return nil, fmt.Errorf("there are no tests in %s", testDir)
	}
	return p, nil
}

// readPackage reads a directory. Like the go command, it follows symbolic links. A missing
// directory is treated as empty; the compiler will report it.
func readPackage(root, dir string, withTests bool, changes overlay.Files) (*sourcePackage, error) {
	entries, err := os.ReadDir(filepath.Join(root, filepath.FromSlash(dir)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	names := changes.Dir(dir).Paths()
	for _, e := range entries {
		if _, changed := changes[path.Join(dir, e.Name())]; !changed && !e.IsDir() {
			names = append(names, e.Name())
		}
	}

	pkg := &sourcePackage{files: overlay.Files{}, imports: map[string]string{}}
	for _, name := range names {
		file := path.Join(dir, name)
		switch {
		case gofile.IsSkipped(name):
		case slices.Contains(foreignExtensions, path.Ext(name)):
			pkg.foreign = append(pkg.foreign, file)
		case gofile.IsSource(name) || withTests && isTestFile(name):
			content := changes[file]
			if content == nil {
				if content, err = os.ReadFile(filepath.Join(root, filepath.FromSlash(file))); err != nil {
					return nil, err
				}
			}
			pkg.add(file, content)
		}
	}
	return pkg, nil
}

// add records a Go file and as many of its imports as can be parsed.
func (pkg *sourcePackage) add(name string, content []byte) {
	pkg.files[name] = content
	file, err := gofile.Parse(name, content, parser.ImportsOnly)
	if pkg.err == nil {
		pkg.err = err
	}
	for _, spec := range file.Imports {
		if imported := gofile.ImportPath(spec); pkg.imports[imported] == "" {
			pkg.imports[imported] = name
		}
	}
}

// version returns a hash of the program's Go files.
func (p *program) version() string {
	code := overlay.Files{}
	for _, pkg := range p.packages {
		maps.Copy(code, pkg.files)
	}
	return code.Version()
}

// dirOf returns the directory of an imported package. ok is false if it is not in the module.
func (p *program) dirOf(imported string) (dir string, ok bool) {
	if imported == p.module {
		return ".", true
	}
	dir, ok = strings.CutPrefix(imported, p.module+"/")
	return dir, ok && fs.ValidPath(dir)
}

// importedBy returns the directories of the module's packages imported by the package in dir.
func (p *program) importedBy(dir string) (dirs []string) {
	for _, imported := range slices.Sorted(maps.Keys(p.packages[dir].imports)) {
		if next, ours := p.dirOf(imported); ours {
			dirs = append(dirs, next)
		}
	}
	return dirs
}

// reachable returns the given directories of the program, followed by those of the packages they
// import, directly or indirectly.
func (p *program) reachable(from ...string) []string {
	dirs := slices.Clone(from)
	for i := 0; i < len(dirs); i++ {
		for _, next := range p.importedBy(dirs[i]) {
			if !slices.Contains(dirs, next) {
				dirs = append(dirs, next)
			}
		}
	}
	return dirs
}

// prunedFor returns the changes that remove the code which some tests in testDir don't need. It
// leaves alone the code under test, and what imports no exercise, which an edit doesn't recompile.
func (p *program) prunedFor(testDir string, tests []course.Test, hasExercises map[string]bool) (overlay.Files, error) {
	isExercise := func(dir string) bool { return hasExercises[dir] }
	underTest := p.reachable(filter(p.reachable(testDir), isExercise)...)
	packages := map[string]overlay.Files{}
	for dir, pkg := range p.packages {
		if !slices.Contains(underTest, dir) && slices.ContainsFunc(p.reachable(dir), isExercise) {
			packages[path.Join(p.module, dir)] = pkg.files
		}
	}
	var names []string
	for _, t := range tests {
		names = append(names, t.Name)
	}
	return prune.Unreachable(packages, path.Join(p.module, testDir), names)
}

// StageDirs returns the directories of the packages in which students implement functions.
func StageDirs(table []course.Stage) map[string]bool {
	dirs := map[string]bool{}
	for _, s := range table {
		for _, file := range s.Files() {
			dirs[path.Dir(file)] = true
		}
	}
	return dirs
}

// The files that a stage's tests depend on.

package grade

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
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
	"tinykv/labs/internal/starter"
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
		case skippedByGo(name):
		case slices.Contains(foreignExtensions, path.Ext(name)):
			pkg.foreign = append(pkg.foreign, file)
		case isSource(name) || withTests && isTestFile(name):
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
	file, err := parse(name, content, parser.ImportsOnly)
	if pkg.err == nil {
		pkg.err = err
	}
	for _, spec := range file.Imports {
		if imported := importPath(spec); pkg.imports[imported] == "" {
			pkg.imports[imported] = name
		}
	}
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

// parse returns as much of a file's syntax tree as can be parsed, and the first syntax error. Later
// errors are usually caused by the first.
func parse(name string, content []byte, mode parser.Mode) (*ast.File, error) {
	// ParseFile returns nil only if it can't read the source, and here the source is in memory.
	file, err := parser.ParseFile(token.NewFileSet(), name, string(content), mode|parser.SkipObjectResolution)
	if list, ok := errors.AsType[scanner.ErrorList](err); ok {
		err = fmt.Errorf("%s: syntax error: %s", list[0].Pos, list[0].Msg)
	}
	return file, err
}

// Fingerprint returns a hash of a stage's own files, its tests, the other code it reaches
// ([starter.Reached]), and the student's own packages that its packages import. It returns "" if
// they can't be read. Everything else is excluded: work on a later stage adds fields and helpers to
// the same packages, but that is no reason to rerun the tests.
func Fingerprint(root string, reference overlay.Files, table []course.Stage, s course.Stage) string {
	files, err := starter.Read(root, s)
	tests, testsErr := readPackage(root, s.TestDir, true, nil)
	if !s.InDatabase() { // the student writes the whole package and its subpackages
		files, err = overlay.Read(filepath.Join(root, path.Dir(s.Files()[0])))
	}
	own, ownErr := ownPackages(root, reference, files)
	if err != nil || testsErr != nil || ownErr != nil {
		return ""
	}
	h := sha256.New()
	for _, name := range tests.files.Paths() {
		h.Write(tests.files[name])
	}
	for _, name := range files.Paths() {
		if slices.Contains(s.Files(), name) || !s.InDatabase() && isSource(name) {
			h.Write(files[name])
		}
	}
	h.Write(starter.Reached(files, reference, table, s))
	for _, name := range own.Paths() {
		h.Write(own[name])
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// ownPackages returns the Go files in the packages that the student has added and that importers
// import, either directly or through other such packages.
func ownPackages(root string, reference, importers overlay.Files) (overlay.Files, error) {
	first := &sourcePackage{files: overlay.Files{}, imports: map[string]string{}}
	for name, content := range importers {
		if isSource(name) {
			first.add(name, content)
		}
	}
	const start = "" // not the name of any directory
	p := &program{module: modulePath(root), packages: map[string]*sourcePackage{start: first}}
	own := overlay.Files{}
	for queue := p.importedBy(start); len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		isProvided := slices.ContainsFunc(reference.Dir(dir).Paths(), isSource)
		if isProvided || p.packages[dir] != nil {
			continue
		}
		pkg, err := readPackage(root, dir, false, nil)
		if err != nil {
			return nil, err
		}
		p.packages[dir] = pkg
		maps.Copy(own, pkg.files)
		queue = append(queue, p.importedBy(dir)...)
	}
	return own, nil
}

// What the code under test may use. All checks read the syntax tree, because Go has many ways to
// spell the same program.

package grade

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"tinykv/labs/course"
)

// forbiddenImports maps packages that the code under test must not import to the reason. The
// packages below them are forbidden too.
var forbiddenImports = map[string]string{
	"flag":          "flags select the tests and their seeds",
	"testing":       "it controls the tests",
	"C":             "the C compiler can read any file",
	"unsafe":        "it can read and modify the tests' memory",
	"runtime/debug": "it can dump the tests' memory",
	"plugin":        "it loads code that the grader hasn't seen",
}

// generatedDir has the code that protoc generates. That code imports unsafe, so checkCode skips
// the directory. In return, Pristine takes no file in the directory from a student.
const generatedDir = "proto"

// finishedSolutions maps a directory with exercises to packages that already do its job. A path is
// either in the module, without the module's name, or in a dependency.
var finishedSolutions = map[string][]string{
	"kv/engine/badger": {"kv/engine/mem", "kv/engine/pebble", "github.com/cockroachdb/pebble"},
	"raft":             {textbookDir, "go.etcd.io"},
}

// textbookDir has the packages that a student writes from nothing.
const textbookDir = "labs/textbook"

// checkCode returns an error if the code under test could change what the tests do, if it uses a
// finished solution, or if that can't be checked. The code under test is the program's packages
// that have exercises, and the packages of the module that these import.
func (p *program) checkCode(stages []course.Stage) error {
	hasExercises := stageDirs(stages)
	var exercises []string
	for _, dir := range slices.Sorted(maps.Keys(p.packages)) {
		if err := p.packages[dir].err; err != nil {
			return err
		}
		if hasExercises[dir] {
			exercises = append(exercises, dir)
		}
	}
	for _, dir := range p.reachable(exercises...) {
		if err := p.packages[dir].check(); err != nil && !within(dir, generatedDir) {
			return err
		}
	}
	for _, dir := range exercises {
		if err := p.checkOwnWork(dir, hasExercises); err != nil {
			return err
		}
	}
	return nil
}

// check returns an error if the package could change what the tests do.
func (pkg *sourcePackage) check() error {
	if len(pkg.foreign) > 0 {
		return fmt.Errorf("%s is not Go, but the code under test must be: a grader can't check other files",
			pkg.foreign[0])
	}
	for _, name := range slices.DeleteFunc(pkg.files.Paths(), func(name string) bool { return !isSource(name) }) {
		// The compiler accepts some files on which the parser gives up, so it can't be left to
		// refuse them.
		file, err := parse(name, pkg.files[name], parser.ParseComments)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			for forbidden, why := range forbiddenImports {
				if within(importPath(spec), forbidden) {
					return fmt.Errorf("%s imports %s, which the code under test must not use, "+
						"directly or through other packages: %s", name, importPath(spec), why)
				}
			}
		}
		if slices.Contains(directives(file), "go:linkname") {
			return fmt.Errorf("%s has a go:linkname directive, which the code under test must not use: it gives "+
				"access to the tests", name)
		}
	}
	return nil
}

// checkOwnWork returns an error if the package in the directory exercise leaves its job to another
// package. The reference supplies the stages that a student hasn't written, so a package in
// textbookDir may use no other package with exercises. It may use no dependency either.
func (p *program) checkOwnWork(exercise string, hasExercises map[string]bool) error {
	for _, dir := range p.reachable(exercise) {
		imports := p.packages[dir].imports
		for _, imported := range slices.Sorted(maps.Keys(imports)) {
			target, ours := p.dirOf(imported)
			target = strings.ToLower(target) // some file systems ignore case
			host, _, _ := strings.Cut(imported, "/")
			isDependency := !ours && strings.Contains(host, ".")
			isOtherStage := ours && hasExercises[target]
			switch {
			case within(exercise, textbookDir) && (isDependency || isOtherStage):
				return fmt.Errorf("%s imports %s, but %s must not use third-party libraries or another stage's code, "+
					"directly or through other packages: use the standard library",
					imports[imported], imported, exercise)
			case withinAny(target, finishedSolutions[exercise]):
				return fmt.Errorf("%s imports %s, which %s must not use, directly or through other packages: it "+
					"already solves the exercise", imports[imported], imported, exercise)
			}
		}
	}
	return nil
}

// harmlessImports are the packages that only compute. The packages below them are harmless too.
var harmlessImports = []string{
	"bufio", "bytes", "cmp", "container", "context", "encoding", "errors", "fmt", "hash", "iter", "log", "maps",
	"math", "regexp", "slices", "sort", "strconv", "strings", "sync", "time", "unicode",
}

// systemImports can reach the grader, or the system outside the process. Some files that the course
// gives to the student already import them, so the import alone would not show what a student has
// added. For these packages unusualCode therefore lists each use.
var systemImports = []string{"reflect", "runtime", "os", "io/ioutil", "syscall", "golang.org/x/sys", "net"}

// unusualCode describes what a file has that no exercise needs: "imports os", "has an init
// function". The argument usual reports whether an import is ordinary for the file's package.
func unusualCode(file *ast.File, usual func(imported string) bool) (found []string) {
	for _, spec := range file.Imports {
		imported := importPath(spec)
		harmless := withinAny(imported, harmlessImports) || imported == "io" // but not the packages below io
		switch {
		case withinAny(imported, systemImports):
			found = append(found, usesOf(file, spec)...)
		case !harmless && !usual(imported):
			found = append(found, "imports "+imported)
		}
	}
	for _, directive := range directives(file) {
		if directive != "go:build" {
			found = append(found, "has a "+directive+" directive")
		}
	}
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil && decl.Name.Name == "init" {
				found = append(found, "has an init function")
			}
		case *ast.GenDecl:
			if decl.Tok == token.VAR && callsOwnCode(decl) {
				found = append(found, "runs its own code to initialize "+strings.Join(declaredNames(decl), ", "))
			}
		}
	}
	return found
}

// usesOf describes the uses of an imported package: "uses os.Exit".
func usesOf(file *ast.File, spec *ast.ImportSpec) (uses []string) {
	imported := importPath(spec)
	name := path.Base(imported)
	if spec.Name != nil {
		name = spec.Name.Name
	}
	ast.Inspect(file, func(node ast.Node) bool {
		if selector, ok := node.(*ast.SelectorExpr); ok && types.ExprString(selector.X) == name {
			uses = append(uses, "uses "+imported+"."+selector.Sel.Name)
		}
		return true
	})
	if len(uses) == 0 { // The name is "." or "_".
		return []string{"imports " + imported}
	}
	return uses
}

// callsOwnCode reports whether a declaration calls a function literal or a function of its package.
func callsOwnCode(decl *ast.GenDecl) (calls bool) {
	ast.Inspect(decl, func(node ast.Node) bool {
		if call, ok := node.(*ast.CallExpr); ok {
			switch function := ast.Unparen(call.Fun).(type) {
			case *ast.FuncLit:
				calls = true
			case *ast.Ident:
				isPredeclared := types.Universe.Lookup(function.Name) != nil // such as make or int
				calls = calls || !isPredeclared
			}
		}
		return true
	})
	return calls
}

// syntaxOf returns as much of a file's syntax as can be parsed. It serves to sort files and to
// write notices. No points depend on the rest, because checkCode refuses a file with an error.
func syntaxOf(content []byte) *ast.File {
	file, _ := parse("", content, parser.ParseComments)
	return file
}

// importPath returns the path of an import as the compiler reads it.
func importPath(spec *ast.ImportSpec) string {
	imported, _ := strconv.Unquote(spec.Path.Value) // the compiler refuses an invalid string
	return imported
}

// directives returns the directives of a file, such as "go:embed".
func directives(file *ast.File) (found []string) {
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if strings.HasPrefix(comment.Text, "//go:") {
				words := strings.Fields(strings.TrimPrefix(comment.Text, "//"))
				found = append(found, words[0])
			}
		}
	}
	return found
}

// declaredNames returns the names that a declaration introduces. A method has its type in front.
func declaredNames(decl ast.Decl) (names []string) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if decl.Recv == nil || len(decl.Recv.List) == 0 {
			return []string{decl.Name.Name}
		}
		receiver := types.ExprString(decl.Recv.List[0].Type)
		return []string{strings.TrimPrefix(receiver, "*") + "." + decl.Name.Name}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for _, name := range spec.Names {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

// within reports whether the slash-separated path p is dir or below dir.
func within(p, dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") }

func withinAny(p string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(p, dir) })
}

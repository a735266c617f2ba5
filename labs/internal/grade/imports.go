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
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tinykv/labs/course"
)

// forbiddenImports maps packages that the code under test must not import to the reason. The
// packages below them are forbidden too.
var forbiddenImports = map[string]string{
	"flag":          "flags choose the tests and their seeds",
	"testing":       "it controls the tests",
	"C":             "the C compiler can read any file",
	"unsafe":        "it can read and change the memory of the tests",
	"runtime/debug": "it can dump the memory of the tests",
	"plugin":        "it loads code that the grader hasn't seen",
}

// generatedDir has the code that protoc generates. That code imports unsafe, so forbiddenCode skips
// the directory. In return, Pristine takes no file in the directory from a learner.
const generatedDir = "proto"

// forbiddenCode returns a message if the packages of the stages, or packages of the module that
// they import, could change what the tests do. Otherwise it returns "".
func forbiddenCode(root string, stages []course.Stage) string {
	dirs := slices.Sorted(maps.Keys(stageDirs(stages)))
	const noTestDir = ""
	_, files, _ := reachable(root, dirs, noTestDir) // the compiler reports what can't be read
	for _, name := range files {
		if within(name, generatedDir) {
			continue
		}
		// The compiler accepts some files on which the parser gives up, so it can't be left to
		// refuse them.
		content, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name)))
		if err != nil {
			return err.Error()
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, content,
			parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err.Error()
		}
		for _, spec := range file.Imports {
			for forbidden, why := range forbiddenImports {
				if within(importPath(spec), forbidden) {
					return fmt.Sprintf("%s imports %s, which the code under test must not use, "+
						"directly or through other packages: %s", name, importPath(spec), why)
				}
			}
		}
		if slices.Contains(directives(file), "go:linkname") {
			return name +
				" has a go:linkname directive, which the code under test must not use: it reaches into the tests"
		}
	}
	return ""
}

// harmlessImports are the packages that only compute. The packages below them are harmless too.
var harmlessImports = []string{
	"bufio", "bytes", "cmp", "container", "context", "encoding", "errors", "fmt", "hash", "iter", "log", "maps",
	"math", "regexp", "slices", "sort", "strconv", "strings", "sync", "time", "unicode",
}

// systemImports can reach the grader, or the system outside the process. Some files that the course
// gives to the learner already import them, so the import alone would not show what a learner has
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

// parse returns as much of a file's syntax as can be parsed. forbiddenCode refuses the rest.
func parse(content []byte) *ast.File {
	// ParseFile returns nil only if it can't read the source, and here the source is in memory.
	file, _ := parser.ParseFile(token.NewFileSet(), "", string(content),
		parser.ParseComments|parser.SkipObjectResolution)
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

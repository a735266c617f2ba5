// Notes for the instructor about code that no exercise needs.

package handin

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"

	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
)

// importsByDir returns the imports of the Go files in each directory.
func importsByDir(files overlay.Files) map[string][]string {
	imports := map[string][]string{}
	for p, content := range files {
		for _, spec := range gofile.Syntax(content).Imports {
			imports[path.Dir(p)] = append(imports[path.Dir(p)], gofile.ImportPath(spec))
		}
	}
	return imports
}

// newUnusualCode describes unusual code in the student's file p that isn't in the course's version.
// given holds the imports from the course's version of the package.
func (a assembly) newUnusualCode(p string, given []string) []string {
	usual := func(imported string) bool {
		dir, inModule := strings.CutPrefix(imported, modfile.ModulePath(a.course["go.mod"])+"/")
		isStudentsPackage := inModule && !a.courseDirs[dir]
		return slices.Contains(given, imported) || isStudentsPackage
	}

	// Each finding in the course's version cancels out one identical finding in the student's.
	file, err := gofile.Parse(p, a.student[p], parser.ParseComments)
	if err != nil {
		return []string{"can't be parsed, so no test that needs it is built"}
	}
	found := unusualCode(file, usual)
	for _, old := range unusualCode(gofile.Syntax(a.course[p]), usual) {
		if i := slices.Index(found, old); i >= 0 {
			found = slices.Delete(found, i, i+1)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// harmlessImports are the packages that only do computation. Their subpackages are harmless too.
var harmlessImports = []string{
	"bufio", "bytes", "cmp", "container", "context", "encoding", "errors", "fmt", "hash", "iter", "log", "maps",
	"math", "regexp", "slices", "sort", "strconv", "strings", "sync", "time", "unicode",
}

// systemImports can reach the grader or the system outside the process. Some files given to the
// student already import them, so the import alone would not show what the student added. For these
// packages, unusualCode therefore lists each use.
var systemImports = []string{"reflect", "runtime", "os", "io/ioutil", "syscall", "unsafe", "golang.org/x/sys", "net"}

// unusualCode describes anything in a file that no exercise needs: "imports os", "has an init
// function". usual reports whether an import is normal for the file's package.
func unusualCode(file *ast.File, usual func(imported string) bool) (found []string) {
	for _, spec := range file.Imports {
		imported := gofile.ImportPath(spec)
		harmless := gofile.Within(imported, harmlessImports...) || imported == "io" // but not io's subpackages
		isSystem, uses := gofile.Within(imported, systemImports...), gofile.Uses(file, spec)
		switch {
		case isSystem && len(uses) > 0:
			for _, name := range uses {
				found = append(found, "uses "+imported+"."+name)
			}
		case isSystem || !harmless && !usual(imported):
			found = append(found, "imports "+imported)
		}
	}
	for directive := range gofile.Directives(file) {
		if directive != "build" {
			found = append(found, "has a go:"+directive+" directive")
		}
	}
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil && decl.Name.Name == "init" {
				found = append(found, "has an init function")
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if decl.Tok == token.VAR && callsOwnCode(spec) {
					found = append(found, "runs its own code to initialize "+spec.(*ast.ValueSpec).Names[0].Name)
				}
			}
		}
	}
	return found
}

// callsOwnCode reports whether a declaration calls a function literal or a function in its package.
func callsOwnCode(decl ast.Spec) (calls bool) {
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

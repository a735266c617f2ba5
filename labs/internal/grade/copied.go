// Functions that equal the reference's.

package grade

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// Copied returns a notice for each stage in which more than half of the functions equal the reference's, apart from comments, layout and
// names. Fewer prove little: a short function has only one natural form.
func Copied(learner, reference overlay.Files, stages []course.Stage) (notices []string) {
	for _, s := range stages {
		theirs, ours := shapes(learner, s), shapes(reference, s)
		equal := 0
		for _, f := range s.Functions {
			if key := path.Dir(f.File) + " " + f.Name; ours[key] != "" && ours[key] == theirs[key] {
				equal++
			}
		}
		if 2*equal > len(s.Functions) {
			notices = append(notices, fmt.Sprintf("stage %s equals the reference in %d of its %d functions, apart from comments and names",
				s.ID, equal, len(s.Functions)))
		}
	}
	return notices
}

// shapes returns the shapes of the functions in the files of a stage, by directory and name.
func shapes(tree overlay.Files, s course.Stage) map[string]string {
	all := map[string]string{}
	for _, name := range s.Files() {
		file, err := parser.ParseFile(token.NewFileSet(), name, string(tree[name]), parser.SkipObjectResolution)
		if err != nil {
			continue
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
				receiver := ""
				if f.Recv != nil && len(f.Recv.List) == 1 {
					receiver = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "."
				}
				all[path.Dir(name)+" "+receiver+f.Name.Name] = shape(f.Body)
			}
		}
	}
	return all
}

// shape returns a syntax tree as text, with a number for each name and without the contents of strings.
func shape(body ast.Node) string {
	var b strings.Builder
	numbers := map[string]int{}
	ast.Inspect(body, func(n ast.Node) bool {
		fmt.Fprintf(&b, "%T ", n)
		switch n := n.(type) {
		case *ast.Ident:
			if numbers[n.Name] == 0 {
				numbers[n.Name] = len(numbers) + 1
			}
			fmt.Fprint(&b, numbers[n.Name])
		case *ast.BinaryExpr:
			fmt.Fprint(&b, n.Op)
		case *ast.BasicLit:
			if n.Kind != token.STRING {
				b.WriteString(n.Value)
			}
		}
		return true
	})
	return b.String()
}

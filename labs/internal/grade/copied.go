// Functions that equal the reference's.

package grade

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// Copied returns a notice for each stage in which the learner has more than half of the reference's functions, apart from comments, layout and
// names. Fewer prove little: a short function has only one natural form.
func Copied(learner, reference overlay.Files, stages []course.Stage) (notices []string) {
	for _, s := range stages {
		solution, _ := starter.Solution(reference, s) // if the reference is broken, the grade says so
		var theirs []string
		for _, name := range s.Files() {
			theirs = append(theirs, shapes(string(learner[name]))...)
		}
		equal, all := 0, 0
		for _, d := range solution {
			for _, ours := range shapes("package p\n" + d.Text) {
				all++
				if slices.Contains(theirs, ours) {
					equal++
				}
			}
		}
		if 2*equal > all {
			notices = append(notices, fmt.Sprintf("stage %s equals the reference in %d of its %d functions, apart from comments and names",
				s.ID, equal, all))
		}
	}
	return notices
}

// shapes returns the shapes of the functions in a file, or nothing if it can't be parsed.
func shapes(source string) (all []string) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
			all = append(all, shape(f.Body))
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

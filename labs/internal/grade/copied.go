// Functions that equal the reference's.

package grade

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// copied returns a notice for each stage in which the learner has more than half of the reference's
// functions, apart from comments, layout and names. Fewer prove little: a short function has only
// one natural form.
//
// theirs are all files that a learner may supply, so it doesn't matter in which file a function is.
// ours are the same files in the course.
func copied(theirs, ours, reference overlay.Files, stages []course.Stage) (notices []string) {
	inTheirs, inOurs := shapes(theirs), shapes(ours)
	for _, s := range stages {
		solution, _ := starter.Solution(reference, s) // if the reference is broken, the grade says so
		text := "package p\n"
		for _, d := range solution {
			text += d.Text + "\n"
		}
		equal, all := 0, 0
		for shape, n := range shapes(overlay.Files{"solution.go": []byte(text)}) {
			elsewhere := inOurs[shape] - n // Given functions may have the same shape.
			equal += min(n, max(inTheirs[shape]-elsewhere, 0))
			all += n
		}
		if 2*equal > all {
			notices = append(notices,
				fmt.Sprintf("stage %s equals the reference in %d of its %d functions, apart from comments and names",
					s.ID, equal, all))
		}
	}
	return notices
}

// shapes counts the functions of the files by their shape. A function literal that is not inside a
// function counts too.
func shapes(files overlay.Files) map[string]int {
	counts := map[string]int{}
	for _, content := range files {
		ast.Inspect(parse(content), func(node ast.Node) bool {
			body, isBody := node.(*ast.BlockStmt)
			if isBody {
				counts[shape(body)]++
			}
			return !isBody
		})
	}
	return counts
}

// shape returns a syntax tree as text, with a number for each name and without the contents of
// strings.
func shape(body ast.Node) string {
	var b strings.Builder
	numbers := map[string]int{}
	ast.Inspect(body, func(n ast.Node) bool {
		if _, isComment := n.(*ast.CommentGroup); isComment {
			return false
		}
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

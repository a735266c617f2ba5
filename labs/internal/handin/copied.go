// Detects submissions with functions copied from the reference solution.

package handin

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// copied returns a notice for each stage in which the student has copies of more than half of the
// solution's functions. A copy may differ in comments, layout and names, and may be in any file. A
// few matching functions prove little, because a short function has only one natural form.
//
// Both theirs and ours hold all the files a student may supply: theirs has the student's versions,
// and ours has the course's.
func (c *Course) copied(theirs, ours overlay.Files, stages []course.Stage) (notices []string) {
	inTheirs, inOurs := shapes(theirs), shapes(ours)
	for _, s := range stages {
		inSolution, err := c.solutionShapes(s)
		if err != nil {
			notices = append(notices, fmt.Sprintf("stage %s was not compared with the reference: %v", s.ID, err))
			continue
		}

		equal, all := 0, 0
		for shape, n := range inSolution {
			// Course functions outside this stage's solution may have the same shape. The student
			// has those too, so only the surplus counts as copies.
			elsewhere := inOurs[shape] - n
			surplus := max(inTheirs[shape]-elsewhere, 0)
			equal += min(n, surplus)
			all += n
		}
		if 2*equal > all {
			notices = append(notices,
				fmt.Sprintf("stage %s matches the reference in %d of its %d functions, apart from comments and names",
					s.ID, equal, all))
		}
	}
	return notices
}

// solutionShapes returns the shapes of the functions in the reference's solution to a stage.
func (c *Course) solutionShapes(s course.Stage) (map[string]int, error) {
	if c.solutions[s.ID] == nil {
		solution, err := starter.Solution(c.files, s)
		if err != nil {
			return nil, err
		}
		text := "package p\n"
		for _, d := range solution {
			text += d.Text + "\n"
		}
		c.solutions[s.ID] = shapes(overlay.Files{"solution.go": []byte(text)})
	}
	return c.solutions[s.ID], nil
}

// shapes counts the functions in files by shape. Function literals outside any function count too.
func shapes(files overlay.Files) map[string]int {
	counts := map[string]int{}
	for _, content := range files {
		ast.Inspect(gofile.Syntax(content), func(node ast.Node) bool {
			body, isBody := node.(*ast.BlockStmt)
			if isBody {
				counts[shape(body)]++
			}
			return !isBody
		})
	}
	return counts
}

// shape returns a syntax tree as text, replacing each name with a number and omitting the contents
// of strings. Names are numbered in order of first use, so two functions that differ only in names
// have the same shape.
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

// The style rules that can be checked automatically. See CONTRIBUTING.md for the rest.

package repocheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Line length limits, in columns. Diagrams, tables and examples in comments count as code.
const (
	codeColumns    = 120
	commentColumns = 100
	tabColumns     = 4
)

// gradedTests is the directory containing the tests that students run.
const gradedTests = "labs/tests/"

// fault is a line that breaks a style rule, with advice on fixing it.
type fault struct {
	line   int
	advice string
}

func TestStyleOfAllGoFiles(t *testing.T) {
	t.Chdir(treeRoot)
	files := 0
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || entry.Name() == "testdata") {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".go" {
			return nil
		}
		files++
		for _, f := range styleFaults(t, filepath.ToSlash(path), readFile(t, path)) {
			t.Errorf("%s:%d: %s", path, f.line, f.advice)
		}
		return nil
	})
	require.NoError(t, err)
	assert.Greater(t, files, 100, "the number of files that were checked")
}

// The table maps a line of code to the number of faults that the check must find in it.
func TestStyleCheckFindsEachFault(t *testing.T) {
	// words returns text of exactly the given width.
	words := func(columns int) string { return strings.Repeat("x ", columns)[:columns-1] + "." }

	// The code is indented by one 4-column tab. Each of the first three pairs of cases has a line
	// that just fits and one that is a column wider: 4+3+93 = 100 for a comment, 4+4+112 = 120 for
	// an indented block in a comment, and 4+5+110+1 = 120 for code.
	for code, faults := range map[string]int{
		"// " + words(93):              0,
		"// " + words(94):              1,
		"//\t" + words(112):            0,
		"//\t" + words(113):            1,
		`_ = "` + words(110) + `"`:     0,
		`_ = "` + words(111) + `"`:     1,
		"_ = `\n" + words(200) + "\n`": 0,
		"a, b = b, a":                  0,
		"a, b, c = f()":                0,
		"a, b, c = 1, 2, 3":            1,
		"_ = map[bool]int{true: 1}":    0,
		"_ = map[bool]int{true: 1}[a]": 1,
	} {
		assert.Len(t, styleFaults(t, "p.go", fileWith(code)), faults, code)
	}
}

func TestOnlyGradedTestsMustWalkTheirTablesInOrder(t *testing.T) {
	inMapOrder := fileWith("for range map[int]int{} {}")
	inKeyOrder := fileWith("for range explain.InOrder(map[int]int{}) {}")
	assert.Len(t, styleFaults(t, gradedTests+"1a/p_test.go", inMapOrder), 1)
	assert.Empty(t, styleFaults(t, gradedTests+"1a/p_test.go", inKeyOrder))
	assert.Empty(t, styleFaults(t, "kv/p_test.go", inMapOrder))
}

// fileWith returns the source of a Go file with a single function containing the given code.
func fileWith(code string) string {
	return "package p\nfunc f() {\n\t" + code + "\n}\n"
}

// styleFaults returns the faults in a Go file, or none if the file is generated.
func styleFaults(t *testing.T, path, source string) (faults []fault) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "", source, parser.ParseComments|parser.SkipObjectResolution)
	require.NoError(t, err)
	if ast.IsGenerated(file) {
		return nil
	}
	lineOf := func(p token.Pos) int { return positions.Position(p).Line }
	report := func(n ast.Node, advice string) { faults = append(faults, fault{lineOf(n.Pos()), advice}) }

	// Check the statements and expressions. Also record the continuation lines of raw strings. They
	// have no width limit because wrapping them would change the string.
	inRawString := map[int]bool{}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.BasicLit:
			for line := lineOf(n.Pos()) + 1; line <= lineOf(n.End()); line++ {
				inRawString[line] = true
			}
		case *ast.AssignStmt:
			if len(n.Rhs) >= 3 {
				report(n, "give each assignment a statement of its own")
			}
		case *ast.IndexExpr:
			if isMapOfBools(n.X) {
				report(n, "use an if statement instead of a map of bools")
			}
		case *ast.RangeStmt:
			grades := strings.HasPrefix(path, gradedTests) || strings.HasPrefix(path, "internal/explain/")
			if grades && mapLiteralType(n.X) != nil {
				report(n, "use explain.InOrder, so that a buggy program fails on the same case in every run")
			}
		}
	}

	for i, line := range strings.Split(source, "\n") {
		if advice := adviceOnWidth(line); advice != "" && !inRawString[i+1] {
			faults = append(faults, fault{i + 1, advice})
		}
	}
	return faults
}

// isMapOfBools reports whether e is a map literal with bool keys.
func isMapOfBools(e ast.Expr) bool {
	mapType := mapLiteralType(e)
	if mapType == nil {
		return false
	}
	key, ok := mapType.Key.(*ast.Ident)
	return ok && key.Name == "bool"
}

// mapLiteralType returns the type of e if it is a map literal, and nil otherwise.
func mapLiteralType(e ast.Expr) *ast.MapType {
	literal, ok := e.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	mapType, _ := literal.Type.(*ast.MapType)
	return mapType
}

// adviceOnWidth returns advice for a line that is too wide, or "" if the line fits.
func adviceOnWidth(line string) string {
	columns := 0
	for _, r := range line {
		if r == '\t' {
			columns += tabColumns - columns%tabColumns
		} else {
			columns++
		}
	}
	isProse := strings.HasPrefix(strings.TrimSpace(line), "// ")
	switch {
	case isProse && columns > commentColumns:
		return "wrap the comment at 100 columns"
	case columns > codeColumns:
		return "wrap the line at 120 columns, or give a part of it a name"
	}
	return ""
}

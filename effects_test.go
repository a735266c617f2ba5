// Two functions carry out the store's effects: the real one and the simulated one.

package tinykv_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// driverFiles are the files with a function carryOut.
var driverFiles = []string{"kv/raftstore/loop.go", "kv/sim/simstore/loop.go"}

// A driver panics at an unknown effect, but only if some test reaches that effect.
func TestBothDriversKnowEveryEffect(t *testing.T) {
	text, err := os.ReadFile("kv/raftstore/store/effect.go")
	require.NoError(t, err)
	var effects []string
	for _, match := range regexp.MustCompile(`func \((\w+)\) effect\(\)`).FindAllStringSubmatch(string(text), -1) {
		effects = append(effects, match[1])
	}
	require.NotEmpty(t, effects)
	for _, file := range driverFiles {
		assert.ElementsMatch(t, effects, casesOfCarryOut(t, file), file)
	}
}

// A third driver would have to open a store, and to tell it that a turn is done.
func TestOnlyTheTwoDriversRunAStore(t *testing.T) {
	drives := regexp.MustCompile(`\bstore\.Open\(|\b[cC]ore\.Done\(`)
	allowed := []string{path.Dir(driverFiles[0]), path.Dir(driverFiles[1])}
	for _, file := range goFiles(t) {
		if file == "kv/raftstore/store/doc.go" || file == "kv/sim/faulty_test.go" {
			continue // the first describes the loop, and the second puts bugs between loop and core
		}
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		if drives.Match(text) {
			assert.Contains(t, allowed, path.Dir(file), "%s runs a store by itself: use kv/sim/simstore", file)
		}
	}
}

// casesOfCarryOut returns the types of package store that the function carryOut has a case for.
func casesOfCarryOut(t *testing.T, file string) (names []string) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	require.NoError(t, err)
	ast.Inspect(parsed, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			return node.Name.Name == "carryOut"
		case *ast.CaseClause:
			for _, kind := range node.List {
				names = append(names, kind.(*ast.SelectorExpr).Sel.Name)
			}
		}
		return true
	})
	return names
}

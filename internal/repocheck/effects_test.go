// The core of a store (kv/raftstore/store) does no I/O. It returns effects, which a driver carries
// out. These tests check that there are only two drivers, real and simulated, and that both handle
// every effect.

package repocheck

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

// driverFiles lists the two drivers' files. Each has a carryOut function with a case for each
// effect type.
var driverFiles = []string{"kv/raftstore/loop.go", "kv/sim/simstore/loop.go"}

// A driver panics on an unknown effect, but only if some test produces that effect. This test reads
// the source instead, so it finds every missing case.
func TestBothDriversKnowEveryEffect(t *testing.T) {
	t.Chdir(treeRoot)
	text, err := os.ReadFile("kv/raftstore/store/effect.go")
	require.NoError(t, err)
	var effects []string
	markerMethod := regexp.MustCompile(`func \((\w+)\) effect\(\)`) // finds T in "func (T) effect()"
	for _, match := range markerMethod.FindAllStringSubmatch(string(text), -1) {
		effects = append(effects, match[1])
	}
	require.NotEmpty(t, effects)
	for _, file := range driverFiles {
		assert.ElementsMatch(t, effects, casesOfCarryOut(t, file), file)
	}
}

// Every driver must call store.Open and the core's Done method, so a file that makes either call
// outside the two drivers' directories is a third driver.
func TestOnlyTheTwoDriversRunAStore(t *testing.T) {
	t.Chdir(treeRoot)
	drives := regexp.MustCompile(`\bstore\.Open\(|\b[cC]ore\.Done\(`)
	allowed := []string{path.Dir(driverFiles[0]), path.Dir(driverFiles[1])}
	for _, file := range goFiles(t) {
		if file == "kv/raftstore/store/doc.go" || file == "kv/sim/faulty_test.go" {
			// doc.go only describes a driver. faulty_test.go injects bugs between the simulated
			// driver and the core.
			continue
		}
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		if drives.Match(text) {
			assert.Contains(t, allowed, path.Dir(file), "%s runs a store by itself: use kv/sim/simstore", file)
		}
	}
}

// casesOfCarryOut returns the types from package store that carryOut has a case for.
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

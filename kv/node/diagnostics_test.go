// Tests of the rule that only the scheduler changes regions. In particular, no endpoint on the
// status address changes one.

package node

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestStatusAddressTakesOnlyDiagnostics(t *testing.T) {
	n := startCluster(t, 1)[0]
	for path, want := range map[string]int{
		"/check?region=1":            http.StatusOK,
		"/check":                     http.StatusBadRequest,
		"/check?region=9":            http.StatusServiceUnavailable, // another store may have it
		"/faults/partition?store=2":  http.StatusNotFound,           // without Config.Faults
		"/leader?store=1":            http.StatusNotFound,
		"/peers/add?store=1":         http.StatusNotFound,
		"/peers/remove?store=1":      http.StatusNotFound,
		"/peers/move?from=1&store=2": http.StatusNotFound,
		"/merge?region=1&into=2":     http.StatusNotFound,
	} {
		req, err := http.NewRequestWithContext(step(t), http.MethodPost, "http://"+n.StatusAddr()+path, nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		resp.Body.Close()
		assert.Equal(t, want, resp.StatusCode, path)
	}
}

// The test above tries a fixed list of paths, so it would miss a new endpoint that changes a
// region. This test parses the package's source instead. It finds every function that uses a
// region-changing method and compares the result with the list of allowed functions.
func TestOnlyOrdersOfTheSchedulerChangeRegions(t *testing.T) {
	want := map[string][]string{ // maps each method to the sorted list of functions that may use it
		"ChangePeer":     {"executeOnce"},
		"ReplaceVoter":   {"executeOnce"},
		"TransferLeader": {"executeOnce", "transferLeader"}, // the first one names the order kind
		"transferLeader": {"executeOnce"},
		"MergeRegion":    {"executeOnce"},
		"executeOnce":    {"execute"},
		"execute":        {"sendRegionHeartbeats"},
		"SplitRegion":    {"SplitRegion", "splitByLoad", "splitIfLarge"}, // the first one serves gRPC
	}
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)
	got := map[string][]string{}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			user := name // outside a function, the file counts as the user
			if f, ok := decl.(*ast.FuncDecl); ok {
				user = f.Name.Name
			}
			for node := range ast.Preorder(decl) {
				// A use is an expression such as x.ChangePeer.
				if use, ok := node.(*ast.SelectorExpr); ok && want[use.Sel.Name] != nil {
					got[use.Sel.Name] = append(got[use.Sel.Name], user)
				}
			}
		}
	}
	for method, users := range want {
		slices.Sort(got[method])
		assert.Equal(t, users, slices.Compact(got[method]), "the users of %s", method)
	}
}

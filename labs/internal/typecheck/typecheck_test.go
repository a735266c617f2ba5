package typecheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/overlay"
)

// tree is a module with three packages: "top" imports "low" both directly and through "middle".
var tree = overlay.Files{
	"go.mod": []byte("module m\n\ngo 1.26\n"),
	"low/a.go": []byte(`package low

import "strings"

type Value struct{ N, hidden int }

func Make(n int) Value { return Value{N: double(n)} }

func double(n int) int { return 2 * len(strings.Repeat("x", n)) }
`),
	"low/b.go":         []byte("package low\n\nimport \"os\"\n\nfunc other() int { return double(len(os.Args)) }\n"),
	"middle/middle.go": []byte("package middle\n\nimport \"m/low\"\n\nfunc Get() low.Value { return low.Make(1) }\n"),
	"top/top.go": []byte(`package top

import (
	"m/low"
	"m/middle"
)

func Get() low.Value { return middle.Get() }
`),
}

func load(t *testing.T, tree overlay.Files) (*Module, error) {
	t.Helper()
	root := t.TempDir()
	require.NoError(t, tree.WriteTo(root))
	return Load(t.Context(), root, tree)
}

func TestCheckAgreesWithTheCompiler(t *testing.T) {
	module, err := load(t, tree)
	require.NoError(t, err)
	type edits = []overlay.Edit
	inLow := func(old, new string) overlay.Edit { return overlay.Edit{File: "low/a.go", Old: old, New: new} }
	for name, c := range map[string]struct {
		edits edits
		want  string // error substring; "" if the change compiles
	}{
		"another body":         {edits{inLow("2 *", "3 *")}, ""},
		"a renamed parameter":  {edits{inLow("n int) Value", "k int) Value"), inLow("double(n)", "double(k)")}, ""},
		"a private field less": {edits{inLow("N, hidden", "N")}, ""},
		"an unknown function":  {edits{inLow("double(n)", "triple(n)")}, "low/a.go:7:42: undefined: triple"},
		"a syntax error":       {edits{inLow("2 *", "2 * )")}, "low/a.go:9"},
		"an unused import":     {edits{inLow(`len(strings.Repeat("x", n))`, "n")}, `"strings" imported and not used`},
		"a caller in another file": {
			edits{inLow("func double", "func twice"), inLow("double(n)", "twice(n)")},
			"low/b.go:5:27: undefined: double",
		},
		"a changed export": {edits{inLow("Make(n int)", "Make(n, _ int)")}, "low.Make is exported"},
		"a removed field":  {edits{inLow("N, hidden", "hidden"), inLow("N: ", "")}, "low.Value.N is exported"},
		"a new export, used across an unchanged package": {edits{
			inLow("func double", "func (v Value) Same() Value { return v }\n\nfunc double"),
			{File: "top/top.go", Old: "middle.Get()", New: "middle.Get().Same()"},
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			changes, err := overlay.Apply(tree, c.edits)
			require.NoError(t, err)
			err = module.Check(changes)
			if c.want == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, c.want)
			}
		})
	}
}

func TestModuleThatDoesNotCompileIsAnError(t *testing.T) {
	_, err := load(t, overlay.Files{"low/b.go": []byte("package low\n\nvar x int = \"\"\n")}.Over(tree))
	assert.ErrorContains(t, err, "m/low does not compile")
}

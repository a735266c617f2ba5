package grade

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// checked returns the reason not to build a tree whose exercise is in box, or "".
func checked(t *testing.T, files map[string]string) string {
	tree := overlay.Files{
		"go.mod":          []byte("module tiny\n"),
		"tests/a_test.go": []byte(`package a; import _ "tiny/box"`),
		"box/linked.txt":  []byte("package box"),
		"box/box.go":      []byte(`package box; import _ "tiny/a"`),
	}
	for name, text := range files {
		tree[name] = []byte(text)
	}
	root := t.TempDir()
	require.NoError(t, tree.WriteTo(root))
	require.NoError(t, os.Symlink("linked.txt", filepath.Join(root, "box/link.go")))
	p, err := readProgram(root, "tests", nil)
	require.NoError(t, err)
	box := course.Stage{Functions: []course.Function{{File: "box/box.go"}}}
	if err := p.checkCode(append(course.Stages(), box)); err != nil {
		return err.Error()
	}
	return ""
}

func TestOrdinaryDebuggingIsBuilt(t *testing.T) {
	for _, code := range []string{
		`import "runtime/debug"; func f() { debug.PrintStack() }`, `import "unsafe"; const n = unsafe.Sizeof(0)`,
		`import "flag"; var on = flag.Bool("trace", false, "")`, `import "testing"; var on = testing.Testing()`,
	} {
		assert.Empty(t, checked(t, map[string]string{"a/a.go": "package a\n" + code}))
	}
}

func TestCodeThatControlsTheTestsIsNotBuilt(t *testing.T) {
	for code, want := range map[string]string{
		`import "flag"; var _, _ = flag.Bool, flag.Set`: "a/a.go imports flag",
		`import . "fl\x61g"`:                            "a/a.go imports flag",
		"import x `testing`; var _ x.M":                 "a/a.go imports testing",
		`import _ "testing/quick"`:                      "a/a.go imports testing/quick",
		`import _ "plugin"`:                             "a/a.go imports plugin",
		`import "C"`:                                    "a/a.go imports C",
		"//go:linkname f testing.Short\n":               "a/a.go has a go:linkname",
	} {
		assert.Contains(t, checked(t, map[string]string{"a/a.go": "package a\n" + code}), want)
	}
}

func TestCodeThatCannotBeCheckedIsNotBuilt(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"^box/link.go imports plugin": {"box/linked.txt": `package box; import _ "plugin"`},
		"^a/a_amd64.s is not Go":      {"a/a_amd64.s": "TEXT"},
		"^a/a.syso is not Go":         {"a/a.syso": "ELF"},
		"^a/a.go:2:8: syntax error":   {"a/a.go": "package a\nimport 7"},
		// The parser gives up at this depth and then sees no imports. The compiler has no limit.
		"exceeded max nesting depth": {"a/a.go": "package a\nconst _ = " + strings.Repeat("^", 100_001) + "0"},

		`^a/a.go:3:6: syntax error: expected '\(', found g$`: {"a/a.go": "package a\nfunc f() { if a { }\nfunc g() {}"},
	} {
		assert.Regexp(t, want, checked(t, files))
	}
}

func TestSyntaxErrorOutsideTheProgramCostsNothing(t *testing.T) {
	assert.Empty(t, checked(t, map[string]string{"raft/log.go": "oops", "box/_notes.go": "oops"}))
}

func TestExerciseCannotImportAFinishedSolution(t *testing.T) {
	for exercise, solutions := range map[string][]string{
		"labs/textbook/raft":       {"tiny/raft", "go.etcd.io/raft/v3"},
		"labs/textbook/percolator": {"tiny/kv/txn", "tiny/kv/client/percolator"},
		"raft":                     {"go.etcd.io/raft/v3", "tiny/labs/textbook/raft"},
		"kv/engine/badger":         {"tiny/kv/engine/pebble"},
	} {
		for _, imported := range solutions {
			assert.Regexp(t, "^detour/a.go imports "+imported+", (but|which) "+exercise, checked(t, map[string]string{
				"a/a.go":           `package a; import _ "tiny/` + exercise + `"`,
				exercise + "/a.go": `package work; import _ "tiny/detour"`,
				"detour/a.go":      `package detour; import _ "` + imported + `"`,
			}))
		}
	}
}

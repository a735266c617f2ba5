// Tests of Check on the small course in testdata/tree.txtar. Its "log" package has two types, "log"
// and "queue", both with a method named "last". A handout, a mutant, a variant and a known bug
// refer to that package.

package xref

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// replacement replaces every occurrence of a string in a file.
type replacement struct{ file, old, new string }

// smallTree writes the course in testdata to a directory, with the edits applied.
func smallTree(t *testing.T, edits ...replacement) Tree {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/tree.txtar")
	require.NoError(t, err)
	files := overlay.Files{}
	for _, f := range archive.Files {
		files[f.Name] = f.Data
	}
	for _, e := range edits {
		require.Contains(t, string(files[e.file]), e.old)
		files[e.file] = []byte(strings.ReplaceAll(string(files[e.file]), e.old, e.new))
	}
	tree := Tree{Root: t.TempDir(), Files: files, Stages: []course.Stage{{
		ID: "1a", Handout: "labs/handouts/1a.md", TestDir: "labs/tests/1a",
		Functions: []course.Function{{File: "log/log.go", Name: "Sum"}},
		Slow:      map[string]string{"Sum": "return q.last() + l.last()"},
	}}}
	require.NoError(t, files.WriteTo(tree.Root))
	return tree
}

// assertProblems asserts that Check finds one problem for each of the given strings, in order.
func assertProblems(t *testing.T, tree Tree, want ...string) {
	t.Helper()
	problems, err := tree.Check(t.Context())
	require.NoError(t, err)
	require.Len(t, problems, len(want), "want %q", want)
	for i := range want {
		assert.Contains(t, problems[i], want[i])
	}
}

func TestSoundTreeHasNoProblems(t *testing.T) { assertProblems(t, smallTree(t)) }

func TestRenameByHandIsReportedAtEveryReference(t *testing.T) {
	tree := smallTree(t,
		replacement{"log/log.go", "countEntries(", "entryCount("},
		replacement{"log/queue.go", "countEntries(", "entryCount("})
	assertProblems(t, tree,
		"labs/mutants/1a.toml: subtracts does not compile: log/log.go:13:31: undefined: countEntries",
		"labs/variants/1a.toml: with_a_variable does not compile",
		"labs/bugs: first_item does not compile",
		"doc/guide.md:3: names countEntries",
		"labs/handouts/1a.md:5: names countEntries",
		"labs/mutants/1a.toml:3: names countEntries",
		"labs/tests/1a/sum_test.go:3: names countEntries",
		"log/log.go:8: names countEntries",
		"log/log.go:11: names countEntries")
}

func TestEachBrokenReferenceIsReported(t *testing.T) {
	const handout = "labs/handouts/1a.md"
	// Each replacement breaks one reference. Its key is a substring of the problem Check must
	// report.
	for want, edit := range map[string]replacement{
		"subtracts: edit of log/log.go: the text occurs 0":   {"labs/mutants/1a.toml", "old = '''l.", "old = '''k."},
		"1a.md:3: names the file log/sum.go":                 {handout, "log/log.go", "log/sum.go"},
		"1a.md:3: names Sum, which is not in log/queue.go":   {handout, "log/log.go", "log/queue.go"},
		"1a.md:3: names queue.first, but queue has no first": {handout, "queue.last", "queue.first"},
		"log.go:11: names Sizes.all, but Sizes has no all": {"log/log.go", "// Sum",
			"type Sizes int // Sizes.all\n// Sum"},
		"1a.md:7: names final":                       {handout, "`last`", "`final`"},
		"Makefile:2: names TestFirstEntry":           {"Makefile", "TestLast", "TestFirst"},
		"labs/bugs/log.toml:6: names TestFirstEntry": {"labs/bugs/log.toml", "TestLast", "TestFirst"},
		"no text needs RocksDB":                      {"doc/guide.md", "RocksDB", "pebble"},
	} {
		t.Run(want, func(t *testing.T) { assertProblems(t, smallTree(t, edit), want) })
	}
}

// The handout mentions a private name that only a graded test declares. The name exists in the
// tree, but Check must report it because it isn't in the stage's packages.
func TestNameOfATestsModelDoesNotJustifyAHint(t *testing.T) {
	tree := smallTree(t,
		replacement{"labs/tests/1a/sum_test.go", "const message", "const addItems"},
		replacement{"labs/handouts/1a.md", "countEntries", "addItems"})
	assertProblems(t, tree, "1a.md:5: names addItems, which is not in stage 1a's packages")
}

func TestWalkthroughsAreChecked(t *testing.T) {
	tree := smallTree(t)
	file := tree.Stages[0].Walkthroughs()
	tree.Files[file] = []byte("## `Sum`\n\nCall `countEntries` and `queue.first`.\n")
	assertProblems(t, tree, file+":3: names queue.first")
}

func TestSlowBodyMustCompile(t *testing.T) {
	tree := smallTree(t)
	tree.Stages[0].Slow["Sum"] = "return q.first()"
	assertProblems(t, tree, "the starter for 1a does not compile")
}

// Tests of Check and Rename on the small course in testdata/tree.txtar. Its package "log" has two
// types, "log" and "queue", which both have a method named "last". A handout, a mutant, a variant
// and a known bug refer to that package.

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

// replacement replaces a text everywhere in a file.
type replacement struct{ file, old, new string }

// smallTree writes the course of testdata to a directory, with the edits.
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

// assertProblems asserts that Check finds one problem for each of the given texts, in that order.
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
	// Each replacement breaks one reference. Its key is a part of the problem that Check must find.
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

// The handout has a private name that only a graded test declares. The name exists in the
// tree, but Check must report it, because the packages of the stage don't have it.
func TestNameOfATestsModelDoesNotJustifyAHint(t *testing.T) {
	tree := smallTree(t,
		replacement{"labs/tests/1a/sum_test.go", "const message", "const addItems"},
		replacement{"labs/handouts/1a.md", "countEntries", "addItems"})
	assertProblems(t, tree, "1a.md:5: names addItems, which the packages of stage 1a do not have")
}

func TestWalkthroughsAreCheckedAndRenamed(t *testing.T) {
	tree := smallTree(t)
	file := tree.Stages[0].Walkthroughs()
	tree.Files[file] = []byte("## `Sum`\n\nCall `countEntries` and `queue.first`.\n")
	assertProblems(t, tree, file+":3: names queue.first")

	renaming, err := tree.Rename(t.Context(), "Sum", "Total")
	require.NoError(t, err)
	assert.Contains(t, string(renaming.Changes[file]), "## `Total`")
}

func TestSlowBodyMustCompile(t *testing.T) {
	tree := smallTree(t)
	tree.Stages[0].Slow["Sum"] = "return q.first()"
	assertProblems(t, tree, "the starter of 1a does not compile")
}

// rename renames a function of the small tree, and returns the new text of all files too.
func rename(t *testing.T, from, to string) (*Renaming, map[string]string) {
	t.Helper()
	tree := smallTree(t)
	renaming, err := tree.Rename(t.Context(), from, to)
	require.NoError(t, err)
	texts := map[string]string{}
	for file, text := range renaming.Changes.Over(tree.Files) {
		texts[file] = string(text)
	}
	return renaming, texts
}

func TestUniqueNameIsRenamedEverywhere(t *testing.T) {
	renaming, texts := rename(t, "countEntries", "entryCount")
	assert.Empty(t, renaming.Undecided)
	for file, before := range smallTree(t).Files {
		assert.Equal(t, strings.ReplaceAll(string(before), "countEntries", "entryCount"), texts[file], file)
	}
}

func TestSharedNameIsRenamedOnlyWhereItMeansTheFunction(t *testing.T) {
	renaming, texts := rename(t, "log.log.last", "end")
	assert.Equal(t, []string{"m/log.log.last"}, renaming.Functions)
	assert.NotContains(t, renaming.Changes, "log/queue.go")
	for _, want := range []struct{ file, text string }{
		{"log/log.go", "// end returns the last entry."},
		{"log/log.go", "what [log.end] documents, and it is not like [queue.last]."},
		{"log/log.go", "return l.end() + q.last()"},
		{"log/log_test.go", "}).end())"},
		{"labs/course/stages.go", "return q.last() + l.end()"},
		{"labs/mutants/1a.toml", "old = '''l.end() + q.last()'''\n  new = '''q.last() - l.end() +"},
		{"labs/mutants/1a.toml", "replaces the last item"},
		{"labs/variants/1a.toml", `\tlast := q.last() + 0*countEntries(l)\n\treturn last + l.end()`},
		{"labs/handouts/1a.md", "the last entry from `log.end`, and the last item from `queue.last`"},
		{"labs/handouts/1a.md", "`l.end() + q.last()`"},
	} {
		assert.Contains(t, texts[want.file], want.text, want.file)
	}
}

func TestAmbiguousMentionIsListedAndLeftAlone(t *testing.T) {
	renaming, texts := rename(t, "log.log.last", "end")
	assert.Equal(t, []string{"labs/handouts/1a.md:7: Mind `last`."}, renaming.Undecided)
	assert.Contains(t, texts["labs/handouts/1a.md"], "Mind `last`.")
}

func TestUnmarkedWordNearTheFunctionIsListed(t *testing.T) {
	renaming, _ := rename(t, "Sum", "Total")
	assert.Equal(t, []string{`labs/tests/1a/sum_test.go:3: const message = "Sum must not call countEntries"`},
		renaming.Undecided)
}

func TestEntryPointIsRenamedInTheTableAndInNestedModules(t *testing.T) {
	_, texts := rename(t, "Sum", "Total")
	assert.Contains(t, texts["app/app.go"], "log.Total")
	assert.Contains(t, texts["labs/course/stages.go"], `{"log/log.go", "Total"}`)
	assert.Contains(t, texts["labs/course/stages.go"], `"Total": `)
	assert.Contains(t, texts["labs/handouts/1a.md"], "Write `Total`")
}

func TestInterfaceTiesItsMethodsTogether(t *testing.T) {
	renaming, _ := rename(t, "queue.size", "length")
	assert.Equal(t, []string{"m/log.log.size", "m/log.queue.size", "m/log.sizer.size"}, renaming.Functions)
}

func TestRefusedRenameSaysWhy(t *testing.T) {
	tree := smallTree(t)
	for want, names := range map[string]struct{ from, to string }{
		"Name one of them:\nlog.log.last\nlog.queue.last": {"last", "end"},
		"there is no function or method entries":          {"entries", "items"},
		"would not compile with the name size":            {"queue.last", "size"},
		"would not compile with the name sum":             {"Sum", "sum"},
		"a new name without a dot":                        {"queue.last", "queue.end"},
	} {
		_, err := tree.Rename(t.Context(), names.from, names.to)
		assert.ErrorContains(t, err, want)
	}
}

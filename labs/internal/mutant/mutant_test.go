// Tests of Run on the tree in testdata/tree.txtar. The tree has one function, which returns the
// largest of a list of numbers, two tests for it, and a corpus with an entry for each status.

package mutant_test

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/overlay"
)

var stage = course.Stage{ID: "9a", Project: 9, TestDir: "labs/tests/9a", Tests: []course.Test{
	{Name: "TestSome", Points: 1}, {Name: "TestNone", Points: 1}}}

// layOut writes the tree to a new directory and returns its path.
func layOut(t *testing.T) string {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	archive, err := txtar.ParseFile("testdata/tree.txtar")
	require.NoError(t, err)
	files := overlay.Files{}
	for _, f := range archive.Files {
		files[f.Name] = f.Data
	}
	dir := t.TempDir()
	require.NoError(t, files.WriteTo(dir))
	return dir
}

// run tests all the mutants or all the variants in the tree's corpus.
func run(t *testing.T, root string, kind mutant.Kind) []mutant.Result {
	t.Helper()
	entries, err := mutant.Load(root, kind, stage)
	require.NoError(t, err)
	results, err := mutant.Run(context.Background(), mutant.Options{Root: root, Stage: stage, Entries: entries})
	require.NoError(t, err)
	return results
}

func TestStatusOfEachEntry(t *testing.T) {
	root := layOut(t)
	results := append(run(t, root, mutant.Mutants), run(t, root, mutant.Variants)...)
	for i, want := range []struct {
		name    string
		status  mutant.Status
		test    string // the failing test
		good    bool   // the result of Result.Good
		message string // part of the message
	}{
		{"smallest", mutant.Killed, "TestSome", true, "largest of 2, 3, 1 is 1"},
		{"negative_is_zero", mutant.Survived, "", false, ""},
		{"spelling", mutant.Survived, "", true, ""},
		{"does_not_fit", mutant.Broken, "", false, "instead of once"},
		{"does_not_compile", mutant.Broken, "", false, "largest/largest.go:11:9: undefined: smallest"},
		{"by_index", mutant.Accepted, "", true, ""},
		{"panics_on_none", mutant.Rejected, "TestNone", false, "index out of range"},
	} {
		got := results[i]
		assert.Equal(t, want.name, got.Entry.Name, got.Entry.Name)
		assert.Equal(t, want.status, got.Status, got.Entry.Name)
		assert.Equal(t, want.test, got.Test, got.Entry.Name)
		assert.Equal(t, want.good, got.Good(), got.Entry.Name)
		assert.Contains(t, got.Message, want.message, got.Entry.Name)
	}
	checkTexts(t, results[:5]) // the five mutants, without the variants
}

// checkTexts checks what Table and JSON print for the results of the five mutants.
func checkTexts(t *testing.T, results []mutant.Result) {
	t.Helper()
	var table, doc bytes.Buffer
	require.NoError(t, mutant.Table(&table, results))
	for _, want := range []string{
		"✗ mutant negative_is_zero of 9a survives: begins with 0",
		"1 of 4 mutants killed, 1 survived, 2 broken, 1 excused",
		"mutant does_not_compile of 9a is broken",
	} {
		assert.Contains(t, table.String(), want)
	}
	assert.NotContains(t, table.String(), "\x1b", "the table has colours although it is not written to a terminal")
	require.NoError(t, mutant.JSON(&doc, mutant.Mutants, results))
	var parsed struct {
		Good    bool
		Results []struct{ Name, Status string }
	}
	require.NoError(t, json.Unmarshal(doc.Bytes(), &parsed), "JSON %s", doc.String())
	assert.False(t, parsed.Good, "JSON %s", doc.String())
	require.Len(t, parsed.Results, 5, "JSON %s", doc.String())
	assert.Equal(t, "killed", parsed.Results[0].Status, "JSON %s", doc.String())
}

// If Run accepted a reference that fails a test, every mutant would count as killed.
func TestFailingReferenceIsAnError(t *testing.T) {
	root := layOut(t)
	file := filepath.Join(root, "largest", "largest.go")
	source, err := os.ReadFile(file)
	require.NoError(t, err)
	wrong := bytes.Replace(source, []byte("return largest"), []byte("return -1"), 1)
	require.NoError(t, os.WriteFile(file, wrong, 0o644))
	entries, err := mutant.Load(root, mutant.Mutants, stage)
	require.NoError(t, err)
	_, err = mutant.Run(t.Context(), mutant.Options{Root: root, Stage: stage, Entries: entries})
	assert.ErrorContains(t, err, "the reference fails Test")
}

func TestFailureMustCiteTheEntrysRule(t *testing.T) {
	var entries []mutant.Entry
	for _, rule := range []string{"", "INV-9a.1"} { // the tree's tests cite no rule
		entries = append(entries, mutant.Entry{Kind: mutant.Mutants, Cites: map[string]string{"TestNone": rule},
			Edits: []overlay.Edit{{File: "largest/largest.go", Old: "return largest", New: "return largest + 1"}}})
	}
	results, err := mutant.Run(t.Context(), mutant.Options{Root: layOut(t), Stage: stage, Entries: entries})
	require.NoError(t, err)
	assert.Equal(t, mutant.Killed, results[0].Status)
	assert.Equal(t, mutant.Miscited, results[1].Status)
	assert.Contains(t, results[1].Message, "TestNone must fail and cite INV-9a.1")
}

// The mutant fails both tests, so the result names the test that ran first.
func TestOptionsSelectTheTestsAndTheirOrder(t *testing.T) {
	entries := []mutant.Entry{{Kind: mutant.Mutants, Edits: []overlay.Edit{
		{File: "largest/largest.go", Old: "return largest", New: "return largest + 1"},
	}}}
	for _, c := range []struct {
		opts   mutant.Options
		failed []string
	}{
		{mutant.Options{}, []string{"TestSome"}},
		{mutant.Options{All: true}, []string{"TestSome", "TestNone"}},
		{mutant.Options{LastKill: func(mutant.Entry) string { return "TestNone" }}, []string{"TestNone"}},
	} {
		c.opts.Root, c.opts.Stage = layOut(t), stage
		c.opts.Entries = entries
		results, err := mutant.Run(t.Context(), c.opts)
		require.NoError(t, err)
		assert.Equal(t, c.failed, append([]string{results[0].Test}, results[0].Others...))
		assert.Len(t, mutant.UnusedTests(stage, results), len(stage.Tests)-len(c.failed))
	}
}

// odd is a file of functions whose calls are hard to forward to a mutant's copy: they have unnamed,
// blank and variadic parameters, or no result.
const odd = `package largest

type box struct{ least int }

func (box) count(_ string, more ...int) (n int) { return len(more) }

func (b *box) keep(int) { b.least++ }

func Count(numbers []int) int {
	b := &box{}
	b.keep(1)
	return b.count("", numbers...) * b.least
}
`

const oddTest = `package stage9a_test

import (
	"testing"

	"example.com/tiny/largest"
)

func TestCount(t *testing.T) {
	if got := largest.Count([]int{2, 3, 1}); got != 3 {
		t.Fatalf("count of three numbers is %d", got)
	}
}
`

func TestMutantsOfAnyFunctionShareOneProgram(t *testing.T) {
	root := layOut(t)
	changes := overlay.Files{"largest/odd.go": []byte(odd), "labs/tests/9a/odd_test.go": []byte(oddTest)}
	require.NoError(t, changes.WriteTo(root))
	edit := func(name, old, new string) mutant.Entry {
		return mutant.Entry{Kind: mutant.Mutants, Stage: "9a", Name: name,
			Edits: []overlay.Edit{{File: "largest/odd.go", Old: old, New: new}}}
	}
	with := stage
	with.Tests = append([]course.Test{{Name: "TestCount", Points: 1}}, stage.Tests...)
	results, err := mutant.Run(t.Context(), mutant.Options{Root: root, Stage: with, Entries: []mutant.Entry{
		edit("unnamed receiver and blank parameter", "return len(more)", "return len(more) + 1"),
		edit("no result", "b.least++", "b.least--"),
		edit("another type", "least int", "least int8"),
		edit("a new function", "b.least++ }", "b.more() }\n\nfunc (b *box) more() { b.least += 2 }"),
		edit("the same result", "b.least++", "b.least += 1"),
	}})
	require.NoError(t, err)
	// The statuses are in the same order as the entries. "another type" is broken because it makes
	// Count multiply an int by an int8.
	want := []mutant.Status{mutant.Killed, mutant.Killed, mutant.Broken, mutant.Killed, mutant.Survived}
	for i, r := range results {
		assert.Equal(t, want[i], r.Status, "%s: %s", r.Entry.Name, r.Message)
	}
}

func TestLoadReportsMistakes(t *testing.T) {
	const good = "[[mutant]]\nname = \"a_b\"\nbug = \"b\"\nconsequence = \"c\"\n" +
		"[[mutant.edit]]\nfile = \"f\"\nold = \"o\"\nnew = \"n\"\n"
	for name, c := range map[string]struct{ text, want string }{
		"sound":          {good, ""},
		"wrong key":      {strings.ReplaceAll(good, "mutant", "variant"), "instead of [[mutant]]"},
		"unknown field":  {strings.Replace(good, "bug", "bugs", 1), "unknown key"},
		"no consequence": {strings.Replace(good, "consequence = \"c\"", "", 1), "it needs a bug and a consequence"},
		"bad name":       {strings.Replace(good, "a_b", "A-b", 1), "snake_case"},
		"no edits":       {good[:strings.Index(good, "[[mutant.edit")], "no edits"},
		"twice":          {good + good, "two entries are named"},
		"no toml":        {"[[mutant", "labs/mutants/9a.toml"},
	} {
		root := t.TempDir()
		require.NoError(t, overlay.Files{"labs/mutants/9a.toml": []byte(c.text)}.WriteTo(root))
		_, err := mutant.Load(root, mutant.Mutants, stage)
		if c.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, c.want, name)
		}
	}
}

// The tests use a small, sound course in testdata/course.txtar. Most introduce a mistake into that
// course and expect a check to report it.

package proof

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
)

// small returns the course in testdata and its table.
func small(t *testing.T) (overlay.Files, []course.Stage) {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	archive, err := txtar.ParseFile("testdata/course.txtar")
	require.NoError(t, err)
	tree := overlay.Files{}
	for _, f := range archive.Files {
		tree[f.Name] = f.Data
	}
	for _, name := range []string{"labs/go.mk", "labs/go.sh"} { // a workspace's Makefile needs them
		tree[name], err = os.ReadFile("../../../" + name)
		require.NoError(t, err)
	}
	return tree, []course.Stage{
		{
			ID: "1a", Project: 1, Title: "Add", Handout: "labs/handouts/1a.md", TestDir: "labs/tests/1a",
			Functions: []course.Function{{File: "kv/a/a.go", Name: "Add"}},
			Tests:     []course.Test{{Name: "TestAdd", Points: 2}, {Name: "TestAddNothing", Points: 1}},
		},
		{
			ID: "1b", Project: 1, Title: "Double", Handout: "labs/handouts/1b.md", TestDir: "labs/tests/1b",
			Functions: []course.Function{{File: "kv/a/double.go", Name: "Double"}},
			Tests:     []course.Test{{Name: "TestDouble", Points: 1}},
		},
	}
}

func TestSoundCourseHasNoProblems(t *testing.T) {
	tree, table := small(t)
	t.Setenv("TMPDIR", t.TempDir())
	lines := 0 // Run logs one line per check per stage
	problems, err := Run(t.Context(), Options{Reference: tree, Table: table, Logf: func(string, ...any) { lines++ }})
	require.NoError(t, err)
	assert.Empty(t, problems)
	assert.Equal(t, len(table)*len(Checks()), lines)
	left, _ := os.ReadDir(os.Getenv("TMPDIR"))
	assert.Empty(t, left)
}

// While 1a is being tested, 1b's code comes from the reference, so a 1a test may call it. With
// stubs for 1a, the test still fails, as the "red" check requires, because 1b calls a stub.
func TestGradedTestsMayUseLaterStages(t *testing.T) {
	tree, table := small(t)
	edits := []overlay.Edit{{File: addTest, Old: "a.Add(1, 2); got != 3", New: "a.Double(1); got != 2"}}
	changed, err := overlay.Apply(tree, edits)
	require.NoError(t, err)
	problems, err := Run(t.Context(), Options{
		Reference: changed.Over(tree), Table: table, Only: []string{"red", "green"},
	})
	require.NoError(t, err)
	assert.Empty(t, problems)
}

// breakage describes a mistake in the course and the problems Run must report.
type breakage struct {
	check, stage string               // the only check to run, and the stage to run it on
	edits        []overlay.Edit       // changes to the course's files
	table        func([]course.Stage) // changes the stage table; may be nil
	want         []string             // part of each problem
}

// Files in the small course.
const (
	code       = "kv/a/a.go"
	labsMain   = "labs/cmd/labs/main.go"
	doubleCode = "kv/a/double.go"
	addTest    = "labs/tests/1a/add_test.go"
	doubleTest = "labs/tests/1b/double_test.go"
	addText    = "labs/handouts/1a.md"
	addSteps   = "labs/walkthroughs/1a.md"
	doubleText = "labs/handouts/1b.md"
)

var breakages = map[string]breakage{
	"tests without points, points without tests, contracts that say nothing": {
		check: "table", stage: "1a",
		edits: []overlay.Edit{
			{File: addTest, Old: "func TestAdd(", New: "func TestExtra(t *testing.T) {}\n\nfunc TestAdd("},
			{File: code, Old: " It promises nothing about overflow, which wraps around as usual in Go.", New: ""},
		},
		table: func(s []course.Stage) { s[0].Tests[0].Name = "TestGone" },
		want:  []string{"TestExtra in", "TestAdd in", "TestGone is worth", "contract of Add has only 8 words"},
	},
	"a contract that gives orders": {
		check: "table", stage: "1a",
		edits: []overlay.Edit{{File: code, Old: "as usual in Go.", New: "as usual in Go. You need one operator."}},
		want:  []string{`the contract of Add contains "You"`},
	},
	"a helper in the table": {
		check: "table", stage: "2a",
		edits: []overlay.Edit{
			{File: code, Old: "is only Add's.", New: "returns a string that consists of n blanks and of nothing else."},
		},
		table: func(s []course.Stage) {
			s[0].ID = "2a"
			s[0].Project = 2
			s[1].ID = "2b"
			s[1].Project = 2
			s[0].Functions = append(s[0].Functions, course.Function{File: code, Name: "pad"})
		},
		want: []string{"only the stage calls pad"},
	},
	"tests of no stage": {
		check: "table", stage: "1a",
		table: func(s []course.Stage) { s[1].TestDir = "labs/tests/1a" },
		want: []string{
			"labs/tests/1b contains tests, but no stage", "shares the tests in labs/tests/1a with stage 1b",
		},
	},
	"a function that is not there": {
		check: "table", stage: "1b",
		table: func(s []course.Stage) { s[1].Functions[0].Name = "Triple" },
		want:  []string{"has no function Triple"},
	},
	"a handout that is not there": {
		check: "handout", stage: "1a",
		table: func(s []course.Stage) { s[0].Handout = "labs/handouts/9.md" },
		want:  []string{"labs/handouts/9.md is missing"},
	},
	"a handout that names what is not there": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{
			{File: addText, Old: "`kv/a/a.go`", New: "`kv/a/b.go`, `kv/a.Min`, `./kv/b/`"},
			{File: addText, Old: "`add_test.go`", New: "`sub_test.go`"},
			{File: addText, Old: "`a.Add`", New: "`a.Sub`, `pad()`"},
			{File: addText, Old: "sh fails", New: "sh fail"},
		},
		want: []string{
			"1a.md:3: names kv/a/b.go", "a has no Min", "names kv/b", "file sub_test.go", "a has no Sub", "helper pad",
			`marked "fail"`,
		},
	},
	"a handout with a section of its own": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{{File: addText, Old: "## Tasks\n", New: "## Tasks\n## Riddles\n"}},
		want:  []string{"put other headings below one of these"},
	},
	"a handout that names a removed helper": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{{File: addText, Old: "`a.Add`", New: "`a.Add`, `pad`"}},
		want:  []string{"names the helper pad"},
	},
	"a contract that names a removed helper by a plain word": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{{File: code, Old: "as usual in Go.", New: "as usual. Call the provided helper\n// pad."}},
		want:  []string{"names the helper pad"},
	},
	"a comment of another stage's file that names a removed helper": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{{File: doubleCode, Old: "// Double returns", New: "// See pad.\n\n// Double returns"}},
		want:  []string{"names the helper pad"},
	},
	"a walkthrough that names a removed helper": {
		check: "handout", stage: "1a",
		edits: []overlay.Edit{{File: addSteps, Old: "the operator", New: "`pad`"}},
		want:  []string{addSteps + ":3: names the helper pad"},
	},
	"a walkthrough of a function that is no stub": {
		check: "guided", stage: "1a",
		edits: []overlay.Edit{{File: addSteps, Old: "`Add`", New: "`Sub`"}},
		want:  []string{"Sub is not an entry point"},
	},
	"a handout that does not name a function": {
		check: "handout", stage: "1b",
		edits: []overlay.Edit{{File: doubleText, Old: "`Double()`", New: "it"}},
		want:  []string{"does not name Double in kv/a/double.go"},
	},
	"a solution in a test": {
		check: "secret", stage: "1b",
		edits: []overlay.Edit{{File: doubleTest, Old: "func TestDouble", New: "func double(x int) int {\n" +
			"\tsum := Add(x, x)\n\n\tif sum%2 != 0 { panic(\"an odd sum\") }\n\treturn sum // !\n" +
			"}\n\nfunc TestDouble"}},
		want: []string{"the body of Double(x int) int is in labs/tests/1b/double_test.go"},
	},
	"a starter that does not compile": {
		check: "starter", stage: "1a",
		edits: []overlay.Edit{{File: code, Old: "import \"strings\"", New: "import \"strings\"\n\nvar X int = \"x\""}},
		want:  []string{"kv/a/a.go:4:13: cannot use"}, // the starter has no import, so it is line 4
	},
	"tests that call no stub": {
		check: "red", stage: "1a",
		edits: []overlay.Edit{
			{File: addTest, Old: "got := a.Add(1, 0); got != 1", New: "got := 1; got != 1"},
			{File: addTest, Old: "got := a.Add(1, 2); got != 3", New: "got := a.Triple(1); got != 3"},
			{
				File: doubleCode,
				Old:  "// Double returns",
				New:  "// Triple is given.\nfunc Triple(x int) int { return 3 * x }\n\n// Double returns",
			},
		},
		want: []string{"TestAddNothing does not fail at a stub: passed", "TestAdd does not fail at a stub: passed"},
	},
	"a test that code without effect passes": {
		check: "empty", stage: "1a",
		edits: []overlay.Edit{{File: addTest, Old: "got := a.Add(1, 0); got != 1", New: "got := a.Add(1, 0); got > 1"}},
		want:  []string{"TestAddNothing passes with empty functions"},
	},
	"a failure with a path that leads nowhere, in too many lines": {
		check: "failures", stage: "1a",
		edits: []overlay.Edit{
			{File: labsMain, Old: "fmt.Print(failure)", New: `fmt.Print(failure)
				if os.Getenv("LABS_MUTANT") == "2" && len(os.Args) == 3 {
					fmt.Println("details: $TMPDIR/traces/run.txt")
					for range 60 { fmt.Println() }
				}`},
		},
		want: []string{
			"off_by_two, make project1a prints 69 lines",
			"names $TMPDIR/traces/run.txt, which does not exist",
		},
	},
	"a failure with commands that don't help": {
		check: "failures", stage: "1a",
		edits: []overlay.Edit{
			{File: labsMain, Old: "make hint STAGE", New: "make hunch STAGE"},
			{File: labsMain, Old: `!= "" {`, New: `!= "" && (os.Getenv("LABS_MUTANT") != "3" || len(os.Args) == 3) {`},
		},
		want: []string{
			"prints make hunch STAGE=1a, which fails",
			`RUN=TestAdd, which does not show "the sum is wrong"`,
		},
	},
	"a first test that needs another function": {
		check: "first", stage: "1b",
		edits: []overlay.Edit{{File: doubleText, Old: "Write `Double()`", New: "Write it"}},
		want:  []string{"1b.md:6: a first test is listed with no function name before it"},
	},
	"a step whose test needs a later function": {
		check: "steps", stage: "1a",
		edits: []overlay.Edit{{File: addText, Old: "## Tasks\n", New: "## Tasks\n| `Sub` | `TestAdd` |\n"}},
		want:  []string{"TestAdd: not implemented", "is missing [Add in kv/a/a.go]"},
	},
	"tasks that don't end with a checkpoint": {
		check: "steps", stage: "1a",
		edits: []overlay.Edit{{File: addText, Old: "## Tasks\n", New: "## Tasks\n1. Think.\n" +
			"2. Write `Add`.\n   Now `TestAdd` passes.\n3. Now `TestAdd` passes. Go on.\n4. Rest.\n"}},
		want: []string{"task 1 has no checkpoint", "task 3 has no checkpoint"},
	},
	"a reference that fails": {
		check: "green", stage: "1b",
		edits: []overlay.Edit{{File: doubleTest, Old: "got != 4", New: "got != 5"}},
		want:  []string{"TestDouble: failed"},
	},
	"commands that end as they should not": {
		check: "commands", stage: "1a",
		edits: []overlay.Edit{
			{File: addText, Old: "grep -q solved", New: "grep -q implemented"},
			{File: addText, Old: "test ! -e labs/mutants", New: "test -e labs/mutants"},
			{File: addText, Old: "grep -q pad", New: "grep -q nowhere"},
		},
		want: []string{
			"1a.md:6: it succeeded but should have failed", "1a.md:10: it failed with", "1a.md:15: it failed with",
		},
	},
	"sessions that print something else": {
		check: "play", stage: "1a",
		edits: []overlay.Edit{
			{File: addText, Old: "sum is 3", New: "sum is 5"},
			{File: addText, Old: "sum … >3", New: "sum … <3"},
		},
		want: []string{`1a.md:24: ./bin/tinykv play --without segmented-log does not print "the sum is 5"`,
			`1a.md:29: LABS_MUTANT=1 ./bin/tinykv play --without segmented-log does not print "the sum … <3"`},
	},
	"a handout without a mistake to see": {
		check: "play", stage: "1b",
		edits: []overlay.Edit{
			{File: doubleText, Old: " mistake=triple", New: ""},
			{File: doubleText, Old: "twice 2 is 6", New: "…"},
		},
		want: []string{"1b.md needs a session with make play, and one with a mistake in the code"},
	},
}

func TestEachMistakeIsReported(t *testing.T) {
	for name, b := range breakages {
		t.Run(strings.ReplaceAll(name, " ", "_"), func(t *testing.T) {
			t.Parallel()
			tree, table := small(t)
			changed, err := overlay.Apply(tree, b.edits)
			require.NoError(t, err)
			if b.table != nil {
				b.table(table)
			}
			stages, err := course.SelectFrom(table, b.stage)
			require.NoError(t, err)
			problems, err := Run(t.Context(), Options{
				Reference: changed.Over(tree), Table: table, Stages: stages, Only: []string{b.check},
			})
			require.NoError(t, err)
			for _, want := range b.want {
				matches := func(p Problem) bool {
					return p.Stage == b.stage && p.Check == b.check && strings.Contains(p.Text, want)
				}
				assert.True(t, slices.ContainsFunc(problems, matches), "no problem with %q", want)
			}
			assert.Equal(t, len(b.want), len(problems))
		})
	}
}

func TestEveryCheckHasACase(t *testing.T) {
	broken := map[string]bool{}
	for b := range maps.Values(breakages) {
		broken[b.check] = true
	}
	for _, c := range Checks() {
		assert.True(t, broken[c], "no case breaks the check %s", c)
	}
}

func TestUnknownCheckIsAnError(t *testing.T) {
	tree, table := small(t)
	_, err := Run(t.Context(), Options{Reference: tree, Table: table, Only: []string{"rad"}})
	assert.ErrorContains(t, err, "red")
}

func TestTokensIgnoreLayoutAndComments(t *testing.T) {
	one, n := tokensOf([]byte("a := b+c // sum\nreturn \"x y\""))
	two, m := tokensOf([]byte("a:=b +\n\tc\n\n/* sum */ return \"x y\"\n"))
	three, _ := tokensOf([]byte("a := b-c\nreturn \"x y\""))
	assert.Equal(t, two, one)
	assert.Equal(t, m, n)
	assert.NotEqual(t, three, one)
}

func TestParseHandout(t *testing.T) {
	blocks, words := parseHandout("a `b` and `c d`\n```sh  fails\nx `y`\n```\n  ````go\n```\n````\n`e`\n```sh\nopen")
	want := []block{{3, "sh fails", "x `y`\n"}, {6, "go", "```\n"}, {10, "sh", "open"}}
	assert.Equal(t, want, blocks)
	// The numbers in the expected blocks and words are line numbers.
	assert.Equal(t, []word{{1, "b"}, {1, "c d"}, {8, "e"}}, words)
}

func TestBlockLeavesNoProcess(t *testing.T) {
	dir := t.TempDir()
	// The background process creates the file if it outlives the block.
	const script = "(sleep 1; touch outlived) >/dev/null 2>&1 &\necho $! > pid"
	const succeeds, fails = true, false
	require.Empty(t, runBlock(t.Context(), dir, script, succeeds))
	pid, err := os.ReadFile(dir + "/pid")
	require.NoError(t, err)
	// kill -0 checks whether the process exists. It may be a zombie for a moment.
	lives := fmt.Sprintf("kill -0 %[1]s 2>/dev/null && ! grep -q '^State:.Z' /proc/%[1]s/status", bytes.TrimSpace(pid))
	for range 100 {
		if runBlock(t.Context(), dir, lives, fails) == "" { // the process is gone
			return
		}
	}
	t.Error("the process in the background outlived its block")
}

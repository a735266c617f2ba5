// Hand-written cases with the tiny course, for situations that promises_test.go doesn't generate.

package main

import (
	"context"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/report"
)

// tinyWorkspace returns a new workspace for the tiny course, with the student's own solutions to
// the first stages.
func tinyWorkspace(t *testing.T, finished int) *generatedCase {
	prerequisite.Long(t, "make proof STAGE=tools")
	c := &generatedCase{
		t: t, random: rand.New(rand.NewPCG(1, 0)), reference: tinyReference(t), table: tinyTable(),
		stages: tinyTable(), finished: map[string]bool{},
	}
	c.start()
	c.stages = c.table[:finished]
	for _, s := range c.stages {
		file := s.Files()[0]
		c.save(file, string(c.reference[file])+"// My solution.\n")
		c.finished[s.ID] = true
	}
	return c
}

// save writes a file exactly as given.
func (c *generatedCase) save(file, text string) { writeFile(c.t, c.dir, file, text) }

func TestScratchCopyOfAHuntIsNotSubmitted(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save(huntFile, "{}")
	assert.ErrorContains(t, writeSubmission(io.Discard, c.open(c.dir)), "run make submit in your workspace")
	assert.NoFileExists(t, filepath.Join(c.dir, handin.SubmissionFile))
}

func TestFailedSubmitWarnsAboutTheOldFile(t *testing.T) {
	c := tinyWorkspace(t, 1)
	require.NoError(t, writeSubmission(io.Discard, c.open(c.dir)))
	require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "kv/shop")))
	assert.ErrorContains(t, writeSubmission(io.Discard, c.open(c.dir)), "Don't hand in the existing submission.zip")
}

// In each case, Add needs a helper in the file of 2ab, which has more beside that helper.
func TestFinishedStageKeepsItsPointsBesideLaterCode(t *testing.T) {
	for name, later := range map[string]string{
		"a package that doesn't exist": `import "example.com/tiny/kv/todo"; var list = todo.List`,
		"a library that isn't there":   `import "example.org/heap"; var list = heap.New`,
		"an import cycle":              `import "example.com/tiny/kv/shop"; var cost = shop.Cost`,
		"an open comment":              "/* to do",
		"a conflict":                   "<<<<<<< HEAD\nfunc a() {}\n=======\nfunc a() {}\n>>>>>>> theirs",
		"the reference's names":        "var math, tally, max = 1, 2, 3",
		"a type that contains itself":  "type node struct{ next node }",
		"an initialization cycle":      "var a = b()\nfunc b() int { return a }",
		"a function without a body":    "func draft() int",
		"an initializer that exits":    `import "log"; func init() { log.Fatal("to do") }`,
	} {
		t.Run(name, func(t *testing.T) {
			c := tinyWorkspace(t, 1)
			c.prepend(c.table[0].Functions[0], "if !ready { panic(0) }")
			const file, clause = "kv/calc/multiply.go", "package calc\n"
			text := c.read(file) + "\nvar ready bool\n\nfunc init() { ready = true }\n\n"
			if imported, rest, found := strings.Cut(later, "; "); found {
				text, later = strings.Replace(text, clause, clause+imported+"\n", 1), rest
			}
			c.save(file, text+later+"\n")
			assert.Equal(t, 100, c.project()["2aa"])
		})
	}
}

// The student has changed Square's signature, so an added file compiles only with their own 2ab.
// Their 2aa would compile without that file, but wouldn't work.
func TestFileWithAnInitFunctionIsNeverLeftOut(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.table = c.table[:2] // 5a calls Square
	c.save("kv/calc/power.go", "package calc\n")
	c.save("kv/calc/add.go", "package calc\nvar one int\n"+
		"func Add(a, b int) int { return (a + b) * one }\nfunc Negate(n int) int { return -n * one }\n")
	c.save("kv/calc/setup.go", "package calc\nfunc init () { one = unit() }\n")
	c.save("kv/calc/multiply.go", "package calc\nfunc unit() int { return Square(1, true) }\n"+
		"func Multiply(a, b int) int { return a * b }\nfunc Square(n int, _ bool) int { return n * n }\n")
	assert.Equal(t, c.promisedPoints(), c.project())
}

// The student presses ctrl-C while the grader checks whether 2aa has made 2ab fail.
func TestInterruptedSearchKeepsTheRecordedPoints(t *testing.T) {
	c := tinyWorkspace(t, 2)
	c.project()
	c.prepend(c.table[0].Functions[0], "a++")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	opts, err := withReference(c.open(c.dir), grade.Options{Stages: c.table[1:2]})
	require.NoError(t, err)
	opts.Observe = func(e grade.Event) {
		if e.Blaming {
			interrupt()
		}
	}
	r, err := grade.Run(ctx, opts)
	require.NoError(t, err)
	assert.True(t, r.Interrupted)
	require.NoError(t, report.Record(c.dir, r, nil, time.Now()))
	assert.Equal(t, 100, c.status()["2ab"].Points)
}

func TestRunWithTheRaceDetectorIsNotRecorded(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save("kv/calc/add.go", "package calc\nfunc Add(") // the build ends before it needs a C compiler
	runIn(t, c.open(c.dir), runFlags{race: true}, c.stages...)
	assert.NoFileExists(t, filepath.Join(c.dir, report.LastFile))
}

func TestOverlayLeavesOutLaterCodeThatIsBrokenOrPanics(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], "needed()")
	c.save("kv/calc/multiply.go", c.read("kv/calc/multiply.go")+
		"func broken() { if {\nvar table = draft()\nfunc draft() int { panic(0) }\nfunc needed() {}\n")
	assert.Regexp(t, `(?s)without.*kv/calc/multiply.go:\d+,\s+table`, c.testWithOverlay())
}

// testWithOverlay runs the tests of 2aa as an editor does, and returns the notes of labs overlay.
func (c *generatedCase) testWithOverlay() string {
	var notes strings.Builder
	changes, err := overlayFor(c.t.Context(), &notes, c.open(c.dir), "")
	require.NoError(c.t, err)
	file, err := c.open(c.dir).OverlayFile("", changes)
	require.NoError(c.t, err)
	test := exec.CommandContext(c.t.Context(), "go", "test", "-trimpath", "-vet=off", "-overlay="+file,
		"./labs/tests/2aa")
	test.Dir = c.dir
	output, err := test.CombinedOutput()
	assert.NoError(c.t, err, "%s", output)
	return notes.String()
}

func TestOverlayUndoesAnEditThatNeedsTheStudentsOwnExercise(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.project() // the result of this run is about to be outdated
	const file = "kv/calc/multiply.go"
	c.save(file, strings.Replace(c.read(file), "Trace() {}", "Trace() { _ = *set }\nvar set *int", 1))
	assert.Contains(t, c.testWithOverlay(), "without your edits", "before make project")
	assert.Equal(t, 100, c.project()["2aa"])
	assert.Contains(t, c.testWithOverlay(), "without your edits", "after make project")
}

func TestSubmitCountsOnlyTheStagesOfTheClass(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save(".labs/workspace.json", `{"format": 2, "from": "2aa", "stages": "2"}`)
	c.project()
	var output strings.Builder
	require.NoError(t, writeSubmission(&output, c.open(c.dir)))
	assert.Contains(t, output.String(), "100 of 200 points in stages 2.")
}

func TestOnlyARunOfSelectedTestsUsesChangesThatDoNotCount(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save("go.mod", c.read("go.mod")+"// Mine.\n")
	c.save("labs/mine/mine.go", "package mine\n")
	c.save("kv/calc/add.go", strings.Replace(c.read("kv/calc/add.go"), "package calc\n",
		"package calc\nimport _ \"example.com/tiny/labs/mine\"\n", 1))
	for run, passes := range map[string]bool{"": false, "TestFirst": true} {
		r, out := runIn(t, c.open(c.dir), runFlags{run: run}, c.stages...)
		assert.Equal(t, passes, r.Passed(), out)
		assert.Equal(t, !passes, strings.Contains(out, "labs/mine/mine.go"), out)
		assert.Equal(t, passes, strings.Contains(out, "make status ignores this run"), out)
		last, err := report.ReadLast(c.dir)
		require.NoError(t, err)
		assert.Zero(t, last.Tests[c.stages[0].ID]["TestFirst"].Points, "make status shows what a grader gives")
	}
}

func TestEditOfAnEmbeddedFileChangesTheFingerprint(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save("kv/calc/table.go", "package calc\nimport _ \"embed\"\n//go:embed table.txt\nvar table string\n")
	fingerprint := func(table string) string {
		c.save("kv/calc/table.txt", table)
		code, err := c.open(c.dir).Collect()
		require.NoError(t, err)
		return grade.Fingerprint(c.dir, code, c.stages[0], "")
	}
	assert.NotEqual(t, fingerprint("right"), fingerprint("wrong"))
}

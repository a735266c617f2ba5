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
	"tinykv/labs/internal/overlay"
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
func (c *generatedCase) save(file, text string) {
	require.NoError(c.t, overlay.Files{file: []byte(text)}.WriteTo(c.dir))
}

func TestScratchCopyOfAHuntIsNotSubmitted(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save(huntFile, "{}")
	assert.ErrorContains(t, writeSubmission(io.Discard, c.open(c.dir)), "run make submit in your workspace")
	assert.NoFileExists(t, filepath.Join(c.dir, grade.SubmissionFile))
}

func TestFailedSubmitWarnsAboutTheOldFile(t *testing.T) {
	c := tinyWorkspace(t, 1)
	require.NoError(t, writeSubmission(io.Discard, c.open(c.dir)))
	require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "kv/shop")))
	assert.ErrorContains(t, writeSubmission(io.Discard, c.open(c.dir)), "Don't hand in the existing submission.zip")
}

// In each case, 2aa is finished, and the student's other code doesn't compile.
func TestFinishedStageKeepsItsPointsBesideADraft(t *testing.T) {
	const (
		laterStage = "kv/calc/multiply.go"
		functions  = "package calc\nfunc Multiply(a, b int) int { return times(a, b) }\n"
		broken     = "func times(a, b int) int { unused := 1; return a * b }\n"
		square     = "func Square(n int) int { return times(n, n) }\n"
	)
	for name, files := range map[string]map[string]string{
		"a later stage in two files": {laterStage: functions + broken, "kv/calc/square.go": "package calc\n" + square},
		"a program that sorts first": {"kv/calc/a.go": "package main\nfunc main() {}\n"},
		"a helper that only the student's test calls": {
			"kv/calc/add.go": "package calc\nfunc Add(a, b int) int { return plus(a, b) }\n" +
				"func Negate(n int) int { return -n }\n",
			laterStage:           functions + broken + square + "func plus(a, b int) int { return a + b }\n",
			"kv/calc/my_test.go": "package calc\nvar _ = times\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := tinyWorkspace(t, 1)
			for file, text := range files {
				c.save(file, text)
			}
			assert.Equal(t, c.promisedPoints(), c.project(), "make project")
			assert.Equal(t, c.promisedPoints(), c.grade(c.submit()), "labs grade")
		})
	}
}

// In each case, Add needs a helper in the file of 2ab, which has more beside that helper.
func TestFinishedStageKeepsItsPointsBesideLaterCode(t *testing.T) {
	for name, later := range map[string]string{
		"a package that doesn't exist": `import "example.com/tiny/kv/todo"; var list = todo.List`,
		"a library that isn't there":   `import "example.org/heap"; var list = heap.New`,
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

// The reference's Square has a local variable with the same name as the student's helper.
func TestEditToAHelperInAnotherStagesFileMarksTheStage(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], "size()")
	stubs := c.read("kv/calc/multiply.go")
	c.save("kv/calc/multiply.go", stubs+"func size() {}\n")
	c.project()
	c.save("kv/calc/multiply.go", stubs+"func size() { panic(0) }\n")
	assert.Equal(t, report.EditedSince, c.status()["2aa"].Note)
}

// The reference's Square also has a local variable named size. Only the student has one named mine.
func TestLaterHelperNamedLikeALocalVariableMarksNoStage(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], "size, mine := 0, 0\n_, _ = size, mine")
	c.project()
	c.save("kv/calc/multiply.go", c.read("kv/calc/multiply.go")+"func size() {}\nfunc mine() {}\n")
	assert.NotEqual(t, report.EditedSince, c.status()["2aa"].Note)
}

func TestLaterVariableNamedLikeALocalVariableCostsNoPoints(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.prepend(c.table[0].Functions[0], "mine := 0\n_ = mine")
	c.save("kv/calc/multiply.go", c.read("kv/calc/multiply.go")+"var mine = func() int { panic(0) }()\n")
	assert.Equal(t, 100, c.project()["2aa"], "make project")
	assert.Equal(t, 100, c.grade(c.submit())["2aa"], "labs grade")
}

func TestRunWithTheRaceDetectorIsNotRecorded(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save("kv/calc/add.go", "package calc\nfunc Add(") // the build ends before it needs a C compiler
	_, err := runStages(t.Context(), io.Discard, c.open(c.dir), runFlags{race: true}, grade.Options{Stages: c.stages})
	require.NoError(t, err)
	assert.NoFileExists(t, filepath.Join(c.dir, report.LastFile))
}

func TestSolutionLeavesNoStubsInARenamedFile(t *testing.T) {
	c := tinyWorkspace(t, 0)
	for _, s := range c.table {
		file := filepath.Join(c.dir, s.Files()[0])
		require.NoError(t, os.Rename(file, filepath.Join(filepath.Dir(file), "my"+s.ID+".go")))
		c.takeSolutions(s)
	}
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

func TestImportCycleInLaterCodeCostsNoPoints(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save("kv/calc/multiply.go", "package calc\nimport \"example.com/tiny/kv/shop\"\nvar cost = shop.Cost\n")
	assert.Equal(t, 100, c.project()["2aa"])
}

func TestEditToAProvidedFunctionInALaterFileMarksTheStage(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.project()
	const file = "kv/calc/multiply.go"
	c.save(file, strings.Replace(c.read(file), "Trace() {}", "Trace() { print() }", 1))
	assert.Equal(t, report.EditedSince, c.status()["2aa"].Note)
}

func TestSubmitCountsOnlyTheStagesOfTheClass(t *testing.T) {
	c := tinyWorkspace(t, 1)
	c.save(".labs/workspace.json", `{"format": 2, "from": "2aa", "stages": "2"}`)
	c.project()
	var output strings.Builder
	require.NoError(t, writeSubmission(&output, c.open(c.dir)))
	assert.Contains(t, output.String(), "100 of 200 points in stages 2.")
}

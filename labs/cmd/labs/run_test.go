// Runs graded tests on a tiny course with one stage, 9a, in which the student writes a function
// that adds numbers.

package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/watch"
	"tinykv/labs/internal/workspace"
)

// sumStage is worth 6 points. A function that always returns 0 fails one test and scores 3.
var sumStage = course.Stage{
	ID: "9a", Project: 9, Title: "A sum", TestDir: "labs/tests/9a", Handout: "labs/handouts/9a.md",
	Functions: []course.Function{{File: "sum/sum.go", Name: "Of"}},
	Tests: []course.Test{
		{Name: "TestTwo", Points: 3}, {Name: "TestNone", Points: 2}, {Name: "TestNothing", Points: 1},
	},
}

// Three versions of package sum: the stub, a correct solution and a buggy one. sumTests holds the
// graded tests.
const (
	sumHole  = "package sum\n\n// Of adds.\nfunc Of(n ...int) int { panic(\"9a: Of is not implemented\") }\n"
	sumRight = "package sum\n\n// Of adds.\nfunc Of(n ...int) (s int) {\n" +
		"\tfor _, x := range n {\n\t\ts += x\n\t}\n\treturn s\n}\n"
	sumWrong = "package sum\n\n// Of adds.\nfunc Of(n ...int) int {\n\treturn 0\n}\n"
	sumTests = `package stage9a_test

import (
	"testing"

	"example.com/tiny/sum"
)

func TestTwo(t *testing.T) {
	if got := sum.Of(1, 2); got != 3 {
		t.Fatalf("1 + 2 = %d", got)
	}
}

func TestNone(t *testing.T) {
	if got := sum.Of(); got != 0 {
		t.Fatalf("no sum = %d", got)
	}
}

func TestNothing(*testing.T) {}
`
)

// tinyModule returns a new module with some files.
func tinyModule(t *testing.T, files overlay.Files) *workspace.Tree {
	root := t.TempDir()
	writeFile(t, root, "go.mod", "module example.com/tiny\n\ngo 1.26\n")
	require.NoError(t, files.WriteTo(root))
	return &workspace.Tree{Root: root}
}

// sumTree returns a new module with sumStage's tests and with source as its sum package.
func sumTree(t *testing.T, source string) *workspace.Tree {
	prerequisite.Long(t, "make proof STAGE=tools")
	return tinyModule(t, overlay.Files{"sum/sum.go": []byte(source), "labs/tests/9a/sum_test.go": []byte(sumTests)})
}

// runIn runs some stages as make project does, and returns the report and the output.
func runIn(t *testing.T, here *workspace.Tree, f runFlags, stages ...course.Stage) (*grade.Report, string) {
	t.Helper()
	var out strings.Builder
	r, err := runStages(t.Context(), &out, here, f, grade.Options{Stages: stages})
	require.NoError(t, err, out.String())
	return r, out.String()
}

func TestRunStoresItsResults(t *testing.T) {
	here := sumTree(t, sumWrong)
	f := runFlags{jobs: 2, json: filepath.Join(t.TempDir(), "report.json")}
	r, _ := runIn(t, here, f, sumStage)
	assert.Equal(t, 3, r.Points())
	assert.False(t, r.Passed())
	last, err := report.ReadLast(here.Root)
	require.NoError(t, err)
	lines := last.Lines([]course.Stage{sumStage}, fingerprints(here))
	require.Equal(t, 3, lines[0].Points)
	assert.Empty(t, lines[0].Note)
	output := filepath.Join(here.Root, outputDir, "9a/TestTwo.txt")
	assert.Contains(t, readFile(t, output), "1 + 2 = 0")
	assert.Contains(t, readFile(t, f.json), `"points": 3`)

	// After a fix, the stored result is out of date, and the next run removes the output.
	require.NoError(t, os.WriteFile(filepath.Join(here.Root, "sum/sum.go"), []byte(sumRight), 0o644))
	lines = last.Lines([]course.Stage{sumStage}, fingerprints(here))
	assert.Equal(t, "edited since", lines[0].Note)
	r, out := runIn(t, here, runFlags{}, sumStage)
	require.True(t, r.Passed(), out)
	assert.NoFileExists(t, output)
}

func TestRunOfOneTestShowsWhatTheCodePrints(t *testing.T) {
	here := sumTree(t, strings.Replace(sumWrong, "return 0", `println("\x1b[31madding\x1b[0m", len(n)); return 0`, 1))
	for _, c := range []struct{ run, want string }{
		{"TestTwo", "your code printed:\n    | adding 2\n    1 + 2 = 0"},
		{"TestNone", "| adding 0\n"}, // it passes
		{"", "to see what your code printed: make project9a RUN=TestTwo"},
	} {
		_, out := runIn(t, here, runFlags{run: c.run}, sumStage)
		assert.Contains(t, out, c.want)
	}
}

// The seeded test is worth 3 points and fails only with seed 17. Neither run may be recorded for
// labs status. clusterTree and seededStage are in soak_test.go.
func TestRunWithASeedDoesNotChangeThePoints(t *testing.T) {
	here := clusterTree(t, "17")
	stages := []course.Stage{seededStage}
	pointsWith := func(seed uint64) int {
		r, _ := runIn(t, here, runFlags{jobs: 1, run: "TestClusters", seed: seed}, stages...)
		return r.Points()
	}
	assert.Equal(t, 0, pointsWith(17))
	assert.Equal(t, 3, pointsWith(16)) // this runs last, so recording it would leave 3 points
	assert.FileExists(t, filepath.Join(here.Root, ".labs/traces/clusters-seed17.trace"))
	last, err := report.ReadLast(here.Root)
	require.NoError(t, err)
	assert.Zero(t, last.Lines(stages, func(course.Stage, grade.Fallback) string { return "" })[0].Points,
		"a run of one seed is on the board")
}

func TestRunFlagSelectsByNameOrPattern(t *testing.T) {
	stage := course.Stage{Tests: []course.Test{{Name: "TestTwo"}, {Name: "TestTwoMore"}, {Name: "TestNone"}}}
	for pattern, want := range map[string][]string{
		"":        {"TestTwo", "TestTwoMore", "TestNone"},
		"TestTwo": {"TestTwo"},
		"Two":     {"TestTwo", "TestTwoMore"},

		"TestTwo,TestNone": {"TestTwo", "TestNone"},
		"TestTwo TestNone": {"TestTwo", "TestNone"},
	} {
		re, err := selectTests(pattern, stage.Tests, "test")
		require.NoError(t, err)
		for _, test := range stage.Tests {
			got := re == nil || re.MatchString(test.Name)
			assert.Equal(t, slices.Contains(want, test.Name), got, "--run %q", pattern)
		}
	}
	for _, pattern := range []string{"(", "TestTwoo", "TestTwo,TestNon", "TestTwo|TestNone,TestTypo", ","} {
		_, err := selectTests(pattern, stage.Tests, "test")
		assert.Error(t, err, "--run %q, no error", pattern)
	}
}

// The test sends the names of changed files itself, so it doesn't have to wait for a poll.
func TestWatchRunsAgainAfterASave(t *testing.T) {
	here := sumTree(t, sumWrong)
	out := &bytes.Buffer{}
	var watched fakeFiles
	w := watcher{out: out, here: here, stages: []course.Stage{sumStage}, flags: runFlags{jobs: 1}, files: &watched}
	changes := make(chan string)
	runs := 0
	watch.Loop(t.Context(), changes, func(ctx context.Context, changed []string) {
		w.run(ctx, changed)
		runs++
		switch runs {
		case 1:
			assert.NoError(t, os.WriteFile(filepath.Join(here.Root, "sum/sum.go"), []byte(sumRight), 0o644))
			go func() { changes <- "sum/sum.go" }()
		case 2:
			close(changes)
		}
	})
	text := out.String()
	assert.Equal(t, 2, runs, runs)
	assert.Contains(t, text, "3 of 6 points", runs)
	assert.Contains(t, text, "  sum/sum.go\n", runs)
	assert.Contains(t, text, "6 of 6 points", runs)
	assert.Equal(t, []string{"labs/tests/9a", "sum"}, watched.dirs)
}

// fakeFiles records the directories that a watcher asks for.
type fakeFiles struct{ dirs []string }

func (f *fakeFiles) Watch(dirs []string) { f.dirs = dirs }

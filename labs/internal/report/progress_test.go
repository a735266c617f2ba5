// Tests of Progress, Summary and Last. Many use the report returned by sample (report_test.go), in
// which stage 1a has one test for each outcome except "not built". Only one test passes.

package report_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/explain"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
)

// shown describes stage 1a of the sample report as the course would. It leaves out the test whose
// outcome is "never began".
var shown = []course.Stage{{ID: "1a", Title: "The engine", Tests: []course.Test{
	{Name: "TestRight", Points: 5},
	{Name: "TestWrong", Points: 4},
	{Name: "TestHole", Points: 2},
	{Name: "TestLate", Points: 1},
	{Name: "TestBoom", Points: 1},
	{Name: "TestNever", Points: 3},
}}}

const plainProgress = `1a  The engine
  ✓ 1 test passed
  ○ 1 test not implemented
  ✗ 3 tests failed
`

// plainFailure is the failure printed at the end of a run of shown.
const plainFailure = `  ✗ TestWrong   0/4   0.12 s
    got <nil> & 3
    want 4
    at labs/tests/1a/get_test.go:12
    replay: make project1a RUN=TestWrong SEED=7
    output: out/1a/TestWrong
  The tests fail in 3 ways. One mistake can cause several; RUN= shows each:
    got <nil> & 3
      TestWrong
    timed out
      TestLate
    panic: boom
      TestBoom
`

// The results arrive shuffled but must be printed in course order. A stage is printed as soon as
// all its results are known.
func TestProgressIsInTheOrderOfTheCourse(t *testing.T) {
	r := sample()
	var out bytes.Buffer
	var saved []string
	save := func(stage, test string, _ grade.TestResult) string {
		saved = append(saved, test)
		return "out/" + stage + "/" + test
	}
	selected := func(test string) bool { return test != "TestNever" }
	// Progress holds the last stage back until Finish, so an empty stage must follow 1a.
	stages := append(shown, course.Stage{ID: "1z"})
	p := report.NewProgress(&out, stages, selected, report.ProgressOptions{Saved: save})
	for _, i := range []int{1, 0, 4, 2, 3} { // the five selected tests, shuffled
		assert.Empty(t, out.String())
		result := r.Stages[0].Tests[i]
		p.Observe(grade.Event{Stage: "1a", Started: result.Test})
		p.Observe(grade.Event{Stage: "1a", Done: &result})
	}
	assert.Equal(t, plainProgress, out.String())
	assert.ElementsMatch(t, []string{"TestWrong", "TestLate", "TestBoom"}, saved)

	// The failure comes after the board and names its stage again.
	out.Reset()
	require.NoError(t, p.Summary(r))
	assert.Contains(t, out.String(), "\n1a  The engine\n"+plainFailure+"\n✗ 12 of 29 points")
}

// printed returns the output of a one-stage run with the given results. It names the tests by
// index, so the names end in 00, 01, and so on.
func printed(t *testing.T, opts report.ProgressOptions, results ...grade.TestResult) string {
	stage := course.Stage{ID: "1a"}
	for i := range results {
		results[i].Stage = "1a"
		results[i].Test = fmt.Sprintf("TestWithANameOfUsualLength%02d", i)
		results[i].Replay = "make project1a RUN=" + results[i].Test
		stage.Tests = append(stage.Tests, course.Test{Name: results[i].Test})
	}
	return finished(t, opts, &grade.Report{Stages: []grade.StageResult{{Stage: stage, Tests: results}}}, stage)
}

// finished returns the output of a run of these stages that ends with r.
func finished(t *testing.T, opts report.ProgressOptions, r *grade.Report, stages ...course.Stage) string {
	var out bytes.Buffer
	p := report.NewProgress(&out, stages, nil, opts)
	p.Finish(r)
	require.NoError(t, p.Summary(r))
	return out.String()
}

// failureOf returns a failure whose message has the given number of lines, at least 2.
func failureOf(lines int) grade.TestResult {
	return grade.TestResult{
		Outcome: grade.Failed,
		Message: "a rule is broken\n" + strings.Repeat("a step\n", lines-2) + "got 3",
	}
}

func TestAnyFailingRunFitsTheScreen(t *testing.T) {
	for _, tests := range []int{1, 2, 21, 99} {
		for lines := 2; lines < 70; lines++ {
			failures := slices.Repeat([]grade.TestResult{failureOf(lines)}, tests)
			out := printed(t, report.ProgressOptions{}, failures...)
			require.LessOrEqual(t, strings.Count(out, "\n"), report.ScreenLines-report.TrailerLines, out)
			require.Equal(t, 1, strings.Count(out, "a rule is broken"), out)
			require.Contains(t, out, "got 3")
		}
	}
}

func TestManyTestsThatStopAtStubsAreCounted(t *testing.T) {
	results := slices.Repeat([]grade.TestResult{{Outcome: grade.NotImplemented}}, 65) // more than ScreenLines
	out := printed(t, report.ProgressOptions{}, results...)
	assert.Contains(t, out, "○ 65 tests not implemented")
}

func TestFailureIsSeparatedFromTheListOfStubs(t *testing.T) {
	stub := grade.TestResult{Outcome: grade.NotImplemented, Unimplemented: []string{"Engine.Get"}}
	out := printed(t, report.ProgressOptions{}, stub, failureOf(2))
	assert.Contains(t, out, "Not implemented\n  ○ Engine.Get\n\n  ✗ ")
}

func TestOneFailureIsWholeAndAFewOthersAreNamed(t *testing.T) {
	const tests, lines = 21, 35
	failures := slices.Repeat([]grade.TestResult{failureOf(lines)}, tests)
	out := printed(t, report.ProgressOptions{}, failures...)
	assert.Equal(t, lines-2, strings.Count(out, "a step")) // one message, except for its first and last lines
	assert.Contains(t, out, "21 tests failed")
	assert.Contains(t, out, "Length01 and 19 more\n")
}

func TestFailuresWithoutARuleAreGroupedByWhatTheyGot(t *testing.T) {
	got := func(result string) grade.TestResult {
		return grade.TestResult{Outcome: grade.Failed, Message: explain.NoRule.Message("", "none", result)}
	}
	out := printed(t, report.ProgressOptions{}, got("KeyIsLocked(10)"), got("ErrCorrupt"), got("KeyIsLocked(20)"))
	assert.Contains(t, out, "fail in 2 ways")
	assert.Contains(t, out, "    expected none, got ErrCorrupt\n")
}

func TestOnePanicInTwoPlacesIsTwoGroups(t *testing.T) {
	at := func(position string) grade.TestResult {
		return grade.TestResult{Outcome: grade.Crashed, Message: "panic: nil map\nat kv/txn/" + position}
	}
	out := printed(t, report.ProgressOptions{}, at("get.go:12"), at("commit.go:34"), at("get.go:12"))
	assert.Contains(t, out, "fail in 2 ways")
	assert.Contains(t, out, "    commit.go:34: panic: nil map\n")
}

func TestTimeoutsAndLongFailuresGiveWayToAShortOne(t *testing.T) {
	out := printed(t, report.ProgressOptions{}, grade.TestResult{Outcome: grade.TimedOut}, failureOf(90),
		failureOf(5), failureOf(3))
	assert.Contains(t, out, "✗ TestWithANameOfUsualLength03") // the shortest failure
}

func TestStepsThatAMessageOmitsCountTowardsItsLength(t *testing.T) {
	long := grade.TestResult{Outcome: grade.Failed, Message: "a rule is broken\n(140 earlier steps)"}
	assert.Equal(t, failureOf(9), report.MostTelling([]grade.TestResult{long, failureOf(9)}))
}

func TestVerboseRunShowsEachFailure(t *testing.T) {
	out := printed(t, report.ProgressOptions{Verbose: true}, failureOf(3), failureOf(3))
	assert.Equal(t, 2, strings.Count(out, "a rule is broken"))
}

func TestFinishedStageStaysFinishedAfterAFailure(t *testing.T) {
	root := t.TempDir()
	stage := course.Stage{ID: "1a", Tests: []course.Test{{Name: "TestGet"}}}
	for i, outcome := range []grade.Outcome{grade.Failed, grade.Passed, grade.Failed} {
		last, err := report.ReadLast(root)
		require.NoError(t, err)
		results := []grade.TestResult{{Stage: "1a", Test: "TestGet", Outcome: outcome}}
		last.Add(&grade.Report{Stages: []grade.StageResult{{Stage: stage, Tests: results}}}, nil, time.Unix(1, 0))
		hasPassedOnce := i > 0
		assert.Equal(t, hasPassedOnce, last.Finished["1a"])
		require.NoError(t, last.Write(root))
	}
}

// Output that isn't a terminal is treated as 80 columns wide. Each case lists the stubs that a test
// called; its key is the expected end of the test's row. A long list first loses its receivers and
// is then truncated.
func TestProgressFitsTheTerminal(t *testing.T) {
	for want, stubs := range map[string][]string{
		"0/2  needs walk\n":                        {"walk in kv/engine/badger/scan.go"},
		"0/2  needs iterator.walkBothWays\n":       {"iterator.walkBothWays in kv/engine/badger/scan.go"},
		"0/2  needs walkBothWays, seek\n":          {"iterator.walkBothWays in scan.go", "iterator.seek in scan.go"},
		"0/2  needs walkBothWays, seekToTheLas…\n": {"walkBothWays in scan.go", "seekToTheLastKey in scan.go"},
	} {
		test := grade.TestResult{
			Stage:         "1a",
			Test:          "TestForgottenIteratorIsClosedInTime",
			MaxPoints:     2,
			Outcome:       grade.NotImplemented,
			Unimplemented: stubs,
			Message:       "not implemented: " + strings.Join(stubs, ", "),
		}
		stage := course.Stage{ID: "1a", Tests: []course.Test{{Name: test.Test, Points: 2}}}
		r := &grade.Report{
			Stages: []grade.StageResult{{Stage: stage, Unimplemented: stubs, Tests: []grade.TestResult{test}}},
		}
		out := finished(t, report.ProgressOptions{}, r, stage)
		for line := range strings.Lines(out) {
			assert.LessOrEqual(t, utf8.RuneCountInString(strings.TrimSuffix(line, "\n")), 80, line)
		}
		assert.Contains(t, out, want)
		assert.Contains(t, out, "○ "+stubs[0])
	}
}

func TestProgressShowsFirstTestsFirst(t *testing.T) {
	opts := report.ProgressOptions{First: func(_, test string) bool { return test == "TestBoom" }}
	out := finished(t, opts, sample(), shown...)
	assert.Regexp(t, "(?s)  TestBoom\n.*  TestWrong\n", out)
	assert.Contains(t, out, "✗ TestBoom", "TestBoom failed the last time, so it is the one that is shown")
}

func TestFinishRemovesTheLastLine(t *testing.T) {
	r := sample()
	var out bytes.Buffer
	p := report.NewProgress(&out, shown, nil, report.ProgressOptions{Live: true})
	p.Observe(grade.Event{Stage: "1a", Started: "TestRight"})
	p.Finish(r)
	assert.Contains(t, out.String(), "0/6") // the last line shows 0 of 6 tests finished
	lastErase := strings.LastIndex(out.String(), "\x1b[2K")
	assert.NotContains(t, out.String()[lastErase:], "0/6")
}

func TestBuildErrorIsPrintedOnce(t *testing.T) {
	stages := []course.Stage{{ID: "1b", Title: "The raw service", Tests: []course.Test{{Name: "TestGet", Points: 6}}}}
	out := finished(t, report.ProgressOptions{}, sample(), stages...)
	const want = "  ✗ it does not compile, so it earns 0 points:\n    kv/raw/get.go:3:1: syntax error <here>\n"
	assert.Contains(t, out, "1b  The raw service\n"+want)
	assert.Equal(t, 1, strings.Count(out, "syntax error"))
}

func TestHangIsPrintedOnce(t *testing.T) {
	const hang = "the program hangs before any test begins: 10s after its start none had\nit was at kv/raw/get.go:3"
	stage := course.Stage{
		ID:    "1b",
		Title: "The raw service",
		Tests: []course.Test{{Name: "TestGet"}, {Name: "TestPut"}},
	}
	result := grade.StageResult{Stage: stage, Hang: hang}
	for i, message := range []string{hang, "not run"} {
		result.Tests = append(result.Tests, grade.TestResult{
			Stage: "1b", Test: stage.Tests[i].Name, Outcome: grade.NeverBegan, Message: message,
		})
	}
	want := "1b  The raw service\n  ✗ it never gets to a test, so it earns 0 points:\n    " +
		strings.ReplaceAll(hang, "\n", "\n    ") + "\n"
	for _, live := range []bool{false, true} { // from events, or from the report alone
		var out bytes.Buffer
		p := report.NewProgress(&out, []course.Stage{stage}, nil, report.ProgressOptions{})
		if live {
			p.Observe(grade.Event{Stage: "1b", Hangs: hang})
			for i := range result.Tests {
				p.Observe(grade.Event{Stage: "1b", Done: &result.Tests[i]})
			}
		}
		r := &grade.Report{Stages: []grade.StageResult{result}}
		p.Finish(r)
		require.NoError(t, p.Summary(r))
		beforePoints, _, _ := strings.Cut(out.String(), "\n✗ 0 of")
		assert.Equal(t, want, beforePoints)
	}
}

func TestSummaryCallsOptimizationsSlow(t *testing.T) {
	stage := course.Stage{ID: "5a", Slow: map[string]string{}}
	r := &grade.Report{Stages: []grade.StageResult{{Stage: stage, Unimplemented: []string{"send"}}}}
	assert.Contains(t, text(t, report.Summary, r), "Still slow\n  ○ send\n")
}

func TestSummaryListsStubs(t *testing.T) {
	out := text(t, report.Summary, sample())
	for _, want := range []string{
		"Not implemented\n  ○ Engine.Get in kv/engine/badger/read.go\n" +
			"  ○ Engine.Write in kv/engine/badger/write.go\n", "note: not used: go.mod\n",
		"✗ 12 of 29 points, 2 of 9 tests, 3.0 s, interrupted\n", "does not compile", "1 of 7 tests",
	} {
		assert.Contains(t, out, want)
	}
	assert.NotContains(t, out, "\x1b", "the summary has colours although it is not written to a terminal")
}

func TestLastResultsAreStored(t *testing.T) {
	root := t.TempDir()
	last, err := report.ReadLast(root)
	require.NoError(t, err)

	// "then" and "now" stand for the source fingerprints before and after an edit.
	sources := func(course.Stage, grade.Fallback) string { return "then" }
	line := last.Lines(shown, sources)[0]
	assert.Equal(t, "not run yet", line.State)
	assert.Equal(t, 16, line.MaxPoints) // the total points for the six tests

	// Store a run and read it back.
	last.Add(sample(), map[string]string{"1a": "then"}, time.Unix(1, 0))
	require.NoError(t, last.Write(root))
	last, err = report.ReadLast(root)
	require.NoError(t, err)
	line = last.Lines(shown, sources)[0]
	assert.Equal(t, 5, line.Points)
	assert.Equal(t, 1, line.Passed)
	assert.Equal(t, 6, line.Tests)
	assert.Equal(t, 5*120*time.Millisecond, line.Duration)
	assert.Equal(t, "1 of 6 tests", line.State)
	assert.Empty(t, line.Note)

	// After an edit, the points remain, with a note.
	line = last.Lines(shown, func(course.Stage, grade.Fallback) string { return "now" })[0]
	assert.Equal(t, 5, line.Points)
	assert.Equal(t, "edited since", line.Note)

	assert.True(t, last.Failed("1a", "TestWrong"), "of the three, only TestWrong is known to have failed")
	assert.False(t, last.Failed("1a", "TestRight"), "of the three, only TestWrong is known to have failed")
	assert.False(t, last.Failed("1a", "TestNever"), "of the three, only TestWrong is known to have failed")
	_, kept := last.Tests["midterm/1a"]
	assert.False(t, kept, "the results of a hidden pack were kept in the tree")
}

func TestPartialRunKeepsOtherResults(t *testing.T) {
	last, err := report.ReadLast(t.TempDir())
	require.NoError(t, err)
	last.Add(sample(), map[string]string{"1a": "then"}, time.Unix(1, 0))

	// After an edit, only the failed test is rerun, and it passes.
	again := sample()
	again.Stages = again.Stages[:1]
	again.Stages[0].Tests = again.Stages[0].Tests[1:2]
	again.Stages[0].Tests[0].Outcome = grade.Passed
	again.Stages[0].Tests[0].Points = 4
	last.Add(again, map[string]string{"1a": "now"}, time.Unix(2, 0))
	line := last.Lines(shown, func(course.Stage, grade.Fallback) string { return "now" })[0]
	assert.Equal(t, 9, line.Points) // 5 from the first run and 4 from the second
	assert.Equal(t, "edited since", line.Note)
}

func TestDamagedResultsFileIsAnError(t *testing.T) {
	for _, content := range []string{"{", `{"format": 99}`} {
		root := t.TempDir()
		file := filepath.Join(root, report.LastFile)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(content), 0o644))
		_, err := report.ReadLast(root)
		assert.ErrorContains(t, err, "remove the file", content)
	}
}

func TestFailureThatRepeatsComesBeforeAShorterOneInRealTime(t *testing.T) {
	short := failureOf(2)
	short.RealTime = true
	assert.Equal(t, failureOf(9), report.MostTelling([]grade.TestResult{short, failureOf(9)}))
}

func TestFirstTimeoutIsShownImmediately(t *testing.T) {
	var out bytes.Buffer
	p := report.NewProgress(&out, shown, nil, report.ProgressOptions{})
	for _, test := range []string{"TestLate", "TestWrong"} {
		result := grade.TestResult{Stage: "1a", Test: test, Outcome: grade.TimedOut, Message: "it was at get.go:7"}
		p.Observe(grade.Event{Stage: "1a", Done: &result, Open: true})
		assert.Equal(t, 1, strings.Count(out.String(), "get.go:7"), out.String())
	}
}

func TestSharedBlameWaitsUntilTheStageHasNoOtherFailure(t *testing.T) {
	shared := grade.TestResult{Outcome: grade.Failed, Blame: grade.Blame{Stage: "2aa", Shared: true}}
	own := grade.TestResult{Outcome: grade.Failed}
	assert.Contains(t, report.Blames(grade.StageResult{Tests: []grade.TestResult{shared}}), "STAGE=2aa")
	assert.Empty(t, report.Blames(grade.StageResult{Tests: []grade.TestResult{shared, own}}))
}

func TestBlamesOfManyStagesDoNotPushTheFailureOffTheScreen(t *testing.T) {
	stage := grade.StageResult{Stage: course.Stage{ID: "3aa"}}
	for _, guilty := range []string{"2aa", "2ab", "2ac"} {
		stage.Stage.Tests = append(stage.Stage.Tests, course.Test{Name: "Test" + guilty})
		stage.Tests = append(stage.Tests, grade.TestResult{
			Stage: "3aa", Test: "Test" + guilty, Outcome: grade.Failed, Blame: grade.Blame{Stage: guilty},
			Message: "a rule\n    expected: 1\n    got:      2",
		})
	}
	r := &grade.Report{Stages: []grade.StageResult{stage}}
	assert.Regexp(t, `(?s)your stage 2ac.*expected: 1`, finished(t, report.ProgressOptions{}, r, stage.Stage))
}

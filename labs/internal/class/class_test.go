package class

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

func TestTerminalSaysWhyAStudentHasNoGrade(t *testing.T) {
	printed := func(reason string) string {
		var terminal strings.Builder
		s := &student{name: "bo"}
		c := &class{Options: Options{Progress: &terminal}, results: map[*student]*result{s: {NotGraded: reason}}}
		c.printResult("1/1", s)
		return terminal.String()
	}
	const reason = "the submission can't be read (bo_1_2_submission.zip: zip: not a valid zip file): run make submit"
	assert.Contains(t, strings.Join(strings.Fields(printed(reason)), " "), "bo not graded: "+reason)
	assert.Regexp(t, `^(.{1,80}\n){3}.{1,79}…\n$`, printed(strings.Repeat(reason+"\n", 10)), "a long reason is cut")
}

// newClass returns the options for a download with these entries. Each is a workspace whose only
// exercise holds the given text, and the grader gives full points for "right".
func newClass(t *testing.T, entries map[string]string) Options {
	stages := []course.Stage{{ID: "3aa", TestDir: "tests", Tests: []course.Test{{Name: "TestIt", Points: 200}}}}
	tree := overlay.Files{"go.mod": []byte("module tiny\n"), "tests/a_test.go": []byte("package a\n")}
	root, download := t.TempDir(), overlay.Files{}
	require.NoError(t, tree.WriteTo(root))
	ours, err := handin.ReadCourse(root, stages)
	require.NoError(t, err)
	for name, text := range entries {
		answer := overlay.Files{"a/a.go": []byte("package a\n//go:embed answer"), "a/answer": []byte(text)}
		download[name], err = handin.Zip(answer.Over(tree))
		require.NoError(t, err)
	}
	opts := Options{
		Submissions: t.TempDir(), Out: t.TempDir(), Course: ours, Stages: stages, Column: "Grade",
		Prepare: func(context.Context) error { return nil },
		Grade: func(_ context.Context, s *handin.Submission, _ func(string)) (*grade.Report, error) {
			answer := string(s.Data()["a/answer"])
			result := map[string]grade.TestResult{
				"right":   {Outcome: grade.Passed, Points: 200},
				"wrong":   {Outcome: grade.Failed, Points: 33},
				"excused": {Outcome: grade.Failed, Points: 200, Blame: grade.Blame{Stage: "2aa"}},
				"shared":  {Outcome: grade.Failed, Points: 200, Blame: grade.Blame{Stage: "2aa", Shared: true}},
				"slow":    {Outcome: grade.NotRun},
			}[answer]
			return &grade.Report{Interrupted: answer == "slow", Stages: []grade.StageResult{
				{Stage: stages[0], Tests: []grade.TestResult{result}},
				{Hidden: true, Tests: []grade.TestResult{{Test: "TestSecret", Outcome: grade.Failed}}},
			}}, nil
		},
	}
	require.NoError(t, download.WriteTo(opts.Submissions))
	return opts
}

// run grades a class, and returns the terminal's text and the results.
func run(t *testing.T, opts Options) (complete bool, terminal string, out overlay.Files) {
	var text strings.Builder
	opts.Progress = &text
	complete, err := Run(t.Context(), opts)
	require.NoError(t, err)
	out, err = overlay.Read(opts.Out)
	require.NoError(t, err)
	return complete, text.String(), out
}

func TestClassThatWasCutShortIsNotGraded(t *testing.T) {
	opts := newClass(t, map[string]string{"a.zip": "slow", "b.zip": "right"})
	complete, terminal, out := run(t, opts)
	assert.False(t, complete)
	assert.Regexp(t, `(?s)Graded: 1 of 2.*Cut short by the time limit \(1\): a\n`, terminal)
	assert.Contains(t, string(out["a/feedback.txt"]), "time limit")
	assert.NotContains(t, string(out["a/feedback.txt"]), "in your workspace", "the tests there may give other points")
	_, terminal, _ = run(t, opts)
	assert.Contains(t, terminal, "To grade: 1.")
}

func TestTableSaysWhichStageExcusesAFailure(t *testing.T) {
	_, _, out := run(t, newClass(t, map[string]string{"a.zip": "excused", "b.zip": "shared"}))
	assert.Contains(t, string(out[TableFile]),
		"3aa fails 1 of its tests because of a mistake in 2aa, and keeps their 200 points: 2aa is not graded")
	assert.Contains(t, string(out[TableFile]), "only together with the student's 2aa (the mistake may be in either)")
}

func TestOnlyWhatIsNewOrChangedIsGraded(t *testing.T) {
	opts := newClass(t, map[string]string{"a.zip": "right", "b.zip": "wrong"})
	ctx, interrupt := context.WithCancel(t.Context())
	interrupted := opts
	interrupted.Progress, interrupted.Prepare = io.Discard, func(context.Context) error { interrupt(); return nil }
	_, err := Run(ctx, interrupted)
	require.ErrorIs(t, err, context.Canceled)
	table, err := os.ReadFile(filepath.Join(opts.Out, TableFile))
	require.NoError(t, err)
	assert.Contains(t, string(table), "\nb,,,waiting,")

	assertGrades := func(want, when string) {
		_, terminal, _ := run(t, opts)
		assert.Contains(t, terminal, "To grade: "+want, when)
	}
	assertGrades("2", "after ctrl-C")
	assertGrades("0", "again")
	opts.Submissions = newClass(t, map[string]string{"a.zip": "right", "b.zip": "right"}).Submissions
	assertGrades("1", "after a new submission")
	opts.Version = "another"
	assertGrades("2", "with other options")
}

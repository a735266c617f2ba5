// Tests labs class and hidden packs. The course has a single stage, sumStage from run_test.go.

package main

import (
	"encoding/csv"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/class"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

func zipped(t *testing.T, files overlay.Files) []byte {
	packed, err := handin.Zip(files)
	require.NoError(t, err)
	return packed
}

// sumSubmission returns a zip file of a workspace with this code.
func sumSubmission(t *testing.T, code string) []byte {
	files, err := overlay.Read(sumTree(t, code).Root)
	require.NoError(t, err)
	return zipped(t, files)
}

// sumPack returns a hidden pack whose only test, worth 4 points, has this body.
func sumPack(t *testing.T, body string) string {
	dir := t.TempDir()
	require.NoError(t, overlay.Files{
		"pack.toml": []byte("name = 'exam'\n[[test]]\nname = 'TestSecret'\npoints = 4\nstage = '9a'\n"),
		"a_test.go": []byte(`package exam; import ("testing"; "example.com/tiny/sum")` +
			"\nfunc TestSecret(t *testing.T) { " + body + " }\n"),
	}.WriteTo(dir))
	return dir
}

const secretTest = `if sum.Of(40, 2) != 42 { t.Fatal("secret") }`

// classJob returns a job for a folder with these entries, and a directory for the results.
func classJob(t *testing.T, entries overlay.Files) (job gradeJob, out string) {
	prerequisite.Long(t, "make proof STAGE=tools")
	job = sumJob(t, nil)
	job.course, job.student = sumTree(t, sumRight).Root, t.TempDir()
	require.NoError(t, entries.WriteTo(job.student))
	return job, filepath.Join(t.TempDir(), "grades")
}

// gradeRows returns the rows of a table of grades, including the header.
func gradeRows(t *testing.T, out string) [][]string {
	text, hasMark := strings.CutPrefix(readFile(t, filepath.Join(out, class.TableFile)), "\ufeff")
	require.True(t, hasMark, "Excel needs a byte order mark")
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	require.NoError(t, err)
	return rows
}

func TestClassIsGradedFromABulkDownload(t *testing.T) {
	right, wrong := sumSubmission(t, sumRight), sumSubmission(t, sumWrong)
	again := zipped(t, overlay.Files{"submission.zip": right, "report.pdf": {}})
	job, out := classJob(t, nil)
	job.student = filepath.Join(job.student, "download.zip")
	job.packs = []string{sumPack(t, secretTest)}
	require.NoError(t, os.WriteFile(job.student, zipped(t, overlay.Files{
		"=Eve_1_assignsubmission_file/a.zip":        right,
		"=Eve_1_assignsubmission_file/b.zip":        wrong,
		"Bo_2_assignsubmission_file/a.zip":          []byte("not a zip file"),
		"Jörg_3_assignsubmission_file/all.zip":      again,
		"张三_4_assignsubmission_file/submission.zip": wrong,
		"__MACOSX/._x": {},
	}), 0o644))
	var terminal strings.Builder
	require.ErrorIs(t, gradeClass(t.Context(), &terminal, job, class.Options{Out: out}), errSilent)

	rows := gradeRows(t, out)
	var cells []string
	for _, row := range rows {
		cells = append(cells, strings.Join(row[:5], ","))
	}
	assert.Equal(t, []string{
		"student,points,9a,exam/9a,status", "'=Eve,,,,not graded", "Bo,,,,not graded", "Jörg,10,6,4,graded",
		"张三,3,3,0,graded",
	}, cells)
	assert.Contains(t, rows[1][5], "several attempts: a.zip, b.zip")
	assert.Contains(t, rows[2][5], "not a valid zip file")

	feedback := readFile(t, filepath.Join(out, "张三", "feedback.txt"))
	assert.Regexp(t, `(?s)3 of 6 points.*1 \+ 2 = 0.*make project9a RUN=TestTwo`, feedback)
	assert.NotRegexp(t, `(?i)exam|secret|hidden`, feedback)
	assert.Contains(t, readFile(t, filepath.Join(out, "张三", "report.json")), "TestSecret")
	assert.NotContains(t, readFile(t, filepath.Join(out, "Jörg", "feedback.txt")), "matches the reference")
	assert.Contains(t, rows[3][5], "matches the reference")

	assert.Regexp(t, `(?s)median 6.5.*most students failed:\n +1  9a TestTwo`, terminal.String())
	summary, _, _ := strings.Cut(terminal.String(), "Grades and notes") // the paths may be long
	for line := range strings.Lines(summary) {
		assert.LessOrEqual(t, screen.Width(strings.TrimSuffix(line, "\n")), 80, line)
	}
}

func TestVersionChangesWithAllThatCanChangeAGrade(t *testing.T) {
	job, out := classJob(t, nil)
	seen := map[string]bool{}
	for i, change := range []func(){
		func() {},
		func() { job.stages[0].Tests = []course.Test{{Name: "TestTwo", Points: 3}} },
		func() { job.stages[0].Tests[0].Points++ },
		func() { job.stages[0].Tests[0].TimeoutSeconds++ },
		func() { job.packs = []string{sumPack(t, secretTest)} },
		func() { job.packs = []string{sumPack(t, "")} },
		func() { require.NoError(t, overlay.Files{"labs/tests/9a/a.txt": {}}.WriteTo(job.course)) },
	} {
		change()
		g, err := newGrader(job)
		require.NoError(t, err)
		version, err := g.keepResults(t.Context(), out)
		require.NoError(t, err)
		assert.False(t, seen[version], "change %d", i)
		seen[version] = true
	}
}

func TestWrongPackGivesNoGrade(t *testing.T) {
	for body, want := range map[string]string{
		"sum.Missing()":             "exam/9a don't compile with the reference",
		`t.Fatal(sum.Of(), "oops")`: "TestSecret in exam/9a fails on the reference:\n0 oops",
	} {
		job, out := classJob(t, overlay.Files{"a.zip": sumSubmission(t, sumRight)})
		job.packs = []string{sumPack(t, body)}
		assert.ErrorContains(t, gradeClass(t.Context(), io.Discard, job, class.Options{Out: out}), want)
		assert.Empty(t, gradeRows(t, out)[1][1], "the points")

		job.flags.feedback = filepath.Join(t.TempDir(), "feedback.txt")
		_, err := gradeTree(t.Context(), io.Discard, job)
		assert.ErrorContains(t, err, want)
		assert.Empty(t, readFile(t, job.flags.gradescope))
		assert.NotContains(t, readFile(t, job.flags.feedback), "exam")
	}
}

func TestResultsAreNotWrittenAmongTheSubmissions(t *testing.T) {
	job, _ := classJob(t, nil)
	opts := class.Options{Out: filepath.Join(job.student, "out")}
	assert.ErrorContains(t, gradeClass(t.Context(), io.Discard, job, opts), "beside")
}

func TestNoEscapeOfAStudentReachesTheTerminal(t *testing.T) {
	const escape = `\x1b]0;title\a`
	for name, code := range map[string]string{
		"the compiler": "package sum\n\n//line \x1b]0;title\a.go:1\nfunc Of(...int) int { return missing }\n",
		"a replay":     `package sum; func Of(...int) int { println("replay: ` + escape + `"); return 0 }`,
		"an import":    `package sum; import _ "` + escape + `"`,
	} {
		_, terminal := graded(t, sumJob(t, map[string]string{"sum/sum.go": code}))
		assert.NotRegexp(t, "[\x1b\a]", terminal, name)
	}
}

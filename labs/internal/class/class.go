// Grades the students who have no current result, and saves each result as soon as it is known.

package class

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/report"
)

// The files in the output directory, and in a student's folder there.
const (
	TableFile    = "grades.csv"
	sheetFile    = "gradebook.csv"
	uploadFile   = "feedback.zip"
	CacheDir     = ".cache" // for a grade.Cache
	reportFile   = "report.json"
	feedbackFile = "feedback.txt"
	resultFile   = ".result.json" // written last, so it proves that the others are complete
)

// Options describe a class and how to grade it.
type Options struct {
	Submissions   string // a folder or a zip file
	Out           string // the output directory
	Course        *handin.Course
	Stages        []course.Stage // the table's columns, including those of hidden packs
	Version       string         // changes with anything but a submission that can change a result
	Layout        Layout
	Sheet, Column string // a site's CSV file to fill in, if there is one, and its column for the points

	// Prepare is called once, before the first student is graded. An error ends the run.
	Prepare func(context.Context) error
	// Grade grades one submission. It calls doing to say what it is busy with.
	Grade func(ctx context.Context, s *handin.Submission, doing func(string)) (*grade.Report, error)

	Progress io.Writer
	Live     bool // Progress may rewrite its last line
}

// result is what the table and the summary need to know about a student.
type result struct {
	Version   string         `json:"version"` // of the options and the submission
	CutShort  bool           `json:"-"`       // by the time limit
	NotGraded string         `json:"-"`       // why there are no points
	Points    map[string]int `json:"points"`  // by stage
	Failed    []string       `json:"failed"`  // "STAGE TEST" for the tests that cost points
	Notices   []string       `json:"notices"`
}

// class is the state of Run.
type class struct {
	Options
	roster
	download fs.FS
	sheet    *sheet               // nil without Options.Sheet
	results  map[*student]*result // nil for a student who is still waiting
}

// Run grades a class and prints a summary. It reports whether every student has a final grade. If
// ctx is cancelled, Run returns its error, and the results so far are saved.
func Run(ctx context.Context, opts Options) (complete bool, err error) {
	c := &class{Options: opts, results: map[*student]*result{}}
	file, err := os.Open(opts.Submissions)
	if err == nil {
		defer file.Close()
		err = c.readDownload(file)
	}
	if err != nil {
		return false, fmt.Errorf("read the submissions: %w", err)
	}
	if opts.Sheet != "" {
		if c.sheet, err = readSheet(opts.Sheet, opts.Column, c.students); err != nil {
			return false, fmt.Errorf("read the sheet %s: %w", opts.Sheet, err)
		}
	}
	if err := remove(filepath.Join(c.Out, sheetFile), filepath.Join(c.Out, uploadFile)); err != nil {
		return false, err
	}

	waiting, err := c.reuseResults(ctx)
	if err != nil {
		return false, err
	}
	c.printPlan(len(waiting))
	if err := c.writeTable(); err != nil {
		return false, err
	}
	if len(waiting) > 0 {
		if err := c.Prepare(ctx); err != nil {
			return false, err
		}
	}
	for i, s := range waiting {
		position := fmt.Sprintf("%d/%d", i+1, len(waiting))
		if err := c.grade(ctx, s, func(what string) { c.printDoing(position, s, what) }); err != nil {
			c.clearLine()
			return false, err
		}
		c.printResult(position, s)
		if err := c.writeTable(); err != nil {
			return false, err
		}
	}
	if err := c.writeUpload(); err != nil {
		return false, err
	}
	return c.printSummary(), nil
}

// maxEntries limits the files in a packed download, whose list stays in memory.
const maxEntries = 500_000

// readDownload finds the students in a folder or a zip file.
func (c *class) readDownload(file *os.File) error {
	name, err := filepath.Abs(file.Name()) // the folder's name may be part of its layout
	if err != nil {
		return err
	}
	c.download = handin.Folder(name)
	if info, err := file.Stat(); err != nil || !info.IsDir() {
		if c.download, err = handin.OpenZip(file, maxEntries); err != nil {
			return fmt.Errorf("%s can't be read as a zip file (%w): unpack it, and name the folder", name, err)
		}
	}
	c.roster, err = readRoster(c.download, name, c.Layout)
	return err
}

// remove removes those of the files that exist.
func remove(files ...string) error {
	for _, file := range files {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// reuseResults loads the results that are still current, and returns the other students.
func (c *class) reuseResults(ctx context.Context) (waiting []*student, err error) {
	for _, s := range c.students {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		saved := &result{}
		// Grading replaces a result that can't be read, and reports such a submission.
		if found, err := jsonfile.Read(c.path(s, resultFile), saved); found && err == nil {
			submission, err := c.read(s)
			isCurrent := err == nil && saved.Version == c.Version+" "+submission.Version()
			if isCurrent && c.hasReports(s) {
				c.results[s] = saved
				continue
			}
		}
		waiting = append(waiting, s)
	}
	return waiting, nil
}

func (c *class) path(s *student, file string) string { return filepath.Join(c.Out, s.dir, file) }

func (c *class) hasReports(s *student) bool {
	_, reportErr := os.Stat(c.path(s, reportFile))
	_, feedbackErr := os.Stat(c.path(s, feedbackFile))
	return reportErr == nil && feedbackErr == nil
}

// read reads a student's submission.
func (c *class) read(s *student) (*handin.Submission, error) {
	if len(s.entries) == 0 {
		return nil, errors.New("the download lists this student, but doesn't have their files")
	}
	var paths []string
	for _, entry := range s.entries {
		paths = append(paths, path.Join(c.top, entry))
	}
	return c.Course.Read(c.download, paths...)
}

// grade grades a student and saves the result. It returns an error only if the run must end.
func (c *class) grade(ctx context.Context, s *student, doing func(string)) error {
	if err := remove(c.path(s, resultFile), c.path(s, reportFile), c.path(s, feedbackFile)); err != nil {
		return err
	}
	var r *grade.Report
	submission, err := c.read(s)
	if err == nil {
		r, err = c.Grade(ctx, submission, doing)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		r = grade.NotGraded(err)
	}

	if err := os.MkdirAll(c.path(s, ""), 0o755); err != nil {
		return err
	}
	var full, feedback bytes.Buffer
	if err := errors.Join(
		report.JSON(&full, r), os.WriteFile(c.path(s, reportFile), full.Bytes(), 0o644),
		report.Feedback(&feedback, r), os.WriteFile(c.path(s, feedbackFile), feedback.Bytes(), 0o644),
	); err != nil {
		return err
	}
	c.results[s] = c.summarize(r)
	if !c.results[s].isFinal() {
		return nil
	}
	c.results[s].Version = c.Version + " " + submission.Version()
	return jsonfile.Write(c.path(s, resultFile), c.results[s])
}

func (c *class) summarize(r *grade.Report) *result {
	summary := &result{NotGraded: r.NotGraded, Points: map[string]int{}, CutShort: r.Interrupted}
	for _, s := range r.Stages {
		summary.Notices = append(summary.Notices, c.excuses(s)...)
	}
	summary.Notices = append(summary.Notices, r.Notices...)
	for s, t := range r.Each {
		summary.Points[s.Stage.ID] += t.Points
		// A stub or a compile error makes all tests fail, and says nothing about any of them.
		hasRun := t.Outcome == grade.Failed || t.Outcome == grade.Crashed || t.Outcome == grade.TimedOut
		if hasRun && t.Points < t.MaxPoints {
			summary.Failed = append(summary.Failed, s.Stage.ID+" "+t.Test)
		}
	}
	return summary
}

// excuses returns a note for each cause outside a stage that makes tests fail which earn their
// points.
func (c *class) excuses(s grade.StageResult) (notes []string) {
	var causes []grade.Blame
	tests, points := map[grade.Blame]int{}, map[grade.Blame]int{}
	for _, t := range s.Tests {
		if t.Blame.Stage != "" && t.Points > 0 {
			if tests[t.Blame]++; tests[t.Blame] == 1 {
				causes = append(causes, t.Blame)
			}
			points[t.Blame] += t.Points
		}
	}
	for _, blame := range causes {
		cause := "because of a mistake in " + blame.Stage
		if blame.Shared {
			cause = "only together with the student's " + blame.Stage + " (the mistake may be in either)"
		} else if blame.OrEarlier {
			cause += " or an earlier stage"
		}
		note := fmt.Sprintf("%s fails %d of its tests %s, and keeps their %d points",
			s.Stage.ID, tests[blame], cause, points[blame])
		if !slices.ContainsFunc(c.Stages, func(graded course.Stage) bool { return graded.ID == blame.Stage }) {
			note += fmt.Sprintf(": %s is not graded, so the mistake may cost nothing", blame.Stage)
		}
		notes = append(notes, note)
	}
	return notes
}

func (r *result) total() (points int) {
	for _, p := range r.Points {
		points += p
	}
	return points
}

// isFinal reports whether a result has points that another run wouldn't raise. r may be nil.
func (r *result) isFinal() bool { return r != nil && r.NotGraded == "" && !r.CutShort }

// Running graded tests: progress, results and reports.

package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

// outputDir is where the output of failing tests is stored, relative to the root of the tree.
const outputDir = ".labs/output"

// traceDir is where the traces of failing seeds are stored for labs replay.
const traceDir = ".labs/traces"

// runFlags holds the flags for the commands that run graded tests.
type runFlags struct {
	run        string // selects tests: see selectTests
	jobs       int
	verbose    bool
	race       bool
	seed       uint64 // 0 lets the tests choose
	seeds      uint64 // number of seeds; 0 lets the tests choose
	json       string // this field and the next three name report files; "" means none
	junit      string
	gradescope string
	feedback   string
}

// add defines the flags that all these commands share.
func (f *runFlags) add(c *cobra.Command) {
	flags := c.Flags()
	flags.IntVar(&f.jobs, "jobs", grade.DefaultJobs, "tests to run at a time")
	flags.BoolVarP(&f.verbose, "verbose", "v", false, "show a failing test's full output")
	flags.StringVar(&f.json, "json", "",
		"write the report to this `file`, as described in labs/internal/report/schema/report.schema.json")
	flags.StringVar(&f.junit, "junit", "", "write the report to this `file` as JUnit XML")
	flags.StringVar(&f.gradescope, "gradescope", "", "write the report to this `file` as Gradescope's results.json")
}

// selectTests returns the regular expression for RUN, or nil if run is empty. A test name selects
// only that test. If run contains commas or spaces, it is a list of names, all of which must exist.
// Anything else is a regular expression, which must match a test. Error messages use noun to refer
// to a test. labs/go.sh applies the same rules to the targets that run go test.
func selectTests(run string, tests []course.Test, noun string) (*regexp.Regexp, error) {
	if run == "" {
		return nil, nil
	}
	names := strings.Fields(strings.ReplaceAll(run, ",", " "))
	unknown := slices.IndexFunc(names, func(name string) bool {
		return !slices.ContainsFunc(tests, func(t course.Test) bool { return t.Name == name })
	})
	if len(names) > 0 && unknown < 0 {
		return regexp.MustCompile("^(?:" + strings.Join(names, "|") + ")$"), nil
	}
	if unknown >= 0 && strings.ContainsAny(run, ", ") {
		return nil, fmt.Errorf("these stages have no %s %s", noun, names[unknown])
	}
	re, err := regexp.Compile(run)
	if err != nil {
		return nil, fmt.Errorf("RUN=%q is not a valid regular expression: %w", run, err)
	}
	if !slices.ContainsFunc(tests, func(t course.Test) bool { return re.MatchString(t.Name) }) {
		return nil, fmt.Errorf("RUN=%q matches no %s in these stages", run, noun)
	}
	return re, nil
}

// applyTo sets the options that control how the tests are built and run.
func (f *runFlags) applyTo(opts *grade.Options) {
	opts.Jobs = f.jobs
	opts.Race = f.race
	again := "" // flags for the make command that reruns a test
	if f.race {
		again += " RACE=1"
	}
	if f.seed != 0 {
		again += fmt.Sprintf(" SEED=%d", f.seed)
		opts.Args = append(opts.Args, fmt.Sprintf("-seed=%d", f.seed))
	}
	if f.seeds != 0 {
		opts.Args = append(opts.Args, fmt.Sprintf("-seeds=%d", f.seeds))
	}
	opts.Replay = func(stage, test string) string { return course.Stage{ID: stage}.Command(test) + again }
}

// writeReports writes the files requested by the flags.
func (f *runFlags) writeReports(r *grade.Report) error {
	formats := []struct {
		file  string
		write func(io.Writer, *grade.Report) error
	}{
		{f.json, report.JSON},
		{f.junit, report.JUnit},
		{f.gradescope, report.Gradescope},
		{f.feedback, report.Feedback},
	}
	for _, format := range formats {
		if format.file == "" {
			continue
		}
		var text bytes.Buffer
		if err := cmp.Or(format.write(&text, r), os.WriteFile(format.file, text.Bytes(), 0o644)); err != nil {
			return fmt.Errorf("write the report: %w", err)
		}
	}
	return nil
}

// notGraded explains the error that prevented grading and writes reports with no points.
func (f *runFlags) notGraded(err error) error {
	r := grade.NotGraded(err)
	err = grade.Explain(err)
	if writeErr := f.writeReports(r); writeErr != nil {
		err = fmt.Errorf("%w; %w", err, writeErr)
	}
	return fmt.Errorf("not graded: %w", err)
}

// inTree returns a cobra RunE function that calls run with the tree containing the working
// directory.
func inTree(run func(*cobra.Command, []string, *workspace.Tree) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		here, err := workspace.Find(".")
		if err != nil {
			return err
		}
		return run(cmd, args, here)
	}
}

// forStages is like inTree, for a command whose arguments select stages.
func forStages(run func(*cobra.Command, *workspace.Tree, []course.Stage) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		here, stages, err := treeAndStages(args)
		if err != nil {
			return err
		}
		return run(cmd, here, stages)
	}
}

// treeAndStages returns the tree containing the working directory, along with the stages selected
// by words.
func treeAndStages(words []string) (*workspace.Tree, []course.Stage, error) {
	stages, err := course.Select(words...)
	if err != nil {
		return nil, nil, err
	}
	here, err := workspace.Find(".")
	return here, stages, err
}

// canMoveCursor reports whether output to w may move the cursor: w is a terminal, NO_COLOR is not
// set, and TERM is not "dumb".
func canMoveCursor(w io.Writer) bool {
	return screen.IsTerminal(w) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// runStages grades stages in a tree, then prints and records the results.
func runStages(ctx context.Context, w io.Writer, here *workspace.Tree, f runFlags,
	opts grade.Options) (*grade.Report, error) {
	var tests []course.Test
	for _, s := range opts.Stages {
		tests = append(tests, s.Tests...)
	}
	only, err := selectTests(f.run, tests, "test")
	if err != nil {
		return nil, err
	}
	root := here.Root
	last, err := report.ReadLast(root)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if opts, err = withReference(here, opts); err != nil {
		return nil, err
	}
	// The student may save a file during the run, so the packages with exercises are read now.
	code, err := here.Collect()
	if err != nil {
		return nil, f.notGraded(err)
	}
	if here.Student {
		opts.Code = code
	}
	// A whole run tests what a grader would. A run of selected tests must be fast, and is for
	// debugging, so it sees every edit.
	var unused []string
	if here.Student && only == nil {
		var undo overlay.Files
		if undo, unused, err = handin.AsGraded(here, opts.Stages); err != nil {
			return nil, f.notGraded(err)
		}
		opts.Overlay = func(string) overlay.Files { return undo }
	}
	var edited []string
	if here.Student && only != nil {
		if edited, err = handin.UnusedSources(here, opts.Reference, opts.Stages); err != nil {
			return nil, f.notGraded(err)
		}
	}
	earlier := course.Before(here.Stages(), opts.Stages[0].ID)
	opts.Debugging = only != nil && !last.PointsElsewhere(earlier, opts.Stages)

	var selected func(string) bool
	if only != nil {
		selected = only.MatchString
	}
	progress := report.NewProgress(w, opts.Stages, selected, report.ProgressOptions{
		First: opts.First, Live: canMoveCursor(w), Verbose: f.verbose, Prints: f.run != "",
		Saved: func(stage, test string, t grade.TestResult) string { return saveOutput(root, stage, test, t.Output) },
	})
	opts.Only = only
	opts.Failed = last.StageFailed
	opts.Observe = progress.Observe
	opts.TraceDir = traceDir
	f.applyTo(&opts)
	r, err := grade.Run(ctx, opts)
	if err != nil {
		progress.Finish(&grade.Report{})
		return nil, f.notGraded(err)
	}
	if here.Student && only == nil { // these notices take as long as a build
		stale := staleNotices(here, last, opts.Stages[0], fingerprintsOf(root, code))
		r.Notices = slices.Concat(r.Notices, unused, redeclaredNotices(here, code), stale)
	}
	for s, t := range r.Each {
		if opts.Debugging && t.Unexplained {
			r.Notices = append(r.Notices, "to check whether another stage is at fault: make project"+s.Stage.ID)
			break
		}
	}
	if len(edited) > 0 {
		r.Notices = append(r.Notices, "make status ignores this run, because a grader won't use your "+edited[0])
	}
	progress.Finish(r)

	// A run with other seeds (opts.Args), with the race detector or with edits that don't count is
	// not recorded, because a grader might give different points.
	if len(opts.Args) > 0 || opts.Race || len(edited) > 0 {
		return r, cmp.Or(progress.Summary(r), f.writeReports(r))
	}
	removeOutputs(root, r)
	return r, cmp.Or(progress.Summary(r), report.Record(root, r, tested(root, code, r), began), f.writeReports(r))
}

// withReference returns opts with the tree and its reference set. Each stage's tests then run
// against the tree's own code, and the reference supplies whatever the student has not implemented.
func withReference(here *workspace.Tree, opts grade.Options) (_ grade.Options, err error) {
	opts.Root = here.Root
	if here.Student {
		opts.Table = here.Stages()
		opts.Reference, err = here.Reference()
	}
	return opts, err
}

// saveOutput saves a failing test's output and returns the file name, or "" on error.
func saveOutput(root, stage, test, output string) string {
	name := path.Join(outputDir, stage, test+".txt")
	if err := (overlay.Files{name: []byte(output + "\n")}).WriteTo(root); err != nil {
		return ""
	}
	return name
}

// removeOutputs removes the saved output of passing tests, unless the code printed something.
func removeOutputs(root string, r *grade.Report) {
	for _, t := range r.Each {
		if t.Outcome == grade.Passed && t.Printed == "" {
			os.Remove(filepath.Join(root, filepath.FromSlash(outputDir), t.Stage, t.Test+".txt"))
		}
	}
}

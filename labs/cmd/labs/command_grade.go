// labs grade: an instructor grades a student's tree with the course's own tests.

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/report"
)

func init() { register(gradeCommand()) }

func gradeCommand() *cobra.Command {
	var f runFlags
	var what graderFlags
	command := &cobra.Command{
		Use:   "grade SUBMISSION",
		Short: "Grade a student's tree with the course's own tests",
		Long: `Grade a student's tree with the course's own tests. SUBMISSION is the zip file that make submit
writes, or a whole workspace. Either may be packed or unpacked. Anything else is not graded. Only the
packages that students work in are taken from it, so edited tests and build files have no effect.

` + exitStatus + `

A hidden pack is a directory of tests that students do not see, plus a pack.toml with their points:

  name = "midterm"
  [[test]]
  name = "TestBatchOfTenThousand"
  points = 5
  stage = "1a"
  package = "."

labs/instructor/sample-pack is an example. There is no grade if the reference fails a hidden test.

A grade shows that code works, not who wrote it: every workspace contains the reference.
doc/reference/grading.md explains what the grader prevents and when you need a container.`,
		Example: "  bin/labs grade ../submission.zip --json alice.json\n" +
			"  bin/labs grade ../alice --stages 1 --hidden ../midterm --junit alice.xml",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := what.job(args[0], f)
			if err != nil {
				return f.notGraded(err) // or an earlier run's report would remain
			}
			r, err := gradeTree(cmd.Context(), cmd.OutOrStdout(), job)
			if err != nil {
				return err
			}
			if !r.Passed() {
				return errSilent
			}
			return nil
		},
	}
	f.add(command)
	what.add(command)
	command.Flags().StringVar(&f.feedback, "feedback", "", "write what is safe to send to the student to this `file`")
	return command
}

// gradeTree grades job.student, prints the results and writes the reports.
func gradeTree(ctx context.Context, w io.Writer, job gradeJob) (r *grade.Report, err error) {
	defer func() {
		if r != nil {
			return
		}
		// An error prevented grading, and the report files must say so. Ctrl-C also stops the go
		// command, which looks like a machine fault.
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: grade this submission again", errInterrupted)
		}
		err = job.flags.notGraded(err)
	}()
	g, err := newGrader(job)
	if err != nil {
		return nil, err
	}
	submission, err := g.course.Read(handin.Folder(job.student), ".")
	if err != nil {
		return nil, err
	}

	display := report.ProgressOptions{Live: canMoveCursor(w), Verbose: job.flags.verbose}
	progress := report.NewProgress(w, g.stages, nil /* all tests */, display)
	graded, err := g.grade(ctx, submission, progress.Observe)
	progress.Finish(cmp.Or(graded, &grade.Report{}))
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	var failed []course.Stage
	for _, s := range graded.Stages {
		if !s.Passed() {
			failed = append(failed, s.Stage)
		}
	}
	if err := g.checkPacks(ctx, failed); err != nil {
		return nil, err
	}
	return graded, cmp.Or(progress.Summary(graded), job.flags.writeReports(graded))
}

// labs class: an instructor grades a whole class.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/class"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/workspace"
)

func init() { register(classCommand()) }

func classCommand() *cobra.Command {
	var what graderFlags
	var f runFlags
	var opts class.Options
	command := &cobra.Command{
		Use:   "class SUBMISSIONS --out DIR",
		Short: "Grade a whole class, with a table and feedback files",
		Long: `Grade a whole class. SUBMISSIONS is a folder or a zip file with an entry for each student: a zip
file, a folder that holds one, or a clone. A bulk download from Canvas, Moodle, Gradescope or GitHub
Classroom works as it is.

  DIR/grades.csv              a row for each student
  DIR/gradebook.csv           the site's sheet with the points, if you give --sheet
  DIR/feedback.zip            all that is safe to send, for the site's bulk upload
  DIR/STUDENT/feedback.txt    that student's part of it
  DIR/STUDENT/report.json     everything, including hidden tests

If you run the command again, it grades only what is new or changed.

The exit status is 0 if every student has a final grade, 1 if not, and 2 if the run could not
finish. doc/reference/grading.md is the instructor's manual.`,
		Example: "  bin/labs class ../submissions.zip --out ../grades --stages 1,2\n" +
			"  bin/labs class ../moodle.zip --out ../grades --stages 1 --sheet ../sheet.csv\n" +
			"  bin/labs class ../clones --out ../grades --stages 1 --hidden ../midterm",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := what.job(args[0], f)
			if err != nil {
				return err
			}
			return gradeClass(cmd.Context(), cmd.OutOrStdout(), job, opts)
		},
	}
	what.add(command)
	command.Flags().StringVar(&opts.Out, "out", "", "the `directory` for the results")
	command.Flags().StringVar(&opts.Sheet, "sheet", "", "the CSV `file` that Canvas or Moodle exports, to fill in")
	command.Flags().StringVar(&opts.Column, "column", "Grade", "the `name` of the sheet's column for the points")
	command.Flags().StringVar((*string)(&opts.Layout), "layout", "",
		"how to read `names` that could mean two things: canvas, canvas-groups or plain")
	command.Flags().IntVar(&f.jobs, "jobs", grade.DefaultJobs, "tests to run at a time")
	_ = command.MarkFlagRequired("out")
	return command
}

// gradeClass grades the submissions in job.student. opts holds the command's own flags.
func gradeClass(ctx context.Context, w io.Writer, job gradeJob, opts class.Options) error {
	switch out := opts.Out; {
	case out == "":
		return errors.New("--out has an empty value: name a directory for the results")
	case workspace.Inside(out, job.student) || workspace.Inside(job.course, out):
		return fmt.Errorf("the results in %s would mix with other files: put them beside the submissions", out)
	case opts.Sheet != "" && workspace.Inside(opts.Sheet, out):
		return fmt.Errorf("the results in %s might replace the sheet: move it out of there", out)
	case !slices.Contains([]class.Layout{"", class.Canvas, class.CanvasGroups, class.Plain}, opts.Layout):
		return fmt.Errorf("there is no layout %q: use canvas, canvas-groups or plain", opts.Layout)
	}
	g, err := newGrader(job, job.student, opts.Out)
	if err != nil {
		return err
	}
	if opts.Version, err = g.keepResults(ctx, filepath.Join(opts.Out, class.CacheDir)); err != nil {
		return err
	}
	opts.Submissions = job.student
	opts.Course, opts.Stages = g.course, g.stages
	opts.Progress, opts.Live = w, canMoveCursor(w)
	opts.Prepare = func(ctx context.Context) error {
		if len(job.packs) > 0 {
			fmt.Fprintln(w, "Checking the hidden tests on the reference.")
		}
		return g.checkPacks(ctx, g.stages)
	}
	opts.Grade = func(ctx context.Context, s *handin.Submission, doing func(string)) (*grade.Report, error) {
		return g.grade(ctx, s, func(e grade.Event) {
			switch {
			case e.Building:
				doing("compiling " + e.Stage)
			case e.Started != "":
				doing("testing " + e.Stage)
			case e.Blaming:
				doing("tracing the failures in " + e.Stage)
			}
		})
	}
	complete, err := class.Run(ctx, opts)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: the same command continues where it stopped", errInterrupted)
	case err != nil:
		return grade.Explain(err)
	case !complete:
		return errSilent
	}
	return nil
}

// labs submit: packs a workspace for an instructor.

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(&cobra.Command{
		Use:   "submit",
		Short: "Write submission.zip, the file to hand in",
		Long: `Write submission.zip, which holds the Go files that you have changed or added, and the files that
they embed, whether or not you have committed them. The grader rebuilds your workspace from it.
Nothing is uploaded.`,
		Args: cobra.NoArgs,
		RunE: inTree(func(cmd *cobra.Command, _ []string, here *workspace.Tree) error {
			return writeSubmission(cmd.OutOrStdout(), here)
		}),
	})
}

// writeSubmission packs a workspace and says what to hand in.
func writeSubmission(out io.Writer, here *workspace.Tree) error {
	if _, err := os.Stat(filepath.Join(here.Root, huntFile)); err == nil {
		return errors.New("this is the scratch copy of make hunt, which doesn't have your code: " +
			"run make submit in your workspace")
	}
	file := filepath.Join(here.Root, handin.SubmissionFile)
	changed, notices, err := handin.Submit(here)
	if err != nil {
		if _, statErr := os.Stat(file); statErr == nil {
			err = fmt.Errorf("%w\nDon't hand in the existing %s: it may lack your latest work",
				err, handin.SubmissionFile)
		}
		return fmt.Errorf("write %s: %w", handin.SubmissionFile, err)
	}
	for _, notice := range notices {
		if err := report.Note(out, notice); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "Go files and embedded files that you have changed or added: %d.\n", len(changed))
	if err := printLastPoints(out, here); err != nil {
		return err
	}
	fmt.Fprintln(out, "make submit runs no tests. To see the points that this code earns: make test")
	fmt.Fprintf(out, "Hand in this file as it is:\n  %s\n", file)
	return nil
}

// printLastPoints prints the total that make status shows, and the stages for which it may be out
// of date.
func printLastPoints(out io.Writer, here *workspace.Tree) error {
	stages, err := selectedStages(here, nil)
	if err != nil {
		return err
	}
	last, err := report.ReadLast(here.Root)
	if err != nil {
		return report.Note(out, err.Error()) // the submission is fine
	}
	points, maxPoints := 0, 0
	var stale []string
	for _, line := range last.Lines(stages, fingerprints(here)) {
		points += line.Points
		maxPoints += line.MaxPoints
		if line.Note != "" {
			stale = append(stale, line.Stage)
		}
	}
	which := ""
	if here.Setup.Stages != "" {
		which = " in stages " + here.Setup.Stages
	}
	fmt.Fprintf(out, "Your last test runs earned %d of %d points%s.\n", points, maxPoints, which)
	if len(stale) > 0 {
		fmt.Fprintf(out, "The code for %s has changed since then.\n", strings.Join(stale, ", "))
	}
	return nil
}

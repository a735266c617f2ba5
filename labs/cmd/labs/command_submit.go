// labs submit: packs a workspace for an instructor.

package main

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(&cobra.Command{
		Use:   "submit",
		Short: "Write submission.zip, the file to hand in",
		Long: `Write submission.zip, which holds the Go files that you have changed or added, whether or not you
have committed them. The grader rebuilds your workspace from it. Nothing is uploaded.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			changed, err := grade.Submit(here)
			if err != nil {
				return fmt.Errorf("write %s: %w", grade.SubmissionFile, err)
			}
			reference, err := here.Reference()
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			for _, notice := range grade.Unused(here.Root, reference, course.Stages(), nil) {
				if err := report.Note(out, notice); err != nil {
					return err
				}
			}
			fmt.Fprintf(out, "Go files that you have changed or added: %d. No other files were packed.\n", len(changed))
			fmt.Fprintf(out, "Hand in this file as it is:\n  %s\n", filepath.Join(here.Root, grade.SubmissionFile))
			return nil
		},
	})
}

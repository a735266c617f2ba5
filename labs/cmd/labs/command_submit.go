// labs submit: packs a workspace for an instructor.

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(&cobra.Command{
		Use:   "submit",
		Short: "Write submission.zip, the file to hand in",
		Long:  "Pack the workspace into submission.zip, including new and uncommitted files. Nothing is uploaded.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			reference, err := here.Reference()
			if err != nil {
				return err
			}
			file, err := here.Submit()
			if err != nil {
				return err
			}
			for _, notice := range grade.Unused(here.Root, reference, course.Stages(), course.Stages()) {
				fmt.Fprintln(cmd.OutOrStdout(), "warning:", notice)
			}
			fmt.Fprintln(cmd.OutOrStdout(), "Hand in", file)
			return nil
		},
	})
}

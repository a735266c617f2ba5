// labs overlay: an overlay for the go command.

package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/workspace"
)

func init() { register(overlayCommand()) }

func overlayCommand() *cobra.Command {
	current := false
	command := &cobra.Command{
		Use:   "overlay [STAGE]",
		Short: "Print a file for go build -overlay that completes your code",
		Long: `Print the path of a file for the flag -overlay of go build, go run and go test. With it, every stage
that you have not implemented in full comes from the reference. With a STAGE, so do all later
stages, as when its tests are run, and the functions of that stage are yours, stubs included. On the
standard error it says which code is yours.

The file describes your code as it is now. Run the command again after changes.

  go build -overlay "$(bin/labs overlay)" -o bin/tinykv ./kv/cmd/tinykv
  go test -overlay "$(bin/labs overlay 2aa)" -run TestOne ./labs/tests/2aa`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id := strings.Join(args, "") // the only argument, or ""
			if _, known := course.ByID(id); id != "" && id != course.Together.ID && !known {
				return fmt.Errorf("there is no stage %q", id)
			}
			if current && id != "" {
				return fmt.Errorf("name the stage %s or use --current, but not both", id)
			}
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			if current {
				id = workspace.Written
			}
			path, err := here.OverlayFile(id)
			if err != nil {
				return err
			}
			own, err := here.Own(id)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), whose(own))
			fmt.Fprintln(cmd.OutOrStdout(), path)
			return nil
		},
	}
	command.Flags().BoolVar(&current, "current", false,
		"use your finished stages, and the last one that is begun and not finished")
	return command
}

// whose returns a sentence that says which stages of the program have the learner's code.
func whose(own []course.Stage) string {
	if len(own) == 0 {
		return "All code is the reference's: a stage is yours when all its functions are written."
	}
	var ids []string
	for _, s := range own {
		ids = append(ids, s.ID)
	}
	return fmt.Sprintf("Your code: %s. The rest is the reference's.", strings.Join(ids, ", "))
}

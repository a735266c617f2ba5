// labs overlay: an overlay for the go command.

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() { register(overlayCommand()) }

func overlayCommand() *cobra.Command {
	current := false
	idle := ""
	command := &cobra.Command{
		Use:   "overlay [STAGE]",
		Short: "Print a file for go build -overlay that completes your code",
		Long: `Print the path of a file for the -overlay flag of go build, go run and go test. With it, every stage
that you have not fully implemented comes from the reference. With a STAGE, so do all later stages,
as when its tests are run, and that stage's functions are yours, stubs included. The command reports
on standard error which code is yours.

The file describes your code as it is now. Run the command again after making changes.

  go build -overlay "$(bin/labs overlay)" -o bin/tinykv ./kv/cmd/tinykv
  go test -overlay "$(bin/labs overlay 2aa)" -run TestOne ./labs/tests/2aa`,
		Args: cobra.MaximumNArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			id := strings.Join(args, "") // the only argument, or ""
			if _, known := course.ByID(id); id != "" && id != course.Together.ID && !known {
				return fmt.Errorf("there is no stage %q", id)
			}
			if current && id != "" {
				return fmt.Errorf("specify either stage %s or --current, not both", id)
			}
			if current {
				id = workspace.Written
			}
			changes, err := overlayFor(cmd.Context(), cmd.ErrOrStderr(), here, id)
			if err != nil {
				return err
			}
			path, err := here.OverlayFile(id, changes)
			if err != nil {
				return err
			}
			own, err := here.Own(id)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), whose(own, strings.Fields(idle)...))
			fmt.Fprintln(cmd.OutOrStdout(), path)
			return nil
		}),
	}
	command.Flags().BoolVar(&current, "current", false,
		"use your finished stages, plus the last one that is started but unfinished")
	command.Flags().StringVar(&idle, "idle", "",
		"the `stages` or projects that the program doesn't run, as in '1a 6'; they aren't listed as yours")
	return command
}

// overlayFor returns the changes that complete the student's code; see workspace.Tree.Supplied. It
// writes a note to w about any code that it leaves out. The student's exercises in the stages of
// keep are never replaced.
func overlayFor(ctx context.Context, w io.Writer, here *workspace.Tree, stage string,
	keep ...func(course.Stage) bool) (overlay.Files, error) {
	if !here.Student {
		return overlay.Files{}, nil
	}
	opts, err := withReference(here, grade.Options{})
	if err != nil {
		return nil, err
	}
	supplied, err := here.Supplied(stage)
	if err != nil {
		return nil, err
	}
	for _, isKept := range keep {
		supplied = slices.DeleteFunc(supplied, isKept)
	}
	last, err := report.ReadLast(here.Root)
	if err != nil {
		return nil, err
	}
	changes, notices, err := grade.Overlay(ctx, opts, supplied, last.Run)
	for _, notice := range notices {
		err = cmp.Or(err, report.Note(w, notice))
	}
	return changes, err
}

// whose returns a sentence saying which stages in a program use the student's code. The program
// doesn't run stages whose ids begin with one of the words in idle.
func whose(own []course.Stage, idle ...string) string {
	if len(own) == 0 {
		return "Only reference code is used: a stage is yours once you write all its functions."
	}
	var running []string
	for _, s := range own {
		if !slices.ContainsFunc(idle, func(word string) bool { return strings.HasPrefix(s.ID, word) }) {
			running = append(running, s.ID)
		}
	}
	if len(running) == 0 {
		return "This command doesn't run any of your stages, only reference code."
	}
	return fmt.Sprintf("Your code: %s. The rest is reference code.", strings.Join(running, ", "))
}

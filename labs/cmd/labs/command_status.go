// labs status: the points for all stages.

package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() { register(statusCommand()) }

func statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status [STAGE...]",
		Short: "Show the points for all stages, from each test's last run",
		Long: `Show the points for all stages, based on the last run of each test. Nothing is built or run.
Runs with SEED or RACE=1 don't count.

A project whose stages are all in the same state gets one row, unless you are working on it. If you
name projects or stages, each of their stages gets a row, and the functions to write are listed.

"* edited since" means that code which the stage's tests compile has changed since the last run,
including the code of earlier stages. Code for later stages counts only if the stage uses it.

"from the reference" means that the workspace starts at a later stage. Results are not committed, so
in a clone of your workspace a stage without stubs is "written, not run here".

"2ac passed since" means that a bug in 2ac made tests fail, and that 2ac has passed its own tests
since then. Run the stage again to see whether that bug is gone.`,
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			last, err := report.ReadLast(here.Root)
			if err != nil {
				return err
			}
			if cmd.Flags().NArg() == 0 {
				if stages, err = here.Taken(here.Stages()); err != nil {
					return err
				}
			}
			code, err := here.Collect()
			if err != nil {
				return err
			}
			lines := last.Lines(stages, fingerprintsOf(here.Root, code))
			given := givenStages(here)
			report.MarkGiven(lines, func(id string) bool { return given[id] })
			written, err := writtenStages(here)
			if err != nil {
				return err
			}
			report.MarkWritten(lines, func(id string) bool { return written[id] })
			out := cmd.OutOrStdout()
			if !here.Student {
				fmt.Fprintln(out,
					"This is the reference. Create a workspace with make start DIR=../my-tinykv.")
			}
			if cmd.Flags().NArg() == 0 {
				err = printOverview(out, lines)
			} else {
				err = errors.Join(printBoard(out, lines, ""), printStubs(out, stages, here.Unimplemented))
			}
			if err != nil {
				return err
			}
			if slices.ContainsFunc(lines, func(l report.Line) bool { return l.Written }) {
				fmt.Fprintln(out, "to score the stages that haven't been run here: make test")
			}
			for _, notice := range redeclaredNotices(here, code) {
				if err := report.Note(out, notice); err != nil {
					return err
				}
			}
			if next, ok := report.Next(lines); ok {
				// The stage's row on the board may have scrolled off screen.
				fmt.Fprintf(out, "next: make project%s    (%d of %d points)\n", next.Stage, next.Points, next.MaxPoints)
			}
			return nil
		}),
	}
}

// printOverview prints the board for the whole course, folded to fit on one screen.
func printOverview(out io.Writer, lines []report.Line) error {
	example := lines[0]
	if next, ok := report.Next(lines); ok {
		example = next
	}
	details := "for details on a project or stage: make status STAGE=" + example.Stage
	return printBoard(out, report.FoldProjects(lines), details)
}

// printBoard prints a board, and a footer if there is one. An edited stage gets a star that the
// footer explains, because the words would take the room of all titles.
func printBoard(out io.Writer, lines []report.Line, footer string) error {
	lines, legend := slices.Clone(lines), ""
	for i, l := range lines {
		if l.Note == report.EditedSince {
			lines[i].Stage, lines[i].Note = l.Stage+"*", ""
			legend = "* " + report.EditedSince
		}
	}
	err := report.Board(out, lines)
	if footer = strings.Trim(legend+"; "+footer, "; "); footer != "" {
		fmt.Fprintln(out, footer)
	}
	return err
}

// printStubs lists the stubs in the first stage that has any, and counts those in the other stages.
func printStubs(out io.Writer, stages []course.Stage, stubs func(course.Stage) ([]course.Function, error)) error {
	first := true
	var later []string // the other stages that have stubs
	count := 0         // their stubs
	for _, s := range stages {
		functions, err := stubs(s)
		if err != nil {
			return err
		}
		if len(functions) == 0 {
			continue
		}
		if first {
			first = false
			fmt.Fprintf(out, "not implemented in %s:\n", s.ID)
			for _, f := range functions {
				fmt.Fprintf(out, "  %s\n", f)
			}
		} else {
			later = append(later, s.ID)
			count += len(functions)
		}
	}
	if len(later) > 0 {
		fmt.Fprintf(out, "and %d more in %s: make status STAGE=...\n", count, strings.Join(later, ", "))
	}
	return nil
}

// givenStages returns the ids of the stages before the workspace's starting stage. The student
// doesn't need to implement them.
func givenStages(here *workspace.Tree) map[string]bool {
	given := map[string]bool{}
	if here.Student {
		for _, s := range course.Before(course.Stages(), here.From) {
			given[s.ID] = true
		}
	}
	return given
}

// writtenStages returns the ids of the stages that have no stubs in a workspace.
func writtenStages(here *workspace.Tree) (map[string]bool, error) {
	written := map[string]bool{}
	for _, s := range here.Stages() {
		stubs, err := here.Unimplemented(s)
		if err != nil {
			return nil, err
		}
		written[s.ID] = here.Student && len(stubs) == 0
	}
	return written, nil
}

// selectedStages returns the stages selected by words. With no words, it returns all the stages the
// student implements for their class.
func selectedStages(here *workspace.Tree, words []string) ([]course.Stage, error) {
	if len(words) > 0 {
		return course.SelectFrom(here.Stages(), words...)
	}
	stages, err := here.Taken(here.Stages())
	if err != nil {
		return nil, err
	}
	given := givenStages(here)
	return slices.DeleteFunc(stages, func(s course.Stage) bool { return given[s.ID] }), nil
}

// labs outline: the reference's helpers as stubs.

package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
)

func init() { register(outlineCommand()) }

func outlineCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "outline STAGE",
		Short: "Add the reference's helpers to your files, as stubs",
		Long: `Add the helpers that the reference uses to break down a stage: its functions, as stubs with their
comments, and the types and constants they use. Your code is left unchanged, as is any name you have
already used. No test depends on the helpers, so delete any you don't want.

In the reference, the command changes nothing. It prints what a student writes and is given in each
STAGE or, without a STAGE, the sizes of all stages.`,
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			reference, err := here.Reference()
			if err != nil {
				return err
			}
			if !here.Student {
				return printSizes(cmd.OutOrStdout(), reference, stages, cmd.Flags().NArg() > 0)
			}
			if len(stages) != 1 {
				return fmt.Errorf("specify one stage, as in make outline STAGE=%s", stages[0].ID)
			}
			return addOutline(cmd.OutOrStdout(), here, reference, stages[0])
		}),
	}
}

// addOutline adds a stage's helpers to a workspace and prints what it added.
func addOutline(out io.Writer, here *workspace.Tree, reference overlay.Files, s course.Stage) error {
	built, err := starter.Read(here.Root, s)
	if err != nil {
		return err
	}
	// Outline would replace a file that it doesn't see, such as one with a build constraint.
	own, err := overlay.ReadText(here.Root, s.Files())
	if err != nil {
		return err
	}
	outline, err := starter.Outline(own.Over(built), reference, s)
	if err != nil {
		return err
	}
	if len(outline.Changes) > 0 {
		if _, err := here.Rewrite(outline.Changes, s.ID); err != nil {
			return fmt.Errorf("write the outline: %w", err)
		}
	}
	for _, f := range outline.Added {
		fmt.Fprintln(out, "added", f)
	}
	for _, f := range outline.Skipped {
		fmt.Fprintf(out, "skipped %s: your code already uses a name it needs\n", f.Name)
	}
	if len(outline.Added) == 0 {
		fmt.Fprintf(out, "Nothing to add: you already have stage %s's outline.\n", s.ID)
	} else {
		fmt.Fprintln(out,
			"Your code is unchanged, and no test needs these helpers: implement and call the ones you want, and "+
				"delete the rest.")
	}
	return nil
}

// printSizes prints, for each stage, the number of stubs and helper functions, the line count of
// the reference's solution (excluding comments and blank lines), and the word count of the stubs'
// contracts.
func printSizes(out io.Writer, reference overlay.Files, stages []course.Stage, withNames bool) error {
	const row = "%-5s %5v %7v %5v %5v\n"
	fmt.Fprintf(out, row, "stage", "stubs", "helpers", "lines", "words")
	var all struct{ stubs, helpers, lines, words int }
	for _, s := range stages {
		declarations, err := starter.Declarations(reference, s)
		if err != nil {
			return err
		}
		names := map[starter.Role][]string{}
		helpers := 0
		lines := 0
		words := 0
		for _, d := range declarations {
			names[d.Role] = append(names[d.Role], d.Name)
			if d.Role == starter.Given {
				continue // the student doesn't write this declaration
			}
			lines += countCodeLines(d.Text)
			isStub := d.Role != starter.Helper
			if isStub {
				words += len(strings.Fields(d.Doc))
			} else if d.IsFunction {
				helpers++
			}
		}
		fmt.Fprintf(out, row, s.ID, len(s.Functions), helpers, lines, words)
		if withNames {
			printNamesByRole(out, names)
		}
		all.stubs += len(s.Functions)
		all.helpers += helpers
		all.lines += lines
		all.words += words
	}
	fmt.Fprintf(out, row, "all", all.stubs, all.helpers, all.lines, all.words)
	return nil
}

// countCodeLines counts the lines that are neither blank nor comments.
func countCodeLines(text string) int {
	count := 0
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "//") {
			count++
		}
	}
	return count
}

func printNamesByRole(out io.Writer, names map[starter.Role][]string) {
	titles := []string{
		starter.Given:    "provided",
		starter.Entry:    "entry points",
		starter.Uncalled: "stubs called only by the stage",
		starter.Helper:   "helpers",
	}
	for role, title := range titles {
		if list := names[starter.Role(role)]; list != nil {
			fmt.Fprintf(out, "  %s: %s\n", title, strings.Join(list, " "))
		}
	}
}

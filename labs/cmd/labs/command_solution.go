// labs solution and labs catchup: give a student the reference's code for some stages.

package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(solutionCommand())
	register(catchupCommand())
}

func solutionCommand() *cobra.Command {
	var yes, show bool
	command := &cobra.Command{
		Use:   "solution STAGE | solution --show STAGE [FUNCTION]",
		Short: "Replace your functions with the reference's, or show them",
		Long: `Replace a stage's files with the reference versions. The command asks for confirmation and copies
your versions to .labs/backup. Declarations that your other files use are kept.

With --show, it prints the stage's functions, or just the one you name, and changes nothing.`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			here, stages, err := treeAndStages(args[:1])
			if err != nil {
				return err
			}
			switch {
			case show:
				function := strings.Join(args[1:], "") // the second argument, or ""
				return showSolution(screen.Unwrap(cmd.OutOrStdout()), here, stages, function)
			case len(args) > 1:
				return errors.New("a single function can be shown but not replaced: add --show")
			}
			return writeSolution(cmd, here, stages, yes)
		},
	}
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.Flags().BoolVar(&show, "show", false, "print the functions without changing anything")
	return command
}

func catchupCommand() *cobra.Command {
	var yes, all bool
	command := &cobra.Command{
		Use:   "catchup STAGE",
		Short: "Replace incomplete earlier stages with the reference's",
		Long: `Replace the files of the stages before STAGE with the reference versions, as labs solution does.
Your code for a stage is kept if all its tests passed in their last run, or if it has no stubs and
has not run here.`,
		Args: cobra.ExactArgs(1),
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			if all {
				return writeSolution(cmd, here, course.Before(here.Stages(), stages[0].ID), yes)
			}
			incomplete, err := incompleteBefore(here, stages[0])
			if err != nil {
				return err
			}
			return writeSolution(cmd, here, incomplete, yes)
		}),
	}
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.Flags().BoolVar(&all, "all", false, "also replace completed stages")
	return command
}

// incompleteBefore returns the stages before target that catchup replaces.
func incompleteBefore(here *workspace.Tree, target course.Stage) ([]course.Stage, error) {
	last, err := report.ReadLast(here.Root)
	if err != nil {
		return nil, err
	}
	written, err := writtenStages(here)
	if err != nil {
		return nil, err
	}
	keepsOwnCode := func(s course.Stage) bool {
		isUntested := written[s.ID] && len(last.Tests[s.ID]) == 0 // as in a clone of the workspace
		return last.Passed(s) || isUntested
	}
	return slices.DeleteFunc(course.Before(here.Stages(), target.ID), keepsOwnCode), nil
}

// showSolution prints the reference's code for the stages, or only the named function if function
// is not "".
func showSolution(out io.Writer, here *workspace.Tree, stages []course.Stage, function string) error {
	reference, err := here.Reference()
	if err != nil {
		return err
	}
	for _, stage := range stages {
		solution, err := starter.Solution(reference, stage)
		if err != nil {
			return err
		}
		var names, texts []string
		for _, d := range solution {
			if d.Role != starter.Helper {
				names = append(names, d.Name)
			}
			if function == "" || function == d.Name {
				texts = append(texts, "// "+d.File+"\n"+d.Text)
			}
		}
		if len(texts) == 0 {
			return fmt.Errorf("stage %s has no function %q: it has %s", stage.ID, function, strings.Join(names, ", "))
		}
		fmt.Fprintln(out, strings.Join(texts, "\n\n"))
	}
	return nil
}

// writeSolution replaces the student's files for the stages with the reference's. It asks first
// unless yes is set.
func writeSolution(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage, yes bool) error {
	out := cmd.OutOrStdout()
	solution, err := here.Solution(stages...)
	if err != nil {
		return err
	}
	if len(solution) == 0 {
		fmt.Fprintln(out, "Nothing to do: the files match the reference.")
		return nil
	}
	fmt.Fprintln(out, "These files will be replaced with reference code:")
	for _, name := range solution.Paths() {
		fmt.Fprintln(out, "  "+name)
	}
	const question = "Hints teach you more (make hint), and make compare changes nothing.\nReplace the files?"
	if !yes && !confirmed(cmd, question) {
		return errors.New("nothing was changed")
	}
	var ids []string
	for _, stage := range stages {
		ids = append(ids, stage.ID)
	}
	backup, err := here.Rewrite(solution, strings.Join(ids, "-"))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Done. Your versions are in %s.\n", backup)
	return nil
}

// confirmed asks a question and reports whether the answer is yes. Ctrl-C means no.
func confirmed(cmd *cobra.Command, question string) bool {
	fmt.Fprint(cmd.OutOrStdout(), question+" [y/N] ")
	// A read can't be cancelled, so it runs in a goroutine.
	isYes := make(chan bool, 1)
	go func() {
		var answer string
		_, _ = fmt.Fscanln(cmd.InOrStdin(), &answer) // an empty line or the end of the input means no
		isYes <- slices.Contains([]string{"y", "yes"}, strings.ToLower(answer))
	}()
	select {
	case yes := <-isYes:
		return yes && cmd.Context().Err() == nil
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.OutOrStdout())
		return false
	}
}

// labs bugs: reintroduces real past bugs, one at a time, and checks that the fault injection tests
// still find them.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/workspace"
)

func init() { register(bugsCommand()) }

func bugsCommand() *cobra.Command {
	var only []string
	var minutes int
	var verbose bool
	command := &cobra.Command{
		Use: "bugs", Args: cobra.NoArgs,
		Short: "Revert each real bug's fix: fault injection must find the bug",
		Long: `Reintroduce each bug in labs/bugs in turn and search for it with fault injection. Each line shows
the seed that finds the bug and the CPU time it took. labs/bugs describes the bugs.

The exit status is 0 if all bugs were found, except those whose entry says what else is needed to
find them.`,
		RunE: inTree(func(cmd *cobra.Command, _ []string, here *workspace.Tree) error {
			bugs, err := mutant.LoadBugs(here.Root)
			if err != nil {
				return err
			}
			bugs = slices.DeleteFunc(bugs, func(b mutant.Bug) bool {
				return only != nil && !slices.Contains(only, b.Name)
			})
			if len(bugs) == 0 || len(bugs) < len(only) {
				return errors.New("no such bug: run this in a clone of TinyKV, with names from labs/bugs")
			}
			return searchBugs(cmd, here.Root, bugs, time.Duration(minutes)*time.Minute, verbose)
		}),
	}
	command.Flags().StringSliceVar(&only, "name", nil, "search only for the bugs with these `names`")
	command.Flags().IntVar(&minutes, "minutes", 10, "time limit for each bug")
	command.Flags().BoolVarP(&verbose, "verbose", "v", false, "print each failure")
	return command
}

// searchBugs searches for each bug and prints the result. It returns errSilent if a search fails to
// find its bug. It skips any bug whose entry explains why no search can find it.
func searchBugs(
	cmd *cobra.Command, root string, bugs []mutant.Bug, timeout time.Duration, verbose bool,
) (missed error) {
	out := cmd.OutOrStdout()
	for _, b := range bugs {
		fmt.Fprintf(out, "%-44s ", b.Name)
		if b.Survives != "" {
			fmt.Fprintln(out, "no search finds it:", b.Survives)
			continue
		}
		result, err := b.Search(cmd.Context(), root, timeout)
		switch {
		case err != nil:
			fmt.Fprintln(out)
			return err
		case !result.Found:
			fmt.Fprintf(out, "NOT FOUND in %.0f s\n", result.CPU.Seconds())
			missed = errSilent
		default:
			fmt.Fprintf(out, "found with seed %s in %.1f s\n", cmp.Or(result.Seed, "?"), result.CPU.Seconds())
			if verbose {
				fmt.Fprintln(out, result.Message)
			}
		}
	}
	return missed
}

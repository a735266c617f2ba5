// labs rename: a new name for a function, everywhere.

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

func init() {
	register(&cobra.Command{
		Use: "rename FUNCTION NAME", Args: cobra.ExactArgs(2),
		Short: "Rename a function in the code, the course and the guide",
		Long: `Rename a function or a method: in the Go files and their comments, in the mutants, variants and
known bugs, in the table of stages, and in the handouts and the guide.

FUNCTION is as much of the full name as tells it from others: push, raftLog.push or
raft.raftLog.push. If the method implements an interface, then that interface and its other
implementations change too.

Nothing is written if the code would not compile. If other things have the same name, a page may not
say which one it means. And a name such as push may be a word of English. The command lists those
places, and leaves them to you.`,
		Example: "  bin/labs rename raft.stepInTerm dispatch",
		RunE:    runRename,
	})
}

func runRename(cmd *cobra.Command, args []string) error {
	tree, err := readClone()
	if err != nil {
		return err
	}
	function, newName := args[0], args[1]
	fmt.Fprintf(cmd.ErrOrStderr(), "type-checking the code and the corpus that may use %s\n", function)
	renaming, err := tree.Rename(cmd.Context(), function, newName)
	if err != nil {
		return err
	}
	if err := renaming.Changes.WriteTo(tree.Root); err != nil {
		return fmt.Errorf("the rename is incomplete, see git diff: %w", err)
	}
	out := cmd.OutOrStdout()
	list := func(heading string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(out, "%s\n  %s\n", heading, strings.Join(slices.Compact(lines), "\n  "))
		}
	}
	list("Renamed to "+newName+":", renaming.Functions)
	list("Changed files:", renaming.Changes.Paths())
	list("Unchanged, because they may mean something else of that name. Please read them:", renaming.Undecided)
	return nil
}

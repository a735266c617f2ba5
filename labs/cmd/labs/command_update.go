// labs update: brings new stages, tests and handouts into a workspace.

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/workspace"
)

func init() { register(updateCommand()) }

func updateCommand() *cobra.Command {
	var dir string
	var yes bool
	command := &cobra.Command{
		Use:   "update --dir DIR",
		Short: "Bring new stages, tests and handouts into a workspace",
		Long: `Update a workspace with the changes made to the course since the workspace was created: new stages,
tests, handouts and fixes. Run it in an up-to-date clone of TinyKV.

Your changes are preserved. git merges them with the new version; where both changed the same lines,
yours are kept, and the command lists the files. Commit your work first.

Before changing anything, the command tries your stages with the new version. If one would no longer
compile or would have a new stub, or if a file would lose some of your lines, it explains why and
asks for confirmation. The update is one ordinary commit and works after any amend, squash or
rebase.`,
		Example: "  bin/labs update --dir ../my-tinykv",
		Args:    cobra.NoArgs,
		RunE: inTree(func(cmd *cobra.Command, _ []string, here *workspace.Tree) error {
			logf := func(format string, args ...any) { fmt.Fprintf(cmd.OutOrStdout(), format+"\n", args...) }
			proceed := func() bool { return yes || confirmed(cmd, "Update anyway?") }
			return here.Update(cmd.Context(), dir, logf, proceed)
		}),
	}
	command.Flags().StringVar(&dir, "dir", "", "the workspace")
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	_ = command.MarkFlagRequired("dir")
	return command
}

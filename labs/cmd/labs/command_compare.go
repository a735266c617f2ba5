// labs compare: the student's functions beside the reference's.

package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/starter"
	"tinykv/labs/internal/workspace"
)

func init() {
	register(&cobra.Command{
		Use:   "compare STAGE",
		Short: "Show each of your functions above the reference's",
		Long: `Show each of a stage's functions as you wrote it and as the reference has it, and then the
reference's helpers. Nothing is changed. On a terminal, the text opens in $PAGER or less.`,
		Args: cobra.ExactArgs(1),
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			var text strings.Builder
			for _, stage := range stages {
				if err := compare(&text, here, stage); err != nil {
					return err
				}
			}
			return page(cmd, text.String())
		}),
	})
}

// compare writes the entry points of a stage in task order, and then the helpers of the reference.
func compare(text *strings.Builder, here *workspace.Tree, stage course.Stage) error {
	if !here.Student {
		return workspace.ErrNotAWorkspace
	}
	reference, err := here.Reference()
	if err != nil {
		return err
	}
	solution, err := starter.Solution(reference, stage)
	if err != nil {
		return err
	}
	own, err := starter.Read(here.Root, stage)
	if err != nil {
		return err
	}

	section := func(title, code string) {
		fmt.Fprintf(text, "── %s\n\n%s\n\n", title, strings.ReplaceAll(code, "\t", "    "))
	}
	yours, ours := starter.Written(own, stage), starter.Written(reference, stage)
	for _, f := range stage.Functions {
		if yours[f] == ours[f] {
			section(f.Name+": the same in both", ours[f])
			continue
		}
		section(f.Name+": yours", cmp.Or(yours[f], "(not found)"))
		section(f.Name+": the reference's", ours[f])
	}
	for _, d := range solution {
		if d.Role == starter.Helper {
			section(d.Name+": a helper of the reference", d.Text)
		}
	}
	return nil
}

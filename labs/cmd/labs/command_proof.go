// labs proof: checks the course.

package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/proof"
	"tinykv/labs/internal/workspace"
)

func init() { register(proofCommand()) }

func proofCommand() *cobra.Command {
	var only []string
	var guided bool
	var pause time.Duration
	command := &cobra.Command{
		Use:   "proof [STAGE...]",
		Short: "Check the starter, the reference and the handouts",
		Long: `Check the course: the starter compiles, each test fails at a stub and passes on the reference, and
the commands in the handouts work. go doc ./labs/internal/proof lists the checks.`,
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			reference, err := here.Reference()
			if err != nil {
				return err
			}
			for _, s := range stages {
				if !reference.Has(s.Handout) {
					return fmt.Errorf("git isn't tracking %s: write the stage's files and git add them", s.Handout)
				}
			}
			out := cmd.OutOrStdout()
			start := time.Now()
			problems, err := proof.Run(cmd.Context(), proof.Options{
				Reference: reference, Table: course.Stages(), Stages: stages, Only: only, Guided: guided, Pause: pause,
				Logf: func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) },
			})
			if err != nil {
				return err
			}
			if len(problems) > 0 {
				for _, p := range problems {
					// Logf has already printed the per-stage problems. Print those that concern the
					// course as a whole.
					if p.Stage == "course" {
						fmt.Fprintln(out, p)
					}
				}
				return fmt.Errorf("%d problem(s) with the course", len(problems))
			}
			summary := "The course is sound"
			if only != nil {
				summary = "No problems found"
			}
			fmt.Fprintf(out, "%s: %d stage(s) in %.0f s.\n", summary, len(stages), time.Since(start).Seconds())
			return nil
		}),
	}
	command.Flags().StringSliceVar(&only, "only", nil, "run only these checks")
	command.Flags().BoolVar(&guided, "guided", false, "check guided workspaces, as created by make start GUIDED=1")
	command.Flags().DurationVar(&pause, "pause", 0, "also type each make play session with pauses of this length, "+
		"such as 3s")
	return command
}

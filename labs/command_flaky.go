// labs flaky: the tests of TinyKV many times on a busy machine.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/internal/flaky"
	"tinykv/labs/internal/workspace"
)

func init() {
	var runs, loops, jobs int
	command := &cobra.Command{
		Use:   "flaky [PACKAGE...]",
		Short: "Find flaky tests: run all many times on a busy machine",
		Long: `Run the tests of packages many times, beside loops that keep the processors busy, and list the tests that failed. As in
make test, they run with -short.

Press ctrl-C to stop. The next call continues where this one stopped. If the code of a package changes, its runs begin again. The
output of each test's first failure is in .labs/flaky.`,
		Example: "  labs flaky --runs 20\n  labs flaky ./kv/raftstore/store ./kv/server --runs 100",
		RunE: func(cmd *cobra.Command, args []string) error {
			here, err := workspace.Find(".")
			if err != nil {
				return err
			}
			if len(args) == 0 {
				args = []string{"./..."}
			}
			screen := flakyScreen{w: cmd.OutOrStdout(), live: canMoveCursor(cmd.OutOrStdout()), runs: runs, began: time.Now()}
			records, err := flaky.Run(cmd.Context(), flaky.Options{
				Root: here.Root, Patterns: args, Runs: runs, Loops: loops, Jobs: jobs, Progress: screen.progress,
			})
			if err != nil && !errors.Is(err, context.Canceled) {
				return err
			}
			if !screen.end(records) {
				return errSilent
			}
			return nil
		},
	}
	command.Flags().IntVar(&runs, "runs", 20, "runs of each package")
	command.Flags().IntVar(&loops, "loops", 4, "busy loops beside the tests")
	command.Flags().IntVar(&jobs, "jobs", 0, "packages at a time (default: one for each processor)")
	register(command)
}

// flakyScreen prints progress: a line that is updated on a terminal, otherwise a line for each round.
type flakyScreen struct {
	w     io.Writer
	live  bool
	runs  int
	began time.Time
}

func (s *flakyScreen) progress(step flaky.Step) {
	if s.live {
		fmt.Fprint(s.w, clearLine)
	}
	for _, test := range step.Failed {
		fmt.Fprintf(s.w, "✗ run %d: %s %s\n", step.Round, step.Package, test)
	}
	text := fmt.Sprintf("run %d of %d", step.Round, s.runs)
	if step.Round == 0 {
		text = "building"
	}
	text = fmt.Sprintf("%s: %d of %d packages, %v", text, step.Done, step.Total, time.Since(s.began).Round(time.Second))
	if s.live {
		fmt.Fprint(s.w, text)
	} else if step.Done == step.Total {
		fmt.Fprintln(s.w, text)
	}
}

// end prints the failures and reports whether all runs are complete and none failed.
func (s *flakyScreen) end(records []*flaky.Record) bool {
	if s.live {
		fmt.Fprint(s.w, clearLine)
	}
	table := tabwriter.NewWriter(s.w, 0, 0, 2, ' ', 0)
	least, failures := s.runs, 0
	for _, r := range records {
		least = min(least, r.Runs)
		for _, test := range slices.Sorted(maps.Keys(r.Failures)) {
			if failures++; failures == 1 {
				fmt.Fprintln(table, "failed\tpackage\ttest\toutput of the first failure")
			}
			fmt.Fprintln(table, strings.Join([]string{
				fmt.Sprintf("%d of %d runs", r.Failures[test], r.Runs), r.Package, test, r.Output(test)}, "\t"))
		}
	}
	table.Flush()
	fmt.Fprintf(s.w, "%d of %d runs of %d packages: %d flaky tests\n", least, s.runs, len(records), failures)
	return least >= s.runs && failures == 0
}

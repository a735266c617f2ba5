// labs watch: runs the stages' tests on every save.

package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/watch"
	"tinykv/labs/internal/workspace"
)

func init() {
	var f runFlags
	command := &cobra.Command{
		Use:   "watch STAGE...",
		Short: "Rerun the stages' graded tests on every save",
		Long: `Run the graded tests for the given stages, and rerun them whenever you save a file they depend on.
Tests that failed last time run first. Saving stops the current run. Press ctrl-C to quit.`,
		Args: cobra.MinimumNArgs(1),
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			files := watch.NewFiles(here.Root)
			w := watcher{out: cmd.OutOrStdout(), here: here, stages: stages, flags: f, files: files}
			watch.Loop(cmd.Context(), files.Changes(cmd.Context()), w.run)
			return nil
		}),
	}
	f.add(command)
	command.Flags().StringVar(&f.run, "run", "",
		"run only these `tests` (comma-separated), or those matching a regular expression")
	register(command)
}

// watcher is the state of labs watch.
type watcher struct {
	out    io.Writer
	here   *workspace.Tree
	stages []course.Stage
	flags  runFlags
	files  interface{ Watch(dirs []string) }
}

// run grades the stages once. changed lists the files saved since the last run. run first updates
// the watched directories, since imports may have changed. It prints errors instead of returning
// them, because the next save may fix them.
func (w watcher) run(ctx context.Context, changed []string) {
	w.files.Watch(w.dirs())
	if canMoveCursor(w.out) {
		fmt.Fprint(w.out, "\x1b[2J\x1b[3J\x1b[H") // clear the screen
	}
	what := "started"
	if len(changed) > 0 {
		what = strings.Join(changed, ", ")
	}
	fmt.Fprintf(w.out, "── %s  %s\n", time.Now().Format(time.TimeOnly), what)
	opts := grade.Options{Stages: w.stages}
	if last, err := report.ReadLast(w.here.Root); err == nil {
		opts.First = last.Failed
	}
	_, err := runStages(ctx, w.out, w.here, w.flags, opts)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		fmt.Fprintln(w.out, "labs:", err)
	}
	fmt.Fprintln(w.out, "waiting for changes; press ctrl-C to quit")
}

// dirs returns the directories of the packages that the stages' tests import.
func (w watcher) dirs() []string {
	var all []string
	for _, s := range w.stages {
		dirs, _, err := grade.Sources(w.here.Root, s.TestDir)
		if err == nil {
			all = append(all, dirs...)
		}
	}
	return all
}

// labs test: runs the stages' graded tests.

package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() {
	var f runFlags
	command := &cobra.Command{
		Use:   "test [STAGE...]",
		Short: "Run the stages' graded tests and show the points",
		Long: `Run the graded tests for the given stages (1a), for all stages with a given prefix (2a, or 1 for
project 1), or for the whole course, and show the points.

Each test runs in its own process, so one that hangs or panics does not affect the others.

` + exitStatus,
		Example: "  bin/labs test 1a\n  bin/labs test 1a --run TestSnapshot -v\n" +
			"  bin/labs test 1 --json report.json\n" +
			"  bin/labs test 2aa --run TestElectionsUnderFaults --seed 17",
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			stages, err := selectedStages(here, args)
			if err != nil {
				return err
			}
			r, err := runStages(cmd.Context(), cmd.OutOrStdout(), here, f, grade.Options{Stages: stages})
			if err != nil {
				return err
			}
			switch {
			case !here.Student: // only a student is told what to do next
			case !r.Passed():
				printNextSteps(cmd.OutOrStdout(), r)
			case f.run != "":
				printNextFunction(cmd.OutOrStdout(), r)
			default:
				if err := printEnding(cmd.OutOrStdout(), here, stages[len(stages)-1].Project); err != nil {
					return err
				}
				return printNextStage(cmd.OutOrStdout(), here, stages[len(stages)-1])
			}
			if !r.Passed() {
				return errSilent
			}
			return nil
		}),
	}
	f.add(command)
	command.Flags().StringVar(&f.run, "run", "",
		"run only these `tests` (comma-separated), or those matching a regular expression")
	command.Flags().BoolVar(&f.race, "race", false, "build with the race detector (slower, needs a C compiler)")
	command.Flags().Uint64Var(&f.seed, "seed", 0, "run seeded tests with this seed")
	command.Flags().Uint64Var(&f.seeds, "seeds", 0, "run seeded tests with this many seeds, starting at --seed")
	register(command)
}

// printNextFunction says what to do once the selected tests have passed. The first stub is also the
// next task only in a stepwise stage. In other stages, a task may leave a function empty or
// incomplete until a later task.
func printNextFunction(out io.Writer, r *grade.Report) {
	for _, s := range r.Stages {
		if next := report.NextFunction(s); next != "" && len(s.Tests) > 0 && s.Stage.Stepwise {
			fmt.Fprintf(out, "\n%s\n", next)
			return
		}
	}
	if i := slices.IndexFunc(r.Stages, func(s grade.StageResult) bool { return len(s.Tests) > 0 }); i >= 0 {
		fmt.Fprintf(out, "\nnext: continue with the handout's tasks, or run all tests: make project%s\n",
			r.Stages[i].Stage.ID)
	}
}

// printEnding suggests running all stages together if the project is complete.
func printEnding(out io.Writer, here *workspace.Tree, project int) error {
	last, err := report.ReadLast(here.Root)
	if err != nil || !course.HasEnding(project) {
		return err
	}
	given := givenStages(here)
	for _, s := range course.Stages() {
		if s.Project == project && !s.Bonus && !given[s.ID] && !last.Passed(s) {
			return nil
		}
	}
	fmt.Fprintf(out, "\nProject %d is complete.\n\n", project)
	fmt.Fprintf(out, "  try to break it    make soak STAGE=%s MINUTES=1    (one cluster, all faults)\n",
		course.Together.ID)
	if project == 2 {
		fmt.Fprintln(out, "\nNext, we suggest redoing Raft with your own design: make read STAGE=6a")
	}
	if project == 4 {
		fmt.Fprintln(out, "  read TiKV's code   make book    (doc/reference/tikv.md)")
	}
	return nil
}

// printNextStage says what to do once all of a stage's tests pass.
func printNextStage(out io.Writer, here *workspace.Tree, done course.Stage) error {
	h, err := readHandout(here, done.Handout)
	if err != nil {
		return err
	}
	command := done.Play()
	if !done.InDatabase() {
		command = "make read STAGE=" + done.ID
	}
	fmt.Fprintf(out, "\n  see it run         %s\n", command)
	fmt.Fprintf(out, "                     (%q in %s)\n", h.words.SeeItRun, h.file)
	fmt.Fprintf(out, "  compare with ours  make compare STAGE=%s\n", done.ID)
	if done.OffersHunt() {
		fmt.Fprintf(out, "  hunt a bug         make hunt STAGE=%s    (you get only a failing run)\n", done.ID)
	}

	taken, err := here.Taken(course.Stages())
	if err != nil {
		return err
	}
	later := slices.DeleteFunc(course.After(course.Stages(), done.ID), func(s course.Stage) bool {
		return !slices.ContainsFunc(taken, func(other course.Stage) bool { return other.ID == s.ID })
	})
	required := slices.IndexFunc(later, func(s course.Stage) bool { return !s.Bonus })
	if required < 0 {
		return nil
	}
	next := later[required]
	if chapter, ok := next.Chapter(); ok {
		fmt.Fprintf(out, "  read this first    make read STAGE=%s    (%s)\n", chapter.ID, chapter.Title)
	}
	fmt.Fprintf(out, "  the next stage     make read STAGE=%s    (%s)\n", next.ID, next.Title)
	for _, bonus := range later[:required] {
		fmt.Fprintf(out, "  optional bonus     make read STAGE=%s    (%s)\n", bonus.ID, bonus.Title)
	}
	return nil
}

// printNextSteps prints the next steps for the first stage that did not pass. The steps are make
// commands for a student's workspace. When printed below a failure, they must fit in
// report.TrailerLines.
func printNextSteps(out io.Writer, r *grade.Report) {
	for _, s := range r.Stages {
		if s.Points() == s.MaxPoints() { // any failures come from earlier stages, as the summary already said
			continue
		}
		if s.Stage.Bonus && !report.HasFailure(s) && slices.ContainsFunc(r.Stages, lacksRequiredPoints) {
			continue
		}
		if slices.ContainsFunc(r.Stages, report.HasFailure) {
			if report.HasFailure(s) && s.BuildError == "" {
				fmt.Fprintf(out, "  debug:  make debug %s\n", debugArguments(s.Stage, report.MostTelling(s.Tests)))
			}
			fmt.Fprintf(out, "  stuck?  make hint STAGE=%s\n", s.Stage.ID)
			return
		}
		fmt.Fprintf(out, "\n  the exercise       make read STAGE=%s\n", s.Stage.ID)
		fmt.Fprintf(out, "  on every save      make watch STAGE=%s\n", s.Stage.ID)
		fmt.Fprintf(out, "  stuck?             make hint STAGE=%s\n", s.Stage.ID)
		if next := report.NextFunction(s); next != "" {
			fmt.Fprintln(out, next)
		}
		return
	}
}

func lacksRequiredPoints(s grade.StageResult) bool {
	return !s.Stage.Bonus && s.Points() < s.MaxPoints()
}

// seedArgument matches the seed in a make command.
var seedArgument = regexp.MustCompile(` SEED=\d+`)

// debugArguments returns the make debug arguments for a stage's failed test. A test that repeats an
// earlier stage has no source of its own, so in that case the arguments select all of the earlier
// stage's tests and the code for s.
func debugArguments(s course.Stage, failed grade.TestResult) string {
	seed := seedArgument.FindString(strings.Join(failed.TestReplays, "\n") + failed.Replay)
	for _, t := range s.Tests {
		if earlier, ok := t.Repeated(course.Stages()); ok && t.Name == failed.Test {
			return fmt.Sprintf("PKG=./%s RUN=Test STAGE=%s%s", earlier.TestDir, s.ID, seed)
		}
	}
	return fmt.Sprintf("PKG=./%s RUN=%s%s", s.TestDir, failed.Test, seed)
}

// labs hunt: a debugging exercise. The command plants a bug (one of the stage's mutants) in a
// scratch copy of the reference and shows one failing run. The student finds and fixes the bug.

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/jsonfile"
	"tinykv/labs/internal/mutant"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() { register(huntCommand()) }

// huntFile records a hunt in its scratch copy.
const huntFile = ".labs/hunt.json"

// huntTries is how many mistakes a hunt plants, one at a time, to find one that makes a seeded test
// fail. The names of the other tests give the mistake away, so only the last try runs them.
const huntTries = 5

// huntLines is the number of lines a hunt prints in addition to the failure message.
const huntLines = 15

// hunt is a search for a mistake in a scratch copy.
type hunt struct {
	Stage   string `json:"stage"`
	Test    string `json:"test"`    // the failing test
	Mistake string `json:"mistake"` // the mutant's name, hashed so that it doesn't give the answer away

	scratch *workspace.Tree
	stage   course.Stage
}

func hashOf(e mutant.Entry) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(e.Name))) }

func huntCommand() *cobra.Command {
	var answer, yes bool
	var seed uint64
	command := &cobra.Command{
		Use:   "hunt [STAGE]",
		Short: "Find and fix a bug in the reference, given a failing run",
		Long: `Plant a bug in the reference code for a stage you have finished, and show one failing
run. The code is in a scratch copy, ` + workspace.ScratchDir + `, where you can run the tests; yours is not touched.
A new hunt replaces that copy, but asks first if you have changed it. A project (2) selects one of
its finished stages.

Without a STAGE, the command checks your fix or, if no hunt is in progress, starts one in any
finished stage. The exit status is 1 if a test still fails with your fix.`,
		Example: "  bin/labs hunt 2ab\n  bin/labs hunt\n  bin/labs hunt --answer",
		Args:    cobra.MaximumNArgs(1),
		RunE: forStages(func(cmd *cobra.Command, here *workspace.Tree, stages []course.Stage) error {
			h, err := findHunt(here) // nil if no hunt has started
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			switch {
			case answer && (h == nil || cmd.Flags().NArg() > 0):
				return errors.New("there is an answer only once a hunt has started: run make hunt STAGE=... first, " +
					"then make hunt ANSWER=1")
			case answer:
				return h.printAnswer(out)
			case h != nil && cmd.Flags().NArg() == 0:
				return h.check(cmd.Context(), out)
			case h != nil && h.scratch.Root == here.Root:
				return errors.New("a new hunt would replace this copy: run cd ../.. and start it from your workspace")
			}
			const question = "A new hunt removes your changes in " + workspace.ScratchDir + ". Begin it?"
			if here.ScratchHasWork(cmd.Context()) && !yes && !confirmed(cmd, question) {
				return errors.New("nothing was changed")
			}
			if seed == 0 {
				seed = 1 + rand.Uint64N(9999)
			}
			return beginHunt(cmd.Context(), cmd.OutOrStdout(), here, stages, seed)
		}),
	}
	command.Flags().BoolVar(&answer, "answer", false, "give up and show the bug")
	command.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	command.Flags().Uint64Var(&seed, "seed", 0, "the same seed and stage give the same bug")
	return command
}

// findHunt returns the current hunt, or nil if there is none. The argument may be the scratch copy
// itself or the tree that contains it.
func findHunt(here *workspace.Tree) (*hunt, error) {
	for _, root := range []string{here.Root, filepath.Join(here.Root, workspace.ScratchDir)} {
		var h hunt
		found, err := jsonfile.Read(filepath.Join(root, huntFile), &h)
		if err != nil {
			return nil, fmt.Errorf("%w: remove %s and start a new hunt", err, root)
		}
		if found {
			h.stage, _ = course.ByID(h.Stage)
			h.scratch, err = workspace.Find(root)
			return &h, err
		}
	}
	return nil, nil
}

// beginHunt picks a stage the student has finished, plants a bug in a new scratch copy, and
// prints a failing run. seed determines the stage and the bug.
func beginHunt(ctx context.Context, out io.Writer, here *workspace.Tree, stages []course.Stage, seed uint64) error {
	last, err := report.ReadLast(here.Root)
	if err != nil {
		return err
	}
	given := givenStages(here)
	finished := slices.DeleteFunc(slices.Clone(stages), func(s course.Stage) bool {
		solved := given[s.ID] || last.Finished[s.ID] || last.Passed(s)
		return here.Student && !solved
	})
	if len(finished) == 0 {
		return fmt.Errorf("a hunt reveals the reference solution, so finish the stage first: make project%s",
			stages[0].ID)
	}

	// Choose a stage and some of its mistakes to try.
	random := rand.New(rand.NewPCG(seed, 0))
	h := &hunt{stage: finished[random.IntN(len(finished))]}
	reference, err := here.Reference()
	if err != nil {
		return err
	}
	mistakes, err := mutant.Huntable(reference, h.stage)
	if err != nil {
		return err
	}
	random.Shuffle(len(mistakes), func(i, j int) { mistakes[i], mistakes[j] = mistakes[j], mistakes[i] })
	mistakes = mistakes[:min(len(mistakes), huntTries)]
	fmt.Fprintf(out, "Planting a bug in stage %s (seed %d) and looking for a failing run ...\n",
		h.stage.ID, seed)
	if h.scratch, err = here.Scratch(h.stage); err != nil {
		return err
	}

	// Keep the first mistake that makes a test fail.
	for i, mistake := range mistakes {
		files, err := mutant.Plant(reference, h.stage, mistake)
		if err == nil {
			err = files.WriteTo(h.scratch.Root)
		}
		if err != nil {
			return fmt.Errorf("plant a bug: %w", err)
		}
		isLastTry := i == len(mistakes)-1
		failed, err := h.firstFailure(ctx, out, huntOrder(h.stage, isLastTry))
		if err != nil {
			return err
		}
		if failed == nil {
			continue
		}
		if err := h.save(ctx, mistake, failed.Test); err != nil {
			return err
		}
		h.printRun(out, failed)
		return nil
	}
	return fmt.Errorf("no test in stage %s fails on the planted bugs: try another stage", h.stage.ID)
}

// save records the planted bug and the failing test, then commits the scratch copy.
func (h *hunt) save(ctx context.Context, mistake mutant.Entry, test string) error {
	h.Stage = h.stage.ID
	h.Test = test
	h.Mistake = hashOf(mistake)
	if err := jsonfile.Write(filepath.Join(h.scratch.Root, huntFile), h); err != nil {
		return err
	}
	return h.scratch.Commit(ctx)
}

// huntOrder returns a stage's tests in the order a hunt runs them. The tests that reveal the least
// about a mistake come first: seeded runs of whole clusters, then seeded tests with generated
// cases. The other tests follow if all is true or there are no seeded tests.
func huntOrder(s course.Stage, all bool) []course.Test {
	var runs, generated, rest []course.Test
	for _, t := range s.Tests {
		switch {
		case !t.Seeded:
			rest = append(rest, t)
		case strings.HasPrefix(t.Name, "TestGenerated"):
			generated = append(generated, t)
		default:
			runs = append(runs, t)
		}
	}
	hasSeededTest := len(runs) > 0 || len(generated) > 0
	if hasSeededTest && !all {
		rest = nil
	}
	return slices.Concat(runs, generated, rest)
}

// firstFailure runs tests in the scratch copy until one fails, and returns its result. It returns
// nil if they all pass.
func (h *hunt) firstFailure(ctx context.Context, out io.Writer, order []course.Test) (*grade.TestResult, error) {
	tests, err := buildStage(ctx, out, h.scratch, h.stage, grade.Options{TraceDir: traceDir})
	if err != nil {
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("in %s: %w", workspace.ScratchDir, err))
	}
	defer tests.Close()
	for _, t := range order {
		result := tests.Run(ctx, t)
		if result.Outcome == grade.NotRun {
			return nil, cmp.Or(ctx.Err(), errors.New(result.Message))
		}
		if result.Outcome != grade.Passed {
			return &result, nil
		}
	}
	return nil, nil
}

// printRun shows a failed test and the commands the student can run next.
func (h *hunt) printRun(out io.Writer, failed *grade.TestResult) {
	replay := failed.Replay
	if len(failed.TestReplays) > 0 {
		replay = failed.TestReplays[0] // includes the seed
	}
	i := slices.IndexFunc(failed.Traces, func(name string) bool { return strings.HasSuffix(name, ".trace") })
	if i >= 0 {
		replay = "make replay FILE=" + failed.Traces[i]
	}
	message := report.Shorten(strings.TrimSpace(failed.Message), report.ScreenLines-huntLines)
	var steps strings.Builder
	fmt.Fprintf(&steps, "\nThe bug is in %s in a scratch copy, which has the reference code, not yours.\n",
		strings.Join(h.stage.Files(), " or "))
	fmt.Fprintf(&steps, "It may be in any function there, including the provided ones.\n")
	fmt.Fprintf(&steps, "  go there first     cd %s\n", h.scratch.Root)
	fmt.Fprintf(&steps, "  replay the run     %s\n", replay)
	fmt.Fprintf(&steps, "  check your fix     make hunt\n")
	fmt.Fprintf(&steps, "  get a hint         make project%s    (lists other failing tests)\n", h.Stage)
	fmt.Fprintf(&steps, "  give up            make hunt ANSWER=1\n")
	message = report.OnScreen(out, message, report.Rows(out, steps.String())+report.PromptLines)
	fmt.Fprintf(out, "\n%s %s: %s\n\n%s\n%s", h.Stage, failed.Test, failed.Outcome, message, steps.String())
}

// check reruns the failing test and then runs all the others, because a fix must do more than hide
// the mistake from one run.
func (h *hunt) check(ctx context.Context, out io.Writer) error {
	fmt.Fprintf(out, "Checking your fix for stage %s ...\n", h.Stage)
	const allTests = true
	order := huntOrder(h.stage, allTests)
	if i := slices.IndexFunc(order, func(t course.Test) bool { return t.Name == h.Test }); i > 0 {
		order[0], order[i] = order[i], order[0]
	}
	failed, err := h.firstFailure(ctx, out, order)
	if err != nil {
		return err
	}
	if failed == nil {
		fmt.Fprintf(out,
			"Fixed: all tests in stage %s pass. For another hunt, run make hunt STAGE=%s in your workspace.\n\n",
			h.Stage, h.Stage)
		return h.printAnswer(out)
	}
	if failed.Test != h.Test {
		fmt.Fprintf(out, "%s passes now, but another test fails.\n", h.Test)
	}
	h.printRun(out, failed)
	return errSilent
}

func (h *hunt) printAnswer(out io.Writer) error {
	reference, err := h.scratch.Reference()
	if err != nil {
		return err
	}
	mistakes, err := mutant.Huntable(reference, h.stage)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(mistakes, func(e mutant.Entry) bool { return hashOf(e) == h.Mistake })
	if i < 0 {
		return fmt.Errorf("%s doesn't match any bug in this stage: start a new hunt", huntFile)
	}
	fmt.Fprintf(out, "The bug: %s.\nIts consequence: %s.\n", mistakes[i].Bug, mistakes[i].Consequence)
	for _, edit := range mistakes[i].Edits {
		fmt.Fprintf(out, "\nThe fix in %s:\n", edit.File)
		// The fix undoes the mutant's edit: it removes edit.New and restores edit.Old.
		printLines(out, "-", edit.New)
		printLines(out, "+", edit.Old)
	}
	return nil
}

// printLines prints each line of text prefixed with sign, as in a diff.
func printLines(out io.Writer, sign, text string) {
	for line := range strings.Lines(text) {
		fmt.Fprintln(out, sign, strings.TrimSuffix(line, "\n"))
	}
}

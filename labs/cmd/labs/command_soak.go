// labs soak: runs the stages' seeded tests with thousands of seeds.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/soak"
	"tinykv/labs/internal/workspace"
)

// soakDir is where failures are stored, relative to the root of the tree.
const soakDir = ".labs/soak"

// soakFlags holds the flags for labs soak.
type soakFlags struct {
	seeds    uint64 // the number of seeds per test; 0 means no limit
	first    uint64 // the first seed; 0 means the first one not yet run
	minutes  float64
	limit    time.Duration // minutes as a duration; 0 means no limit
	share    time.Duration // the next stage's share of limit; set by soakStages
	jobs     int
	failures int    // give up on a test after this many failures
	run      string // see selectTests; "" means all seeded tests
	race     bool
}

func init() { register(soakCommand()) }

func soakCommand() *cobra.Command {
	var f soakFlags
	command := &cobra.Command{
		Use:   "soak STAGE...",
		Short: "Run the stages' seeded tests with thousands of seeds",
		Long: `Run the seeded tests for the given stages with thousands of seeds. Multiple stages run one after
another and share the available time. Each soak begins with seeds that neither the graded tests nor
an earlier soak has used. The STAGE "all" runs all of your stages together in one cluster and
reports what they survived.

Each failure is stored in .labs/soak, with the test's output and a trace of the run; labs replay
FILE replays it. The command continues after failures. Press ctrl-C to stop it. The exit status is 0
if all seeds have run and none failed.`,
		Example: "  bin/labs soak 2aa --seeds 10000\n  bin/labs soak 2b --minutes 10 --jobs 4\n" +
			"  bin/labs soak 2ab --run TestClusterKeepsItsLog --first 10001 --seeds 10000",
		Args: cobra.MinimumNArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			stages, err := course.Select(args...)
			if slices.Equal(args, []string{course.Together.ID}) {
				stages = []course.Stage{course.Together}
			} else if err != nil {
				return err
			}
			if f.minutes < 0 {
				return errors.New("--minutes can't be negative")
			}
			f.limit = time.Duration(f.minutes * float64(time.Minute))
			if !cmd.Flags().Changed("seeds") && f.minutes > 0 {
				f.seeds = 0 // the run is limited only by time
			} else if f.seeds == 0 {
				return errors.New("set SEEDS or MINUTES to a number above 0")
			}
			return soakStages(cmd.Context(), cmd.OutOrStdout(), here, stages, f)
		}),
	}
	flags := command.Flags()
	flags.Uint64Var(&f.seeds, "seeds", 1000, "number of seeds per test")
	flags.Uint64Var(&f.first, "first", 0, "the first seed (default: the first one not yet run)")
	flags.Float64Var(&f.minutes, "minutes", 0, "total time for all stages; makes --seeds unlimited unless it is set")
	flags.IntVar(&f.jobs, "jobs", grade.DefaultJobs, "processes to run at once")
	flags.IntVar(&f.failures, "failures", 5, "give up on a test after this many failures")
	flags.StringVar(&f.run, "run", "",
		"run only these `tests` (comma-separated), or those matching a regular expression")
	flags.BoolVar(&f.race, "race", false, "build with the race detector (slower, needs a C compiler)")
	return command
}

// testsToSoak returns a stage's seeded tests. If only is not nil, it returns just those that match.
func testsToSoak(s course.Stage, only *regexp.Regexp) []course.Test {
	var seeded []course.Test
	for _, t := range s.Tests {
		if t.Seeded && (only == nil || only.MatchString(t.Name)) {
			seeded = append(seeded, t)
		}
	}
	return seeded
}

// soakStages runs the stages that have seeded tests, one at a time. It returns an error if a stage
// fails or can't run. If a stage can't run, the remaining stages share its time.
func soakStages(ctx context.Context, w io.Writer, here *workspace.Tree, stages []course.Stage, f soakFlags) error {
	var all []course.Test
	for _, s := range stages {
		all = append(all, testsToSoak(s, nil)...)
	}
	only, err := selectTests(f.run, all, "seeded test")
	if err != nil {
		return err
	}
	stages = slices.DeleteFunc(slices.Clone(stages), func(s course.Stage) bool { return testsToSoak(s, only) == nil })
	if len(stages) == 0 {
		return errors.New("these stages have no seeded tests")
	}

	good := true
	left := f.limit
	for i, s := range stages {
		if f.limit > 0 {
			stagesLeft := len(stages) - i
			f.share = max(left/time.Duration(stagesLeft), 1) // 0 would mean no limit
		}
		result, err := soakStage(ctx, w, here, s, testsToSoak(s, only), f)
		// A stage may overrun its share while its last seeds finish. This doesn't take time from
		// the others.
		left -= min(result.Took, f.share)
		if ctx.Err() != nil {
			return errSilent
		}
		if err != nil {
			fmt.Fprintf(w, "✗ %s  %v\n", s.ID, err)
		}
		good = good && result.Good() && err == nil
	}
	if !good {
		return errSilent
	}
	return nil
}

// buildStage compiles a stage's tests the same way as for grading.
func buildStage(ctx context.Context, w io.Writer, here *workspace.Tree, s course.Stage, opts grade.Options) (
	*grade.Tests, error,
) {
	opts, err := withReference(here, opts)
	if err != nil {
		return nil, err
	}
	tests, buildErr, err := grade.Build(ctx, opts, s)
	if err != nil {
		return nil, err
	}
	if buildErr != "" {
		fmt.Fprintln(w, buildErr)
		return nil, fmt.Errorf("the tests for stage %s do not compile", s.ID)
	}
	for _, notice := range tests.Notices {
		report.Note(w, notice)
	}
	return tests, nil
}

// soakStage runs a stage's tests and prints the result.
func soakStage(ctx context.Context, w io.Writer, here *workspace.Tree, s course.Stage, tests []course.Test,
	f soakFlags) (soak.Result, error) {
	fmt.Fprintf(w, "%s %s: building\n", s.ID, s.Title)
	binary, err := buildStage(ctx, w, here, s, grade.Options{Race: f.race, TraceDir: soakDir})
	if err != nil {
		return soak.Result{}, err
	}
	defer binary.Close()
	display := soakScreen{w: w, live: canMoveCursor(w), stage: s.ID, limit: f.share}
	if s.ID == course.Together.ID {
		own, err := here.Own(s.ID)
		if err != nil {
			return soak.Result{}, err
		}
		fmt.Fprintln(w, whose(own, "1", "6"))
	}
	first := f.first
	if first == 0 {
		if first, err = soak.NextSeed(here.Root, s.ID); err != nil {
			return soak.Result{}, err
		}
	}
	for _, t := range tests {
		display.line("  %s, from seed %d", t.Name, first)
	}
	var failures []soak.Failure
	var storeErr error // the first error from storeFailure
	result := soak.Run(ctx, soak.Options{
		Tests: tests, First: first, Seeds: f.seeds, For: display.limit, Jobs: f.jobs, MaxFailures: f.failures,
		RunSpan: func(ctx context.Context, span soak.Span) grade.TestResult {
			return binary.Run(ctx, span.Test, fmt.Sprintf("-seed=%d", span.First), fmt.Sprintf("-seeds=%d", span.Seeds))
		},
		Failed: func(failure soak.Failure) {
			file, err := storeFailure(here.Root, s, failure)
			storeErr = cmp.Or(storeErr, err)
			display.failure(failure, file)
			failures = append(failures, failure)
		},
		Progress: display.progress,
	})
	display.end(result)
	if f.first == 0 {
		storeErr = cmp.Or(storeErr, soak.SetNextSeed(here.Root, s.ID, result.Next))
	}
	if len(failures) > 0 && failures[0].Seed != 0 && here.Student {
		printStageAtFault(ctx, w, binary, failures[0])
	}
	return result, storeErr
}

// printStageAtFault tells the student if a failure comes from a stage other than the one being
// soaked.
func printStageAtFault(ctx context.Context, w io.Writer, tests *grade.Tests, f soak.Failure) {
	fmt.Fprintf(w, "Running seed %d with parts of the reference to find the stage at fault ...\n", f.Seed)
	f.Result.Blame = tests.Blame(ctx, f.Test, fmt.Sprintf("-seed=%d", f.Seed))
	if f.Result.Blame.Stage != "" {
		fmt.Fprintln(w, report.BlameText(f.Result))
	} else if ctx.Err() == nil {
		fmt.Fprintln(w, "None of your other stages explains the failure.")
	}
}

// soakScreen prints progress. On a terminal it updates one line in place; otherwise it prints a
// line every progressInterval.
type soakScreen struct {
	w           io.Writer
	live        bool // w is a terminal whose last line can be rewritten
	stage       string
	limit       time.Duration // the stage's time limit; 0 means none
	lastPrinted time.Duration // elapsed time at the last progress line
}

// progressInterval is the time between progress lines.
const progressInterval = 10 * time.Second

// clearLine moves the cursor to the beginning of the line and clears it.
const clearLine = "\r\x1b[2K"

// line prints a permanent line. On a terminal it first clears the progress line.
func (s *soakScreen) line(format string, args ...any) {
	if s.live {
		fmt.Fprint(s.w, clearLine)
	}
	fmt.Fprintf(s.w, format+"\n", args...)
}

func (s *soakScreen) progress(r soak.Result) {
	switch {
	case s.live:
		fmt.Fprint(s.w, clearLine+s.text(r))
	case r.Took-s.lastPrinted >= progressInterval:
		s.lastPrinted = r.Took
		fmt.Fprintln(s.w, s.text(r))
	}
}

// text returns a progress line, such as "2aa 500 of 1000 seeds 50/s 0 failures 10s left".
func (s *soakScreen) text(r soak.Result) string {
	seeds := fmt.Sprintf("%d seeds", r.Done)
	if r.Total > 0 {
		seeds = fmt.Sprintf("%d of %d seeds", r.Done, r.Total)
	}
	rate := float64(r.Done) / max(r.Took.Seconds(), 0.001)
	text := fmt.Sprintf("%s  %s  %.0f/s  %d failures", s.stage, seeds, rate, r.Failures)

	// The run ends after its last seed or at its time limit, whichever comes first.
	left := time.Duration(-1) // negative means unknown
	if r.Total > 0 && rate > 0 {
		seconds := float64(r.Total-r.Done) / rate
		left = time.Duration(seconds * float64(time.Second))
	}
	if s.limit > 0 && (left < 0 || s.limit-r.Took < left) {
		left = s.limit - r.Took
	}
	if left >= 0 {
		text += fmt.Sprintf("  %v left", left.Round(time.Second))
	}
	return text
}

func (s *soakScreen) failure(f soak.Failure, file string) {
	head, _, _ := strings.Cut(f.Result.Message, "\n")
	text := fmt.Sprintf("✗ %s%s: %s", f.Test.Name, seedSuffix(f), head)
	s.line("%s", report.Cut(text, screen.Columns(s.w)))
	if file != "" {
		s.line("    make replay FILE=%s", file)
	}
}

func seedSuffix(f soak.Failure) string {
	if f.Seed == 0 {
		return ""
	}
	return fmt.Sprintf(" seed %d", f.Seed)
}

// end prints the result.
func (s *soakScreen) end(r soak.Result) {
	rate := float64(r.Done) / max(r.Took.Seconds(), 0.001)
	s.line("%s  %d seeds run in %v (%.0f/s), %d failures",
		s.stage, r.Done, r.Took.Round(time.Second/10), rate, r.Failures)
	if r.Good() && len(r.Survived) > 0 {
		s.line("\nNo acknowledged write was lost, no read was stale, and no transaction was torn, despite:")
		for _, count := range r.Survived {
			s.line("%9d %s", count.Times, count.What)
		}
	}
	if len(r.GivenUp) > 0 {
		s.line("  given up: %s", strings.Join(r.GivenUp, ", "))
	}
	if r.Interrupted {
		s.line("  interrupted: the rest did not run")
	}
}

// failureHeader is the first line of a failure file. labs replay uses it to recognize the file.
const failureHeader = "# failure of make soak, version 1"

// storeFailure writes a failure to the tree and returns the file's name.
func storeFailure(root string, s course.Stage, f soak.Failure) (string, error) {
	name := fmt.Sprintf("%s-%s-seed%d.txt", s.ID, f.Test.Name, f.Seed)
	replay := f.Result.Replay
	if f.Seed != 0 {
		replay = fmt.Sprintf("%s SEED=%d", replay, f.Seed)
	} else { // the failure doesn't depend on a seed
		name = fmt.Sprintf("%s-%s.txt", s.ID, f.Test.Name)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n# test: %s %s\n# seed: %d\n# replay: %s\n", failureHeader, s.ID, f.Test.Name, f.Seed, replay)
	for _, kept := range tracesOf(f) {
		fmt.Fprintf(&b, "# %s: %s\n", fileKind(kept), kept)
	}
	fmt.Fprintf(&b, "\n%s\n", f.Result.Message)
	if f.Result.Output != "" {
		fmt.Fprintf(&b, "\nOutput:\n\n%s\n", f.Result.Output)
	}
	file := path.Join(soakDir, name)
	if err := (overlay.Files{file: []byte(b.String())}).WriteTo(root); err != nil {
		return "", fmt.Errorf("store a failure: %w", err)
	}
	return file, nil
}

// fileKind returns a file's kind based on its extension.
func fileKind(file string) string {
	if path.Ext(file) == ".html" {
		return "picture"
	}
	return "trace"
}

// tracesOf returns the traces and visualizations for the failure's seed. Their names end in the
// seed and an extension, as in "clusters-seed17.trace".
func tracesOf(f soak.Failure) []string {
	ofSeed := regexp.MustCompile(fmt.Sprintf(`\Dseed%d\.\w+$`, f.Seed))
	isOtherFile := func(name string) bool { return !ofSeed.MatchString(name) }
	return slices.DeleteFunc(slices.Clone(f.Result.Traces), isOtherFile)
}

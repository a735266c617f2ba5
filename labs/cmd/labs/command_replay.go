// labs replay: replays a failed run.

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

func init() { register(replayCommand()) }

func replayCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "replay [FILE]",
		Short: "Replay a failed run: a trace or a make soak failure",
		Long: `Replay a failed run with the current code and explain what happened.

A trace is a list of decisions: which node ticks, which message arrives, which node crashes. The
replay skips decisions that no longer apply, so a trace remains useful after the code changes, and
you can edit a copy. A failure found by make soak is replayed from its trace or its seed. The exit
status is 0 if nothing fails.

If the run still fails, the command removes the decisions that aren't needed to reproduce the
failure, which takes up to 20 seconds. It prints the paths of two files: the shorter trace with all
events, and a page that draws it in a browser.

Without a FILE, the command lists the stored runs.`,
		Example: "  bin/labs replay .labs/soak/2aa-TestElectionsUnderFaults-seed17.txt\n" +
			"  bin/labs replay \\\n    .labs/traces/labs-tests-2aa-TestElectionsUnderFaults-seed17.trace",
		Args: cobra.MaximumNArgs(1),
		RunE: inTree(func(cmd *cobra.Command, args []string, here *workspace.Tree) error {
			if len(args) == 0 {
				return listRuns(cmd.OutOrStdout(), here.Root)
			}
			kept, err := readRun(here.Root, args[0])
			if err != nil {
				return err
			}
			err = kept.replay(cmd.Context(), cmd.OutOrStdout(), here)
			if kept.visualization != "" {
				fmt.Fprintf(cmd.OutOrStdout(), "visualization of the original run (open in a browser): %s\n",
					kept.visualization)
			}
			return err
		}),
	}
}

// maxListedRuns is the maximum number of runs to list. Each may take two terminal rows.
const maxListedRuns = 10

// listRuns lists the failures and traces in the tree, newest first.
func listRuns(w io.Writer, root string) error {
	type file struct {
		name    string
		written time.Time
	}
	var all []file
	for _, pattern := range []string{soakDir + "/*.txt", traceDir + "/*.trace"} {
		names, _ := fs.Glob(os.DirFS(root), pattern)
		for _, name := range names {
			if info, err := os.Stat(filepath.Join(root, name)); err == nil {
				all = append(all, file{name, info.ModTime()})
			}
		}
	}
	if len(all) == 0 {
		fmt.Fprintln(w, "No failed runs. Seeded tests save them in .labs/traces; make soak uses .labs/soak.")
		return nil
	}
	slices.SortStableFunc(all, func(a, b file) int { return b.written.Compare(a.written) })
	for _, f := range all[:min(len(all), maxListedRuns)] {
		fmt.Fprintf(w, "%s  make replay FILE=%s\n", f.written.Format(time.DateTime), f.name)
	}
	if more := len(all) - maxListedRuns; more > 0 {
		fmt.Fprintf(w, "and %d older ones\n", more)
	}
	return nil
}

// failedRun identifies a failed run by its test and its trace or seed.
type failedRun struct {
	pkg   string // "./labs/tests/2aa"; empty if stage is set
	stage course.Stage
	test  string // "TestSeeds", or "TestSeeds/three" for a subtest
	trace string // absolute path
	seed  uint64
	// visualization is the path of the run's visualization, or "".
	visualization string
}

var (
	// traceHeader matches the first line of a trace, such as "# trace of tinykv, version 2".
	traceHeader = regexp.MustCompile(`^# trace of \w+, version \d+$`)
	// testOfRun matches a trace's "test" field, such as "./labs/tests/2aa TestSeeds/three". The
	// groups capture the package and the test.
	testOfRun = regexp.MustCompile(`^(\./\S+) (Test\w*(?:/\S+)*)$`)
)

// readRun reads a trace, or a failure file and the trace it names.
func readRun(root, file string) (*failedRun, error) {
	header, fields, err := readFields(file)
	if err != nil {
		return nil, fmt.Errorf("read the run to replay: %w", err)
	}
	if header == failureHeader {
		return readFailure(root, file, fields)
	}
	if !traceHeader.MatchString(header) {
		return nil, fmt.Errorf("%s is neither a trace nor a make soak failure file", file)
	}
	m := testOfRun.FindStringSubmatch(fields["test"])
	if m == nil {
		return nil, fmt.Errorf("%s does not name its test: its second line should be # test: PACKAGE NAME", file)
	}
	kept := &failedRun{pkg: m[1], test: m[2], visualization: visualizationOf(file)}
	if kept.trace, err = filepath.Abs(file); err != nil {
		return nil, err
	}
	// If the package contains a stage's graded tests, replay the run as a test of that stage.
	for _, s := range append(course.Stages(), course.Together) {
		if "./"+s.TestDir == kept.pkg {
			kept.stage = s
			kept.pkg = ""
		}
	}
	return kept, nil
}

// visualizationOf returns the path of a trace's visualization, or "".
func visualizationOf(trace string) string {
	page := strings.TrimSuffix(trace, filepath.Ext(trace)) + ".html"
	if _, err := os.Stat(page); err != nil {
		return ""
	}
	return page
}

// readFailure returns the run recorded in a labs soak failure file. The run is replayed from its
// trace if that file still exists, and otherwise from its seed.
func readFailure(root, file string, fields map[string]string) (*failedRun, error) {
	if trace := fields["trace"]; trace != "" {
		path := filepath.Join(root, filepath.FromSlash(trace))
		if _, err := os.Stat(path); err == nil {
			return readRun(root, path)
		}
	}
	id, test, _ := strings.Cut(fields["test"], " ")
	stage, known := course.ByID(id)
	if id == course.Together.ID {
		stage, known = course.Together, true
	}
	if !known {
		return nil, fmt.Errorf("%s names stage %q, which does not exist", file, id)
	}
	seed, err := strconv.ParseUint(fields["seed"], 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%s does not name its seed", file)
	}
	return &failedRun{stage: stage, test: test, seed: seed}, nil
}

// readFields returns a file's first line and the fields from the "# KEY: VALUE" lines after it.
func readFields(file string) (header string, fields map[string]string, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", nil, err
	}
	defer f.Close()
	fields = map[string]string{}
	lines := bufio.NewScanner(f)
	for n := 0; lines.Scan(); n++ {
		line := lines.Text()
		if n == 0 {
			header = line
			continue
		}
		field, isComment := strings.CutPrefix(line, "# ")
		key, value, hasValue := strings.Cut(field, ": ")
		if !isComment || !hasValue {
			break
		}
		if fields[key] == "" { // the first value for a key wins
			fields[key] = value
		}
	}
	return header, fields, nil // Scan fails on a very long line, which just ends the fields
}

// replay runs the test again.
func (k *failedRun) replay(ctx context.Context, w io.Writer, here *workspace.Tree) error {
	if k.pkg != "" {
		return k.goTest(ctx, w, here)
	}
	name, _, _ := strings.Cut(k.test, "/")
	for _, t := range k.stage.Tests {
		if t.Name == name {
			return k.gradedTest(ctx, w, here, t)
		}
	}
	return fmt.Errorf("stage %s has no test %s", k.stage.ID, name)
}

// gradedTest runs one of a stage's tests, built as it is for grading.
func (k *failedRun) gradedTest(ctx context.Context, w io.Writer, here *workspace.Tree, t course.Test) error {
	tests, err := buildStage(ctx, w, here, k.stage, grade.Options{HeadBytes: storyBytes, TraceDir: traceDir})
	if err != nil {
		return err
	}
	defer tests.Close()
	t.TimeoutSeconds = max(t.TimeoutSeconds, replaySeconds)
	var args []string
	if k.trace != "" {
		args = []string{"-replay=" + k.trace}
	} else if k.seed != 0 {
		args = []string{"-seed=" + strconv.FormatUint(k.seed, 10)}
	}
	result := tests.Run(ctx, t, args...)
	if result.Outcome == grade.Passed {
		fmt.Fprintln(w, result.Output)
		fmt.Fprintf(w, "\n%s %s: passed\n", k.stage.ID, k.test)
		return nil
	}
	file := saveOutput(here.Root, k.stage.ID, t.Name, result.Output)
	if result.Printed != "" {
		fmt.Fprintln(w, report.Prints(result.Printed, file))
	}
	const linesBelow = 5 // the output file, two lines for the visualization, make's error, the prompt
	message := report.Shorten(result.Message, report.ScreenLines-report.TrailerLines)
	fmt.Fprintf(w, "%s %s: %s:\n%s\n", k.stage.ID, k.test, result.Outcome, report.OnScreen(w, message, linesBelow))
	if file != "" {
		fmt.Fprintln(w, "output:", file)
	}
	return errSilent
}

// Limits on a replay's running time and output size.
const (
	replaySeconds = 60
	storyBytes    = 64 << 20
)

// goTest runs a test from another package with the go command.
func (k *failedRun) goTest(ctx context.Context, w io.Writer, here *workspace.Tree) error {
	changes, err := overlayFor(ctx, w, here, "") // all unfinished stages come from the reference
	if err != nil {
		return err
	}
	mounted, err := overlay.Mount(here.Root, changes)
	if err != nil {
		return err
	}
	defer mounted.Close()
	// go test matches each level of a name separately: "Test/case" becomes "^Test$/^case$".
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(k.test), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, "go", "test", "-trimpath", mounted.Flag(), k.pkg, "-count=1", "-v", "-run", pattern,
		"-replay="+k.trace)
	cmd.Dir = here.Root
	cmd.Stdout = w
	cmd.Stderr = w
	return silentIfExited(cmd.Run())
}

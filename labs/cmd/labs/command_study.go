// labs study: builds and runs one of the programs in labs/study.

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/workspace"
	"tinykv/labs/study/request"
)

func init() { register(studyCommand()) }

// realDelays are flags that make real processes spend most of their time waiting, as stores on
// separate machines do.
const realDelays = "--real --network 20ms --disk 10ms"

func studyCommand() *cobra.Command {
	var r request.Request
	command := &cobra.Command{
		Use:   "study [NAME...]",
		Short: "Compare a cluster with and without each optimization",
		Long: `Run a workload with and without an optimization, and print both results. Without a NAME, print one
line for each optimization: what it gains and what it costs. doc/optimizations has a page for each.
Five other names select larger studies:

  ladder            from unoptimized Raft to ours, one optimization at a time
  scale-out         how throughput scales, and its bottlenecks
  reads             the five read modes, with some writes
  geo               replicas in several data centres and cities
  election-timeout  figure 16 of the Raft paper

The cluster is simulated, so the figures are the same everywhere. Each experiment uses a network, a
disk and a number of clients that suit it; the flags override them. With --real, an experiment or
the ladder runs on real processes, and the results appear next to the simulator's prediction.
--network and --disk then inject delays.

In a workspace, the cluster runs the stages that you have completed. The ladder also runs your
project 5 code while it is still slow. doc/optimizations/your-own.md shows how to add an
optimization.`,
		Example: `  make study NAME=ladder FLAGS='--html ladder.html'
  make study NAME=ladder FLAGS='` + realDelays + `'
  make study NAME=pipelining FLAGS='--network 200us --disk 100us'
  make study NAME=batched-proposals FLAGS='--sweep rate=500,2000,64000'
  make study NAME=pre-vote FLAGS='--svg timeline.svg --requests requests.csv'
  make study NAME=leases FLAGS='--without batching --sweep clients=1,16,256'
  make study NAME=scale-out FLAGS='--stores 48'
  make study NAME=geo FLAGS='--replicas a1,a1,a2,b1,b1'`,
		RunE: func(cmd *cobra.Command, names []string) error {
			r.Names = names
			if err := r.Check(); err != nil {
				return err
			}
			program, err := buildStudy(cmd, &r)
			if err != nil {
				return err
			}
			if r.Sweep.Name != "" && r.SVG == "" && r.HTML == "" {
				r.SVG = filepath.Join(filepath.Dir(program), "sweep.svg")
			}
			r.Prints = filepath.Join(filepath.Dir(program), "study.log")
			run := exec.CommandContext(cmd.Context(), program, r.Encode())
			run.Stdout = screen.Unwrap(cmd.OutOrStdout()) // the program needs the terminal for colours
			run.Stderr = screen.Unwrap(cmd.ErrOrStderr())
			run.Cancel = func() error { return run.Process.Signal(os.Interrupt) }
			run.WaitDelay = 10 * time.Second
			err = run.Run()
			if run.ProcessState.ExitCode() == 2 { // a panic, a fatal Go runtime error, or the memory limit
				fmt.Fprintln(cmd.ErrOrStderr(), describeCrash(r.Prints))
			} else if prints, _ := os.Stat(r.Prints); prints != nil && prints.Size() > 0 {
				fmt.Fprintln(cmd.ErrOrStderr(), "The code's output is in bin/study.log.")
			}
			return silentIfExited(err)
		},
	}
	flags := command.Flags()
	flags.SortFlags = false
	for _, p := range request.Parameters {
		flags.Func(p.Name, p.Usage, func(text string) error { return p.Set(&r.Setting, text) })
	}
	flags.Func("sweep", "plot curves over one of the flags above: `name=values`, such as clients=1,4,16; "+
		"a second sweep gives a family of curves", r.AddSweep)
	flags.StringSliceVar(&r.With, "with", nil, "turn these `optimizations` on in all runs")
	flags.StringSliceVar(&r.Without, "without", nil, "turn these `optimizations` off in all runs")
	flags.StringSliceVar(&r.Replicas, "replicas", nil,
		"for geo: the replicas' `places`, such as a1,a2,b1; the letter is a city and the digit a data centre")
	flags.Func("runs", "the `number` of seeds, or pairs of real runs, used for each median", r.SetRuns)
	flags.BoolVar(&r.Real, "real", false, "run three real stores on this machine, as well as the simulator")
	flags.BoolVar(&r.JSON, "json", false, "print JSON")
	flags.BoolVar(&r.CSV, "csv", false, "print CSV")
	flags.StringVar(&r.SVG, "svg", "", "also write the charts to this `file`")
	flags.StringVar(&r.HTML, "html", "", "also write a page with the charts and tables to this `file`")
	flags.StringVar(&r.Requests, "requests", "", "also write a CSV row for each request to this `file`")
	command.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if !errors.As(err, new(*pflag.NotExistError)) {
			return err
		}
		var names []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
		return fmt.Errorf("%w\nThe flags are %s", err, strings.Join(names, " "))
	})
	return command
}

// crashCause matches the line where Go or package memlimit says why it terminated a program.
var crashCause = regexp.MustCompile(`(?:panic|fatal error|out of memory): .*`)

// describeCrash returns the message for a crashed study. log is the file containing its output.
func describeCrash(log string) string {
	text, _ := os.ReadFile(log) // without the log, the cause is unknown
	cause := crashCause.Find(text)
	if cause == nil {
		return "The code crashed. See the end of bin/study.log."
	}
	return fmt.Sprintf("The code crashed. Search bin/study.log for this line:\n  %s", cause)
}

// buildStudy builds the program that runs study r and returns its path. It fills in r with the
// paths that program needs: the tinykv binary for real stores, or the reference's ladder.
func buildStudy(cmd *cobra.Command, r *request.Request) (program string, err error) {
	ctx, stderr := cmd.Context(), cmd.ErrOrStderr()
	here, err := workspace.Find(".")
	if err != nil {
		return "", err
	}
	isMeasured := func(s course.Stage) bool { return s.IsOptimization() && r.HasLadder() }
	changes, err := overlayFor(ctx, stderr, here, "", isMeasured)
	if err != nil {
		return "", err
	}
	if here.Student && r.HasLadder() {
		fmt.Fprintln(stderr, "This measures your project 5, slow or fast, built with your other completed stages.")
		if r.Reference, err = referenceLadder(ctx, stderr, here, *r); err != nil {
			return "", err
		}
	} else if err := sayWhoseCode(stderr, here); err != nil {
		return "", err
	}

	if !r.Real {
		return buildWith(ctx, stderr, here.Root, changes, virtualStudy, "study")
	}
	fmt.Fprintln(stderr, "The first build takes a few minutes. Then a comparison takes about half a minute, "+
		"and the ladder up to three minutes.")
	if flags := r.Flags(); !slices.Contains(flags, "network") && !slices.Contains(flags, "disk") {
		fmt.Fprintf(stderr, "A single machine has few delays to avoid. To add some, use\n  FLAGS='%s'\n", realDelays)
	}
	if r.Server, err = buildWith(ctx, stderr, here.Root, changes, "./kv/cmd/tinykv", "tinykv"); err != nil {
		return "", err
	}
	return buildWith(ctx, stderr, here.Root, changes, "./labs/study/real", "study-real")
}

// virtualStudy is the program that runs studies in virtual time.
const virtualStudy = "./labs/study/virtual"

// sayWhoseCode tells a student which stages in the study's program are their own. An experiment
// doesn't necessarily run all of them: most workloads have no transactions, for example.
func sayWhoseCode(w io.Writer, here *workspace.Tree) error {
	own, err := here.Own("")
	if err != nil || !here.Student {
		return err
	}
	// No study runs the engine from 1a.
	own = slices.DeleteFunc(own, func(s course.Stage) bool { return s.ID == "1a" || !s.InDatabase() })
	if len(own) == 0 {
		fmt.Fprintln(w, "All stages run the reference's code. make study NAME=ladder measures your project 5.")
		return nil
	}
	var ids []string
	for _, stage := range own {
		ids = append(ids, stage.ID)
	}
	fmt.Fprintf(w, "This build uses your code for %s. The other stages use reference code.\n",
		strings.Join(ids, ", "))
	fmt.Fprintln(w, "An experiment runs only the stages that its workload needs.")
	return nil
}

// referenceLadder returns the path of a file with the reference's figures for r's ladder. It
// returns "" for a sweep or for real processes, whose tables have no room for them. The same code
// and flags give the same figures, so they are measured only once.
func referenceLadder(ctx context.Context, stderr io.Writer, here *workspace.Tree, r request.Request) (string, error) {
	if r.Sweep.Name != "" || r.Real {
		return "", nil
	}
	reference, err := here.Reference()
	if err != nil {
		return "", err
	}
	ladder := request.Request{Names: []string{"ladder"}, Setting: r.Setting, Runs: r.Runs, JSON: true}
	// The reference runs without the switches that the student has added.
	known := slices.Concat(reference["kv/node/tuning/tuning.go"], reference["labs/study/switches.go"])
	isOwn := func(name string) bool { return !strings.Contains(string(known), `"`+name+`"`) }
	ladder.With = slices.DeleteFunc(slices.Clone(r.With), isOwn)
	ladder.Without = slices.DeleteFunc(slices.Clone(r.Without), isOwn)
	sum := sha256.New()
	fmt.Fprintln(sum, ladder.Encode())
	for _, name := range reference.Paths() {
		fmt.Fprintf(sum, "%s %d %s", name, len(reference[name]), reference[name])
	}
	name := fmt.Sprintf("%s/ladder/%x.json", workspace.Dir, sum.Sum(nil)[:8])
	file := filepath.Join(here.Root, name)
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}

	// An overlay would not hide the files that the student has added, so build in a copy.
	fmt.Fprintln(stderr, "Measuring the reference first (once for these flags).")
	dir, err := os.MkdirTemp("", "tinykv-study-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	if err := reference.WriteTo(dir); err != nil {
		return "", err
	}
	program, err := buildWith(ctx, stderr, dir, nil, virtualStudy, "study")
	if err != nil {
		return "", err
	}
	run := exec.CommandContext(ctx, program, ladder.Encode())
	run.Stderr = stderr
	figures, err := run.Output()
	if err != nil {
		return "", silentIfExited(err)
	}
	return file, overlay.Files{name: figures}.WriteTo(here.Root)
}

// buildWith builds a package from the tree at root as bin/NAME, with changes as an overlay.
func buildWith(
	ctx context.Context, stderr io.Writer, root string, changes overlay.Files, pkg, name string,
) (string, error) {
	program := filepath.Join(root, "bin", name)
	messages, err := overlay.Go(ctx, root, changes, "build", "-o", program, pkg)
	if messages != "" {
		fmt.Fprintln(stderr, messages)
		return "", fmt.Errorf("%s does not compile", pkg)
	}
	return program, err
}

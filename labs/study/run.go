// Code shared by the virtual and real programs: choosing studies and writing their results.

package study

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"tinykv/internal/load"
	"tinykv/internal/screen"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// Mode is a way to run experiments.
type Mode struct {
	Experiments []Experiment
	Measure     Measurer
	Metrics     []Metric // what each experiment's table shows

	Runs           int // the default for --runs
	RunsForVerdict int // with fewer runs, no figure counts as better or worse
	Batch          int // maximum variants per call to Measure
	Workers        int // maximum number of concurrent calls to Measure
}

// Virtual runs experiments in virtual time.
var Virtual = Mode{
	Experiments: Experiments,
	Measure:     OneByOne(simulate),
	Batch:       1,
	Metrics:     []Metric{Throughput, P50, P99, Messages, Bytes, Syncs},
	Runs:        5,
	Workers:     min(runtime.GOMAXPROCS(0), 4), // the limit bounds memory use
}

// largeStudy compares more than two variants. Only the ladder also runs on real processes.
type largeStudy struct {
	name  string
	run   runner
	flags []string
}

// oneRegionFlags apply to the studies of puts and gets in one region.
var oneRegionFlags = []string{
	"network", "disk", "clients", "rate", "value", "writes", "stores", "window", "batch", "loss", "slow-follower",
	"slow-followers", "runs", "requests",
}

var largeStudies = []largeStudy{
	{"ladder", (*lab).ladders, append([]string{"with", "without", "sweep"}, oneRegionFlags...)},
	{"reads", (*lab).reads, oneRegionFlags},
	{"scale-out", (*lab).scaleOut, []string{"stores", "network", "disk", "runs"}},
	{"geo", (*lab).geo, []string{"replicas", "network", "disk", "with", "without", "runs"}},
	{"election-timeout", (*lab).electionTimeouts, []string{"network", "disk"}},
}

// Main serves the request in the program's arguments. On error, it exits the program.
func (m Mode) Main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	results, messages := os.Stdout, os.Stderr
	r, err := request.Decode(os.Args[1:])
	if err == nil && r.Prints != "" {
		results, messages, err = divertPrints(r.Prints)
	}
	stderr := screen.NewWriter(messages)
	if err == nil {
		l := &lab{Request: &r, mode: m, progress: stderr}
		err = l.serve(ctx, results)
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	stop()
	if err != nil {
		fmt.Fprintln(stderr, "study:", err)
		os.Exit(1)
	}
}

// serve runs the requested studies and writes their results.
func (l *lab) serve(ctx context.Context, w io.Writer) error {
	l.requests = newRequestFile(l.Requests)
	all, err := l.run(ctx, either(l.JSON || l.CSV, io.Discard, w))
	if l.requests != nil {
		err = errors.Join(err, l.requests.close())
	}
	if len(all.tables) == 0 || ctx.Err() != nil {
		return err
	}
	errs := []error{err}
	if l.JSON {
		errs = append(errs, all.writeJSON(w))
	}
	if l.CSV {
		errs = append(errs, all.writeCSV(w))
	}
	if l.SVG != "" && len(all.pictures) == 0 {
		errs = append(errs, errors.New("these results have no picture: omit --svg"))
	} else if l.SVG != "" {
		errs = append(errs, l.save(l.SVG, chart.SVG(all.pictures...)))
	}
	if l.HTML != "" {
		errs = append(errs, l.save(l.HTML, all.html()))
	}
	return errors.Join(errs...)
}

func (l *lab) save(file, content string) error {
	if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
		return err
	}
	fmt.Fprintln(l.progress, "Open in a browser:", file)
	return nil
}

// run runs the requested studies and writes each result as text as soon as it is ready.
func (l *lab) run(ctx context.Context, w io.Writer) (all report, err error) {
	if err := resolveSwitches(l.Request); err != nil {
		return all, err
	}
	names := ourNames(l.Names)
	switch {
	case len(names) > 0:
	case len(l.Replicas) > 0:
		names = []string{"geo"}
	case l.Sweep.Name != "":
		names = []string{"ladder"}
	default:
		return l.summarize(ctx, w)
	}

	// Catch mistakes in the request before spending time on any study.
	studies := make([]runner, len(names))
	for i, name := range names {
		if studies[i], err = l.find(name); err != nil {
			return all, fmt.Errorf("%s: %w", name, err)
		}
	}
	for i, study := range studies {
		one, err := study(l, ctx)
		for _, t := range one.tables {
			fmt.Fprintln(w, terminalOf(w).table(&t)+t.Footer)
		}
		l.explainOverload(one)
		all.append(one)
		if err != nil {
			return all, fmt.Errorf("%s: %w", names[i], err)
		}
	}
	return all, nil
}

const overloadMeans = `Overloaded: the cluster can't keep up with the rate, and ops/s is all it serves.
Its latencies would keep growing in a longer run.`

// explainOverload says what an overload means, if a table reports one.
func (l *lab) explainOverload(r report) {
	for _, t := range r.tables {
		if slices.ContainsFunc(t.Rows, func(r row) bool { return strings.HasSuffix(r.Note, "overloaded") }) {
			fmt.Fprintln(l.progress, overloadMeans)
			return
		}
	}
}

// runner runs one study.
type runner func(*lab, context.Context) (report, error)

// find returns the study with this name, or an error if the request doesn't suit that study.
func (l *lab) find(name string) (runner, error) {
	var known []string
	for _, s := range largeStudies {
		if l.Real && s.name != "ladder" {
			continue
		}
		if s.name == name {
			return s.run, checkFlags(l.Request, s.flags...)
		}
		known = append(known, s.name)
	}
	for _, e := range l.mode.Experiments {
		if e.Name == name {
			return e.run, e.check(l.Request)
		}
		known = append(known, e.Name)
	}
	isLarge := slices.ContainsFunc(largeStudies, func(s largeStudy) bool { return s.name == name })
	switch {
	case slices.Contains(RealOnly, name):
		return nil, errors.New("the simulator doesn't model it: add FLAGS=--real")
	case isLarge:
		return nil, errors.New("it runs only in the simulator: omit --real")
	case switches[name] != nil:
		return nil, errors.New("this switch has no experiment: add one to Experiments in labs/study/experiments.go")
	}
	return nil, fmt.Errorf("there is no such experiment: use one of %s", strings.Join(known, ", "))
}

// checkFlags returns an error if the request has a flag that is not listed in valid.
func checkFlags(r *request.Request, valid ...string) error {
	for _, flag := range r.Flags() {
		if !slices.Contains(valid, flag) {
			return fmt.Errorf("--%s doesn't apply: use --%s", flag, strings.Join(valid, ", --"))
		}
	}
	return nil
}

// run is the runner for an experiment.
func (e *Experiment) run(l *lab, ctx context.Context) (report, error) {
	if l.Sweep.Name != "" {
		return l.sweep(ctx, e)
	}
	one, c, err := l.experiment(ctx, e)
	if err != nil {
		return one, err
	}
	if changesNothing(either(l.Real, c.predicted, c.measured)) && overload(c.off, c.on) == "" {
		fmt.Fprintf(l.progress, "%s: all figures are identical in the simulator. Either this workload doesn't use "+
			"the optimization, or its code is in a file from an unfinished stage.\n", e.Name)
	}
	three, err := l.besideThreeStores(ctx, namedWorkload{e.Name + " on", c.on.variant.Workload})
	one.append(three)
	return one, err
}

// experiment returns an experiment's table and the picture of its latencies. It adds the drawing if
// the request names a file for it.
func (l *lab) experiment(ctx context.Context, e *Experiment) (one report, c comparison, err error) {
	// The simulator runs first because it finds an invariant violation within a second.
	var prediction comparison
	if l.predicts(e) {
		if prediction, err = l.simulator().compare(ctx, e); err != nil {
			return one, c, fmt.Errorf("in the simulator: %w", err)
		}
	}
	if c, err = l.compare(ctx, e); err != nil {
		return one, c, err
	}
	c.predicted = prediction.measured

	t := l.comparisonTable(e, c.measured)
	if l.Real {
		t = l.realTable(e, c)
	}
	if note := overload(c.off, c.on); note != "" {
		t.Rows[0].Note = note // next to the throughput
	}
	if load.Answered(c.off.runs[0].Samples)+load.Answered(c.on.runs[0].Samples) > 0 {
		var picture *chart.Picture
		picture, t.Footer = l.latencies(e, &c)
		one.pictures = append(one.pictures, picture)
	}
	one.tables = []table{t}
	if !l.Real && (l.SVG != "" || l.HTML != "") {
		picture, err := e.draw(l.Setting)
		if err != nil {
			return report{}, c, err
		}
		one.pictures = append(one.pictures, picture)
	}
	return one, c, nil
}

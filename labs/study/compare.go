// Comparisons of a workload with and without an optimization, and their verdicts.

package study

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// clearly is the factor by which a median must change to count as better or worse.
const clearly = 1.1

// verdict says how an optimization affects a figure.
type verdict string

const (
	better   verdict = "▲ better"
	worse    verdict = "▼ worse"
	unclear  verdict = "no clear difference"
	tooFew   verdict = "too few runs"
	tooShort verdict = "too few samples"
)

// difference compares a figure with and without the optimization.
type difference struct {
	metric          Metric
	off, on         float64 // the medians
	lowest, highest float64 // the range of on/off factors across all pairs of runs
	verdict         verdict
}

// comparison is the result of an experiment.
type comparison struct {
	off, on   sample
	measured  []difference
	predicted []difference // for real processes: the simulator's result, if it has the experiment
}

// changesNothing reports whether a comparison has figures and they are all equal in every pair.
func changesNothing(differences []difference) bool {
	differs := func(d difference) bool { return d.lowest != 1 || d.highest != 1 }
	return len(differences) > 0 && !slices.ContainsFunc(differences, differs)
}

// factor returns on/off, or 1 if both are zero.
func factor(off, on float64) float64 {
	if off == on {
		return 1
	}
	return on / off
}

// gain returns the factor by which the optimization improves the figure. It is below 1 if the
// figure gets worse.
func (d difference) gain() float64 {
	if d.metric == Throughput {
		return factor(d.off, d.on)
	}
	return factor(d.on, d.off)
}

// differ compares a metric. A verdict requires a clear change in the median, and all pairs of runs
// must agree on its direction. This is a sign test.
func (l *lab) differ(m Metric, off, on sample) difference {
	d := difference{metric: m, off: off.median(m), on: on.median(m), lowest: math.Inf(1), verdict: unclear}
	for i := range off.runs {
		f := factor(off.runs[i].Figures[m], on.runs[i].Figures[m])
		d.lowest = min(d.lowest, f)
		d.highest = max(d.highest, f)
	}
	agree := d.lowest > 1 || d.highest < 1
	switch {
	case math.IsNaN(d.off) || math.IsNaN(d.on):
		d.verdict = tooShort
	case len(off.runs) < l.mode.RunsForVerdict:
		d.verdict = tooFew
	case agree && d.gain() > clearly:
		d.verdict = better
	case agree && d.gain() < 1/clearly:
		d.verdict = worse
	}
	return d
}

// overload says which sides of a comparison didn't keep up with the arrivals. It is empty if both
// did.
func overload(off, on sample) string {
	switch {
	case off.isOverloaded() && on.isOverloaded():
		return "both overloaded"
	case off.isOverloaded():
		return "off overloaded"
	case on.isOverloaded():
		return "on overloaded"
	}
	return ""
}

// Variants returns the experiment without and with its optimization.
func (e *Experiment) Variants(s request.Setting) (off, on Variant) {
	off = Variant{Workload: adjust(e.Workload, s), Setting: s, Experiment: e.Name, Side: "off"}
	if off.Rate == 0 {
		off.Operations *= max(1, e.Longer)
	}
	on = off
	on.On, on.Side = true, "on"
	if e.Off != nil {
		e.Off(&off.Workload)
	} else {
		turn(&off.Workload, false, e.switchName())
		turn(&on.Workload, true, e.switchName())
	}
	setLimits(&off.Workload, s)
	setLimits(&on.Workload, s)
	return off, on
}

// flags returns the flags that apply to the experiment.
func (e *Experiment) flags() []string {
	w := &e.Workload
	if w.Clients == 0 { // the experiment has no cluster
		return []string{"runs"}
	}
	flags := []string{"network", "disk", "value", "with", "without", "sweep", "runs", "requests"}
	hasFaults := len(w.Faults) > 0
	if w.Duration == 0 || hasFaults { // otherwise it is about idle regions, not load
		flags = append(flags, "clients", "rate", "window", "batch", "loss")
	}
	if !hasFaults { // the faults assume three stores, and change which of them are followers
		flags = append(flags, "stores")
	}
	if !hasFaults && w.Regions == 1 { // with more regions, the other stores lead too
		flags = append(flags, "slow-follower", "slow-followers")
	}
	if w.Operation == sim.OpGet {
		flags = append(flags, "writes")
	}
	return flags
}

// check returns an error if the request doesn't suit the experiment.
func (e *Experiment) check(r *request.Request) error {
	if err := e.checkSides(r.Real); err != nil {
		return err
	}
	if err := checkFlags(r, e.flags()...); err != nil {
		return err
	}
	if err := e.checkLimits(r); err != nil {
		return err
	}
	if isFixed(r.Setting, e.switchName()) {
		return errOwnSwitch(e.switchName())
	}
	for _, s := range r.Settings() {
		off, on := e.Variants(s)
		for _, v := range []Variant{off, on} {
			if err := checkWorkload(&v.Workload, r.Real); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkLimits returns an error if the workload could never reach the request's window or batch
// size.
func (e *Experiment) checkLimits(r *request.Request) error {
	has := func(flag string) bool { return slices.Contains(r.Flags(), flag) }
	off, _ := e.Variants(r.Settings()[0])
	clients := 0 // the most at any point of a sweep
	for _, s := range r.Settings() {
		point, _ := e.Variants(s)
		clients = max(clients, point.Clients)
	}
	isSerial := off.Rate == 0 && clients <= off.Regions
	switch {
	case has("window") && !appends(&off.Workload):
		return errors.New("--window doesn't apply, because gets need no appends: add --writes 10%")
	case has("window") && isSerial:
		return errors.New("--window doesn't apply to one request at a time in a region: add --clients or --rate")
	case has("batch") && isSerial && clients == 1:
		return errors.New("--batch doesn't apply to one request at a time: add --clients or --rate")
	}
	return nil
}

// checkSides returns an error unless this kind of cluster can run both sides of the experiment and
// tell them apart.
func (e *Experiment) checkSides(isReal bool) error {
	switch {
	case isReal && len(e.Workload.Faults) > 0:
		return errors.New("only the simulator can inject its faults: omit --real")
	case e.Off == nil:
		return checkSwitch(e.switchName(), isReal)
	case isReal && !slices.Contains(RealOnly, e.Name):
		return fmt.Errorf("real stores need a switch instead of Off: omit --real, or declare one in %s",
			tuningFile)
	}
	return nil
}

func errOwnSwitch(name string) error {
	return fmt.Errorf("the experiment toggles %s itself: name other switches in --with and --without", name)
}

// setting describes how the experiment runs and what its figures are.
func (l *lab) setting(e *Experiment) string { return l.caption(l.conditions(e)) }

// conditions describes the experiment's workload.
func (l *lab) conditions(e *Experiment) string {
	text := e.What
	if e.Assumes != "" {
		text += " (" + e.Assumes + ")"
	}
	if _, on := e.Variants(l.Settings()[0]); on.Clients > 0 {
		text += "; " + l.describe(&on.Workload)
	}
	return text
}

// compare measures an experiment. The result includes the mode's metrics and the experiment's own,
// provided that at least one side has a figure for them or that they are predicted to get better.
func (l *lab) compare(ctx context.Context, e *Experiment) (c comparison, err error) {
	off, on := e.Variants(l.Setting)
	samples, err := l.measure(ctx, e.Name, []Variant{off, on})
	if err != nil {
		return c, err
	}
	c.off, c.on = samples[0], samples[1]
	usual := l.mode.Metrics
	if len(on.Faults) > 0 {
		// Requests that pile up in an outage share their messages and syncs, which would make the
		// side without an outage look costly.
		isCount := func(m Metric) bool { return strings.HasSuffix(string(m), "/op") }
		usual = slices.DeleteFunc(slices.Clone(usual), isCount)
	}
	metrics := slices.Concat(usual, e.Better, e.Worse, e.Shown, mixedMetrics, []Metric{Unanswered})
	for i, m := range metrics {
		isPredicted := slices.Contains(e.Better, m) && !isMissing(c.on.median(P50)) // some were answered
		isKnown := func(s sample) bool { return s.has(m) && (isPredicted || !isMissing(s.median(m))) }
		if slices.ContainsFunc(samples, isKnown) && slices.Index(metrics, m) == i {
			c.measured = append(c.measured, l.differ(m, c.off, c.on))
		}
	}
	return c, nil
}

// comparisonTable returns the result of compare as a table.
func (l *lab) comparisonTable(e *Experiment, differences []difference) table {
	t := table{Name: e.Name, Setting: l.setting(e), Columns: []string{"off", "on", "factor", "lowest", "highest"}}
	for _, d := range differences {
		t.add(string(d.metric), string(d.verdict), d.off, d.on, factor(d.off, d.on), d.lowest, d.highest)
	}
	return t
}

// Comparisons of a workload with and without an optimization, and their verdicts.

package study

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// clearly is the factor by which a median must change to count as better or worse.
const clearly = 1.1

// verdict says how an optimization affects a figure.
type verdict string

const (
	better  verdict = "▲ better"
	worse   verdict = "▼ worse"
	unclear verdict = "no clear difference"
	tooFew  verdict = "too few runs"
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
	for i := range off {
		f := factor(off[i][m], on[i][m])
		d.lowest = min(d.lowest, f)
		d.highest = max(d.highest, f)
	}
	agree := d.lowest > 1 || d.highest < 1
	switch {
	case len(off) < l.mode.RunsForVerdict:
		d.verdict = tooFew
	case agree && d.gain() > clearly:
		d.verdict = better
	case agree && d.gain() < 1/clearly:
		d.verdict = worse
	}
	return d
}

// Variants returns the experiment without and with its optimization.
func (e *Experiment) Variants(s request.Setting) (off, on Variant) {
	off = Variant{Workload: adjust(e.Workload, s), Experiment: e.Name}
	off.Operations *= max(1, e.Longer)
	on = off
	on.On = true
	if e.Off != nil {
		e.Off(&off.Workload)
	} else {
		turn(&off.Workload, false, e.switchName())
		turn(&on.Workload, true, e.switchName())
	}
	return off, on
}

// check returns an error if the request doesn't suit the experiment.
func (e *Experiment) check(r *request.Request) error {
	if err := e.checkSides(r.Real); err != nil {
		return err
	}
	flags := []string{"network", "disk", "value", "with", "without", "sweep", "runs"}
	switch {
	case e.Workload.Clients == 0: // the experiment has no cluster
		flags = []string{"runs"}
	case e.Workload.Duration == 0: // otherwise it is about faults or idle regions, not load
		flags = append(flags, "clients")
	}
	if e.Workload.Clients > 0 && len(e.Workload.Faults) == 0 { // the faults assume three stores
		flags = append(flags, "stores")
	}
	if e.Workload.Operation == sim.OpGet {
		flags = append(flags, "writes")
	}
	if err := checkFlags(r, flags...); err != nil {
		return err
	}
	if isFixed(r.Setting, e.switchName()) {
		return errOwnSwitch(e.switchName())
	}
	for _, s := range r.Sweep.Settings(r.Setting) {
		off, on := e.Variants(s)
		for _, v := range []Variant{off, on} {
			if err := checkWorkload(&v.Workload, r.Real); err != nil {
				return err
			}
		}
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

// setting describes how the experiment runs.
func (l *lab) setting(e *Experiment) string {
	text := e.What
	if e.Assumes != "" {
		text += " (" + e.Assumes + ")"
	}
	if _, on := e.Variants(l.Setting); on.Clients > 0 {
		text += "; " + describe(&on.Workload, l.Request)
	}
	return l.caption(text)
}

// compare measures an experiment. The result includes the mode's metrics and the experiment's own,
// provided the mode measured them.
func (l *lab) compare(ctx context.Context, e *Experiment) (differences []difference, err error) {
	off, on := e.Variants(l.Setting)
	samples, err := l.measure(ctx, e.Name, []Variant{off, on})
	if err != nil {
		return nil, err
	}
	metrics := slices.Concat(l.mode.Metrics, e.Better, e.Worse, e.Shown, mixedMetrics)
	for i, m := range metrics {
		if _, measured := samples[0][0][m]; measured && slices.Index(metrics, m) == i {
			differences = append(differences, l.differ(m, samples[0], samples[1]))
		}
	}
	return differences, nil
}

// comparisonTable returns the result of compare as a table.
func (l *lab) comparisonTable(e *Experiment, differences []difference) table {
	t := table{Name: e.Name, Setting: l.setting(e), Columns: []string{"off", "on", "factor", "lowest", "highest"}}
	for _, d := range differences {
		t.add(string(d.metric), string(d.verdict), d.off, d.on, factor(d.off, d.on), d.lowest, d.highest)
	}
	return t
}

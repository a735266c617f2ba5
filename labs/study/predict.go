// Measurements of real processes, alongside the simulator's predictions for them.

package study

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// oneMachine models the network and disk of real stores without injected delays. It approximates
// three stores sharing a busy machine.
var oneMachine = request.Setting{Network: rack, Disk: time.Millisecond}

// undelayed removes what only the simulator can set up. Afterwards, RoundTrip and Sync are the
// injected delays, which only the user sets.
func undelayed(w *sim.Workload) {
	w.Costs = costs
	w.RoundTrip = 0
	w.Sync = 0
}

// RealExperiments returns Experiments adapted for real processes. It includes those that real
// processes can't run, so that a request for one is refused with a reason.
func RealExperiments() []Experiment {
	all := slices.Clone(Experiments)
	for i := range all {
		undelayed(&all[i].Workload)
		all[i].Assumes = ""
	}
	return all
}

// simulator returns the lab that predicts the results of a lab with real processes.
func (l *lab) simulator() *lab {
	r := request.Request{Setting: l.Setting, Sweep: l.Sweep, Family: l.Family, Runs: l.Runs}
	r.Network = cmp.Or(r.Network, oneMachine.Network)
	r.Disk = cmp.Or(r.Disk, oneMachine.Disk)
	mode := Virtual
	mode.Metrics = l.mode.Metrics
	return &lab{Request: &r, mode: mode, progress: l.progress, requests: l.requests}
}

// predicts reports whether the lab runs real processes and the simulator can also run the
// experiment.
func (l *lab) predicts(e *Experiment) bool { return l.Real && !slices.Contains(RealOnly, e.Name) }

// predictionSetting returns the description suffix for a table that includes a prediction.
func (l *lab) predictionSetting() string {
	if l.Network != 0 && l.Disk != 0 {
		return "; simulated with the same delays"
	}
	s := l.simulator()
	return fmt.Sprintf("; simulated with network %v, disk %v", s.Network, s.Disk)
}

// The columns in a comparison of real processes.
const (
	simulatedFactor = "simulated factor"
	realFactor      = "real factor"
	realMin         = "real min"
	realMax         = "real max"
	realOff         = "real off"
	realOn          = "real on"
)

// realTable returns a comparison of real processes, with the simulator's factors where available.
func (l *lab) realTable(e *Experiment, c comparison) table {
	t := table{
		Name:    e.Name,
		Setting: l.setting(e) + either(l.predicts(e), l.predictionSetting(), ""),
		Columns: []string{simulatedFactor, realFactor, realMin, realMax, realOff, realOn},
	}
	for _, d := range c.measured {
		note := either(d.verdict == unclear, "unclear", string(d.verdict)) // the long form doesn't fit
		predicted := factorOf(c.predicted, d.metric)
		t.add(string(d.metric), note, predicted, factor(d.off, d.on), d.lowest, d.highest, d.off, d.on)
	}
	return t
}

// factorOf returns on/off for a metric, or NaN if it isn't in the list.
func factorOf(differences []difference, m Metric) float64 {
	for _, d := range differences {
		if d.metric == m {
			return factor(d.off, d.on)
		}
	}
	return math.NaN()
}

// realLadderRuns is the default --runs for the real ladder. A ladder gives no verdicts, so it needs
// fewer runs than a comparison.
const realLadderRuns = 3

// realRungs measures each rung of a ladder on real processes and in the simulator.
func (l *lab) realRungs(ctx context.Context, d ladder, w sim.Workload) (report, error) {
	own := *l
	own.mode.Runs = realLadderRuns
	title := d.title(w.RoundTrip)
	labels, variants := d.variants(w, l.Setting)

	simulator := l.simulator()
	_, modelled := d.variants(w, simulator.Setting)
	predicted, err := simulator.measure(ctx, title+", simulated", modelled)
	if err != nil {
		return report{}, err
	}
	measured, err := own.measure(ctx, title, variants)
	if err != nil {
		return report{}, err
	}

	setting := own.caption(l.describe(&variants[0].Workload))
	t := table{Name: title, Setting: setting + l.predictionSetting() + starMeans}
	metrics := []Metric{Throughput, P50, Messages}
	for _, m := range metrics {
		t.Columns = append(t.Columns, string(m)+" real", string(m)+" sim.")
	}
	var bars []chart.BarRow
	for i, label := range labels {
		var values []float64
		for _, m := range metrics {
			values = append(values, measured[i].median(m), predicted[i].median(m))
		}
		t.add(label, measured[i].note(), values...)
		bars = append(bars, chart.BarRow{Name: label, Values: values[:2]})
	}
	picture := chart.Bars(title, t.Setting, []string{"real ops/s", "simulated ops/s"}, bars)
	return report{tables: []table{t}, pictures: []*chart.Picture{picture}}, nil
}

// Sweeps: one comparison per parameter value, shown as a table and as curves. A second sweep
// repeats the first for each of its values.

package study

import (
	"context"
	"maps"
	"slices"

	"tinykv/labs/study/chart"
)

// swept is the result of one sweep, with a sample per point on each side.
type swept struct {
	label   string // the second sweep's value, such as "disk 1ms"; empty if there is none
	off, on []sample
}

// sweep measures an experiment at each point in the request's sweeps. A sweep on real processes is
// preceded by the simulator's prediction.
func (l *lab) sweep(ctx context.Context, e *Experiment) (all report, err error) {
	if l.predicts(e) {
		if all, err = l.simulator().sweep(ctx, e); err != nil {
			return all, err
		}
	}
	var variants []Variant
	for _, s := range l.Settings() {
		off, on := e.Variants(s)
		variants = append(variants, off, on)
	}
	samples, err := l.measure(ctx, e.Name, variants)
	if err != nil {
		return report{}, err
	}
	family := make([]swept, max(1, len(l.Family.Points)))
	for i := range len(samples) / 2 {
		member := &family[i/len(l.Sweep.Points)]
		member.off = append(member.off, samples[2*i])
		member.on = append(member.on, samples[2*i+1])
	}
	for i, point := range l.Family.Points {
		family[i].label = l.Family.Name + " " + point.Text
	}

	shown, judged := e.sweepMetrics(&samples[0])
	for _, member := range family {
		all.tables = append(all.tables, l.sweepTable(e, member, shown, judged))
	}
	all.pictures = append(all.pictures, l.curves(e, family, shown, judged))
	return all, nil
}

// sweepMetrics returns the three metrics that a sweep shows, and the one that gets a verdict. With
// arrivals, both sides have the same throughput until one is overloaded, so latency is judged.
func (e *Experiment) sweepMetrics(first *sample) (shown []Metric, judged Metric) {
	if first.variant.Grace > 0 { // the workload has arrivals, loss or a fault
		return []Metric{Throughput, P50, P99}, either(first.variant.Rate > 0, P99, Throughput)
	}
	third := P99
	for _, m := range slices.Concat(e.Better, e.Worse) {
		if m != Throughput && m != P50 && first.has(m) {
			third = m
			break
		}
	}
	shown = []Metric{Throughput, P50, third}
	if len(e.Better) > 0 && slices.Contains(shown, e.Better[0]) {
		return shown, e.Better[0]
	}
	return shown, Throughput
}

// sweepTable returns a row per point. Its columns hold every metric, but only the shown ones fit on
// a screen.
func (l *lab) sweepTable(e *Experiment, s swept, shown []Metric, judged Metric) table {
	others := Figures{}
	for _, one := range slices.Concat(s.off, s.on) {
		for _, run := range one.runs {
			maps.Copy(others, run.Figures)
		}
	}
	for _, m := range shown {
		delete(others, m)
	}
	metrics := slices.Concat(shown, slices.Sorted(maps.Keys(others)))

	t := table{
		Name:    e.Name + either(s.label != "", ", ", "") + s.label,
		Setting: l.setting(e),
		Heading: l.Sweep.Name,
		Hidden:  2 * len(others),
		Judged:  string(judged) + " on",
	}
	for _, m := range metrics {
		t.Columns = append(t.Columns, string(m)+" off", string(m)+" on")
	}
	for i, point := range l.Sweep.Points {
		off, on := s.off[i], s.on[i]
		var values []float64
		for _, m := range metrics {
			values = append(values, off.median(m), on.median(m))
		}
		note := overload(off, on)
		if note == "" {
			note = l.differ(judged, off, on).sentence()
		}
		t.add(point.Text, note, values...)
	}
	return t
}

// sweepAxis returns the axis for the first sweep, and the position of each point on it.
func (l *lab) sweepAxis() (axis chart.Axis, xs []float64) {
	axis = chart.Axis{Name: l.Sweep.Name, Log: l.Sweep.Points[0].Value > 0}
	for i, point := range l.Sweep.Points {
		x := float64(either(axis.Log, point.Value, i)) // a logarithmic axis has no zero
		xs = append(xs, x)
		axis.Ticks = append(axis.Ticks, chart.Tick{Value: x, Label: point.Text})
	}
	return axis, xs
}

// curves plots each shown metric against the parameter, and then the gain at each point. If the
// parameter is the load, it plots latency against throughput instead. Under a fixed load, that plot
// would always be the same hyperbola.
func (l *lab) curves(e *Experiment, family []swept, shown []Metric, judged Metric) *chart.Picture {
	axis, xs := l.sweepAxis()
	against := func(x, y Metric) chart.Plot { // an empty x is the parameter
		plot := chart.Plot{X: either(x == "", axis, chart.Axis{Name: string(x)}), Y: chart.Axis{Name: string(y)}}
		for i, member := range family {
			for side, samples := range [][]sample{member.off, member.on} {
				curve := chart.Curve{X: either(x == "", xs, medians(samples, x)), Y: medians(samples, y)}
				if len(family) > 1 {
					curve.Colour, curve.Dashed = i+1, side == 0
				}
				plot.Curves = append(plot.Curves, curve)
			}
		}
		return plot
	}

	plots := []chart.Plot{against("", shown[0]), against("", shown[1]), against("", shown[2])}
	legend := []string{"off", "on"}
	switch l.Sweep.Name {
	case "rate":
		plots = []chart.Plot{against(Throughput, P50), against(Throughput, P99), plots[0], against("", Messages)}
	case "clients":
		plots = append(plots, against(Throughput, P50))
	default:
		plots = append(plots, l.gains(family, judged))
		legend = append(legend, "gain")
	}
	caption := l.setting(e)
	if len(family) > 1 {
		caption += ". Dashed curves are off, and solid ones are on."
		legend = []string{""} // grey has no curves
		for _, member := range family {
			legend = append(legend, member.label)
		}
	}
	return chart.Plots(e.Name, caption, legend, plots...)
}

func medians(samples []sample, m Metric) (values []float64) {
	for _, s := range samples {
		values = append(values, s.median(m))
	}
	return values
}

// gains plots the factor by which the optimization improves the judged metric.
func (l *lab) gains(family []swept, judged Metric) chart.Plot {
	axis, xs := l.sweepAxis()
	none := chart.Curve{X: []float64{xs[0], xs[len(xs)-1]}, Y: []float64{1, 1}}
	name := "gain in " + difference{metric: judged}.name() + ", factor"
	plot := chart.Plot{X: axis, Y: chart.Axis{Name: name}, Curves: []chart.Curve{none}}
	for i, member := range family {
		curve := chart.Curve{X: xs, Colour: either(len(family) > 1, i+1, 2)}
		for point := range xs {
			curve.Y = append(curve.Y, l.differ(judged, member.off[point], member.on[point]).gain())
		}
		plot.Curves = append(plot.Curves, curve)
	}
	return plot
}

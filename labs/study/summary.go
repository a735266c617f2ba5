// The summary: one line per optimization.

package study

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"tinykv/internal/screen"
)

// summarize measures all experiments that suit the request and writes a line for each. If an
// experiment fails, the others still run.
func (l *lab) summarize(ctx context.Context, w io.Writer) (all report, err error) {
	var chosen []*Experiment
	var leftOut []string
	var firstRefusal error
	for i := range l.mode.Experiments {
		e := &l.mode.Experiments[i]
		if err := e.checkSides(false); err != nil { // no flag can fix this, so the experiment is wrong
			return all, fmt.Errorf("%s: %w", e.Name, err)
		}
		if err := e.check(l.Request); err != nil {
			leftOut = append(leftOut, e.Name)
			firstRefusal = cmp.Or(firstRefusal, fmt.Errorf("%s: %w", e.Name, err))
		} else {
			chosen = append(chosen, e)
		}
	}
	if len(chosen) == 0 {
		return all, firstRefusal
	}

	term := terminalOf(w)
	fmt.Fprintln(w, term.columns(l.kind(), "▲ gains", "▼ costs"))
	var errs []error
	for _, e := range chosen {
		one, c, err := l.experiment(ctx, e)
		if ctx.Err() != nil {
			return all, ctx.Err()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", e.Name, err))
			continue
		}
		all.append(one)
		fmt.Fprintln(w, term.line(e.Name+either(e.Assumes != "", "*", ""), e, c.measured))
		if note := overload(c.off, c.on); note != "" {
			fmt.Fprintln(w, "  "+note)
		}
		if c.predicted != nil {
			fmt.Fprintln(w, term.line("  simulated", e, c.predicted))
		}
	}
	if len(leftOut) > 0 {
		text := "Skipped because they are incompatible with the flags (use NAME= to " +
			"see why): " + strings.Join(leftOut, ", ") + "."
		fmt.Fprintln(l.progress, screen.Fit(text, screen.DefaultColumns))
	}
	for _, e := range chosen {
		if e.Assumes != "" {
			fmt.Fprintf(w, "* %s: %s.\n", e.Name, e.Assumes)
		}
	}
	three, err := l.putsAndGetsBesideThreeStores(ctx)
	all.append(three)
	for _, t := range three.tables {
		fmt.Fprint(w, "\n", term.table(&t))
	}
	fmt.Fprintf(w, conclusion, l.kind(), l.medians())
	return all, errors.Join(append(errs, err)...)
}

const conclusion = `
Figures: %s, %s. A dash means no clear difference.
Each line uses a workload that suits it, so the gains don't add up. Next, try:
  how they add up on one workload             make study NAME=ladder
  all figures for one line                    make study NAME=pipelining
  how throughput scales, and its bottlenecks  make study NAME=scale-out
  the five read modes, with some writes       make study NAME=reads
  replicas in several cities                  make study NAME=geo
  figure 16 of the Raft paper                 make study NAME=election-timeout
  other networks and disks, sweeps, pictures  make study FLAGS=--help
`

// plainNames replaces the metric names that don't suit a summary.
var plainNames = map[Metric]string{
	Throughput:   "throughput",
	P50:          "latency",
	GetP50:       "get latency",
	LongestStall: "pause",
	Entries:      "entries",
}

// name returns the word for the metric, such as "syncs" or "throughput".
func (d difference) name() string {
	name := strings.TrimSuffix(string(d.metric), "/op")
	name = strings.TrimSuffix(name, " ms")
	return cmp.Or(plainNames[d.metric], name)
}

// change describes how a figure changed: "syncs -98%", "messages +35%" or "throughput ×9.1".
func (d difference) change() string {
	name := d.name()
	switch f := factor(d.off, d.on); {
	case d.off == 0:
		return name + " from 0"
	case f >= 10:
		return fmt.Sprintf("%s ×%.0f", name, f)
	case f >= 2:
		return fmt.Sprintf("%s ×%.1f", name, f)
	case f > 0 && f < 0.01: // "-100%" would imply that nothing is left
		return name + " -99%"
	default:
		return fmt.Sprintf("%s %+.0f%%", name, 100*(f-1))
	}
}

// sentence returns the change if it is clear, or the verdict otherwise. It stands beside several
// latencies, so it names its percentile.
func (d difference) sentence() string {
	change := strings.Replace(d.change(), "latency", "p50", 1)
	switch {
	case d.verdict == better:
		return "▲ " + change
	case d.verdict == worse:
		return "▼ " + change
	case d.verdict == unclear && max(d.gain(), 1/d.gain()) > clearly:
		return "the runs disagree"
	}
	return string(d.verdict)
}

func (t terminal) columns(name, gains, costs string) string {
	return fmt.Sprintf("%-21s %s %s", name, t.paint(blue, fmt.Sprintf("%-36s", gains)), t.paint(orange, costs))
}

// line returns an optimization's two main gains and its worst loss, as measured. Other kinds of
// losses follow on separate lines.
func (t terminal) line(name string, e *Experiment, all []difference) string {
	if all[0].verdict == tooFew {
		return t.columns(name, string(tooFew), "")
	}
	// InLoop explains other figures and is neither a gain nor a loss itself.
	all = slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.metric == InLoop })
	losses := worstLosses(all)
	lines := []string{t.columns(name, mainGains(all, e.Better), losses[0])}
	for _, loss := range losses[1:] {
		lines = append(lines, t.columns("", "", loss))
	}
	return strings.Join(lines, "\n")
}

// worstLosses describes the worst loss of each kind: throughput, time and count. Factors of
// different kinds can't be compared, so three times as many messages must not hide a one-third drop
// in throughput. If there is no loss, the result is "-".
func worstLosses(all []difference) (losses []string) {
	var rates, times, counts []difference
	for _, d := range all {
		switch {
		case d.verdict != worse:
		case d.metric == Throughput:
			rates = append(rates, d)
		case strings.HasSuffix(string(d.metric), " ms"):
			times = append(times, d)
		default:
			counts = append(counts, d)
		}
	}
	for _, kind := range [][]difference{rates, times, counts} {
		if len(kind) > 0 {
			worst := slices.MinFunc(kind, func(a, b difference) int { return cmp.Compare(a.gain(), b.gain()) })
			losses = append(losses, worst.change())
		}
	}
	return either(losses == nil, []string{"-"}, losses)
}

// mainGains describes at most two gains. The predicted metrics come first, followed by the largest
// gains. If there are none, the result is "-".
func mainGains(all []difference, predicted []Metric) string {
	chosen := slices.DeleteFunc(slices.Clone(all), func(d difference) bool { return d.verdict != better })
	rank := func(d difference) int {
		if i := slices.Index(predicted, d.metric); i >= 0 {
			return i
		}
		return len(predicted) // after all predicted metrics
	}
	slices.SortStableFunc(chosen, func(a, b difference) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.gain(), a.gain()))
	})
	var changes []string
	for _, d := range chosen[:min(2, len(chosen))] {
		changes = append(changes, d.change())
	}
	return cmp.Or(strings.Join(changes, ", "), "-")
}

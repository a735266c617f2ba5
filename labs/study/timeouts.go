// Figure 16 of the Raft paper: the time without a leader, for several election timeouts.

package study

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/labs/study/chart"
	"tinykv/labs/study/election"
)

// timeout is one curve in the figure.
type timeout struct {
	min, max int    // in milliseconds
	paper    string // the result quoted in §9.3
}

// graphs holds the two halves of the figure.
var graphs = []struct {
	name     string
	timeouts []timeout
}{
	{"election-timeout, more randomness", []timeout{
		{150, 150, "paper: over 10 s"},
		{150, 151, ""},
		{150, 155, "paper: median 287"},
		{150, 175, ""},
		{150, 200, "paper: max 513"},
		{150, 300, ""},
	}},
	{"election-timeout, shorter timeouts", []timeout{
		{12, 24, "paper: max 152"},
		{25, 50, ""},
		{50, 100, ""},
		{100, 200, ""},
		{150, 300, ""},
	}},
}

// The paper's broadcast time is about 15 ms, but the paper doesn't say how that is split between
// network and disk. These values fit its median for 150-155 ms.
const (
	paperNetwork = 5 * time.Millisecond
	paperDisk    = 10 * time.Millisecond
)

const (
	trials = 1000 // as in the paper
	// The time to simulate a trial grows with its downtime, so a row ends early once its trials add
	// up to rowTimeout. This is checked after each batch.
	rowTimeout    = 500 * time.Second
	trialsInBatch = 10
)

// electionTimeouts returns a table and the distribution functions for each half of the figure.
func (l *lab) electionTimeouts(ctx context.Context) (all report, err error) {
	for _, graph := range graphs {
		one, err := l.measureTimeouts(ctx, graph.name, graph.timeouts)
		if err != nil {
			return all, err
		}
		all.append(one)
	}
	return all, nil
}

// measureTimeouts measures each timeout with the timer from the paper's figure 2, with ours, and
// with ours plus pre-vote.
func (l *lab) measureTimeouts(ctx context.Context, title string, timeouts []timeout) (report, error) {
	s := election.Setting{RoundTrip: cmp.Or(l.Network, paperNetwork), Sync: cmp.Or(l.Disk, paperDisk)}
	t := table{
		Name: title,
		Setting: fmt.Sprintf("%s; ms without a leader, with the timer from figure 2 of the paper, with ours, and "+
			"with ours plus pre-vote; 5 nodes, network %v, disk %v; trials end after %v",
			l.kind(), s.RoundTrip, s.Sync, election.Timeout),
		Heading: "timeout",
	}
	var names []string
	for _, timeout := range timeouts {
		name := fmt.Sprintf("%d-%d", timeout.min, timeout.max)
		names = append(names, name)
		t.add(name, timeout.paper)
	}
	var plots []chart.Plot
	began := time.Now()
	for _, timer := range []string{"fig. 2", "ours", "pre-vote"} {
		s.PaperTimer, s.PreVote = timer == "fig. 2", timer == "pre-vote"
		t.Columns = append(t.Columns, timer+": median", timer+": max")
		plot := chart.Plot{X: downtimeAxis(timeouts[0]), Y: percentAxis(timer + ": trials with a leader")}
		for i, timeout := range timeouts {
			s.Min = time.Duration(timeout.min) * time.Millisecond
			s.Max = time.Duration(timeout.max) * time.Millisecond
			downtimes, err := l.downtimes(ctx, names[i], s)
			if err != nil {
				return report{}, err
			}
			t.Rows[i].Values = append(t.Rows[i].Values, statistics(downtimes)...)
			plot.Curves = append(plot.Curves, distribution(downtimes, s.Min))
		}
		plots = append(plots, plot)
		if time.Since(began) >= progressInterval {
			fmt.Fprintf(l.progress, "%s: %s is done\n", title, timer)
		}
	}
	return report{tables: []table{t}, pictures: []*chart.Picture{chart.Plots(title, t.Setting, names, plots...)}}, nil
}

// downtimes returns the trial results in ascending order.
func (l *lab) downtimes(ctx context.Context, name string, s election.Setting) (results []time.Duration, err error) {
	for total := time.Duration(0); len(results) < trials && total < rowTimeout; {
		batch := make([]time.Duration, trialsInBatch)
		err := l.each(ctx, name, len(batch), 1, func(i int) (err error) {
			batch[i], err = election.Downtime(s, uint64(len(results)+i))
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, downtime := range batch {
			total += downtime
		}
		results = append(results, batch...)
	}
	slices.Sort(results)
	return results, nil
}

// statistics returns the median and the maximum. A trial that elects no leader counts as infinite.
func statistics(downtimes []time.Duration) []float64 {
	value := func(d time.Duration) float64 { return either(d < election.Timeout, millis(d), math.Inf(1)) }
	n := len(downtimes)
	return []float64{value(downtimes[n/2]), value(downtimes[n-1])}
}

// distribution returns the percentage of trials that have finished by each point in time. No trial
// is shorter than half the shortest timeout.
func distribution(downtimes []time.Duration, shortest time.Duration) chart.Curve {
	c := chart.Curve{X: []float64{millis(shortest / 2)}, Y: []float64{0}}
	reached := 0.0
	for percent := 1; percent <= 100; percent++ {
		d := downtimes[(len(downtimes)*percent-1)/100]
		if d < election.Timeout {
			reached = float64(percent)
		}
		c.X = append(c.X, millis(d))
		c.Y = append(c.Y, reached)
	}
	return c
}

// downtimeAxis runs from the shortest possible downtime to the end of a trial.
func downtimeAxis(shortest timeout) chart.Axis {
	least := float64(shortest.min) / 2
	axis := chart.Axis{Name: "ms (log scale)", Log: true, Ticks: []chart.Tick{{Value: least, Label: fmt.Sprint(least)}}}
	for _, ms := range []float64{30, 100, 300, 1000, 3000, millis(election.Timeout)} {
		if ms > 2*least {
			axis.Ticks = append(axis.Ticks, chart.Tick{Value: ms, Label: fmt.Sprint(ms)})
		}
	}
	return axis
}

func percentAxis(name string) chart.Axis {
	axis := chart.Axis{Name: name}
	for percent := 0; percent <= 100; percent += 25 {
		axis.Ticks = append(axis.Ticks, chart.Tick{Value: float64(percent), Label: fmt.Sprint(percent, "%")})
	}
	return axis
}

// Pictures of an experiment's latencies: a timeline if it has a fault, and otherwise their
// distribution.

package study

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/internal/load"
	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
)

// latencies returns the picture of a comparison, and the same as text for a terminal.
func (l *lab) latencies(e *Experiment, c *comparison) (*chart.Picture, string) {
	var sides []chart.Latencies
	hasFaults := len(e.Workload.Faults) > 0
	for _, s := range []sample{c.off, c.on} {
		side := chart.Latencies{Name: s.variant.Side}
		runs := s.runs
		if hasFaults {
			runs = runs[:1] // elections differ from seed to seed
			side.Marks = marks(s.variant.Faults, runs[0].elections)
		}
		for _, run := range runs {
			side.Requests = append(side.Requests, dots(run.Samples)...)
		}
		sides = append(sides, side)
	}

	caption := l.kind() + "; " + l.conditions(e)
	if hasFaults {
		caption += "; the first seed. Each dot is a request, at the time when it was due."
		return chart.Timeline(e.Name+": latency over time", caption, sides), chart.TimelineText(sides)
	}
	caption += "; all runs"
	return chart.Distribution(e.Name+": latency distribution", caption, sides), chart.DistributionText(sides)
}

func dots(samples []load.Sample) []chart.Request {
	requests := make([]chart.Request, len(samples))
	for i, s := range samples {
		requests[i] = chart.Request{Second: s.Start.Seconds(), Millis: millis(s.Latency), Unanswered: !s.Answered}
	}
	return requests
}

// marks returns a mark for each election, and one for all the faults that happen at the same time.
func marks(faults []sim.Decision, elections []sim.Election) (all []chart.Mark) {
	var times []time.Duration
	for _, d := range faults {
		times = append(times, d.At)
	}
	for _, at := range slices.Compact(times) {
		var labels, cuts []string
		for _, d := range faults {
			if d.At == at && d.Verb == sim.VerbCut {
				cuts = append(cuts, fmt.Sprint(d.Store, "→", d.To))
			} else if d.At == at {
				labels = append(labels, faultLabel(d))
			}
		}
		if cuts != nil {
			labels = append(labels, "links fail: "+strings.Join(cuts, ", "))
		}
		all = append(all, chart.Mark{Second: at.Seconds(), Label: strings.Join(labels, ", ")})
	}
	for _, e := range elections {
		label := fmt.Sprintf("store %d elected", e.Store)
		all = append(all, chart.Mark{Second: e.At.Seconds(), Label: label, IsElection: true})
	}
	return all
}

// The latencies of individual requests: over time, and as a distribution.

package chart

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// Latencies holds the requests from one side of a comparison. It has at least one.
type Latencies struct {
	Name     string
	Requests []Request
	Marks    []Mark
}

// Request is a dot on a timeline.
type Request struct {
	Second, Millis float64 // when it was due, and its latency, which is positive
	Unanswered     bool    // Millis is how long it had waited when the run ended
}

// Mark is a fault or an election.
type Mark struct {
	Second     float64
	Label      string
	IsElection bool
}

// sorted returns the latencies in ascending order.
func (l *Latencies) sorted() (millis []float64) {
	for _, r := range l.Requests {
		millis = append(millis, r.Millis)
	}
	slices.Sort(millis)
	return millis
}

// extent returns the lowest and highest latency on any side, and the whole seconds that cover all
// requests and marks.
func extent(sides []Latencies) (low, high, seconds float64) {
	low = math.Inf(1)
	for _, side := range sides {
		for _, r := range side.Requests {
			low, high = min(low, r.Millis), max(high, r.Millis)
			seconds = max(seconds, r.Second)
		}
		for _, m := range side.Marks {
			seconds = max(seconds, m.Second)
		}
	}
	return low, high, max(1, math.Ceil(seconds-0.05)) // the last request may be due a moment late
}

// Timeline draws each side's latencies against time, one below the other and on the same scales.
func Timeline(title, caption string, sides []Latencies) *Picture {
	const left, w = 44, width - 44 - 22
	p := newPicture(title, caption)
	low, high, seconds := extent(sides)
	for i, side := range sides {
		plot := Plot{Y: Axis{Name: side.Name + ": latency, ms", Log: true}}
		for s := 0.0; s <= seconds; s++ {
			plot.X.Ticks = append(plot.X.Ticks, Tick{Value: s, Label: tickLabel(s) + " s"})
		}
		plot.Y.fit([]float64{low, high})
		top := p.height + 2*lineHeight + 6
		x, y := p.axes(&plot, left, top, w)

		dots := map[bool]map[string]bool{false: {}, true: {}} // many requests share a pixel
		for _, r := range side.Requests {
			dots[r.Unanswered][fmt.Sprintf("M%d,%dh0", x(r.Second), y(r.Millis))] = true
		}
		p.dots(dots[false], colour(i))
		p.dots(dots[true], colour(4))
		p.height = top + plotHeight + lineHeight + 6
		p.marks(side.Marks, x, top)
		if len(dots[true]) > 0 {
			p.height += lineHeight
			p.text(left, p.height, colour(4), "Purple requests had no answer when the run ended.")
		}
	}
	return p
}

// dots draws a set of dots, each given as a line of length zero.
func (p *Picture) dots(set map[string]bool, class string) {
	if len(set) > 0 {
		p.add(`<path d="%s" class="%s" stroke="currentColor" stroke-width="3" stroke-linecap="round"/>`,
			strings.Join(slices.Sorted(maps.Keys(set)), ""), class)
	}
}

// marks draws a vertical line for each mark, from top down to its label below the plot. Each label
// has its own row. If there is room, it is left of its line, where the earlier lines have ended.
func (p *Picture) marks(marks []Mark, x func(float64) int, top int) {
	const maxLabels = 8
	earlier := func(a, b Mark) int { return cmp.Compare(a.Second, b.Second) }
	for i, m := range slices.SortedStableFunc(slices.Values(marks), earlier) {
		class, stroke := colour(2), " dashed"
		if m.IsElection {
			class, stroke = colour(3), ""
		}
		at := x(m.Second)
		p.line(class+stroke, at, top, at, top+plotHeight)
		if i >= maxLabels {
			continue
		}
		p.height += lineHeight - 2
		p.line(class+stroke, at, top+plotHeight+lineHeight+4, at, p.height)
		if at-textWidth(m.Label) > margin {
			p.text(at-4, p.height, class+" end", m.Label)
		} else {
			p.text(at+4, p.height, class, m.Label)
		}
	}
}

// Distribution draws each side's cumulative distribution, and next to it the latency at each
// percentile, on a scale that stretches the tail.
func Distribution(title, caption string, sides []Latencies) *Picture {
	const steps, minBeyond = 50, 5
	cumulative := Plot{X: Axis{Name: "latency, ms"}, Y: Axis{Name: "% of requests that are faster"}}
	for percent := 0.0; percent <= 100; percent += 25 {
		cumulative.Y.Ticks = append(cumulative.Y.Ticks, Tick{Value: percent, Label: tickLabel(percent)})
	}
	// The tail's x is the number of requests per slower request: 100 at the 99th percentile.
	tail := Plot{X: Axis{Name: "percentile", Log: true}, Y: Axis{Name: "latency, ms"}}
	tail.X.Ticks = []Tick{{1, "0"}, {2, "50"}, {10, "90"}, {100, "99"}, {1000, "99.9"}}

	var names []string
	for _, side := range sides {
		sorted := side.sorted()
		n := len(sorted)
		var below, beyond Curve
		for step := range steps + 1 {
			below.X = append(below.X, sorted[(n-1)*step/steps])
			below.Y = append(below.Y, float64(100*step/steps))
		}
		for slower := n; slower >= min(n, max(minBeyond, n/1000+1)); slower = slower * 4 / 5 {
			beyond.X = append(beyond.X, float64(n)/float64(slower))
			beyond.Y = append(beyond.Y, sorted[n-slower])
		}
		cumulative.Curves = append(cumulative.Curves, below)
		tail.Curves = append(tail.Curves, beyond)
		names = append(names, side.Name)
	}
	return Plots(title, caption, names, cumulative, tail)
}

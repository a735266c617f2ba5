// Comparisons for a terminal: one line for each, or its whole table.

package study

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/mattn/go-isatty"
)

// The constant clearly is the factor by which a figure (a measured number) must change to count as
// better or worse.
const clearly = 1.1

// gain returns the factor by which the optimization improves the figure. It is below 1 if the
// figure gets worse.
func (r Row) gain() float64 {
	switch {
	case r.Off == r.On:
		return 1
	case r.Metric == Throughput:
		return r.On / r.Off
	}
	return r.Off / r.On
}

func (r Row) better() bool { return r.gain() > clearly }
func (r Row) worse() bool  { return r.gain() < 1/clearly }

// plainNames are the words for those metrics whose names don't suit a summary.
var plainNames = map[Metric]string{
	Throughput:   "throughput",
	P50:          "latency",
	LongestPause: "pause",
	Entries:      "entries",
}

// change describes a figure that has changed: "syncs -98%", "messages +35%" or "throughput ×9.1".
func (r Row) change() string {
	name := strings.TrimSuffix(string(r.Metric), "/op")
	name = strings.TrimSuffix(name, " ms")
	name = cmp.Or(plainNames[r.Metric], name)
	switch factor := r.On / r.Off; {
	case r.Off == 0:
		return name + " from 0"
	case factor >= 10:
		return fmt.Sprintf("%s ×%.0f", name, factor)
	case factor >= 2:
		return fmt.Sprintf("%s ×%.1f", name, factor)
	case factor > 0 && factor < 0.01: // "-100%" would say that nothing is left
		return name + " -99%"
	default:
		return fmt.Sprintf("%s %+.0f%%", name, 100*factor-100)
	}
}

// terminal formats comparisons. Better is blue and worse is orange, as on our web pages; the words
// say the same without colours.
type terminal struct{ colours bool }

func terminalOf(f *os.File) terminal {
	coloursAllowed := os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	return terminal{colours: isatty.IsTerminal(f.Fd()) && coloursAllowed}
}

// Numbers of colours in the palette of xterm.
const blue, orange = 33, 166

// paint wraps a text in the escape sequences for a colour, if the terminal has colours.
func (t terminal) paint(colour int, text string) string {
	if !t.colours {
		return text
	}
	return fmt.Sprintf("\x1b[38;5;%dm%s\x1b[m", colour, text)
}

// table returns all figures of a comparison.
func (t terminal) table(c *Comparison) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", c.Name, c.Setting)
	for i, row := range c.cells() {
		line := fmt.Sprintf("  %-18s %9s %9s %9s", row[0], row[1], row[2], row[3])
		switch {
		case i == 0: // the headings
		case c.Rows[i-1].better():
			line = t.paint(blue, line+"  ▲ better")
		case c.Rows[i-1].worse():
			line = t.paint(orange, line+"  ▼ worse")
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

func (t terminal) heading() string { return t.columns("optimization", "▲ gains", "▼ costs") }

func (t terminal) columns(name, gains, costs string) string {
	return fmt.Sprintf("%-21s %s %s", name, t.paint(blue, fmt.Sprintf("%-36s", gains)), t.paint(orange, costs))
}

// line returns the two main gains of an optimization and its main cost, as measured.
func (t terminal) line(e *Experiment, c *Comparison) string {
	gains := mainChanges(c, 2, Row.better, e.Better)
	costs := mainChanges(c, 1, Row.worse, e.Worse)
	return t.columns(c.Name, gains, costs)
}

// mainChanges describes at most n of the rows for which the function counts returns true. The
// predicted metrics come first, and then the largest changes. If no row counts, the result is "-".
func mainChanges(c *Comparison, n int, counts func(Row) bool, predicted []Metric) string {
	rows := slices.DeleteFunc(slices.Clone(c.Rows), func(r Row) bool { return !counts(r) })
	rank := func(r Row) int {
		if i := slices.Index(predicted, r.Metric); i >= 0 {
			return i
		}
		return len(predicted) // after all predicted metrics
	}
	// The logarithm gives a doubling and a halving the same size.
	size := func(r Row) float64 { return math.Abs(math.Log(r.gain())) }
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(size(b), size(a)))
	})
	var changes []string
	for _, r := range rows[:min(n, len(rows))] {
		changes = append(changes, r.change())
	}
	return cmp.Or(strings.Join(changes, ", "), "-")
}

// conclusion returns the text at the end of a summary. It names the largest gain in each figure
// that a client notices, and says how to see more.
func conclusion(list []Comparison) string {
	var b strings.Builder
	b.WriteString("\nWhat clients notice most:\n")
	for _, metric := range []Metric{Throughput, P50, LongestPause} {
		best, name := Row{}, "" // the row with the largest gain, and the name of its experiment
		for _, c := range list {
			for _, r := range c.Rows {
				if r.Metric == metric && r.better() && r.gain() > best.gain() {
					best, name = r, c.Name
				}
			}
		}
		if name != "" {
			fmt.Fprintf(&b, "  %s with %s\n", best.change(), name)
		}
	}
	return b.String() + `
Each line has a workload that suits it, so the gains don't add up. A dash means
that no measured figure moved that way by more than 10%. To see all figures:
make study NAME=pipelining
`
}

// The charts on the guide's benchmarks page. They are drawn from the page's tables, so the two
// can't disagree.

package study

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
)

// benchmarkCell finds the row that begins with head and returns the first number in a cell after
// head.
func benchmarkCell(t *testing.T, head string, index int) float64 {
	page := readPage(t, "../reference/benchmarks.md")
	_, rest, found := strings.Cut(page, "\n| "+head+" | ")
	require.True(t, found, "the page has no row %q", head)
	row, _, _ := strings.Cut(rest, " |\n")
	text, _, _ := strings.Cut(strings.Split(row, " | ")[index], "/s")
	return number(t, text)
}

func TestChartOfBenchmarksMatchesTheTables(t *testing.T) {
	cell := func(head string, index int) float64 { return benchmarkCell(t, head, index) }
	bar := func(name string, ratio float64) chart.BarRow {
		return chart.BarRow{Name: name, Values: []float64{ratio}}
	}
	rows := []chart.BarRow{
		bar("gets, lease", cell("get | 100 | batched", 1)),
		bar("puts", cell("put | 100 | batched", 1)),
		bar("counter with locks", cell("64", 3)/cell("64", 1)),
		bar("gets, small cache", cell("large | 100 | batched", 1)),
		bar("bank, one region", cell("900 | 32", 1)/cell("900 | 32", 0)),
		bar("gets, read index", cell("get | 100 | index", 1)),
		bar("etcd", 1),
		bar("bank, 900 accounts", cell("900 | 32", 2)/cell("900 | 32", 0)),
		bar("bank, 9 accounts", cell("9 | 32", 2)/cell("9 | 32", 0)),
	}
	slices.SortStableFunc(rows, func(a, b chart.BarRow) int { return cmp.Compare(b.Values[0], a.Values[0]) })
	const caption = "Real processes: three replicas on two cores, with 32 to 100 clients. " +
		"The banks of 9 and 900 accounts are forced into three regions. etcd's gets use a read index."
	picture := chart.Bars("TinyKV vs. etcd", caption, []string{"throughput, as a multiple of etcd's"}, rows)
	checkFile(t, "../pictures/benchmarks.svg", chart.SVG(picture))
}

func TestChartOfRegionsMatchesItsTable(t *testing.T) {
	events := []string{"a store is lost", "all stores restart"}
	regions := chart.Axis{Name: "regions", Ticks: []chart.Tick{
		{Value: 1000, Label: "1,000"}, {Value: 10_000, Label: "10,000"}, {Value: 30_000, Label: "30,000"},
	}}
	var plots []chart.Plot
	for column, name := range []string{"slowest put, s", "until healthy, s", "CPU time, s", "peak memory, MiB"} {
		plot := chart.Plot{X: regions, Y: chart.Axis{Name: name}}
		for _, event := range events {
			var curve chart.Curve
			for _, size := range regions.Ticks {
				curve.X = append(curve.X, size.Value)
				curve.Y = append(curve.Y, benchmarkCell(t, event+" | "+size.Label, column))
			}
			plot.Curves = append(plot.Curves, curve)
		}
		plots = append(plots, plot)
	}
	const caption = "Real processes: three stores on two cores, with empty regions and 20 puts per second."
	checkFile(t, "../pictures/regions.svg", chart.SVG(chart.Plots("the cost of a fault", caption, events, plots...)))
}

// The chart at the top of the guide's page of benchmarks.

package study

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
)

// The chart is drawn from the page's tables, so the two can't disagree.
func TestChartOfBenchmarksMatchesTheTables(t *testing.T) {
	page := readPage(t, "../reference/benchmarks.md")

	// cell finds the row that begins with head. It returns the first number in a cell after head.
	cell := func(head string, index int) float64 {
		_, rest, found := strings.Cut(page, "\n| "+head+" | ")
		require.True(t, found, "the page has no row %q", head)
		text, _, _ := strings.Cut(strings.Split(rest, " | ")[index], "/s")
		number, err := strconv.ParseFloat(text, 64)
		require.NoError(t, err, "row %q", head)
		return number
	}
	bar := func(name string, ratio float64) chart.BarRow {
		return chart.BarRow{Name: name, Values: []float64{ratio}}
	}
	rows := []chart.BarRow{
		bar("gets", cell("get | 100 | batched", 1)),
		bar("puts", cell("put | 100 | batched", 1)),
		bar("counter with locks", cell("64", 3)/cell("64", 1)),
		bar("gets, small cache", cell("large | 100 | batched", 1)),
		bar("bank, one region", cell("900 | 32", 1)/cell("900 | 32", 0)),
		bar("etcd", 1),
		bar("bank, 900 accounts", cell("900 | 32", 2)/cell("900 | 32", 0)),
		bar("bank, 9 accounts", cell("9 | 32", 2)/cell("9 | 32", 0)),
	}
	const caption = "Real processes: three replicas on two cores, with 32 to 100 clients. " +
		"The last two banks are forced into three regions."
	picture := chart.Bars("TinyKV beside etcd", caption, []string{"throughput, as a multiple of etcd's"}, rows)
	checkFile(t, "../pictures/benchmarks.svg", chart.SVG(picture))
}

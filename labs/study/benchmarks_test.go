// The tables and the chart on the guide's benchmarks page. Both come from the results that make
// bench NAME=page has recorded.

package study

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
)

const (
	benchmarksPage   = "../reference/benchmarks.md"
	benchmarkResults = "../../labs/study/testdata/benchmarks.txt"
)

// Each table in the results replaces the one on the page that has the same heading.
func TestPageOfBenchmarksShowsTheResults(t *testing.T) {
	page, results := readPage(t, benchmarksPage), readPage(t, benchmarkResults)
	headings := regexp.MustCompile(`(?m)^(.*\n)\|---`).FindAllStringSubmatch(results, -1)
	require.Len(t, headings, 5, "the tables of puts and gets, latency, the bank, the counter and growth")
	for _, match := range slices.Backward(headings) {
		heading := match[1]
		earlier, rows, _ := strings.Cut(results, heading)
		before, rest, found := strings.Cut(page, heading)
		require.True(t, found, "the page has no table with the heading %s", heading)
		_, after, _ := strings.Cut(rest, "\n\n")
		page = before + heading + rows + "\n" + after
		results = earlier
	}
	checkFile(t, benchmarksPage, page)
}

// benchmarkCell finds the row that begins with head and returns the first number in a cell after
// head.
func benchmarkCell(t *testing.T, head string, index int) float64 {
	_, rest, found := strings.Cut(readPage(t, benchmarkResults), "\n| "+head+" | ")
	require.True(t, found, "the results have no row %q", head)
	row, _, _ := strings.Cut(rest, " |\n")
	text, _, _ := strings.Cut(strings.Split(row, " | ")[index], "/s")
	return number(t, text)
}

func TestChartOfBenchmarksShowsTheResults(t *testing.T) {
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

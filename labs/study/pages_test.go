// These tests run the experiments in virtual time. They check each prediction, and that the pages
// in doc/optimizations show the current results. With -update they write the results there.

package study

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client/percolator"
	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

var update = flag.Bool("update", false, "write the tables and charts of doc/optimizations")

const pages = "../../doc/optimizations"

func TestExperiments(t *testing.T) {
	for _, e := range Experiments {
		t.Run(e.Name, func(t *testing.T) {
			c, err := e.Simulate(request.Setting{})
			require.NoError(t, err)
			t.Run("result is as predicted", func(t *testing.T) { checkPrediction(t, &e, &c) })
			t.Run("line fits a terminal", func(t *testing.T) {
				line := terminal{}.line(&e, &c)
				assert.LessOrEqual(t, len([]rune(line)), 80)
			})
			t.Run("page shows the result", func(t *testing.T) {
				checkFile(t, "charts/"+e.Name+".svg", chart(c))
				const format = "%s\n\n`make study NAME=%s`: %s.\n\n%s\n![The table as bars](charts/%[2]s.svg)\n"
				want := fmt.Sprintf(format, prediction(&e), e.Name, c.Setting, markdown(c.cells()))
				checkGenerated(t, e.Name+".md", want)
				assert.Contains(t, readPage(t, "README.md"), "]("+e.Name+".md)")
			})
		})
	}
}

func checkPrediction(t *testing.T, e *Experiment, c *Comparison) {
	require.NotEmpty(t, e.Better)
	for _, r := range c.Rows {
		if slices.Contains(e.Better, r.Metric) {
			assert.True(t, r.better(), "should get better: %+v", r)
		}
		if slices.Contains(e.Worse, r.Metric) {
			assert.True(t, r.worse(), "should get worse: %+v", r)
		}
	}
}

// prediction returns the sentence with which a page states the experiment's prediction.
func prediction(e *Experiment) string {
	list := func(metrics []Metric) string {
		var names []string
		for _, m := range metrics {
			names = append(names, strings.TrimSuffix(string(m), " ms"))
		}
		return strings.Join(names, ", ")
	}
	text := "**Gets better:** " + list(e.Better) + "."
	if len(e.Worse) > 0 {
		text += " **Gets worse:** " + list(e.Worse) + "."
	}
	return text
}

// The guide has a table with the costs of one operation. The rows for TinyKV are measured here. The
// rows for etcd and for the theoretical limit are constants, which the guide explains.
func TestGuideShowsTheCostsOfOperations(t *testing.T) {
	// measured runs one operation of one client, and returns its row of the table.
	measured := func(what, how string, op sim.Operation, changes ...func(*sim.Workload)) []string {
		const clients, roundTrip = 1, 0 // the costs are replaced below
		w := workload(op, clients, roundTrip, changes...)
		// A round trip takes 1 ms and a sync 1 µs, so a latency of 2001 µs means two round trips
		// and one sync.
		w.Costs = sim.Costs{RoundTrip: time.Millisecond, Sync: time.Microsecond}
		w.Operations = 1
		m, err := sim.Measure(w)
		require.NoError(t, err)
		took := m.Latencies[0].Microseconds()
		roundTrips, syncsInARow := took/1000, took%1000
		return []string{
			what, "TinyKV" + how,
			fmt.Sprint(roundTrips), fmt.Sprint(syncsInARow), fmt.Sprint(m.LogSyncs), fmt.Sprint(m.Messages),
		}
	}
	checkGenerated(t, "README.md", markdown([][]string{
		{"operation", "system", "round trips", "syncs in a row", "syncs in all", "messages"},
		measured("put", "", sim.OpPut),
		{"", "etcd", "2", "1", "3", "8"},
		{"", "limit", "2", "1", "2", "2"},
		measured("get", ", lease", sim.OpGet),
		measured("", ", read index", sim.OpGet, readIndex),
		{"", "etcd", "2", "0", "0", "4"},
		{"", "limit", "1", "0", "0", "0"},
		measured("transaction in one region", ", two phases", sim.OpTransaction, commit(percolator.TwoPhase)),
		measured("", ", one phase", sim.OpTransaction, commit(percolator.OnePhase)),
		{"", "etcd", "2", "1", "3", "8"},
		{"", "limit", "2", "1", "2", "2"},
		measured("transaction in two regions", ", two phases", sim.OpTransaction, regions(2),
			commit(percolator.TwoPhase)),
		measured("", ", async commit", sim.OpTransaction, regions(2), commit(percolator.AsyncCommit)),
		{"", "limit, if the regions share no sync", "2", "1", "4", "4"},
	}))
}

// markdown formats a table whose first row has the headings.
func markdown(cells [][]string) string {
	var b strings.Builder
	for i, row := range cells {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// checkGenerated checks that a page has the wanted text between the two marks of its generated
// part.
func checkGenerated(t *testing.T, name, want string) {
	const begin, end = "<!-- generated: make pictures -->\n", "<!-- end -->\n"
	before, rest, _ := strings.Cut(readPage(t, name), begin)
	_, after, found := strings.Cut(rest, end)
	require.True(t, found, "%s needs these lines:\n%s%s", name, begin, end)
	checkFile(t, name, before+begin+"\n"+want+"\n"+end+after)
}

// checkFile checks the content of a file in doc/optimizations. With -update it first writes the
// file.
func checkFile(t *testing.T, name, want string) {
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(pages, name), []byte(want), 0o644))
	}
	assert.Equal(t, want, readPage(t, name),
		"%s is out of date: run go test ./labs/study -update, and check the text of the page", name)
}

func readPage(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(pages, name))
	require.NoError(t, err)
	return string(text)
}

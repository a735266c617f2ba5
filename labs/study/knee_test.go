// The knee of the latency curve, simulated and on real processes. To measure the real curve again
// and rewrite its page, run this on an idle machine:
//
//	make bench NAME=knee

package study

import (
	"bytes"
	"encoding/csv"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
)

// kneeFlags are those of make bench NAME=knee. A batch of 4096 is as good as unlimited.
var kneeFlags = []string{"network 20ms", "disk 10ms", "sweep rate=50,400,800,3200,12800,64000", "sweep batch=16,4096"}

// kneeTolerance is the fraction by which a real knee may differ from the simulated one.
const kneeTolerance = 0.2

func readCSV(t *testing.T, name string) [][]string {
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	lines, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	require.NoError(t, err)
	return lines
}

func number(t *testing.T, cell string) float64 {
	value, err := strconv.ParseFloat(cell, 64)
	require.NoError(t, err)
	return value
}

func readRecords(t *testing.T, name string) (records []record) {
	for _, line := range readCSV(t, "testdata/"+name) {
		records = append(records, record{Name: line[0], Row: line[2], Column: line[3], Value: number(t, line[4])})
	}
	return records
}

// curveOf returns the median latency against the throughput for one side of a table.
func curveOf(t *testing.T, records []record, name, side string) (c chart.Curve) {
	for _, r := range records {
		if r.Name == name && r.Column == string(Throughput)+" "+side {
			c.X = append(c.X, r.Value)
		} else if r.Name == name && r.Column == string(P50)+" "+side {
			c.Y = append(c.Y, r.Value)
		}
	}
	require.NotEmpty(t, c.X, "%s is missing: see the top of this file", name)
	require.Len(t, c.Y, len(c.X))
	return c
}

// kneeOf returns the median throughput at the rates that overload one side of a table. The best of
// them would reward noise.
func kneeOf(t *testing.T, records []record, name, side string) float64 {
	var served []float64
	for _, r := range records {
		if r.Name == name && r.Column == string(Throughput)+" "+side && r.Value*clearly < number(t, r.Row) {
			served = append(served, r.Value)
		}
	}
	require.NotEmpty(t, served, "no rate overloads %s, %s", name, side)
	slices.Sort(served)
	return served[len(served)/2]
}

func TestPageComparesTheRealKneeWithTheSimulatedOne(t *testing.T) {
	skipUnlessAsked(t)
	predicted, err := newLab(parse(t, "batched-proposals", kneeFlags...)).run(t.Context(), io.Discard)
	require.NoError(t, err)
	measured := readRecords(t, "real-knee.csv")

	cells := [][]string{{"median puts/s when overloaded", "simulated", "real", "real / simulated"}}
	plot := chart.Plot{X: chart.Axis{Name: string(Throughput)}, Y: chart.Axis{Name: string(P50)}}
	legend := []string{""}
	for i, c := range []struct {
		label, table, side string
		isExplained        bool // the page says why the knees differ
	}{
		{"no batching", "batched-proposals, batch 16", "off", false},
		{"batches of 16", "batched-proposals, batch 16", "on", false},
		{"unlimited batches", "batched-proposals, batch 4096", "on", true},
	} {
		model, stores := curveOf(t, predicted.records(), c.table, c.side), curveOf(t, measured, c.table, c.side)
		model.Colour, stores.Colour = i+1, i+1
		model.Dashed = true
		plot.Curves = append(plot.Curves, model, stores)
		legend = append(legend, c.label)

		want, got := kneeOf(t, predicted.records(), c.table, c.side), kneeOf(t, measured, c.table, c.side)
		cells = append(cells, []string{c.label, chart.Number(want), chart.Number(got), chart.Number(got / want)})
		assert.Equal(t, c.isExplained, math.Abs(got/want-1) > kneeTolerance,
			"%s: %.0f real and %.0f simulated: correct the text of latency.md, and this test", c.label, got, want)
	}
	const caption = "Real processes (solid) and simulated ones (dashed); puts; network 20ms and disk 10ms, injected; " +
		"one run per rate."
	checkFile(t, "charts/knee.svg", chart.SVG(chart.Plots("the knee of batched proposals", caption, legend, plot)))
	checkGenerated(t, "latency.md", markdown(cells))
}

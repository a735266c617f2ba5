// The simulator's results, compared with stored results from real processes. To measure those
// again, run this on an idle machine:
//
//	make bench NAME=study
//	go test ./labs/study -run PageExplains -update

package study

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// realFigure identifies a number in the output of a real run.
type realFigure struct{ experiment, metric, column string }

func readRealFigures(t *testing.T, name string) map[realFigure]float64 {
	figures := map[realFigure]float64{}
	for _, line := range readCSV(t, "testdata/"+name) { // name, row, column, value
		figures[realFigure{line[0], line[1], line[2]}] = number(t, line[3])
	}
	return figures
}

// farApart reports whether two counts differ by more than a factor of 1.5. Counts near zero come
// from just a few heartbeats, so their ratio is meaningless.
func farApart(a, b float64) bool { return max(a, b) > 1.5*min(a, b) && max(a, b) > 0.05 }

func TestPageExplainsEachDifferenceFromRealCounts(t *testing.T) {
	skipUnlessAsked(t)
	figures := readRealFigures(t, "real.csv")
	_, explanations, _ := strings.Cut(readPage(t, "model.md"), "<!-- end -->")
	cells := [][]string{{"experiment", "count", "simulated", "real"}}
	compared := 0
	for _, e := range RealExperiments() {
		if e.checkSides(true) != nil {
			continue
		}
		off, on := e.Variants(oneMachine)
		samples, err := newLab(request.Request{}).measure(t.Context(), e.Name, []Variant{off, on})
		require.NoError(t, err)
		for i, side := range []string{"off", "on"} {
			for _, m := range []Metric{Messages, Syncs, DataWrites} {
				measured, found := figures[realFigure{e.Name, string(m), "real " + side}]
				require.True(t, found, "testdata/real.csv lacks %s: see the top of this file", e.Name)
				predicted := samples[i].median(m)
				compared++
				if farApart(predicted, measured) {
					row := []string{e.Name + ", " + side, string(m), chart.Number(predicted), chart.Number(measured)}
					assert.Contains(t, explanations, "`"+e.Name+"`", "model.md must explain %v", row)
					cells = append(cells, row)
				}
			}
		}
	}
	const summary = "Of %d counts, all but these agree within a factor of 1.5:\n\n"
	checkGenerated(t, "model.md", fmt.Sprintf(summary, compared)+markdown(cells))
}

// storedRuns are the measurements from make bench NAME=study. Each has a panel in the chart of
// gains and a section in model.md.
var storedRuns = []struct {
	heading, file string
	delays        request.Setting
}{
	{"With delays", "real-delays.csv", request.Setting{Network: 20 * time.Millisecond, Disk: 10 * time.Millisecond}},
	{"Without delays", "real.csv", request.Setting{}},
}

// tolerance is the fraction by which a real gain may differ from the predicted one.
const tolerance = 0.1

// storedGain returns an experiment's real gain in a metric, along with the predicted factor.
func storedGain(t *testing.T, figures map[realFigure]float64, name string, m Metric, predicted float64) chart.Gain {
	gain := func(factor float64) float64 { return either(m == Throughput, factor, 1/factor) }
	stored := func(column string) float64 {
		value, found := figures[realFigure{name, string(m), column}]
		require.True(t, found, "testdata lacks %s of %s: see the top of this file", m, name)
		return gain(value)
	}
	g := chart.Gain{
		Simulated: gain(predicted),
		Real:      stored(realFactor),
		Lowest:    min(stored(realMin), stored(realMax)),
		Highest:   max(stored(realMin), stored(realMax)),
	}
	g.Missed = math.Abs(g.Real/g.Simulated-1) > tolerance
	return g
}

// gainRows returns an experiment's gains in throughput and in its target metric. It checks that the
// page explains each miss.
func gainRows(t *testing.T, e *Experiment) []chart.GainRow {
	metrics := []Metric{Throughput}
	rows := []chart.GainRow{{Name: e.Name}}
	if aim := e.Better[0]; aim != Throughput {
		metrics = append(metrics, aim)
		rows = append(rows, chart.GainRow{Name: difference{metric: aim}.name(), Further: true})
	}
	for _, run := range storedRuns {
		predicted, err := newLab(request.Request{Setting: run.delays}).simulator().compare(t.Context(), e)
		require.NoError(t, err)
		figures := readRealFigures(t, run.file)
		_, section, _ := strings.Cut(readPage(t, "model.md"), "### "+run.heading)
		section, _, _ = strings.Cut(section, "\n#")
		for i, m := range metrics {
			g := storedGain(t, figures, e.Name, m, factorOf(predicted.measured, m))
			rows[i].Gains = append(rows[i].Gains, g)
			explained := strings.Contains(section, "`"+e.Name+"`")
			assert.True(t, explained || !g.Missed, "model.md, %q must explain %s, %s: %+v", run.heading, e.Name, m, g)
		}
	}
	return rows
}

func TestPageExplainsEachMissedGain(t *testing.T) {
	skipUnlessAsked(t)
	var rows []chart.GainRow
	for _, e := range RealExperiments() {
		if e.checkSides(true) == nil {
			rows = append(rows, gainRows(t, &e)...)
		}
	}
	var panels []string
	unpredicted := chart.GainRow{Name: "segmented-log"}
	for _, run := range storedRuns {
		panels = append(panels, run.heading)
		g := storedGain(t, readRealFigures(t, run.file), unpredicted.Name, Throughput, math.NaN())
		unpredicted.Gains = append(unpredicted.Gains, g)
	}
	const caption = "Simulated (ring) and real (dot, with the range of three pairs of runs): the factor by which " +
		"the throughput rises, or an indented figure falls. Bold orange: more than 10% apart. " +
		"The delays are injected: network 20ms, disk 10ms."
	picture := chart.Gains("predicted and measured gains", caption, panels, append(rows, unpredicted))
	checkFile(t, "charts/model.svg", chart.SVG(picture))
}

// The simulator's counts, beside the counts of real processes. To measure those again:
//
//	bin/labs study --real --runs 3 --csv | grep -E '(messages|syncs|batches)/op,o' > labs/study/testdata/real.csv
//	go test ./labs/study -run RealCounts -update

package study

import (
	"encoding/csv"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// oneMachine resembles three stores that share a busy machine.
var oneMachine = request.Setting{Network: rack, Disk: time.Millisecond}

// realFigure identifies a number in the output of a real run.
type realFigure struct{ experiment, metric, side string }

func readRealFigures(t *testing.T) map[realFigure]float64 {
	file, err := os.Open("testdata/real.csv")
	require.NoError(t, err)
	defer file.Close()
	lines, err := csv.NewReader(file).ReadAll()
	require.NoError(t, err)
	figures := map[realFigure]float64{}
	for _, line := range lines { // name, setting, row, column, value, note
		figures[realFigure{line[0], line[2], line[3]}], err = strconv.ParseFloat(line[4], 64)
		require.NoError(t, err)
	}
	return figures
}

// farApart reports whether two counts differ by more than a factor of 1.5. Counts near zero consist
// of a few heartbeats, so their factor means nothing.
func farApart(a, b float64) bool { return max(a, b) > 1.5*min(a, b) && max(a, b) > 0.05 }

func TestPageExplainsEachDifferenceFromRealCounts(t *testing.T) {
	skipIfShort(t)
	figures := readRealFigures(t)
	_, explanations, _ := strings.Cut(readPage(t, "model.md"), "<!-- end -->")
	cells := [][]string{{"simulated / real", "", string(Messages), string(Syncs), string(DataWrites)}}
	for _, e := range Experiments {
		if !e.RunsOnRealStores() {
			continue
		}
		e.Workload.Apply = costs.Apply // real stores have no slow engine
		off, on := e.Variants(oneMachine)
		samples, err := newLab(request.Request{}).measure(t.Context(), e.Name, []Variant{off, on})
		require.NoError(t, err)
		for i, side := range []string{"off", "on"} {
			row := []string{either(i == 0, e.Name, ""), side}
			for _, m := range []Metric{Messages, Syncs, DataWrites} {
				measured, found := figures[realFigure{e.Name, string(m), side}]
				require.True(t, found, "testdata/real.csv lacks %s: see the top of this file", e.Name)
				simulated := samples[i].median(m)
				cell := chart.Number(simulated) + " / " + chart.Number(measured)
				if farApart(simulated, measured) {
					explained := strings.Contains(explanations, "`"+e.Name+"`")
					assert.True(t, explained, "model.md must explain %s, %s: %s is %s", e.Name, side, m, cell)
					cell = "**" + cell + "**"
				}
				row = append(row, cell)
			}
			cells = append(cells, row)
		}
	}
	checkGenerated(t, "model.md", markdown(cells))
}

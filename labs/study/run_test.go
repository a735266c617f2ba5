// Tests of the forms of output: table, summary, JSON, CSV and chart.

package study

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/study/request"
)

// studyLeases runs the experiment "leases" with one client and a round trip of 40 ms, and returns
// the output. With a lease, a get takes one round trip, between the client and the leader: 40 ms.
// Without a lease the leader must also reach a follower, so a get takes about 80 ms.
func studyLeases(t *testing.T, r request.Request) string {
	r.Names = []string{"leases"}
	r.Setting = request.Setting{Network: 40 * time.Millisecond, Disk: 3 * time.Millisecond, Clients: 1}
	r, err := request.Decode([]string{r.Encode()})
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, Virtual.run(t.Context(), &out, &r))
	return out.String()
}

func TestTableFollowsTheSetting(t *testing.T) {
	out := studyLeases(t, request.Request{})
	assert.Contains(t, out, "leases: gets; clients 1, network 40ms, disk 3ms\n")
	assert.Regexp(t, `p50 ms +80.0 +40.0 +0.50  ▲ better\n`, out)
}

func TestWithoutANameEachOptimizationGetsOneLine(t *testing.T) {
	// Three invented results: gains with a cost, no clear change, and a prediction that is wrong. A
	// row is {metric, off, on}.
	rows := map[string][]Row{
		"trade":   {{Throughput, 100, 300}, {P50, 10, 8}, {Messages, 4, 6}, {Bytes, 100, 1}, {Syncs, 1, 5}},
		"nothing": {{Throughput, 100, 105}, {Messages, 0, 0}},
		"harm":    {{Throughput, 100, 50}, {P50, 10, 1}},
	}
	mode := Mode{
		Experiments: []Experiment{
			{Name: "trade", Better: []Metric{P50}},
			{Name: "nothing"},
			{Name: "harm", Better: []Metric{Throughput}},
		},
		Compare: func(_ context.Context, e *Experiment, _ *request.Request) (Comparison, error) {
			return Comparison{Name: e.Name, Rows: rows[e.Name]}, nil
		},
	}
	var out strings.Builder
	require.NoError(t, mode.run(t.Context(), &out, &request.Request{}))
	assert.Contains(t, out.String(), `
trade                 latency -20%, bytes -99%             syncs ×5.0
nothing               -                                    -
harm                  latency -90%                         throughput -50%

What clients notice most:
  throughput ×3.0 with trade
  latency -90% with harm
`)
}

func TestTableMarksWhatGetsWorse(t *testing.T) {
	table := terminal{}.table(&Comparison{Rows: []Row{{Throughput, 2, 1}, {Messages, 1, 2}, {Syncs, 1, 1}}})
	assert.Regexp(t, `ops/s.*▼ worse\n.*messages.*▼ worse\n.*syncs.*1.00\n$`, table)
}

func TestJSONHasTheFigures(t *testing.T) {
	var list []Comparison
	require.NoError(t, json.Unmarshal([]byte(studyLeases(t, request.Request{JSON: true})), &list))
	assert.Equal(t, Row{Metric: P50, Off: 80.036, On: 40}, list[0].Rows[1]) // row 0 is the throughput
}

func TestCSVHasTheFigures(t *testing.T) {
	out := studyLeases(t, request.Request{CSV: true})
	records, err := csv.NewReader(strings.NewReader(out)).ReadAll()
	require.NoError(t, err)
	p50 := records[2]                                            // after the headings and the throughput
	assert.Equal(t, []string{"p50 ms", "80.036", "40"}, p50[2:]) // after the name and the setting
}

func TestChartHasTheFigures(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chart.svg")
	studyLeases(t, request.Request{SVG: file})
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	var svg struct {
		Texts []string `xml:"text"`
	}
	require.NoError(t, xml.Unmarshal(content, &svg))
	assert.Subset(t, svg.Texts, []string{"80.0 off", "40.0 on"})
}

func TestUnknownNameListsTheExperiments(t *testing.T) {
	_, err := Virtual.choose([]string{"pipeline"})
	assert.ErrorContains(t, err, "\n  pipelining\n")
}

func TestZeroSettingIsRefused(t *testing.T) {
	for _, flag := range []string{"network", "disk", "clients"} {
		isGiven := func(name string) bool { return name == flag }
		assert.ErrorContains(t, new(request.Request).Check(isGiven), "--"+flag)
	}
}

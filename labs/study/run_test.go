// Tests of requests, verdicts and output formats.

package study

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/election"
	"tinykv/labs/study/request"
)

// output serves a request in virtual time.
func output(t *testing.T, r request.Request) string {
	r, err := request.Decode([]string{r.Encode()})
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, newLab(r).serve(t.Context(), &out))
	return out.String()
}

// slowGets returns the "leases" experiment with one client and a 40 ms round trip. With a lease, a
// get takes one round trip. Without one, the leader must also contact a follower.
func slowGets() request.Request {
	return request.Request{
		Names:   []string{"leases"},
		Setting: request.Setting{Network: 40 * time.Millisecond, Clients: 1},
		Runs:    1,
	}
}

func TestTableFollowsTheSetting(t *testing.T) {
	out := output(t, slowGets())
	assert.Contains(t, out, "leases: simulated; gets; clients 1, value 256, network 40ms, disk 1ms; one run\n")
	assert.Regexp(t, `p50 ms +80.1 +40.0 +0.50 .* ▲ better\n`, out)
}

func TestWithChangesBothSides(t *testing.T) {
	r := slowGets()
	r.With = []string{"follower-reads"}
	assert.Regexp(t, `p50 ms +120 +80.1 `, output(t, r), "one more round trip on each side")
}

func TestJSONHasTheFigures(t *testing.T) {
	r := slowGets()
	r.JSON = true
	var records []record
	require.NoError(t, json.Unmarshal([]byte(output(t, r)), &records))
	p50 := records[5] // after the five throughput numbers
	assert.Equal(t, []string{"p50 ms", "off"}, []string{p50.Row, p50.Column})
	assert.InDelta(t, 80, p50.Value, 0.1)
}

func TestCSVHasTheFigures(t *testing.T) {
	r := slowGets()
	r.CSV = true
	records, err := csv.NewReader(strings.NewReader(output(t, r))).ReadAll()
	require.NoError(t, err)
	assert.Equal(t, []string{"p50 ms", "on", "40.0204", "▲ better"}, records[7][2:])
}

func TestVerdictOfASweepIsOnlyBesideItsMetric(t *testing.T) {
	r := slowGets()
	r.Network, r.CSV = 0, true
	require.NoError(t, r.Sweep.Set("network=40ms,10ms"))
	records, err := csv.NewReader(strings.NewReader(output(t, r))).ReadAll()
	require.NoError(t, err)
	var judged []string
	for _, record := range records[1:] {
		if column, note := record[3], record[5]; note != "" {
			judged = append(judged, column)
		}
	}
	assert.Equal(t, []string{"ops/s on", "ops/s on"}, judged)
}

func TestLabelsInCSVAreNotFormulas(t *testing.T) {
	ladder := report{tables: []table{{Columns: []string{"gain"}, Rows: []row{{"+ leases", []float64{-1}, ""}}}}}
	var out strings.Builder
	require.NoError(t, ladder.writeCSV(&out))
	assert.Contains(t, out.String(), ",'+ leases,gain,-1,")
}

func TestSweepPrintsATableAndDrawsCurves(t *testing.T) {
	r := slowGets()
	r.Network = 0
	r.SVG = filepath.Join(t.TempDir(), "curves.svg")
	require.NoError(t, r.Sweep.Set("network=40ms,10ms"))
	assert.Regexp(t, `10ms .* 20.1 +10.0 .*\n +40ms .* 80.1 +40.0 `, output(t, r))

	content, err := os.ReadFile(r.SVG)
	require.NoError(t, err)
	var svg struct {
		Dots []struct{} `xml:"g>circle"`
	}
	require.NoError(t, xml.Unmarshal(content, &svg))
	assert.Len(t, svg.Dots, 16, "four plots, two curves, two points")
	assert.Contains(t, string(content), "gain in throughput, factor")
}

func TestLadderHasNoRungForAFixedOptimization(t *testing.T) {
	s := request.Setting{Network: zones, Clients: 1, Without: []string{"pipelining"}}
	out := output(t, request.Request{Names: []string{"ladder"}, Setting: s, Runs: 1})
	assert.Contains(t, out, "+ lazy-commit")
	assert.NotContains(t, out, "+ pipelining")
}

func TestSwitchOfBatchedApplyChangesOnlyTheBatches(t *testing.T) {
	for _, with := range [][]string{nil, {"async-apply"}} {
		e := Experiment{Name: "batched-apply", Workload: workload(sim.OpPut, 8, zones)}
		e.Workload.Costs = sim.Costs{RoundTrip: zones, Sync: time.Millisecond} // a batch takes no time
		off, on := e.Variants(request.Setting{With: with})
		without, err := sim.Measure(off.Workload)
		require.NoError(t, err)
		batched, err := sim.Measure(on.Workload)
		require.NoError(t, err)
		assert.Equal(t, batched.LogSyncs, without.LogSyncs)
		assert.Greater(t, without.DataWrites, 2*batched.DataWrites)
	}
}

// invented returns a lab with the given throughput for each run, without and with an optimization.
func invented(off, on []float64) *lab {
	l := newLab(request.Request{})
	l.mode = Mode{
		Experiments: []Experiment{{Name: "leases"}},
		Metrics:     []Metric{Throughput},
		Runs:        len(off), RunsForVerdict: 3, Batch: 4, Workers: 1,
		Measure: OneByOne(func(_ context.Context, _ *request.Request, v Variant) (Run, error) {
			return Run{Figures: Figures{Throughput: either(v.On, on, off)[v.Seed-1]}}, nil
		}),
	}
	return l
}

func TestVerdictNeedsAClearChangeInAllPairs(t *testing.T) {
	for _, c := range []struct {
		name    string
		off, on []float64
		want    verdict
	}{
		{"each pair gains, though the machine's speed varies", []float64{10, 20, 30}, []float64{12, 24, 36}, better},
		{"each pair loses", []float64{10, 10, 10}, []float64{5, 8, 9}, worse},
		{"one pair disagrees", []float64{21, 22, 31}, []float64{31, 30, 25}, unclear},
		{"the change is small", []float64{100, 100, 100}, []float64{101, 105, 200}, unclear},
		{"both sides are zero", []float64{0, 0, 0}, []float64{0, 0, 0}, unclear},
		{"two pairs prove nothing", []float64{1, 1}, []float64{9, 9}, tooFew},
	} {
		l := invented(c.off, c.on)
		got, err := l.compare(t.Context(), &l.mode.Experiments[0])
		require.NoError(t, err)
		assert.Equal(t, c.want, got.measured[0].verdict, c.name)
	}
}

func TestSummaryReportsTheMedian(t *testing.T) {
	var out strings.Builder
	require.NoError(t, invented([]float64{1, 1, 1}, []float64{9, 2, 3}).serve(t.Context(), &out))
	assert.Regexp(t, `\nleases +throughput ×3.0 +-\n`, out.String())
}

func TestPairsAlternateTheirOrder(t *testing.T) {
	l := invented(make([]float64, 3), nil)
	var order []bool
	l.mode.Measure = OneByOne(func(_ context.Context, _ *request.Request, v Variant) (Run, error) {
		order = append(order, v.On)
		return Run{Figures: Figures{Throughput: 1}}, nil
	})
	require.NoError(t, l.serve(t.Context(), io.Discard))
	assert.Equal(t, []bool{false, true, true, false, false, true}, order)
}

func TestLongWorkShowsProgress(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := &lab{mode: Mode{Workers: 1}, progress: &out}
		require.NoError(t, l.each(t.Context(), "sweep", 5, 1, func(int) error {
			time.Sleep(progressInterval / 2)
			return nil
		}))
		assert.Equal(t, "sweep: 2 of 5 runs\nsweep: 4 of 5 runs\n", out.String())
	})
}

func TestWrongRequestGetsTheValidChoices(t *testing.T) {
	for _, c := range []struct {
		name    string
		setting request.Setting
		want    string
	}{
		{"pipelines", request.Setting{}, ", pipelining, "},
		{"ladder", request.Setting{With: []string{"leasing"}}, ", leases, "},
		{"group-commit", request.Setting{Without: []string{"batching"}}, "toggles batching itself"},
		{"pipelining", request.Setting{Without: []string{"check-quorum"}}, "--without leases"},
		{"hibernation", request.Setting{Clients: 4}, "--clients doesn't apply: use --network, --disk"},
		{"pre-vote", request.Setting{Clients: 64}, "at most 16 clients with a fault"},
		{"pre-vote", request.Setting{Rate: 1000}, "a rate of at most 500"},
		{"pipelining", request.Setting{Rate: 200_000}, "a rate of at most 158730"},
		{"pipelining", request.Setting{SlowFollower: 1, SlowFollowers: 3}, "3 stores have only 2 followers"},
		{"pipelining", request.Setting{SlowFollower: 200 * time.Millisecond}, "add up to at most 200ms"},
		{"batched-apply", request.Setting{Window: 4, Without: []string{"pipeline"}}, "either --window or --without"},
		{"leases", request.Setting{Window: 4}, "add --writes"},
		{"election-timeout", request.Setting{ValueBytes: 8}, "--value doesn't apply: use --network, --disk"},
		{"async-commit", request.Setting{Clients: 1024}, "at most 64 clients"},
		{"ladder", request.Setting{Clients: 1024, ValueBytes: 64 << 10}, "at most 64 clients"},
		{"ladder", request.Setting{Clients: 1024, Disk: 10 * time.Millisecond}, "at most 130 clients"},
		{"pipelining", request.Setting{Writes: 10}, "--writes doesn't apply"},
		{"pre-vote", request.Setting{Stores: 5}, "--stores doesn't apply"},
		{"ladder", request.Setting{Stores: 8}, "at most 7 stores, or NAME=scale-out"},
		{"scale-out", request.Setting{Clients: 8}, "--clients doesn't apply"},
		{"scale-out", request.Setting{Stores: 3}, "a larger number"},
		{"segmented-log", request.Setting{}, "add FLAGS=--real"},
		{"leases", request.Setting{With: []string{"pipeline"}, Without: []string{"pipelining"}}, "use either --with"},
		{"geo", request.Setting{Network: rack}, "at least 1ms"},
	} {
		l := newLab(request.Request{Names: []string{c.name}, Setting: c.setting})
		assert.ErrorContains(t, l.serve(t.Context(), io.Discard), c.want)
	}
}

func TestNamesOfOtherSystemsAreAccepted(t *testing.T) {
	for typed, want := range map[string]string{
		"lease-read read-index local-read": "leases read-index local-read",
		"Lease Read ladder":                "leases ladder",
		"ReadIndex PreVote async_apply":    "read-index pre-vote async-apply",
		"ScaleOut Ladder segmented log":    "scale-out ladder segmented-log",
		"append log in parallel":           "parallel-append",
		"batch and pipeline":               "batched-proposals pipelining",
		"batch async apply":                "batched-proposals async-apply",
	} {
		assert.Equal(t, strings.Fields(want), ourNames(strings.Fields(typed)), typed)
	}
}

func TestEachNameIsASwitchOrSaysWhatToUse(t *testing.T) {
	names := slices.Clone(RealOnly)
	for _, e := range Experiments {
		names = append(append(names, e.Name), e.AlsoCalled...)
	}
	for _, name := range names {
		r := request.Request{Setting: request.Setting{Without: []string{name}}}
		if err := resolveSwitches(&r); err != nil {
			assert.Regexp(t, `the switch batching covers|run make study NAME=`, err.Error(), name)
		} else {
			assert.NotNil(t, switches[r.Without[0]], name)
		}
	}
}

func TestFollowerReadsBesideWritesSuspendTheLease(t *testing.T) {
	for _, followerReads := range []bool{false, true} {
		w := adjust(workload(sim.OpGet, 16, rack), request.Setting{Writes: 10})
		w.FollowerReads = followerReads
		m, err := sim.Measure(w)
		require.NoError(t, err)
		assert.Equal(t, followerReads, m.LoopGets > 0, "%d of %d gets had no lease", m.LoopGets, m.LeaderGets)
	}
}

func TestMoreStoresNeedMoreMessages(t *testing.T) {
	r := request.Request{Names: []string{"lazy-commit"}, Setting: request.Setting{Stores: 5}, Runs: 1}
	assert.Regexp(t, `(?s)stores 5.*messages/op +16\.\d+ +8\.\d+ `, output(t, r))
}

func TestMoreStoresAreShownBesideThree(t *testing.T) {
	for _, name := range []string{"", "leases", "reads", "ladder"} {
		l := invented([]float64{1}, []float64{1})
		l.Names = strings.Fields(name)
		l.Stores = 5
		l.mode.Experiments[0].Workload = workload(sim.OpGet, 1, rack)
		l.mode.Measure = OneByOne(func(_ context.Context, _ *request.Request, v Variant) (Run, error) {
			return Run{Figures: Figures{Throughput: 100 * float64(v.Stores)}}, nil
		})
		var out strings.Builder
		require.NoError(t, l.serve(t.Context(), &out))
		assert.Regexp(t, `(?s)5 stores vs\. 3: .* 300 +500 `, out.String(), name)
	}
}

func TestSummaryWithWritesFitsOnOneScreen(t *testing.T) {
	l := newLab(request.Request{Setting: request.Setting{Writes: 10}, Runs: 1})
	var out strings.Builder
	l.progress = &out
	l.mode.Measure = OneByOne(func(context.Context, *request.Request, Variant) (Run, error) {
		return Run{Figures: Figures{Throughput: 1}}, nil
	})
	require.NoError(t, l.serve(t.Context(), &out))
	assert.Contains(t, out.String(), "Skipped because")
	assert.Less(t, strings.Count(out.String(), "\n"), 24)
	checkFitsTerminal(t, out.String())
}

func TestSummaryShowsTheWorstLossOfEachKind(t *testing.T) {
	line := terminal{}.line("follower-reads", &Experiment{Worse: []Metric{Messages}}, []difference{
		{metric: Messages, off: 1, on: 3, verdict: worse},
		{metric: Bytes, off: 1, on: 4, verdict: worse},
		{metric: P50, off: 10, on: 12, verdict: worse},
		{metric: P99, off: 10, on: 15, verdict: worse},
		{metric: Throughput, off: 100, on: 61, verdict: worse},
	})
	assert.Regexp(t, `^follower-reads +- +throughput -39%\n +p99 \+50%\n +bytes ×4.0$`, line)
}

func TestDrawingOfAReadSaysHowLongTheGetTakes(t *testing.T) {
	w := adjust(workload(sim.OpGet, 2, 10*time.Millisecond), request.Setting{})
	events, err := getAfterPut.run(w, getAfterPut.Starts)
	require.NoError(t, err)
	assert.Equal(t, "local read: get in 10.0 ms", getAfterPut.diagram("local read", events).Name)
}

func TestRowOfHopelessElectionsEndsEarly(t *testing.T) {
	s := election.Setting{Min: 12 * time.Millisecond, Max: 24 * time.Millisecond, RoundTrip: 200 * time.Millisecond}
	skipUnlessAsked(t)
	downtimes, err := newLab(request.Request{}).downtimes(t.Context(), "12-24", s)
	require.NoError(t, err)
	assert.Len(t, downtimes, int(rowTimeout/election.Timeout))
}

func TestLadderHasOneScaleAndBreaksAnOutlier(t *testing.T) {
	svg := chart.SVG(chart.Ladder("", "", []string{"queue", "sync"}, []chart.Rung{
		{Throughput: 1, Millis: []float64{60, 1}},
		{Throughput: 1, Millis: []float64{2, 1}},
		{Throughput: 1, Millis: []float64{1, 1}},
	}))
	var widths []string
	for _, bar := range regexp.MustCompile(`width="(\d+)" height="12" class="c[01]"`).FindAllStringSubmatch(svg, -1) {
		widths = append(widths, bar[1])
	}
	assert.Equal(t, []string{"126", "42", "84", "42", "42", "42"}, widths, "a millisecond has 42 pixels")
	assert.Equal(t, 2, strings.Count(svg, `class="page thick"`), "the two strokes of one break")
}

func TestWrongLayoutIsRefused(t *testing.T) {
	for _, y := range []layout{{"a1", "b1"}, {"a1", "a2", ""}, {"a1", "a2", "paris"}} {
		assert.ErrorContains(t, y.check(), "use 3 to 7 places")
	}
}

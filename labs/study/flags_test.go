// Tests of the flags that shape a run, and of the data that a run leaves.

package study

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// parse returns a request for one run of a study. Each flag has the form "window 4".
func parse(t *testing.T, name string, flags ...string) request.Request {
	r := request.Request{Names: []string{name}, Runs: 1}
	for _, flag := range flags {
		name, value, _ := strings.Cut(flag, " ")
		if name == "sweep" {
			require.NoError(t, r.AddSweep(value))
			continue
		}
		i := slices.IndexFunc(request.Parameters, func(p request.Parameter) bool { return p.Name == name })
		require.NoError(t, request.Parameters[i].Set(&r.Setting, value))
	}
	return r
}

// figures returns a study's numbers, by row and column.
func figures(t *testing.T, r request.Request) map[[2]string]float64 {
	all, err := newLab(r).run(t.Context(), io.Discard)
	require.NoError(t, err)
	found := map[[2]string]float64{}
	for _, record := range all.records() {
		found[[2]string{record.Row, record.Column}] = record.Value
	}
	return found
}

// flagValues has two settings for each parameter that differ only in that parameter.
var flagValues = map[string][2][]string{
	"network":        {{"network 10ms"}, {"network 20ms"}},
	"disk":           {{"disk 5ms"}, {"disk 6ms"}},
	"clients":        {{"clients 2"}, {"clients 3"}},
	"rate":           {{"rate 10"}, {"rate 20"}},
	"value":          {{"value 100"}, {"value 4KiB"}},
	"writes":         {{"writes 20%"}, {"writes 60%"}},
	"stores":         {{"stores 4"}, {"stores 5"}},
	"window":         {{"window 1"}, {"window 64"}},
	"batch":          {{"batch 1"}, {"batch 64"}},
	"loss":           {{"loss 0%"}, {"loss 20%"}},
	"slow-follower":  {{"slow-follower 5ms"}, {"slow-follower 50ms"}},
	"slow-followers": {{"slow-follower 5ms"}, {"slow-follower 5ms", "slow-followers 2"}},
}

// checkEachFlag serves each study with both values of each flag. Unless the study refuses the flag,
// the two must give different results from observe.
func checkEachFlag(t *testing.T, isReal bool, names []string, observe func(Variant) string) {
	serve := func(name string, flags []string) (observed string, err error) {
		r := parse(t, name, flags...)
		r.Real = isReal
		if e := called(name); e != nil && e[0].Workload.Operation == sim.OpGet && r.Writes == 0 {
			r.Writes = 50 // gets alone use neither the disk nor the followers
		}
		l := newLab(r)
		l.mode.Experiments = either(isReal, RealExperiments(), Experiments)
		l.mode.Workers = 1
		l.mode.Measure = OneByOne(func(_ context.Context, _ *request.Request, v Variant) (Run, error) {
			observed += observe(v)
			return Run{Figures: Figures{Throughput: 1}}, nil
		})
		if err = r.Check(); err == nil {
			_, err = l.run(t.Context(), io.Discard)
		}
		return observed, err
	}
	for _, p := range request.Parameters {
		values, listed := flagValues[p.Name]
		require.True(t, listed, "add --%s to flagValues", p.Name)
		accepted := 0
		for _, name := range names {
			first, refused := serve(name, values[0])
			if refused != nil {
				assert.Regexp(t, `doesn't apply|--real`, refused.Error(), "%s --%s", name, p.Name)
				continue
			}
			second, err := serve(name, values[1])
			require.NoError(t, err, "%s --%s", name, p.Name)
			assert.True(t, first != second, "%s ignores --%s", name, p.Name)
			accepted++
		}
		assert.True(t, isReal || accepted > 0, "each study refuses --%s", p.Name)
	}
}

func experimentNames() (names []string) {
	for _, e := range Experiments {
		names = append(names, e.Name)
	}
	return names
}

func TestEachFlagChangesTheSimulatedRunOrIsRefused(t *testing.T) {
	skipUnlessAsked(t)
	checkEachFlag(t, false, append(experimentNames(), "ladder", "reads", "geo"), func(v Variant) string {
		v.Operations = min(v.Operations, 40)
		m, err := sim.Measure(v.Workload)
		require.NoError(t, err)
		return fmt.Sprint(m.Samples, m.Counts, m.Bytes)
	})
}

func TestEachFlagReachesRealProcessesOrIsRefused(t *testing.T) {
	skipUnlessAsked(t)
	checkEachFlag(t, true, []string{"batched-proposals", "pipelining", "leases", "pre-vote"}, func(v Variant) string {
		return fmt.Sprint(ServeFlags(&v.Workload), v.Pattern, v.RoundTrip, v.Sync, v.ValueBytes, v.WritePercent)
	})
}

func TestWindowIsRefusedForOneClient(t *testing.T) {
	_, err := newLab(parse(t, "pipelining", "clients 1", "window 4")).run(t.Context(), io.Discard)
	assert.ErrorContains(t, err, "doesn't apply")
}

func TestRateIsRefusedForAnExperimentWithoutACluster(t *testing.T) {
	r := parse(t, "any", "rate 1000")
	assert.ErrorContains(t, (&Experiment{Off: func(*sim.Workload) {}}).check(&r), "--rate")
}

// The stores' batches are limited on the off side, but that must not limit the load generator.
func TestLoadGeneratorKeepsUpOverALongNetwork(t *testing.T) {
	assert.NotContains(t, output(t, parse(t, "batched-read-index", "network 30ms", "rate 10000")), "overloaded")
	long := parse(t, "batched-proposals", "disk 100us", "network 100ms", "rate 3000")
	assert.NotContains(t, output(t, long), "overloaded")
}

func TestOutageLowersNoThroughputIfAllArrivalsAreAnswered(t *testing.T) {
	got := figures(t, parse(t, "pre-vote", "rate 77"))
	assert.Equal(t, 77.0, got[[2]string{string(Throughput), "off"}])
	assert.Greater(t, got[[2]string{string(P99), "off"}], 900.0, "the run is long enough for a p99")
}

func TestLimitOfOneGivesWhatTheOptimizationOffGives(t *testing.T) {
	for name, flag := range map[string]string{"pipelining": "window 1", "batched-proposals": "batch 1"} {
		got := figures(t, parse(t, name, flag))
		for _, m := range Virtual.Metrics {
			assert.Equal(t, 1.0, got[[2]string{string(m), "factor"}], "%s, %s", flag, m)
		}
	}
}

func TestAtLowLoadArrivalsHaveTheMedianOfOneClient(t *testing.T) {
	p50 := [2]string{string(P50), "on"}
	closed := figures(t, parse(t, "parallel-append", "clients 1"))[p50]
	assert.InEpsilon(t, closed, figures(t, parse(t, "parallel-append", "rate 20"))[p50], 0.03)
}

func TestOneSlowFollowerChangesLittleAndTwoChangeMuch(t *testing.T) {
	none := figures(t, parse(t, "pipelining"))[[2]string{string(P50), "on"}]
	slow := figures(t, parse(t, "pipelining", "slow-follower 50ms", "sweep slow-followers=1,2"))
	assert.InDelta(t, none, slow[[2]string{"1", "p50 ms on"}], 1)
	assert.InDelta(t, none+50, slow[[2]string{"2", "p50 ms on"}], 2)
}

func TestTotalLossHasNoThroughputAndNoLatency(t *testing.T) {
	out := output(t, parse(t, "pipelining", "loss 100%", "rate 10"))
	assert.Regexp(t, `ops/s +0 +0 .* both overloaded\n +% unanswered +100 +100 `, out)
	assert.NotContains(t, out, "latency")
}

// Without batching, a store serves one put per sync.
func TestRateBeyondTheCapacityIsReported(t *testing.T) {
	r := parse(t, "batched-proposals", "rate 4000")
	assert.Regexp(t, `ops/s +(9\d\d|10\d\d) +(39\d\d|4000) .* off overloaded\n`, output(t, r))
}

func TestOverloadedRowsFitTheTerminal(t *testing.T) {
	out := output(t, parse(t, "reads", "loss 100%", "rate 5"))
	assert.Contains(t, out, "overloaded")
	checkFitsTerminal(t, out)
}

func TestOnlyArrivalsShowAnOutageInTheP99(t *testing.T) {
	p99 := [2]string{string(P99), "off"}
	assert.Less(t, figures(t, parse(t, "leadership-transfer", "clients 2"))[p99], 10.0)
	assert.Greater(t, figures(t, parse(t, "leadership-transfer"))[p99], 900.0)
}

func TestShortRunHasNoP99(t *testing.T) {
	got := figures(t, parse(t, "one-phase-commit"))
	assert.Contains(t, got, [2]string{string(P50), "on"})
	assert.NotContains(t, got, [2]string{string(P99), "on"})
}

func TestRecordsOfASweepHaveEveryMetric(t *testing.T) {
	got := figures(t, parse(t, "pipelining", "sweep window=1,4"))
	for _, m := range append(Virtual.Metrics, LongestStall, Frames, Entries, DataWrites) {
		assert.Contains(t, got, [2]string{"4", string(m) + " on"})
	}
}

func TestSecondSweepGivesATableAndAPairOfCurvesPerValue(t *testing.T) {
	r := parse(t, "leases", "sweep network=10ms,40ms", "sweep clients=1,2")
	r.SVG = filepath.Join(t.TempDir(), "family.svg")
	out := output(t, r)
	assert.Regexp(t, `(?s)leases, clients 1: .* 80.1 +40.0 .*leases, clients 2: `, out)
	checkFitsTerminal(t, out)

	svg, err := os.ReadFile(r.SVG)
	require.NoError(t, err)
	assert.Equal(t, 3, strings.Count(string(svg), `"thick c2 dashed"`), "off, in each of three plots")
}

func TestRequestsFileExplainsEachLatency(t *testing.T) {
	r := parse(t, "leadership-transfer", "rate 20")
	r.Requests = filepath.Join(t.TempDir(), "requests.csv")
	output(t, r)
	rows := readCSV(t, r.Requests)
	require.Len(t, rows, 1+2*120, "a heading, and six seconds of arrivals on each side")

	for _, row := range rows[1:] {
		cell := func(column string) float64 { return number(t, row[slices.Index(rows[0], column)]) }
		parts := cell("queue_ms") + cell("network_ms") + cell("sync_ms") + cell("apply_ms")
		assert.InDelta(t, cell("latency_ms"), parts, 0.001)
		assert.InDelta(t, 2, cell("network_ms"), 0.1, "two round trips")
		assert.Equal(t, cell("latency_ms") > 10, cell("attempts") > 1, "a slow put was retried: %v", row)
	}
}

func TestRefusedRequestKeepsTheRequestsFile(t *testing.T) {
	r := parse(t, "hibernation", "rate 20")
	r.Requests = filepath.Join(t.TempDir(), "requests.csv")
	require.Error(t, newLab(r).serve(t.Context(), io.Discard))
	assert.NoFileExists(t, r.Requests)
}

func TestTimelineMarksTheFaultsAndTheElection(t *testing.T) {
	r := parse(t, "leadership-transfer", "rate 20")
	r.SVG = filepath.Join(t.TempDir(), "timeline.svg")
	out := output(t, r)
	assert.Regexp(t, `\+-+F-+F-*E-* +\+-+\*-+F-+F-+\n`, out)
	checkFitsTerminal(t, out)
	assert.Less(t, strings.Count(out, "\n"), 24)

	svg, err := os.ReadFile(r.SVG)
	require.NoError(t, err)
	assert.Regexp(t, `(?s)store 1 stops.*store \d elected.*transfer to store 2.*store 2 elected`, string(svg))
}

// Metrics: the numbers that one run produces.

package study

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/internal/load"
	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// Metric is the name of a measured number (a figure), with its unit.
type Metric string

// The metrics. A per-operation metric is the total across all stores divided by the number of
// operations. Lower is better, except for Throughput.
const (
	Throughput   Metric = "ops/s"
	P50          Metric = "p50 ms"
	P99          Metric = "p99 ms"
	Unanswered   Metric = "% unanswered" // when the run ended; absent if there were none
	GetP50       Metric = "get p50 ms"   // if gets and puts are mixed
	GetP99       Metric = "get p99 ms"
	PutP50       Metric = "put p50 ms"
	InLoop       Metric = "% in leader's loop" // of its gets: those that had no lease or didn't use it
	LongestStall Metric = "longest pause ms"   // between two successful operations
	Messages     Metric = "messages/op"        // between stores
	Frames       Metric = "frames/op"          // network frames carrying these messages
	Bytes        Metric = "bytes/op"           // the size of these frames
	Syncs        Metric = "syncs/op"           // raft log syncs
	Entries      Metric = "entries sent/op"    // each log entry is sent to two followers
	DataWrites   Metric = "data batches/op"
	Requests     Metric = "requests/op" // from clients to stores
	Aborts       Metric = "aborts/op"   // transaction attempts aborted by a conflict
	Busiest      Metric = "busiest %"   // the busiest store's share of the requests
)

// mixedMetrics exist only if gets and puts are mixed, in which case a table includes them all.
var mixedMetrics = []Metric{GetP50, GetP99, PutP50, InLoop}

// The components of the mean latency, in milliseconds. See sim.Breakdown.
const (
	inQueue   Metric = "queue"
	inNetwork Metric = "network"
	inSync    Metric = "sync"
	inApply   Metric = "apply"
)

// Figures are the numbers from one run.
type Figures map[Metric]float64

// Run is the result of measuring a variant once.
type Run struct {
	Figures
	Samples []load.Sample

	// Only the simulator has these.
	traces    []sim.Trace
	elections []sim.Election
}

// minSamplesForP99 puts five requests above the 99th percentile. With fewer, the figure would only
// be the latency of the slowest request or two.
const minSamplesForP99 = 500

// NewRun returns a run with the figures that its samples determine.
func NewRun(w *sim.Workload, samples []load.Sample, throughput float64) Run {
	f := Figures{Throughput: throughput}
	if missing := len(samples) - load.Answered(samples); missing > 0 {
		f[Unanswered] = 100 * float64(missing) / float64(len(samples))
	}
	f[P50], f[P99] = percentiles(samples)
	if w.WritePercent > 0 {
		only := func(name string) []load.Sample {
			isOther := func(s load.Sample) bool { return w.OperationName(s.Number) != name }
			return slices.DeleteFunc(slices.Clone(samples), isOther)
		}
		f[GetP50], f[GetP99] = percentiles(only("get"))
		f[PutP50], _ = percentiles(only("put"))
	}
	return Run{Figures: f, Samples: samples}
}

// percentiles returns p50 and p99 in milliseconds. Each is NaN if there are too few samples for it.
func percentiles(samples []load.Sample) (p50, p99 float64) {
	if load.Answered(samples) == 0 {
		return math.NaN(), math.NaN()
	}
	sorted := load.Latencies(samples)
	p99 = either(len(sorted) >= minSamplesForP99, millis(load.Percentile(sorted, 99)), math.NaN())
	return millis(load.Percentile(sorted, 50)), p99
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// simulate measures a variant once, in virtual time.
func simulate(_ context.Context, _ *request.Request, v Variant) (Run, error) {
	m, err := sim.Measure(v.Workload)
	if err != nil {
		return Run{}, fmt.Errorf("seed %d: %w", v.Seed, err)
	}
	run := NewRun(&v.Workload, m.Samples, simulatedThroughput(&v.Workload, &m))
	run.traces, run.elections = m.Traces, m.Elections

	f := run.Figures
	if v.WritePercent > 0 {
		f[InLoop] = 100 * float64(m.LoopGets) / float64(max(1, m.LeaderGets))
	}
	f[LongestStall] = millis(m.LongestStall)
	f[Busiest] = 100 * float64(m.MostRequests) / float64(m.Requests)
	totals := map[Metric]float64{
		Messages:   float64(m.Messages),
		Frames:     float64(m.Frames),
		Bytes:      float64(m.Bytes),
		Syncs:      float64(m.LogSyncs),
		Entries:    float64(m.Entries),
		DataWrites: float64(m.DataWrites),
		Requests:   float64(m.Requests),
		Aborts:     float64(m.Aborts),
	}
	for metric, total := range totals {
		f[metric] = total / float64(len(m.Latencies))
	}
	for i, trace := range m.Traces {
		if !m.Samples[i].Answered { // it counts with the time that it has waited
			trace.Queue = m.Samples[i].Latency
		}
		n := float64(len(m.Traces))
		f[inQueue] += millis(trace.Queue) / n
		f[inNetwork] += millis(trace.Network) / n
		f[inSync] += millis(trace.Sync) / n
		f[inApply] += millis(trace.Apply) / n
	}
	return run, nil
}

// simulatedThroughput returns the requests per second in a steady state or, with a fault, over the
// whole run.
func simulatedThroughput(w *sim.Workload, m *sim.Measurement) float64 {
	answered := float64(len(m.Latencies))
	switch {
	case w.Rate > 0 && len(w.Faults) == 0:
		return load.Sustained(m.Samples, w.Rate)
	case len(m.Latencies) < len(m.Samples):
		return answered / (m.Elapsed + w.Grace).Seconds() // the run has waited that long in vain
	case w.Rate > 0 && (m.Elapsed-m.LongestStall).Seconds() < clearly*w.Duration.Seconds():
		return float64(w.Rate) // the outage has only delayed the arrivals, even if it outlasted them
	}
	return answered / m.Elapsed.Seconds()
}

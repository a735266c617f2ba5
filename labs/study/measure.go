// Metrics and repeated measurement of workloads.

package study

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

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
	GetP50       Metric = "get p50 ms" // if gets and puts are mixed
	GetP99       Metric = "get p99 ms"
	PutP50       Metric = "put p50 ms"
	InLoop       Metric = "% leader's gets in loop" // those that had no lease or didn't use it
	LongestStall Metric = "longest pause ms"        // between two successful operations
	Messages     Metric = "messages/op"             // between stores
	Frames       Metric = "frames/op"               // network frames carrying these messages
	Bytes        Metric = "bytes/op"                // the size of these frames
	Syncs        Metric = "syncs/op"                // raft log syncs
	Entries      Metric = "entries sent/op"         // each log entry is sent to two followers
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

// Figures are the results of one run.
type Figures map[Metric]float64

// Variant is one of the configurations a study compares.
type Variant struct {
	sim.Workload
	Experiment string
	On         bool // the experiment's optimization is on
}

// Timings returns Throughput, P50 and P99. latencies must be non-empty and sorted in ascending
// order.
func Timings(latencies []time.Duration, elapsed time.Duration) Figures {
	n := len(latencies)
	return Figures{
		Throughput: float64(n) / elapsed.Seconds(),
		P50:        millis(latencies[n/2]),
		P99:        millis(latencies[(n-1)*99/100]),
	}
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// Measurer measures each of the given variants once, in order.
type Measurer func(context.Context, *request.Request, []Variant) ([]Figures, error)

// OneByOne returns a Measurer for variants that don't share any setup.
func OneByOne(measure func(context.Context, *request.Request, Variant) (Figures, error)) Measurer {
	return func(ctx context.Context, r *request.Request, variants []Variant) (all []Figures, err error) {
		for _, v := range variants {
			figures, err := measure(ctx, r, v)
			if err != nil {
				return nil, err
			}
			all = append(all, figures)
		}
		return all, nil
	}
}

// simulate measures a variant once, in virtual time.
func simulate(_ context.Context, _ *request.Request, v Variant) (Figures, error) {
	m, err := sim.Measure(v.Workload)
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", v.Seed, err)
	}
	f := Timings(m.Latencies, m.Elapsed)
	if len(m.Gets) > 0 && len(m.Puts) > 0 {
		gets := Timings(m.Gets, m.Elapsed)
		f[GetP50], f[GetP99] = gets[P50], gets[P99]
		f[PutP50] = Timings(m.Puts, m.Elapsed)[P50]
		f[InLoop] = 100 * float64(m.LoopGets) / float64(max(1, m.LeaderGets))
	}
	f[LongestStall] = millis(m.LongestStall)
	f[Busiest] = 100 * float64(m.MostRequests) / float64(m.Requests)
	f[inQueue] = millis(m.Breakdown.Queue)
	f[inNetwork] = millis(m.Breakdown.Network)
	f[inSync] = millis(m.Breakdown.Sync)
	f[inApply] = millis(m.Breakdown.Apply)
	totals := map[Metric]int{
		Messages:   m.Messages,
		Frames:     m.Frames,
		Bytes:      m.Bytes,
		Syncs:      m.LogSyncs,
		Entries:    m.Entries,
		DataWrites: m.DataWrites,
		Requests:   m.Requests,
		Aborts:     m.Aborts,
	}
	for metric, total := range totals {
		f[metric] = float64(total) / float64(len(m.Latencies))
	}
	return f, nil
}

// sample holds all runs of a variant.
type sample []Figures

// median returns the median of a metric.
func (s sample) median(m Metric) float64 {
	var values []float64
	for _, run := range s {
		values = append(values, run[m])
	}
	slices.Sort(values)
	n := len(values)
	return (values[(n-1)/2] + values[n/2]) / 2
}

// lab serves one request.
type lab struct {
	*request.Request
	mode     Mode
	progress io.Writer
}

func (l *lab) runs() int { return cmp.Or(l.Runs, l.mode.Runs) }

// kind says whether the figures are simulated or real. Every table and picture begins with it.
func (l *lab) kind() string { return either(l.Real, "real processes", "simulated") }

// medians describes what a table's figures are.
func (l *lab) medians() string {
	if l.runs() == 1 {
		return "one run"
	}
	return fmt.Sprintf("medians of %d %s", l.runs(), either(l.Real, "runs", "seeds"))
}

// caption returns a table's description, given its setting.
func (l *lab) caption(setting string) string { return l.kind() + "; " + setting + "; " + l.medians() }

// measure returns a sample for each variant. Each round measures all variants with the same seed.
// Every other round runs them in reverse order, so that a machine that slows down doesn't favour
// any of them.
func (l *lab) measure(ctx context.Context, name string, variants []Variant) ([]sample, error) {
	for i := range variants {
		if err := checkWorkload(&variants[i].Workload, l.Real); err != nil {
			return nil, err
		}
	}
	var jobs []Variant
	var variantOf []int // by job
	for round := range l.runs() {
		for i := range variants {
			if round%2 == 1 {
				i = len(variants) - 1 - i
			}
			v := variants[i]
			v.Seed = uint64(round + 1)
			jobs = append(jobs, v)
			variantOf = append(variantOf, i)
		}
	}

	results := make([]Figures, len(jobs))
	err := l.each(ctx, name, len(jobs), l.mode.Batch, func(first int) error {
		end := min(first+l.mode.Batch, len(jobs))
		figures, err := l.mode.Measure(ctx, l.Request, jobs[first:end])
		copy(results[first:end], figures)
		return err
	})
	samples := make([]sample, len(variants))
	for job, i := range variantOf {
		samples[i] = append(samples[i], results[job])
	}
	return samples, err
}

// progressInterval is the minimum time between progress lines.
const progressInterval = 5 * time.Second

// each runs jobs 0 to n-1 on the mode's workers and reports progress if they take a long time. Each
// call to run handles a batch of jobs and is passed the number of the first. each returns the error
// from the lowest-numbered batch that failed.
func (l *lab) each(ctx context.Context, name string, n, batch int, run func(job int) error) error {
	var mu sync.Mutex // guards done and reported
	done := 0
	reported := time.Now()

	errs := make([]error, n)
	workers, running := errgroup.WithContext(ctx)
	workers.SetLimit(l.mode.Workers)
	for job := 0; job < n && running.Err() == nil; job += batch {
		workers.Go(func() error {
			errs[job] = run(job)
			mu.Lock()
			defer mu.Unlock()
			done += batch
			if done < n && time.Since(reported) >= progressInterval {
				fmt.Fprintf(l.progress, "%s: %d of %d runs\n", name, done, n)
				reported = time.Now()
			}
			return errs[job]
		})
	}
	_ = workers.Wait() // it returns the earliest error, which depends on scheduling
	return cmp.Or(ctx.Err(), cmp.Or(errs...))
}

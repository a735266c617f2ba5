// Repeated measurement of workloads.

package study

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// Variant is one of the configurations a study compares.
type Variant struct {
	sim.Workload
	Setting    request.Setting // what the user has changed
	Experiment string
	On         bool   // the experiment's optimization is on
	Side       string // "off", "on", or a row in a larger study
}

// Measurer measures each of the given variants once, in order.
type Measurer func(context.Context, *request.Request, []Variant) ([]Run, error)

// OneByOne returns a Measurer for variants that don't share any setup.
func OneByOne(measure func(context.Context, *request.Request, Variant) (Run, error)) Measurer {
	return func(ctx context.Context, r *request.Request, variants []Variant) (all []Run, err error) {
		for _, v := range variants {
			run, err := measure(ctx, r, v)
			if err != nil {
				return nil, err
			}
			all = append(all, run)
		}
		return all, nil
	}
}

// sample holds all runs of a variant.
type sample struct {
	variant *Variant
	runs    []Run
}

// has reports whether any run has measured a metric.
func (s sample) has(m Metric) bool {
	return slices.ContainsFunc(s.runs, func(run Run) bool {
		_, measured := run.Figures[m]
		return measured
	})
}

// median returns the median of a metric. It is NaN if the figure is NaN in any run.
func (s sample) median(m Metric) float64 {
	var values []float64
	for _, run := range s.runs {
		values = append(values, run.Figures[m])
	}
	slices.Sort(values)
	n := len(values)
	return either(math.IsNaN(values[0]), math.NaN(), (values[(n-1)/2]+values[n/2])/2)
}

// isOverloaded reports whether the cluster didn't keep up with the arrivals.
func (s sample) isOverloaded() bool {
	return s.median(Throughput)*clearly < float64(s.variant.Rate)
}

// note returns the note for a row with only this sample.
func (s sample) note() string { return either(s.isOverloaded(), "overloaded", "") }

// lab serves one request.
type lab struct {
	*request.Request
	mode     Mode
	progress io.Writer
	requests *requestFile // nil without --requests
}

func (l *lab) runs() int { return cmp.Or(l.Runs, l.mode.Runs) }

const simulated = "simulated"

// kind says whether the figures are simulated or real. Every table and picture begins with it.
func (l *lab) kind() string { return either(l.Real, "real processes", simulated) }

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
	samples := make([]sample, len(variants))
	for i := range variants {
		v := &variants[i]
		if err := checkWorkload(&v.Workload, l.Real); err != nil {
			return nil, err
		}
		samples[i].variant = v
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
			v.Record = v.Record || (l.requests != nil && !transacts(&v.Workload))
			jobs = append(jobs, v)
			variantOf = append(variantOf, i)
		}
	}

	// Runs finish in any order, and are collected in the order of their jobs.
	var mu sync.Mutex // guards finished, next and samples
	finished := map[int][]Run{}
	next := 0
	err := l.each(ctx, name, len(jobs), l.mode.Batch, func(first int) error {
		runs, err := l.mode.Measure(ctx, l.Request, jobs[first:min(first+l.mode.Batch, len(jobs))])
		mu.Lock()
		defer mu.Unlock()
		finished[first] = runs
		for err == nil && finished[next] != nil {
			batch := finished[next]
			delete(finished, next)
			for _, run := range batch {
				err = cmp.Or(err, l.collect(name, &jobs[next], run, &samples[variantOf[next]], len(variants)))
				next++
			}
		}
		return err
	})
	return samples, err
}

// collect adds a run to its sample and writes its requests. Only a comparison of two variants draws
// individual requests, so larger studies don't keep them in memory.
func (l *lab) collect(name string, job *Variant, run Run, s *sample, variants int) (err error) {
	if l.requests != nil {
		err = l.requests.add(name, l.kind(), job, &run)
	}
	run.traces = nil
	if variants > 2 {
		run.Samples = nil
	}
	s.runs = append(s.runs, run)
	return err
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

// The load generator for real time.

package load

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Operation performs the n-th request of a load for a client. It must return when ctx ends.
type Operation func(ctx context.Context, client, n int) error

// Result is what the clients observed in real time.
type Result struct {
	Samples    []Sample // ordered by Number
	Throughput float64  // per second
	Completed  int      // all successful operations, including the warm-up, which has no samples
}

// Run generates the load. The first error from do ends it.
func (p Pattern) Run(ctx context.Context, seed uint64, do Operation) (Result, error) {
	if err := p.Check(); err != nil {
		return Result{}, err
	}
	if p.Rate > 0 {
		return p.runOpen(ctx, seed, do)
	}
	return p.runClosed(ctx, seed, do)
}

// runOpen makes each client take the next arrival as soon as it is free.
func (p Pattern) runOpen(ctx context.Context, seed uint64, do Operation) (Result, error) {
	arrivals := p.Arrivals(seed)
	end := arrivals[len(arrivals)-1] + p.Grace
	samples := make([]Sample, len(arrivals))
	for n, due := range arrivals {
		samples[n] = Sample{Number: n, Start: due, Latency: end - due}
	}

	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, end)
	defer cancel()
	clients, running := errgroup.WithContext(limited)
	var taken atomic.Int64
	for i := range min(p.Clients, len(arrivals)) {
		clients.Go(func() error {
			for {
				n := int(taken.Add(1)) - 1
				if n >= len(arrivals) || !sleep(running, arrivals[n]-time.Since(began)) {
					return nil
				}
				err := do(running, i, n)
				now := time.Since(began)
				if now >= end {
					return nil
				}
				if err != nil {
					return err
				}
				samples[n].Latency = now - arrivals[n]
				samples[n].Answered = true
			}
		})
	}
	if err := cmp.Or(clients.Wait(), ctx.Err()); err != nil {
		return Result{}, err
	}
	return Result{Samples: samples, Throughput: Sustained(samples, p.Rate), Completed: Answered(samples)}, nil
}

// runClosed makes each client take turns, each a pause and an operation.
//
// A load with a Duration begins with a warm-up one fifth as long. Each client then times at least
// one turn, and only whole turns. It keeps running until the other clients have timed theirs, so
// neither the start nor the end of the load distorts a short run.
func (p Pattern) runClosed(ctx context.Context, seed uint64, do Operation) (Result, error) {
	isCounted := p.Operations > 0
	from := time.Now()
	if !isCounted {
		from = from.Add(p.Duration / 5)
	}
	samples := make([][]Sample, p.Clients)
	timed := make([]time.Duration, p.Clients) // the total length of each client's timed turns
	var taken, finished atomic.Int64

	clients, running := errgroup.WithContext(ctx)
	for i := range p.Clients {
		clients.Go(func() error {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			isFinished := false
			for finished.Load() < int64(p.Clients) {
				n := int(taken.Add(1)) - 1
				if isCounted && n >= p.Operations {
					return nil
				}
				turn := time.Now()
				if !sleep(running, time.Duration(random.Float64()*float64(p.Think))) {
					return running.Err()
				}
				began := time.Now()
				if err := do(running, i, n); err != nil {
					return err
				}
				ended := time.Now()
				if isFinished || turn.Before(from) {
					continue
				}
				samples[i] = append(samples[i], Sample{n, began.Sub(from), ended.Sub(began), true})
				timed[i] += ended.Sub(turn)
				if !isCounted && ended.Sub(from) >= p.Duration {
					isFinished = true
					finished.Add(1)
				}
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		return Result{}, err
	}

	elapsed, completed := time.Since(from), p.Operations
	if !isCounted {
		elapsed, completed = mean(timed), int(taken.Load())
	}
	all := slices.Concat(samples...)
	slices.SortFunc(all, func(a, b Sample) int { return cmp.Compare(a.Number, b.Number) })
	return Result{Samples: all, Throughput: float64(len(all)) / elapsed.Seconds(), Completed: completed}, nil
}

func mean(times []time.Duration) time.Duration {
	var sum time.Duration
	for _, d := range times {
		sum += d
	}
	return sum / time.Duration(len(times))
}

// sleep waits for d and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

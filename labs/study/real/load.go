// A workload's clients and what they measure.

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/kv/client"
	"tinykv/kv/sim"
	"tinykv/labs/study"
)

// load runs a workload's clients, which are goroutines sharing one client.Client.
type load struct {
	*sim.Workload
	client *client.Client
	aborts atomic.Int64
	begun  atomic.Int64 // counts operations in a workload with gets
}

// key returns the n-th key in the i-th region, such as "03/0000000000000007". Transactions encode
// their keys, and region boundaries are encoded too. Raw requests use the key as is. Either way,
// the key falls in the i-th region, because the encoding leaves the first eight bytes unchanged.
func key(i int, n uint64) []byte { return fmt.Appendf(nil, "%02d/%016d", i, n) }

func (l *load) value() []byte { return make([]byte, l.ValueBytes) }

// isIdle reports whether the workload studies regions that receive few or no requests.
func (l *load) isIdle() bool { return l.Duration > 0 }

// measure runs the clients for a warm-up and then for length. It returns their timings for that
// period, and how much the stores' counters grew per operation.
func (l *load) measure(ctx context.Context, warmUp, length time.Duration) (study.Figures, error) {
	before, err := l.counters(ctx)
	if err != nil {
		return nil, err
	}
	l.aborts.Store(0)
	result, operations, err := l.run(ctx, warmUp, length, l.operate)
	if err != nil {
		return nil, err
	}
	if !l.isIdle() { // idle stores would add many heartbeats during the wait
		time.Sleep(settleTime)
	}
	result[study.Aborts] = float64(l.aborts.Load()) / float64(operations)
	after, err := l.counters(ctx)
	if err != nil {
		return nil, err
	}
	for store := range after {
		for metric, total := range after[store] {
			perOp := (total - before[store][metric]) / float64(operations)
			result[metric] += perOp
			if metric == storeCPU {
				result[busiestCPU] = max(result[busiestCPU], perOp)
			}
		}
	}
	return result, nil
}

// run makes each client alternate between pausing and operating, as in the simulator. It returns
// the timings of the turns that begin within length after the warm-up, and the total number of
// operations.
//
// Each client times at least one turn, and only whole turns. It keeps running until the other
// clients have timed theirs, so neither the start nor the end of the load distorts a short run.
func (l *load) run(
	ctx context.Context, warmUp, length time.Duration, operate func(ctx context.Context, client int) error,
) (timings study.Figures, operations int64, err error) {
	from := time.Now().Add(warmUp)
	until := from.Add(length)
	latencies := make([][]time.Duration, l.Clients)
	var all, finished, timedNanos atomic.Int64

	clients, ctx := errgroup.WithContext(ctx)
	for i := range l.Clients {
		clients.Go(func() error {
			random := rand.New(rand.NewPCG(l.Seed, uint64(i))) // same pauses in both runs of a pair
			isFinished := false
			for finished.Load() < int64(l.Clients) {
				turn := time.Now()
				time.Sleep(time.Duration(random.Float64() * float64(l.Think)))
				began := time.Now()
				if err := operate(ctx, i); err != nil {
					return err
				}
				ended := time.Now()
				all.Add(1)
				if isFinished || turn.Before(from) {
					continue
				}
				latencies[i] = append(latencies[i], ended.Sub(began))
				timedNanos.Add(int64(ended.Sub(turn)))
				if !ended.Before(until) {
					isFinished = true
					finished.Add(1)
				}
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		return nil, 0, err
	}
	sorted := slices.Sorted(slices.Values(slices.Concat(latencies...)))
	meanElapsed := time.Duration(timedNanos.Load() / int64(l.Clients))
	return study.Timings(sorted, meanElapsed), all.Load(), nil
}

// operate runs one operation for the i-th client.
func (l *load) operate(ctx context.Context, i int) error {
	switch l.Operation {
	case sim.OpPut:
		return l.client.Raw().Put(ctx, key(i%l.Regions, uint64(i)), l.value())
	case sim.OpGet:
		return l.getOrPut(ctx, key(i%l.Regions, 0))
	case sim.OpUpdate:
		return l.update(ctx)
	}
	// A transaction writes one key in each region.
	return l.client.Run(ctx, func(t *client.Txn) error {
		t.Mode = l.Commit
		for region := range l.Regions {
			if err := t.Set(key(region, t.StartTS()), l.value()); err != nil {
				return err
			}
		}
		return nil
	})
}

// getOrPut runs the next operation in a workload with gets.
func (l *load) getOrPut(ctx context.Context, key []byte) error {
	n := int(l.begun.Add(1)) - 1
	switch {
	case sim.IsWrite(n, l.WritePercent):
		return l.client.Raw().Put(ctx, key, l.value())
	case l.LogReads:
		return l.client.Raw().Put(ctx, key, []byte("a get"))
	}
	_, _, err := l.client.Raw().Get(ctx, key)
	return err
}

// update reads and writes one hot key in each region until a transaction commits. Like the
// simulator, it does its own retries, because Run would switch to pessimistic locks.
func (l *load) update(ctx context.Context) error {
	var keys [][]byte
	for region := range l.Regions {
		keys = append(keys, key(region, rand.Uint64N(uint64(l.HotKeys))))
	}
	attempt := func(t *client.Txn) error {
		t.Mode = l.Commit
		if _, err := t.BatchGet(ctx, keys); err != nil {
			return err
		}
		for _, k := range keys {
			if err := t.Set(k, l.value()); err != nil {
				return err
			}
		}
		return nil
	}
	for {
		err := l.client.RunWith(ctx, client.RunOptions{Attempts: 1}, attempt)
		if !client.IsConflict(err) {
			return err
		}
		l.aborts.Add(1)
	}
}

// A workload's clients and what they measure.

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"tinykv/internal/load"
	"tinykv/kv/client"
	"tinykv/kv/sim"
	"tinykv/labs/study"
)

// clients runs a workload's clients, which are goroutines sharing one client.Client.
type clients struct {
	*sim.Workload
	client *client.Client
	aborts atomic.Int64
}

// key returns the n-th key in the i-th region, such as "03/0000000000000007". Transactions encode
// their keys, and region boundaries are encoded too. Raw requests use the key as is. Either way,
// the key falls in the i-th region, because the encoding leaves the first eight bytes unchanged.
func key(i int, n uint64) []byte { return fmt.Appendf(nil, "%02d/%016d", i, n) }

func (c *clients) value() []byte { return make([]byte, c.ValueBytes) }

// isIdle reports whether the workload studies regions that receive few or no requests.
func (c *clients) isIdle() bool { return c.Duration > 0 }

// connecting is a load that makes the client open all its connections.
var connecting = load.Pattern{Clients: 8, Operations: 16}

// measure runs the clients for at least length. It returns their timings, and how much the stores'
// counters grew per operation.
func (c *clients) measure(ctx context.Context, length time.Duration) (study.Run, error) {
	pattern := c.Pattern
	if c.Rate > 0 {
		pattern.Operations = max(c.Operations, int(length.Seconds()*float64(c.Rate)))
		if _, err := connecting.Run(ctx, c.Seed, c.operate); err != nil {
			return study.Run{}, err
		}
		time.Sleep(settleTime)
	} else {
		pattern.Operations, pattern.Duration = 0, length
	}

	before, err := c.counters(ctx)
	if err != nil {
		return study.Run{}, err
	}
	c.aborts.Store(0)
	observed, err := pattern.Run(ctx, c.Seed, c.operate)
	if err != nil {
		return study.Run{}, err
	}
	run := study.NewRun(c.Workload, observed.Samples, observed.Throughput)
	result, operations := run.Figures, observed.Completed
	if !c.isIdle() { // idle stores would add many heartbeats during the wait
		time.Sleep(settleTime)
	}
	result[study.Aborts] = float64(c.aborts.Load()) / float64(operations)
	after, err := c.counters(ctx)
	if err != nil {
		return study.Run{}, err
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
	return run, nil
}

// operate runs the n-th operation for the i-th client.
func (c *clients) operate(ctx context.Context, i, n int) error {
	switch c.Operation {
	case sim.OpPut:
		return c.client.Raw().Put(ctx, key(i%c.Regions, uint64(i)), c.value())
	case sim.OpGet:
		return c.getOrPut(ctx, key(i%c.Regions, 0), n)
	case sim.OpUpdate:
		return c.update(ctx)
	}
	// A transaction writes one key in each region.
	return c.client.Run(ctx, func(t *client.Txn) error {
		t.Mode = c.Commit
		for region := range c.Regions {
			if err := t.Set(key(region, t.StartTS()), c.value()); err != nil {
				return err
			}
		}
		return nil
	})
}

// getOrPut runs the n-th operation in a workload with gets.
func (c *clients) getOrPut(ctx context.Context, key []byte, n int) error {
	switch {
	case c.OperationName(n) == "put":
		return c.client.Raw().Put(ctx, key, c.value())
	case c.LogReads:
		return c.client.Raw().Put(ctx, key, []byte("a get"))
	}
	_, _, err := c.client.Raw().Get(ctx, key)
	return err
}

// update reads and writes one hot key in each region until a transaction commits. Like the
// simulator, it does its own retries, because Run would switch to pessimistic locks.
func (c *clients) update(ctx context.Context) error {
	var keys [][]byte
	for region := range c.Regions {
		keys = append(keys, key(region, rand.Uint64N(uint64(c.HotKeys))))
	}
	attempt := func(t *client.Txn) error {
		t.Mode = c.Commit
		if _, err := t.BatchGet(ctx, keys); err != nil {
			return err
		}
		for _, k := range keys {
			if err := t.Set(k, c.value()); err != nil {
				return err
			}
		}
		return nil
	}
	for {
		err := c.client.RunWith(ctx, client.RunOptions{Attempts: 1}, attempt)
		if !client.IsConflict(err) {
			return err
		}
		c.aborts.Add(1)
	}
}

// A workload on a cluster of processes.

package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/sim"
	"tinykv/kv/tools/play"
	"tinykv/kv/txn/mvcc/memcomparable"
	"tinykv/labs/study"
	"tinykv/raft"
)

const (
	storeCPU   study.Metric = "CPU µs/op"         // the time of all stores
	busiestCPU study.Metric = "busiest CPU µs/op" // the time of the store that uses most

	warmUp      = 500 * time.Millisecond
	idleWarmUp  = 6 * time.Second // long enough for idle regions to hibernate
	measureTime = 2 * time.Second
	settleTime  = 400 * time.Millisecond // a store updates its counters every 200 ms
	timeLimit   = 3 * time.Minute        // for one call of measureCluster
)

// serveFlags returns the flags of tinykv serve for a workload.
func serveFlags(w *sim.Workload) (flags []string) {
	isNeeded := map[string]bool{
		"--reads=index":                  w.Raft.ReadMode == raft.ReadQuorum,
		"--with=async-apply":             w.AsyncApply,
		"--with=async-log-writes":        w.AsyncLogWrites,
		"--without=batching":             w.OneEventPerTurn,
		"--without=coalesced-appends":    w.Raft.EagerAppend,
		"--without=pipelining":           w.Raft.MaxInflightMessages == 1,
		"--without=parallel-append":      w.Raft.SequentialAppend,
		"--without=lazy-commit":          w.Raft.EagerCommit,
		"--without=batched-apply":        w.Limits.FullBatchBytes == 1,
		"--without=brief-lock-waits":     !w.BriefLockWaits,
		"--without=hibernation":          w.HibernateTicks == 0,
		"--without=coalesced-heartbeats": w.OneMessagePerFrame,
	}
	for flag, needed := range isNeeded {
		if needed {
			flags = append(flags, flag)
		}
	}
	return flags
}

// measureCluster starts three stores, and measures a workload on them.
func measureCluster(ctx context.Context, server, dir string, w *sim.Workload, flags ...string) (study.Figures, error) {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	cluster, err := play.Start(ctx, play.Config{
		Dir:          dir,
		Stores:       3,
		Program:      launcher.Program{Command: []string{server}},
		TickInterval: 100 * time.Millisecond,
		Flags:        append(serveFlags(w), flags...),
	})
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	c, err := client.New(client.Options{
		Scheduler:     []string{cluster.SchedulerAddr()},
		FollowerReads: w.FollowerReads,
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	l := &load{Workload: w, client: c}
	if err := l.prepare(ctx); err != nil {
		return nil, err
	}

	// Run the clients once without measuring.
	length := warmUp
	if l.isIdle() {
		length = idleWarmUp
	}
	if _, err := l.run(ctx, length); err != nil {
		return nil, err
	}
	return l.measure(ctx, measureTime)
}

// load runs the clients of a workload. They are goroutines that share one client.Client.
type load struct {
	*sim.Workload
	client *client.Client
	aborts atomic.Int64
	begun  atomic.Int64 // counts the operations of a workload with gets
}

// key returns the n-th key of the i-th region, such as "03/0000000000000007". Transactions encode
// their keys, and the region boundaries are encoded too. Raw requests use the key as it is. In both
// forms the key falls into the i-th region, because the encoding keeps the first eight bytes as
// they are.
func key(i int, n uint64) []byte { return fmt.Appendf(nil, "%02d/%016d", i, n) }

func (l *load) value() []byte { return make([]byte, l.ValueBytes) }

// prepare splits the regions, and writes the keys that clients read.
func (l *load) prepare(ctx context.Context) error {
	var boundaries [][]byte
	for i := 1; i < l.Regions; i++ {
		boundaries = append(boundaries, memcomparable.Encode(fmt.Appendf(nil, "%02d", i)))
	}
	// Repeat the request until the scheduler reports that all splits are done.
	isSplit := len(boundaries) == 0
	for !isSplit {
		_, percent, err := l.client.Scheduler().SplitRegions(ctx, boundaries)
		if err != nil {
			return fmt.Errorf("split the regions: %w", err)
		}
		isSplit = percent >= 100
	}
	for i := range l.Regions {
		if err := l.client.Raw().Put(ctx, key(i, 0), l.value()); err != nil {
			return err
		}
	}
	return nil
}

// isIdle reports whether clients pause between operations. In other workloads they call as fast as
// they can.
func (l *load) isIdle() bool { return l.Duration > 0 }

// measure runs the clients for a time. It returns their timings, and by how much the counters of
// the stores have grown per operation.
func (l *load) measure(ctx context.Context, length time.Duration) (study.Figures, error) {
	before, err := l.counters(ctx)
	if err != nil {
		return nil, err
	}
	l.aborts.Store(0)
	began := time.Now()
	latencies, err := l.run(ctx, length)
	if err != nil {
		return nil, err
	}
	result := study.Timings(latencies, time.Since(began))
	result[study.Aborts] = float64(l.aborts.Load()) / float64(len(latencies))
	after, err := l.counters(ctx)
	if err != nil {
		return nil, err
	}
	for store := range after {
		for metric, total := range after[store] {
			perOp := (total - before[store][metric]) / float64(len(latencies))
			result[metric] += perOp
			if metric == storeCPU {
				result[busiestCPU] = max(result[busiestCPU], perOp)
			}
		}
	}
	return result, nil
}

// run runs the clients for a time, and returns the latencies in ascending order. Each client
// finishes at least one operation.
func (l *load) run(ctx context.Context, length time.Duration) ([]time.Duration, error) {
	clients, ctx := errgroup.WithContext(ctx)
	latencies := make([][]time.Duration, l.Clients)
	end := time.Now().Add(length)
	for i := range latencies {
		clients.Go(func() error {
			for len(latencies[i]) == 0 || time.Now().Before(end) {
				began := time.Now()
				if err := l.operate(ctx, i); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], time.Since(began))
				if l.isIdle() {
					// In the simulator a client waits for up to Think, so for Think/2 on average.
					next := began.Add(l.Think / 2)
					time.Sleep(time.Until(next))
				}
			}
			return nil
		})
	}
	err := clients.Wait()
	all := slices.Concat(latencies...)
	return slices.Sorted(slices.Values(all)), err
}

// operate runs one operation of the i-th client.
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

// getOrPut runs the next operation of a workload with gets.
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

// update reads and writes one hot key in each region, until a transaction commits. It repeats the
// transaction itself, as the simulator does, because Run would change to pessimistic locks.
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

// counters returns the counters of each store, by its id.
func (l *load) counters(ctx context.Context) (map[uint64]study.Figures, error) {
	if !l.isIdle() { // idle stores would add many heartbeats meanwhile
		time.Sleep(settleTime)
	}
	stores, err := l.client.Scheduler().Stores(ctx)
	if err != nil {
		return nil, err
	}
	all := map[uint64]study.Figures{}
	for _, info := range stores {
		if all[info.Store.ID], err = scrape(ctx, info.Store.StatusAddress); err != nil {
			return nil, fmt.Errorf("read the metrics of store %d: %w", info.Store.ID, err)
		}
	}
	return all, nil
}

// series are the counters of a store, by their names in /metrics.
var series = map[string]study.Metric{
	`process_cpu_seconds_total`:                    storeCPU,
	`tinykv_transport_messages_total{type="sent"}`: study.Messages,
	`tinykv_transport_bytes_total{type="sent"}`:    study.Bytes,
	`tinykv_transport_frames_total{type="sent"}`:   study.Frames,
	`tinykv_store_log_syncs_total`:                 study.Syncs,
	`tinykv_store_data_writes_total`:               study.DataWrites,
}

// scrape reads the counters that the map series lists from a store's /metrics, where a line has a
// name, a space and a value. It is an error if a counter is missing.
func scrape(ctx context.Context, addr string) (study.Figures, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	found := study.Figures{}
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil && series[name] != "" {
			found[series[name]] = value
		}
	}
	for name, metric := range series {
		if _, ok := found[metric]; !ok {
			return nil, fmt.Errorf("%s is missing", name)
		}
	}
	found[storeCPU] *= 1e6 // from seconds to microseconds
	return found, nil
}

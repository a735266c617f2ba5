// Tens of thousands of regions under light load: the cost of each event in a cluster's life.

package bench

import (
	"context"
	"flag"
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	"tinykv/kv/txn/mvcc/memcomparable"
)

var regionCounts = flag.String("regions", "1000,10000,30000", "the sizes of the clusters of BenchmarkIdleRegions")

const (
	putInterval   = 50 * time.Millisecond
	shownErrors   = 10
	keysPerSplit  = 250
	missedSplit   = 1000             // regions created by the split that a store misses
	outage        = 30 * time.Second // how long a killed store stays down
	quietTime     = 10 * time.Second // how long to measure the CPU time of settled stores
	healthyTime   = 4 * time.Second  // health must stay ok for this long, because reports take seconds
	healthTimeout = 5 * time.Minute
	loopsPerCore  = 16 // busy loops that starve the cluster
)

// largeCluster consists of a client and three stores with default flags.
type largeCluster struct {
	*play.Cluster
	kv     *client.Client
	victim uint64 // the store to kill
	puts   int    // number of puts so far; each has its own key

	mu           sync.Mutex // guards acknowledged and the results of the running load
	acknowledged [][]byte
}

// BenchmarkIdleRegions splits a cluster and triggers one event after another, -rounds times. A
// client starts 20 puts per second on random keys. Each event reports:
//
//	failed          the puts that failed
//	slowest-s       the slowest put
//	event-s         how long the event took
//	healthy-s       the time from the end of the event until the health report stayed ok
//	cpu-s           the CPU time of the busiest store; for a restarted store, since its start
//	peak-MiB        the peak resident memory of such a store
//	settled-cores   the busiest store's CPU time per second, once the cluster has settled
//
// The benchmark fails if the cluster doesn't become healthy or loses an acknowledged key.
func BenchmarkIdleRegions(b *testing.B) {
	for count := range strings.SplitSeq(*regionCounts, ",") {
		regions, err := strconv.Atoi(count)
		require.NoError(b, err, "-regions takes numbers with commas between them")
		b.Run(count, func(b *testing.B) {
			c := &largeCluster{Cluster: startWithFlags(b)}
			_, c.kv = newClient(b, c.Cluster, batchedRPCs)
			c.victim = c.Stores()[2]
			c.measure(b, "split", func(b *testing.B) {
				for keys := range slices.Chunk(boundaries(regions), keysPerSplit) {
					splitAt(b, c.Cluster, keys...)
				}
				c.awaitLeaders(b, c.victim, hasFairShare)
			})
			for range *rounds {
				c.measure(b, "idle", c.settle)
				c.measure(b, "kill", c.killAndReturn)
				c.measure(b, "evict", c.evict)
				c.measure(b, "kill-after-evict", c.killAndReturn)
				c.measure(b, "restart-all", c.restartAll)
				c.measure(b, "miss-split", c.missSplit)
			}
			c.measure(b, "gc", c.collectGarbage)
			c.measure(b, "starve", c.starve)
		})
	}
}

// measure triggers an event under light load and waits until the cluster is healthy.
func (c *largeCluster) measure(b *testing.B, name string, event func(b *testing.B)) {
	passed := b.Run(name, func(b *testing.B) {
		before := c.cpuByProcess(b)
		begun := time.Now()
		stopLoad := sync.OnceFunc(c.startLoad(b))
		defer stopLoad()
		event(b)
		b.ReportMetric(time.Since(begun).Seconds(), "event-s")
		b.ReportMetric(c.awaitHealth(b).Seconds(), "healthy-s")
		stopLoad()

		b.ReportMetric(c.busiestSince(b, before).Seconds(), "cpu-s")
		peak := 0.0
		for pid := range c.cpuByProcess(b) {
			peak = max(peak, takePeakMiB(b, pid))
		}
		b.ReportMetric(peak, "peak-MiB")
		b.ReportMetric(0, "ns/op")

		ctx, cancel := context.WithTimeout(b.Context(), healthTimeout) // busy loops may still be running
		defer cancel()
		values, err := c.kv.Raw().BatchGet(ctx, c.acknowledged)
		require.NoError(b, err)
		require.Equal(b, c.acknowledged, values, "each acknowledged put has written its key as its value")
		time.Sleep(hibernateTime)
	})
	if !passed {
		b.FailNow() // the next event needs a healthy cluster
	}
}

// startLoad starts a put every putInterval, even if earlier puts haven't completed. The returned
// function waits for the puts and reports on them.
func (c *largeCluster) startLoad(b *testing.B) (stop func()) {
	var failures []error
	var slowest time.Duration
	put := func(k []byte) {
		begun := time.Now()
		err := c.kv.Raw().Put(b.Context(), k, k)
		c.mu.Lock()
		defer c.mu.Unlock()
		slowest = max(slowest, time.Since(begun))
		if err != nil {
			failures = append(failures, err)
			return
		}
		c.acknowledged = append(c.acknowledged, k)
	}

	ctx, cancel := context.WithCancel(b.Context())
	var calls sync.WaitGroup
	calls.Go(func() {
		for ctx.Err() == nil {
			time.Sleep(putInterval)
			c.puts++
			k := fmt.Appendf(key(c.puts), "-%d", c.puts)
			calls.Go(func() { put(k) })
		}
	})
	return func() {
		cancel()
		calls.Wait()
		b.ReportMetric(float64(len(failures)), "failed")
		b.ReportMetric(slowest.Seconds(), "slowest-s")
		for _, err := range failures[:min(len(failures), shownErrors)] {
			b.Log(err)
		}
	}
}

// awaitHealth returns the time until the health report last showed a problem.
func (c *largeCluster) awaitHealth(b *testing.B) (took time.Duration) {
	for begun := time.Now(); time.Since(begun) < took+healthyTime; time.Sleep(time.Second) {
		health, err := admin.Regions{Scheduler: c.kv.Scheduler()}.Health(b.Context())
		if err != nil || len(health) > 0 {
			took = time.Since(begun)
			require.Less(b, took, healthTimeout, "health: %v; error: %v", health, err)
		}
	}
	return took
}

func hasFairShare(leaders, regions int) bool { return 10*leaders >= 3*regions }

// awaitLeaders waits until the number of regions a store leads satisfies isReached.
func (c *largeCluster) awaitLeaders(b *testing.B, storeID uint64, isReached func(leaders, regions int) bool) {
	for begun := time.Now(); ; time.Sleep(time.Second) {
		regions, err := c.kv.Scheduler().AllRegions(b.Context())
		require.NoError(b, err)
		leaders := 0
		for _, r := range regions {
			if r.Leader.StoreID == storeID {
				leaders++
			}
		}
		if isReached(leaders, len(regions)) {
			return
		}
		require.Less(b, time.Since(begun), healthTimeout, "store %d leads %d regions", storeID, leaders)
	}
}

// cpuByProcess returns the CPU time of each running store, keyed by process id.
func (c *largeCluster) cpuByProcess(b *testing.B) map[int]time.Duration {
	times := map[int]time.Duration{}
	for _, id := range c.Stores() {
		if p := c.Process(id); p.Running() {
			times[p.PID()] = cpuOf(b, []int{p.PID()})
		}
	}
	return times
}

// busiestSince returns the most CPU time any store has used since a call to cpuByProcess.
func (c *largeCluster) busiestSince(b *testing.B, before map[int]time.Duration) (most time.Duration) {
	for pid, used := range c.cpuByProcess(b) {
		most = max(most, used-before[pid])
	}
	return most
}

// settle measures the running stores while nothing is happening.
func (c *largeCluster) settle(b *testing.B) {
	before := c.cpuByProcess(b)
	time.Sleep(quietTime)
	b.ReportMetric(c.busiestSince(b, before).Seconds()/quietTime.Seconds(), "settled-cores")
}

// killAndReturn kills a store that leads its share of the regions and restarts it after the outage.
func (c *largeCluster) killAndReturn(b *testing.B) {
	c.awaitLeaders(b, c.victim, hasFairShare)
	c.causeOutage(b)
}

func (c *largeCluster) causeOutage(b *testing.B) {
	require.NoError(b, c.Kill(c.victim))
	time.Sleep(outage - quietTime)
	c.settle(b)
	require.NoError(b, c.Restart(b.Context(), c.victim))
}

// evict moves all leaders off the first store, as for a planned shutdown, and then allows them
// back.
func (c *largeCluster) evict(b *testing.B) {
	id := c.Stores()[0]
	body := fmt.Sprintf(`{"name": "evict-leader-scheduler", "store_id": %d}`, id)
	callScheduler(b, c.Cluster, http.MethodPost, "/schedulers", body)
	c.awaitLeaders(b, id, func(leaders, _ int) bool { return leaders == 0 })
	callScheduler(b, c.Cluster, http.MethodDelete, "/schedulers/evict-leader-scheduler", "")
}

// restartAll kills and restarts all stores.
func (c *largeCluster) restartAll(b *testing.B) {
	require.NoError(b, c.Restart(b.Context(), c.Stores()...))
}

// missSplit splits one region into many while a store is down.
func (c *largeCluster) missSplit(b *testing.B) {
	require.NoError(b, c.Kill(c.victim))
	time.Sleep(hibernateTime)
	now := time.Now().Unix() // each round needs new keys
	var keys [][]byte
	for i := range missedSplit {
		keys = append(keys, memcomparable.Encode(fmt.Appendf(nil, "g%d-%04d", now, i)))
	}
	before := c.countRegions(b)
	splitAt(b, c.Cluster, keys...)
	require.Equal(b, before+missedSplit, c.countRegions(b))
	time.Sleep(hibernateTime)
	require.NoError(b, c.Restart(b.Context(), c.victim))
}

func (c *largeCluster) countRegions(b *testing.B) int {
	regions, err := c.kv.Scheduler().AllRegions(b.Context())
	require.NoError(b, err)
	return len(regions)
}

// collectGarbage advances the GC safe point, which visits each region twice: the client looks for
// old locks, and a few seconds later each leader looks for old versions.
func (c *largeCluster) collectGarbage(b *testing.B) {
	ctx, cancel := context.WithTimeout(b.Context(), healthTimeout)
	defer cancel()
	_, err := c.kv.CollectGarbage(ctx, math.MaxInt64)
	require.NoError(b, err)
	time.Sleep(settleTime)
}

// starve runs busy loops for a minute, during which a store is killed and restarted. A quarter of
// the loops then keep running, which leaves enough CPU time for idle regions but not enough to keep
// them all awake.
func (c *largeCluster) starve(b *testing.B) {
	c.awaitLeaders(b, c.victim, hasFairShare)
	busyLoop := launcher.Program{Command: []string{"sh", "-c", "while :; do :; done"}}
	for i := range loopsPerCore * runtime.NumCPU() {
		loop, err := launcher.Start(busyLoop, filepath.Join(b.TempDir(), "log"))
		require.NoError(b, err)
		if i%4 != 0 {
			defer loop.Kill()
		} else {
			b.Cleanup(loop.Kill)
		}
	}
	end := time.After(time.Minute)
	c.causeOutage(b)
	<-end
}

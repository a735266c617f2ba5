// Many regions: how they affect cluster restart time, puts and gets.

package bench

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"tinykv/kv/tools/play"
)

const (
	manyRegions   = 1000
	settleTime    = 15 * time.Second // time for idle regions to hibernate and for earlier work to finish
	hibernateTime = 4 * time.Second  // time for idle regions to hibernate
)

// split divides the keys into the given number of equal-sized regions.
func split(b *testing.B, c *play.Cluster, regions int) {
	b.Helper()
	splitAt(b, c, boundaries(regions)...)
}

// boundaries returns the split keys for the given number of equal-sized regions. The keys are
// 64-bit hexadecimal numbers (see key).
func boundaries(regions int) (keys [][]byte) {
	for i := 1; i < regions; i++ {
		keys = append(keys, fmt.Appendf(nil, "%016x", uint64(i)*(math.MaxUint64/uint64(regions))))
	}
	return keys
}

// splitAt makes each key the start of a region.
func splitAt(b *testing.B, c *play.Cluster, keys ...[]byte) {
	b.Helper()
	ctx, cl := newClient(b, c, unaryCalls)
	for percentDone := 0; len(keys) > 0 && percentDone < 100; {
		var err error
		_, percentDone, err = cl.Scheduler().SplitRegions(ctx, keys)
		require.NoError(b, err)
	}
}

// restart kills and restarts all stores. It returns the time until all are ready and the time until
// the first read completes.
func restart(b *testing.B, c *play.Cluster, s *system) (ready, firstRead time.Duration) {
	b.Helper()
	for _, id := range c.Stores() {
		require.NoError(b, c.Kill(id))
	}
	begun := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, id := range c.Stores() {
		require.NoError(b, c.Restart(ctx, id))
	}
	ready = time.Since(begun)
	require.NoError(b, s.getSome(0, 0))
	return ready, time.Since(begun)
}

// BenchmarkRestartAfterWrites writes 1,000 MiB to a thousand regions, restarting all stores after
// every 100 MiB. A store reads its entire raft log on startup, so the restart times grow unless the
// logs are compacted.
func BenchmarkRestartAfterWrites(b *testing.B) {
	const (
		restarts = 10
		clients  = 100
		putsEach = 256 // each value is 4 KiB, so the clients write 100 MiB in total
	)
	c := startCluster(b, "lease")
	s := stores(b, c, batchedRPCs)
	s.load(b)
	split(b, c, manyRegions)
	large := make([]byte, 4<<10)
	var firstReads []time.Duration
	for i := range restarts {
		time.Sleep(hibernateTime) // let every region elect a leader
		var writers errgroup.Group
		for client := range clients {
			writers.Go(func() (err error) {
				for n := 0; n < putsEach && err == nil; n++ {
					err = s.put(client, key(client*putsEach+n), large)
				}
				return err
			})
		}
		require.NoError(b, writers.Wait())
		ready, firstRead := restart(b, c, s)
		fmt.Printf("after %4d MiB: ready in %.1f s, first read after %.1f s\n",
			100*(i+1), ready.Seconds(), firstRead.Seconds())
		firstReads = append(firstReads, firstRead)
	}
	b.ReportMetric(slices.Max(firstReads).Seconds(), "s-until-first-read-at-most")
	b.ReportMetric(0, "ns/op")
}

// layout specifies the number of regions and where their leaders are.
type layout struct {
	regions int
	leaders string // "together": on one store, like the leader of a single region; "spread": balanced, as by default
}

func (l layout) String() string { return fmt.Sprintf("%d-%s", l.regions, l.leaders) }

// grantLeaders makes one store lead all regions, including future ones.
func grantLeaders(b *testing.B, c *play.Cluster) {
	b.Helper()
	body := fmt.Sprintf(`{"name": "grant-leader-scheduler", "store_id": %d}`, c.Stores()[0])
	callScheduler(b, c, http.MethodPost, "/schedulers", body)
}

// callScheduler sends a request to the scheduler's HTTP API.
func callScheduler(b *testing.B, c *play.Cluster, method, path, body string) {
	b.Helper()
	url := "http://" + c.SchedulerAddr() + "/pd/api/v1" + path
	req, err := http.NewRequestWithContext(b.Context(), method, url, strings.NewReader(body))
	require.NoError(b, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(b, err)
	require.NoError(b, resp.Body.Close())
	require.Equal(b, http.StatusOK, resp.StatusCode)
}

// BenchmarkPutRegions measures puts and gets of uniformly random keys in up to 10,000 regions. With
// the leaders together, only the number of regions changes. With the leaders spread, the clients
// also talk to three stores. Running with -without hibernation shows what hibernation costs here.
//
// Each layout has its own three-store cluster. A single-region cluster is measured just before it,
// because the speed of a shared machine varies within seconds. At the end, the benchmark prints the
// medians over all rounds.
func BenchmarkPutRegions(b *testing.B) {
	layouts := []layout{
		{regions: 100, leaders: "spread"},
		{regions: manyRegions, leaders: "together"},
		{regions: manyRegions, leaders: "spread"},
		{regions: 10_000, leaders: "spread"},
	}
	single := startLayout(b, layout{regions: 1, leaders: "together"})
	var t table
	for _, l := range layouts {
		b.Run(l.String(), func(b *testing.B) {
			many := startLayout(b, l)
			for round := range *rounds {
				// Regions that are awake would take CPU time away from the single-region cluster.
				time.Sleep(hibernateTime)
				t.measure(b, round, l.String()+"-baseline", "put", single, single.putAny)
				t.measure(b, round, l.String()+"-baseline", "get", single, single.getAny)
				t.measure(b, round, l.String(), "put", many, many.putAny)
				t.measure(b, round, l.String(), "get", many, many.getAny)
			}
		})
	}
	t.printRegions(layouts)
}

// startLayout starts a cluster with layout l and waits for it to settle.
func startLayout(b *testing.B, l layout) *system {
	c := &largeCluster{Cluster: startCluster(b, "lease")}
	_, c.kv = newClient(b, c.Cluster, batchedRPCs)
	if l.leaders == "together" {
		grantLeaders(b, c.Cluster)
	}
	s := stores(b, c.Cluster, batchedRPCs)
	s.load(b)
	split(b, c.Cluster, l.regions)
	if l.leaders == "spread" {
		for _, id := range c.Stores() {
			c.awaitLeaders(b, id, hasFairShare)
		}
	}
	c.awaitHealth(b)
	return s
}

// anyKey returns a random loaded key, using the operation number n as the seed.
func anyKey(n int) []byte { return key(rand.New(rand.NewPCG(uint64(n), 0)).IntN(clusterKeys)) }

func (s *system) putAny(c, n int) error { return s.put(c, anyKey(n), value()) }

func (s *system) getAny(c, n int) error { return s.get(c, anyKey(n)) }

// printRegions prints a Markdown table that compares each layout with a single region.
func (t *table) printRegions(layouts []layout) {
	fmt.Println("| operation | clients | regions | leaders | ops/s | of one region | CPU µs, all stores | CPU µs, " +
		"busiest store |")
	fmt.Println("|---|---|---|---|---|---|---|---|")
	for _, operation := range []string{"put", "get"} {
		for _, clients := range []int{1, 100} {
			for _, l := range layouts {
				one := t.find(l.String()+"-baseline", operation, clients)
				r := t.find(l.String(), operation, clients)
				if r == nil || one == nil {
					continue // excluded by -bench
				}
				rate := func(p pace) float64 { return p.rate }
				ratio := r.median(func(round int) float64 { return r.paces[round].rate / one.paces[round].rate })
				servers := func(p pace) float64 { return micros(p.servers) }
				busiest := func(p pace) float64 { return micros(p.busiest) }
				fmt.Printf("| %s | %d | %d | %s |", operation, clients, l.regions, l.leaders)
				fmt.Printf(" %.0f (%.0f) | %.2f |", r.medianOf(rate), one.medianOf(rate), ratio)
				fmt.Printf(" %.0f (%.0f) |", r.medianOf(servers), one.medianOf(servers))
				fmt.Printf(" %.0f (%.0f) |\n", r.medianOf(busiest), one.medianOf(busiest))
			}
		}
	}
}

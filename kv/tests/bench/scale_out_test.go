// Scale-out: a cluster grows under load. All processes share one machine, so adding stores can't
// increase throughput here, but the stores' CPU times show whether the work is spread out. If each
// store had its own machine, the busiest one would be the bottleneck.

package bench

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
)

var phaseSeconds = flag.Int("phase-seconds", 75, "how long BenchmarkScaleOut watches each size of the cluster")

const (
	scaleOutClients = 200
	// windowSeconds is the period over which a share or a rate is measured.
	windowSeconds = 15
	// A share has settled once it stays within settledTolerance of its final value.
	settledTolerance = 0.15
)

// BenchmarkScaleOut has clients put random keys while the cluster grows from three stores to six
// and then nine. The stores and the scheduler use their default flags. One cluster starts with a
// single region, another with 54. etcd runs as separate clusters of three, five and seven members.
// At the end, the benchmark prints a table.
func BenchmarkScaleOut(b *testing.B) {
	require.GreaterOrEqual(b, *phaseSeconds, windowSeconds, "-phase-seconds")
	var rows []string
	addRow := func(format string, args ...any) {
		rows = append(rows, fmt.Sprintf(format, args...))
		fmt.Println(rows[len(rows)-1]) // show progress
	}
	for _, regions := range []int{1, 54} {
		b.Run(fmt.Sprint("regions=", regions), func(b *testing.B) {
			cluster := startWithFlags(b)
			s := stores(b, cluster, batchedRPCs)
			s.load(b)
			split(b, cluster, regions)
			ctx, c := newClient(b, cluster, unaryCalls)
			load := startPuts(b, s)
			for _, size := range []int{3, 6, 9} {
				require.NoError(b, cluster.AddStores(ctx, size-len(cluster.Stores())))
				p := load.watch(b, pidsOf(cluster), *phaseSeconds)
				now, err := c.Scheduler().ScanRegions(ctx, region.Range{}, math.MaxInt32)
				require.NoError(b, err)
				addRow("| from %d | %d | %d | %.0f%% | %.2f | %d s | %d | %.0f | %.0f |",
					regions, size, len(now), 100*p.lastShare(), p.lastShare()*float64(size), p.secondsUntilSettled(),
					p.failures(), p.rate(0), p.rate(p.lastWindow()))
			}
		})
	}
	for _, size := range []int{3, 5, 7} {
		b.Run(fmt.Sprint("etcd=", size), func(b *testing.B) {
			s := startEtcdOf(b, size)
			p := startPuts(b, s).watch(b, s.pids, windowSeconds)
			addRow("| etcd | %d | | %.0f%% | %.2f | | %d | | %.0f |",
				size, 100*p.lastShare(), p.lastShare()*float64(size), p.failures(), p.rate(0))
		})
	}
	fmt.Println("\n| regions | stores | regions at the end | busiest store | times its fair share | settled after |" +
		" failed puts | puts/s at first | puts/s at the end |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|")
	for _, row := range rows {
		fmt.Println(row)
	}
}

// putLoad counts the puts made by clients that run until their benchmark ends.
type putLoad struct{ done, failed atomic.Int64 }

func startPuts(b *testing.B, s *system) *putLoad {
	load := &putLoad{}
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for c := range scaleOutClients {
		random := rand.New(rand.NewPCG(uint64(c), 0))
		clients.Go(func() {
			for ctx.Err() == nil {
				if err := s.put(c, key(random.IntN(clusterKeys)), value()); err == nil {
					load.done.Add(1)
				} else if load.failed.Add(1) == 1 {
					b.Log("the first failed put:", err)
				}
			}
		})
	}
	b.Cleanup(func() {
		stop()
		clients.Wait()
	})
	return load
}

// reading holds the counters at one point in time.
type reading struct {
	at           time.Time
	cpu          []time.Duration // per server
	done, failed int64
}

// phase holds one reading from the start of a period and one from the end of each second in it. A
// window within the phase is identified by the second at which it starts.
type phase []reading

// watch samples the counters for the given number of seconds.
func (l *putLoad) watch(b *testing.B, pids []int, seconds int) (p phase) {
	begun := time.Now()
	for second := range seconds + 1 {
		time.Sleep(time.Until(begun.Add(time.Duration(second) * time.Second)))
		r := reading{at: time.Now(), done: l.done.Load(), failed: l.failed.Load()}
		for _, pid := range pids {
			r.cpu = append(r.cpu, cpuOf(b, []int{pid}))
		}
		p = append(p, r)
	}
	return p
}

func (p phase) lastWindow() int { return len(p) - 1 - windowSeconds }

func (p phase) failures() int64 { return p[len(p)-1].failed - p[0].failed }

// rate returns the puts per second in a window.
func (p phase) rate(window int) float64 {
	first, last := p[window], p[window+windowSeconds]
	return float64(last.done-first.done) / last.at.Sub(first.at).Seconds()
}

// share returns the busiest server's share of the total server CPU time in a window.
func (p phase) share(window int) float64 {
	var used []time.Duration
	var total time.Duration
	for i, before := range p[window].cpu {
		used = append(used, p[window+windowSeconds].cpu[i]-before)
		total += used[i]
	}
	return float64(slices.Max(used)) / float64(total)
}

func (p phase) lastShare() float64 { return p.share(p.lastWindow()) }

// secondsUntilSettled returns the first window from which the share stays near its final value.
func (p phase) secondsUntilSettled() int {
	window := p.lastWindow()
	for window > 0 && math.Abs(p.share(window-1)/p.lastShare()-1) <= settledTolerance {
		window--
	}
	return window
}

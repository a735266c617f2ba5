// Mixed workloads that run for ten minutes. A cost that grows with a key's history doesn't show up
// in a run of a few seconds.

package bench

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/client"
	"tinykv/kv/txn/mvcc/memcomparable"
)

var minutes = flag.Int("minutes", 10, "how long BenchmarkEndurance runs")

// activity is one of the workloads that run concurrently.
type activity struct {
	name    string
	clients int
	step    func(random *rand.Rand, n int) error // n counts the steps of one client

	done  atomic.Int64 // steps completed in the current minute
	rates []float64    // steps per second for each past minute
}

func activities(ctx context.Context, c *client.Client) []*activity {
	const accounts = 9
	raw := c.Raw()
	add := incrementWith(c, client.RunOptions{Pessimistic: true})
	move := transferWith(c, client.RunOptions{})
	return []*activity{
		{name: "counter", clients: 16, step: func(*rand.Rand, int) error {
			_, err := add(ctx, 0, "hot counter", func() error { return nil })
			return err
		}},
		{name: "transfers", clients: 4, step: func(random *rand.Rand, _ int) error {
			pair := random.Perm(accounts)
			return move(ctx, 0, account(pair[0]), account(pair[1]), func() {})
		}},
		{name: "scans", clients: 1, step: func(*rand.Rand, int) error {
			return c.Run(ctx, func(t *client.Txn) error {
				_, err := t.Scan(ctx, client.ScanOptions{Start: []byte("a"), End: []byte("d")}, accounts)
				return err
			})
		}},
		{name: "overwrites", clients: 2, step: func(random *rand.Rand, _ int) error {
			k := fmt.Appendf(nil, "raw %d", random.IntN(clusterKeys))
			if _, _, err := raw.Get(ctx, k); err != nil {
				return err
			}
			return raw.Put(ctx, k, value())
		}},
		{name: "queue", clients: 1, step: func(_ *rand.Rand, n int) error {
			item := fmt.Appendf(nil, "queue %09d", n)
			if err := raw.Put(ctx, item, value()); err != nil {
				return err
			}
			// To reach the head of the queue, the scan must skip the tombstones of all earlier
			// items.
			if _, err := raw.Scan(ctx, client.ScanOptions{Start: []byte("queue")}, 1); err != nil {
				return err
			}
			return raw.Delete(ctx, item)
		}},
	}
}

// BenchmarkEndurance runs all activities on one cluster, regardless of b.N. It prints their rates
// every minute and reports the last minute's rates as fractions of the first minute's.
func BenchmarkEndurance(b *testing.B) {
	cluster := startCluster(b, "lease")
	splitAt(b, cluster, memcomparable.Encode([]byte("b")))
	splitAt(b, cluster, memcomparable.Encode([]byte("c")))
	ctx, c := newClient(b, cluster, batchedRPCs)
	write(b, ctx, c, [][]byte{account(0), account(1), account(2)}, nil) // waits until the regions have leaders

	all := activities(b.Context(), c)
	var over atomic.Bool
	var clients sync.WaitGroup
	for _, a := range all {
		for seed := range uint64(a.clients) {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(seed, 0))
				for n := 0; !over.Load() && assert.NoError(b, a.step(random, n), a.name); n++ {
					a.done.Add(1)
				}
			})
		}
	}
	for minute := 1; minute <= *minutes && !b.Failed(); minute++ {
		time.Sleep(time.Minute)
		fmt.Printf("minute %2d:", minute)
		for _, a := range all {
			rate := float64(a.done.Swap(0)) / time.Minute.Seconds()
			a.rates = append(a.rates, rate)
			fmt.Printf("  %s %.0f/s", a.name, rate)
			b.ReportMetric(rate/a.rates[0], a.name+"-last/first")
		}
		fmt.Println()
	}
	over.Store(true)
	clients.Wait()
	b.ReportMetric(0, "ns/op")
}

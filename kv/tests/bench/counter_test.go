// One counter that all clients increment: the worst case for transactions.

package bench

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"tinykv/internal/load"
	"tinykv/kv/client"
)

var (
	counterClients = []int{1, 64, 300}
	counterTime    = flag.Duration("counter-time", 3*time.Second,
		"how long the clients of BenchmarkCounter and BenchmarkBank begin transactions")
	errOver = errors.New("the run is over")
)

// An increment adds 1 to key on behalf of client c and returns the new value. It calls attempt at
// the start of each attempt and gives up if that returns an error.
type increment func(ctx context.Context, c int, key string, attempt func() error) (int, error)

// BenchmarkCounter measures increments of one key with three replicas. An optimistic increment is
// retried until it commits. A pessimistic one first takes a lock, either ours or etcd's
// concurrency.Mutex. At the end it prints the medians over all rounds as the table shown in
// doc/reference/benchmarks.md.
func BenchmarkCounter(b *testing.B) {
	var t table
	for round := range *rounds {
		b.Run(fmt.Sprintf("%d/etcd", round+1), func(b *testing.B) {
			etcd := startEtcd(b).etcd
			t.measureCounter(b, round, "etcd, optimistic", etcdSwap(etcd))
			t.measureCounter(b, round, "etcd, pessimistic", etcdLocked(b, etcd))
		})
		b.Run(fmt.Sprintf("%d/stores", round+1), func(b *testing.B) {
			ctx, c := newClient(b, startCluster(b, "lease"), batchedRPCs)
			write(b, ctx, c, [][]byte{key(0)}, nil) // waits until the region has a leader
			t.measureCounter(b, round, "optimistic", incrementWith(c, client.RunOptions{}))
			t.measureCounter(b, round, "pessimistic", incrementWith(c, client.RunOptions{Pessimistic: true}))
		})
	}
	fmt.Println("| clients | etcd, optimistic | etcd, pessimistic | optimistic | pessimistic |\n|---|---|---|---|---|")
	for _, clients := range counterClients {
		fmt.Printf("| %d |", clients)
		for _, name := range []string{"etcd, optimistic", "etcd, pessimistic", "optimistic", "pessimistic"} {
			if r := t.find(name, "counter", clients); r != nil {
				fmt.Print(" ", describeAttempts(r))
			}
			fmt.Print(" |")
		}
		fmt.Println()
	}
}

// measureCounter runs for counterTime regardless of b.N, because a fixed number of optimistic
// increments may take minutes. After that, attempts in flight finish and no new ones begin. A
// failed or lost increment aborts the benchmark.
func (t *table) measureCounter(b *testing.B, round int, name string, add increment) {
	for _, clients := range counterClients {
		b.Run(fmt.Sprintf("%s/%d", name, clients), func(b *testing.B) {
			key := fmt.Sprint("counter ", name, clients, b.N) // a new counter for each run
			begun := time.Now()
			var attempts atomic.Int64
			// add calls beginAttempt before each attempt. Returning errOver stops the client.
			beginAttempt := func() error {
				if time.Since(begun) > *counterTime {
					return errOver
				}
				attempts.Add(1)
				return nil
			}

			// Each client records the latency and result of each of its increments.
			times := make([][]time.Duration, clients)
			values := make([][]int, clients)
			var done sync.WaitGroup
			for c := range clients {
				done.Go(func() {
					for {
						start := time.Now()
						ctx, cancel := context.WithTimeout(b.Context(), client.DefaultTimeout)
						value, err := add(ctx, c, key, beginAttempt)
						cancel()
						if errors.Is(err, errOver) || !assert.NoError(b, err) {
							return
						}
						times[c] = append(times[c], time.Since(start))
						values[c] = append(values[c], value)
					}
				})
			}
			done.Wait()

			all := sortedConcat(times)
			elapsed := time.Since(begun)
			for i, value := range sortedConcat(values) {
				require.Equal(b, i+1, value, "each value of the counter is written once")
			}
			t.row(name, "counter", clients).paces[round] = reportAttempts(b, all, elapsed, attempts.Load())
		})
	}
}

// sortedConcat merges all the lists into one sorted list.
func sortedConcat[T cmp.Ordered](lists [][]T) []T {
	all := slices.Concat(lists...)
	return slices.Sorted(slices.Values(all))
}

// reportAttempts reports the pace of transactions that were retried until they committed. times
// must be sorted.
func reportAttempts(b *testing.B, times []time.Duration, elapsed time.Duration, attempts int64) pace {
	commits := float64(len(times))
	p := pace{
		rate:    commits / elapsed.Seconds(),
		p99:     load.Percentile(times, 99),
		aborted: 1 - commits/float64(attempts),
	}
	b.ReportMetric(p.rate, "ops/s")
	b.ReportMetric(micros(p.p99), "p99-µs")
	b.ReportMetric(100*p.aborted, "aborted-%")
	b.ReportMetric(0, "ns/op")
	return p
}

// describeAttempts returns the rate, the 99th percentile, and the attempts per commit.
func describeAttempts(r *row) string {
	return fmt.Sprintf("%.0f/s, %.0f ms, %.1f",
		r.medianOf(func(p pace) float64 { return p.rate }),
		r.medianOf(func(p pace) float64 { return micros(p.p99) / 1000 }),
		r.medianOf(func(p pace) float64 { return 1 / (1 - p.aborted) }))
}

// next returns the counter's stored value plus 1. An empty value counts as 0.
func next(stored []byte) int {
	n, _ := strconv.Atoi(string(stored))
	return n + 1
}

func incrementWith(c *client.Client, opts client.RunOptions) increment {
	return func(ctx context.Context, _ int, key string, attempt func() error) (n int, err error) {
		err = c.RunWith(ctx, opts, func(t *client.Txn) error {
			if err := attempt(); err != nil {
				return err
			}
			stored, _, err := t.Get(ctx, []byte(key))
			if err != nil {
				return err
			}
			n = next(stored)
			return t.Set([]byte(key), []byte(strconv.Itoa(n)))
		})
		return n, err
	}
}

// etcdSwap uses etcd's own retry loop for optimistic transactions.
func etcdSwap(clients []*clientv3.Client) increment {
	return func(ctx context.Context, c int, key string, attempt func() error) (n int, err error) {
		_, err = concurrency.NewSTM(clients[c%connections], func(stm concurrency.STM) error {
			if err := attempt(); err != nil {
				return err
			}
			n = next([]byte(stm.Get(key)))
			stm.Put(key, strconv.Itoa(n))
			return nil
		}, concurrency.WithAbortContext(ctx))
		return n, err
	}
}

// etcdLocked reads and writes under a mutex, which requires a separate session per client.
func etcdLocked(b *testing.B, clients []*clientv3.Client) increment {
	sessions := make([]*concurrency.Session, slices.Max(counterClients))
	for c := range sessions {
		var err error
		sessions[c], err = concurrency.NewSession(clients[c%connections], concurrency.WithContext(b.Context()))
		require.NoError(b, err)
	}
	return func(ctx context.Context, c int, key string, attempt func() error) (n int, err error) {
		mutex := concurrency.NewMutex(sessions[c], "lock of "+key)
		etcd := sessions[c].Client()
		if err := attempt(); err != nil {
			return 0, err
		}
		if err := mutex.Lock(ctx); err != nil {
			return 0, err
		}
		read, err := etcd.Get(ctx, key)
		if err != nil {
			return 0, err
		}
		n = 1
		if len(read.Kvs) > 0 {
			n = next(read.Kvs[0].Value)
		}
		// A single request writes the counter and unlocks the mutex by deleting the mutex's key.
		_, err = etcd.Txn(ctx).Then(clientv3.OpPut(key, strconv.Itoa(n)), clientv3.OpDelete(mutex.Key())).Commit()
		return n, err
	}
}

// Transactions: the three commit modes compared with etcd's Txn, and a long scan.

package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc/memcomparable"
)

// workload describes which keys a benchmark's transactions use.
type workload struct {
	keys         int    // per transaction, alternating between the two regions
	distribution string // uniform or zipfian
	reads        bool   // a transaction reads its keys before writing them
}

var (
	workloads = []workload{
		{keys: 1, distribution: "uniform"},
		{keys: 1, distribution: "uniform", reads: true},
		{keys: 1, distribution: "zipfian", reads: true},
		{keys: 4, distribution: "uniform", reads: true},
		{keys: 4, distribution: "zipfian", reads: true},
	}
	txnClients = []int{1, 16, 64}
	modes      = []struct {
		name string
		mode client.CommitMode
	}{{"two-phase", client.TwoPhase}, {"async", client.AsyncCommit}, {"one-phase", client.OnePhase}}
)

func (w workload) String() string {
	if w.reads {
		return fmt.Sprintf("update %d, %s", w.keys, w.distribution)
	}
	return fmt.Sprintf("write %d, %s", w.keys, w.distribution)
}

// chooser returns a function that picks a transaction's keys. The slice all is sorted, and each
// half is one region.
func (w workload) chooser(seed int, all [][]byte) func() [][]byte {
	half := uint64(len(all) / 2)
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	draw := func() uint64 { return random.Uint64N(half) }
	if w.distribution == "zipfian" {
		const exponent = 1.01 // YCSB uses 0.99, but rand.Zipf needs a value above 1
		draw = rand.NewZipf(random, exponent, 1, half-1).Uint64
	}
	return func() (keys [][]byte) {
		for len(keys) < w.keys {
			region := uint64(len(keys) % 2)
			k := all[region*half+draw()]
			if !slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(k, other) }) {
				keys = append(keys, k)
			}
		}
		return keys
	}
}

// BenchmarkTransactions measures transactions with three replicas. Aborted transactions are counted
// but not retried. At the end, it prints the medians over all rounds as a table.
func BenchmarkTransactions(b *testing.B) {
	var all [][]byte
	for i := range clusterKeys {
		all = append(all, key(i))
	}
	slices.SortFunc(all, bytes.Compare)
	var t table
	for round := range *rounds {
		b.Run(fmt.Sprintf("%d/etcd", round+1), func(b *testing.B) {
			etcd := startEtcd(b)
			for _, w := range workloads {
				for _, clients := range txnClients {
					t.measureTransactions(b, round, "etcd", w, clients, all, etcd)
				}
			}
		})
		b.Run(fmt.Sprintf("%d/stores", round+1), func(b *testing.B) {
			cluster := startCluster(b, "lease")
			splitAt(b, cluster, memcomparable.Encode(all[len(all)/2]))
			ctx, c := newClient(b, cluster, batchedRPCs)
			write(b, ctx, c, all, value())
			for _, w := range workloads {
				for _, clients := range txnClients {
					for _, m := range modes {
						if m.mode == client.OnePhase && w.keys > 1 {
							continue // keys in two regions can't commit in one phase
						}
						s := &system{pids: pidsOf(cluster), transact: transactWith(ctx, c, m.mode)}
						t.measureTransactions(b, round, m.name, w, clients, all, s)
					}
				}
			}
		})
	}
	t.printTransactions()
}

// transactWith returns the system.transact function for our stores, which reports whether the
// transaction committed. An abort caused by another transaction is not an error.
func transactWith(
	ctx context.Context, c *client.Client, mode client.CommitMode,
) func(int, workload, [][]byte) (bool, error) {
	return func(_ int, w workload, keys [][]byte) (bool, error) {
		t, err := c.Begin(ctx)
		if err != nil {
			return false, err
		}
		defer t.Rollback()
		t.Mode = mode
		if w.reads {
			if _, err := t.BatchGet(ctx, keys); err != nil {
				return false, err
			}
		}
		if err := setAll(t, keys, value()); err != nil {
			return false, err
		}
		err = t.Commit(ctx)
		if errors.As(err, new(*txn.WriteConflictError)) || errors.As(err, new(*txn.TxnLockNotFoundError)) {
			return false, nil
		}
		return err == nil, err
	}
}

func setAll(t *client.Txn, keys [][]byte, value []byte) error {
	for _, k := range keys {
		if err := t.Set(k, value); err != nil {
			return err
		}
	}
	return nil
}

// write writes a new version of each key.
func write(b *testing.B, ctx context.Context, c *client.Client, keys [][]byte, value []byte) {
	b.Helper()
	for part := range slices.Chunk(keys, 500) {
		require.NoError(b, c.Run(ctx, func(t *client.Txn) error { return setAll(t, part, value) }))
	}
}

// measureTransactions measures one workload on one system and adds the result to the table. The
// workload chooses its keys from the slice all.
func (t *table) measureTransactions(
	b *testing.B, round int, name string, w workload, clients int, all [][]byte, s *system,
) {
	b.Run(fmt.Sprintf("%s/%v/%d", name, w, clients), func(b *testing.B) {
		choose := make([]func() [][]byte, clients)
		for c := range choose {
			choose[c] = w.chooser(c, all)
		}
		var aborts atomic.Int64
		serversBefore, ownBefore := cpuOf(b, s.pids), ownCPU()
		p := run(b, clients, func(c, _ int) error {
			keys := choose[c]()
			committed, err := s.transact(c, w, keys)
			if !committed {
				aborts.Add(1)
			}
			return err
		})
		p.aborted = float64(aborts.Load()) / float64(b.N)
		b.ReportMetric(100*p.aborted, "aborted-%")
		// Our scheduler runs in this process, so its CPU time counts as the client's.
		b.ReportMetric(micros(ownCPU()-ownBefore)/float64(b.N), "client-cpu-µs")
		b.ReportMetric(micros(cpuOf(b, s.pids)-serversBefore)/float64(b.N), "servers-cpu-µs")
		t.row(name, w.String(), clients).paces[round] = p
	})
}

// printTransactions prints a Markdown table. Each cell shows commits per second, the median
// latency, and the abort rate.
func (t *table) printTransactions() {
	fmt.Println("| keys | clients | etcd | two-phase | async | one-phase |\n|---|---|---|---|---|---|")
	for _, w := range workloads {
		for _, clients := range txnClients {
			fmt.Printf("| %v | %d |", w, clients)
			for _, name := range []string{"etcd", "two-phase", "async", "one-phase"} {
				if r := t.find(name, w.String(), clients); r != nil {
					commits := r.medianOf(func(p pace) float64 { return p.rate * (1 - p.aborted) })
					millis := r.medianOf(func(p pace) float64 { return micros(p.p50) / 1000 })
					percentAborted := r.medianOf(func(p pace) float64 { return 100 * p.aborted })
					fmt.Printf(" %.0f/s, %.2f ms, %.0f%%", commits, millis, percentAborted)
				}
				fmt.Print(" |")
			}
			fmt.Println()
		}
	}
}

// BenchmarkScan measures how fast one transaction iterates over a million keys on three stores,
// with one version per key and with ten. Keys and values are 16 bytes each.
func BenchmarkScan(b *testing.B) {
	keys := make([][]byte, 1_000_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "%016d", i)
	}
	ctx, c := newClient(b, startCluster(b, "lease"), unaryCalls)
	written := 0 // the number of versions written per key so far
	for _, versions := range []int{1, 10} {
		b.Run(fmt.Sprintf("%d-versions", versions), func(b *testing.B) {
			for ; written < versions; written++ {
				fmt.Printf("writing version %d of %d keys\n", written+1, len(keys))
				write(b, ctx, c, keys, fmt.Appendf(nil, "%016d", written))
			}
			for b.Loop() {
				found := 0
				require.NoError(b, c.Run(ctx, func(t *client.Txn) error {
					for _, err := range t.All(ctx, client.ScanOptions{}) {
						if err != nil {
							return err
						}
						found++
					}
					return nil
				}))
				require.Equal(b, len(keys), found)
			}
			b.ReportMetric(float64(b.N*len(keys))/b.Elapsed().Seconds(), "keys/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

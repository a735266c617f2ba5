// Three replicas: our stores compared with etcd. Both sync their disks before every
// acknowledgement.

package bench

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/play"
)

const (
	connections  = 4      // from the clients to each server, in both systems
	clusterKeys  = 10_000 // number of keys read and written at random
	benchTimeout = 30 * time.Minute
)

// system is a three-replica cluster of either our stores or etcd. In its functions, c is the
// calling client's number.
type system struct {
	pids     []int // the ids of all its processes
	put      func(c int, key, value []byte) error
	putAll   func(pairs []client.Pair) error // takes at most 128 pairs, which is etcd's limit
	get      func(c int, key []byte) error   // linearizable
	getStale func(c int, key []byte) error   // reads one member's local state; nil if not supported
	// transact writes keys in one transaction, reading them first if w says so. It returns false on
	// a write conflict.
	transact func(c int, w workload, keys [][]byte) (committed bool, err error)

	// These are nil for our stores.
	etcd    []*clientv3.Client
	members []*launcher.Process
	addrs   []string // where the members serve clients
}

// load writes all keys.
func (s *system) load(b *testing.B) {
	b.Helper()
	var wait sync.WaitGroup
	const loaders = 64
	errs := make([]error, loaders)
	for c := range loaders {
		wait.Go(func() {
			for i := c; i < clusterKeys && errs[c] == nil; i += loaders {
				errs[c] = s.put(c, key(i), value())
			}
		})
	}
	wait.Wait()
	for _, err := range errs {
		if err != nil {
			b.Fatal(err)
		}
	}
}

// startStores runs three stores until the benchmark ends, and loads the keys. Both results refer to
// the same cluster and differ only in how the client sends its requests.
func startStores(b *testing.B, flags ...string) (unary, batched *system) {
	b.Helper()
	c := startWithFlags(b, flags...)
	unary, batched = stores(b, c, unaryCalls), stores(b, c, batchedRPCs)
	unary.load(b)
	return unary, batched
}

// startCluster runs three stores until the benchmark ends. Their scheduler runs in this process.
// reads is the value of their --reads flag: "lease" or "index".
func startCluster(b *testing.B, reads string, flags ...string) *play.Cluster {
	b.Helper()
	// Each benchmark chooses its own regions, so disable load-based splitting.
	return startWithFlags(b, append([]string{"--reads", reads, "--region-split-qps", "0"}, flags...)...)
}

// startWithFlags is like startCluster, but the stores keep all defaults unless flags overrides
// them.
func startWithFlags(b *testing.B, flags ...string) *play.Cluster {
	b.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := play.Start(ctx, play.Config{
		Dir: b.TempDir(), Stores: 3, Program: kv,
		TickInterval: 100 * time.Millisecond,
		Flags:        append([]string{"--log-level", "error", "--with=" + *with, "--without=" + *without}, flags...),
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	return c
}

func pidsOf(c *play.Cluster) (pids []int) {
	for _, s := range c.List(context.Background()) {
		pids = append(pids, s.PID)
	}
	return pids
}

// newClient returns a client and a context that last until the benchmark ends.
func newClient(b *testing.B, cluster *play.Cluster, batched bool) (context.Context, *client.Client) {
	b.Helper()
	c, err := client.New(client.Options{Scheduler: []string{cluster.SchedulerAddr()}, Unary: !batched})
	require.NoError(b, err)
	b.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), benchTimeout)
	b.Cleanup(cancel)
	return ctx, c
}

// stores returns a system that talks to our stores using unary calls or batched RPCs.
func stores(b *testing.B, cluster *play.Cluster, batched bool) *system {
	b.Helper()
	ctx, c := newClient(b, cluster, batched)
	raw := c.Raw()
	return &system{
		pids:   pidsOf(cluster),
		put:    func(_ int, key, value []byte) error { return raw.Put(ctx, key, value) },
		putAll: func(pairs []client.Pair) error { return raw.BatchPut(ctx, pairs) },
		get: func(_ int, key []byte) error {
			_, found, err := raw.Get(ctx, key)
			if err == nil && !found {
				err = fmt.Errorf("key %s was loaded and is not found", key)
			}
			return err
		},
	}
}

var (
	rounds  = flag.Int("rounds", 1, "how many times to measure each row of a table, except for the growth table")
	with    = flag.String("with", "", "optimizations that the stores of a cluster turn on")
	without = flag.String("without", "", "optimizations that they turn off")
)

// BenchmarkCluster measures puts and linearizable gets with three replicas. Every round runs all
// systems, one at a time, so that an idle system doesn't disturb the one being measured:
//
//	system   what it is                                                 operations
//	etcd     three etcd members; a get asks a quorum                    put, get, stale, large
//	unary    our stores with leases; one gRPC call per request          put, get, log
//	batched  the same stores; batched RPCs, the client's default        put, get, large
//	index    like batched, but without leases; a get asks a quorum      get
//
// The "stale" operation is a serializable get from one member. "log" is a get that first commits a
// log entry. "large" is a get from a data set ten times the size of our block cache.
//
// At the end it prints the medians over all rounds as the table shown in
// doc/reference/benchmarks.md.
func BenchmarkCluster(b *testing.B) {
	var t table
	for round := range *rounds {
		b.Run(fmt.Sprint(round+1), func(b *testing.B) {
			b.Run("etcd", func(b *testing.B) {
				etcd := startEtcd(b)
				t.measure(b, round, "etcd", "put", etcd, etcd.putSome)
				t.measure(b, round, "etcd", "get", etcd, etcd.getSome)
				t.measure(b, round, "etcd", "stale", etcd, func(c, n int) error { return etcd.getStale(c, some(c, n)) })
				t.measureLarge(b, round, "etcd", etcd)
			})
			b.Run("lease", func(b *testing.B) {
				unary, batched := startStores(b)
				t.measure(b, round, "unary", "put", unary, unary.putSome)
				t.measure(b, round, "batched", "put", batched, batched.putSome)
				t.measure(b, round, "unary", "get", unary, unary.getSome)
				t.measure(b, round, "batched", "get", batched, batched.getSome)
				t.measure(b, round, "unary", "log", unary, unary.getThroughLog)
			})
			b.Run("index", func(b *testing.B) {
				_, index := startStores(b, "--reads", "index")
				t.measure(b, round, "index", "get", index, index.getSome)
			})
			b.Run("small-cache", func(b *testing.B) {
				cluster := startCluster(b, "lease", "--block-cache-size", fmt.Sprint(smallCacheMiB, "MiB"))
				t.measureLarge(b, round, "batched", stores(b, cluster, batchedRPCs))
			})
		})
	}
	fmt.Print(t.String())
}

// some returns one of the loaded keys. Consecutive values of n give keys that are far apart.
func some(c, n int) []byte { return key((n*31 + c) % clusterKeys) }

func (s *system) putSome(c, n int) error { return s.put(c, key(n%clusterKeys), value()) }

func (s *system) getSome(c, n int) error { return s.get(c, some(c, n)) }

// getThroughLog emulates a read through the log by committing a write and then reading.
func (s *system) getThroughLog(c, n int) error {
	k := some(c, n)
	if err := s.put(c, []byte("read "+string(k)), nil); err != nil {
		return err
	}
	return s.get(c, k)
}

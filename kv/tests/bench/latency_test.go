// Latency under a fixed load. Unlike in the other benchmarks, requests arrive on their own
// schedule, so a stall delays every request that is due during it (doc/optimizations/latency.md).

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/load"
)

const (
	capacityTime = 2 * time.Second
	arrivalsTime = 8 * time.Second
	killAfter    = 2 * time.Second
	// arrivalClients is more than a healthy cluster keeps busy, so they queue only during a stall.
	arrivalClients = 500
	// attemptTimeout applies while the leader is killed. Without it, a request that etcd has
	// forwarded to the old leader would wait for seconds after the election.
	attemptTimeout = 200 * time.Millisecond
)

// latencySystem is a cluster with one Raft group, and the operations on its loaded keys.
type latencySystem struct {
	operations map[string]load.Operation // by name
	killLeader func() error
}

// etcdForLatency returns etcd. Its clients call the leader, and the others once it is killed.
func etcdForLatency(b *testing.B) latencySystem {
	etcd := startEtcd(b)
	leader := slices.Index(etcd.addrs, etcd.etcd[0].Endpoints()[0])
	return latencySystem{
		operations: map[string]load.Operation{
			"put": func(ctx context.Context, c, n int) error {
				_, err := etcd.etcd[c%connections].Put(ctx, string(some(c, n)), string(value()))
				return err
			},
			"get": func(ctx context.Context, c, n int) error {
				return found(etcd.etcd[c%connections].Get(ctx, string(some(c, n))))
			},
		},
		killLeader: func() error {
			killed.Store(etcd.members[leader], true)
			etcd.members[leader].Kill()
			for _, c := range etcd.etcd {
				c.SetEndpoints(slices.Concat(etcd.addrs[:leader], etcd.addrs[leader+1:])...)
			}
			return nil
		},
	}
}

func storesForLatency(b *testing.B) latencySystem {
	cluster := startCluster(b, "lease")
	stores(b, cluster, batchedRPCs).load(b)
	ctx, c := newClient(b, cluster, batchedRPCs)
	raw := c.Raw()
	leader, err := cluster.Leader(ctx)
	require.NoError(b, err)
	return latencySystem{
		operations: map[string]load.Operation{
			"put": func(ctx context.Context, c, n int) error { return raw.Put(ctx, some(c, n), value()) },
			"get": func(ctx context.Context, c, n int) error {
				_, found, err := raw.Get(ctx, some(c, n))
				if err == nil && !found {
					err = errors.New("a key that was loaded is not found")
				}
				return err
			},
		},
		killLeader: func() error { return cluster.Kill(leader) },
	}
}

// retrying repeats an operation until it succeeds or the load ends.
func retrying(do load.Operation) load.Operation {
	return func(ctx context.Context, c, n int) error {
		for {
			attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
			err := do(attempt, c, n)
			cancel()
			if err == nil || ctx.Err() != nil {
				return err
			}
			time.Sleep(10 * time.Millisecond) // some errors come at once
		}
	}
}

// latencyUnder offers an operation to a system at a fixed rate, and returns the percentiles.
func latencyUnder(b *testing.B, s latencySystem, operation string, rate int, kills bool, seed uint64) pace {
	do := s.operations[operation]
	if kills {
		do = retrying(do)
		kill := time.AfterFunc(killAfter, func() { assert.NoError(b, s.killLeader()) })
		defer kill.Stop()
	}
	pattern := load.Pattern{Clients: arrivalClients, Rate: rate, Duration: arrivalsTime, Grace: time.Minute}
	result, err := pattern.Run(b.Context(), seed, do)
	require.NoError(b, err)
	all := load.Latencies(result.Samples)
	return pace{
		rate: float64(rate), p50: load.Percentile(all, 50), p99: load.Percentile(all, 99),
		p999: all[(len(all)-1)*999/1000],
	}
}

// BenchmarkLatency offers both systems half of the puts, or gets, that etcd can serve to 100
// clients. It does so without a fault, and while the leader is killed. At the end it prints the
// medians over all rounds as the table shown in doc/reference/benchmarks.md.
func BenchmarkLatency(b *testing.B) {
	var t table
	systems := map[string]func(*testing.B) latencySystem{"etcd": etcdForLatency, "TinyKV": storesForLatency}
	for round := range *rounds {
		for _, operation := range []string{"put", "get"} {
			rate := 0
			for _, fault := range []string{"none", "leader killed"} {
				for _, name := range []string{"etcd", "TinyKV"} {
					b.Run(fmt.Sprintf("%d/%s/%s/%s", round+1, operation, fault, name), func(b *testing.B) {
						kills := fault != "none"
						s := systems[name](b)
						// The closed loop also warms the system up.
						closed := load.Pattern{Clients: 100, Duration: capacityTime}
						capacity, err := closed.Run(b.Context(), 0, s.operations[operation])
						require.NoError(b, err)
						if name == "etcd" && !kills {
							rate = int(capacity.Throughput / 2)
						}
						require.NotZero(b, rate, "the rate comes from etcd without a fault, so select that too")
						p := latencyUnder(b, s, operation, rate, kills, uint64(round))
						t.row(name, operation+" | "+fault, arrivalClients).paces[round] = p
					})
				}
			}
		}
	}

	fmt.Println("| operation | fault | system | offered/s | p50 ms | p99 ms | p99.9 ms |")
	fmt.Println("|---|---|---|--:|--:|--:|--:|")
	for _, r := range t.rows {
		fmt.Printf("| %s | %s | %.0f | %.1f | %.1f | %.1f |\n", r.operation, r.system,
			r.medianOf(func(p pace) float64 { return p.rate }),
			r.medianOf(func(p pace) float64 { return micros(p.p50) / 1000 }),
			r.medianOf(func(p pace) float64 { return micros(p.p99) / 1000 }),
			r.medianOf(func(p pace) float64 { return micros(p.p999) / 1000 }))
	}
}

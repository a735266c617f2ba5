// A bank: transfers between two accounts, either within one region or mostly across regions.

package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"tinykv/kv/client"
	"tinykv/kv/txn/mvcc/memcomparable"
)

// bank is the size of one measurement. Each bank produces one row of the printed table.
type bank struct{ accounts, clients int }

var banks = []bank{{accounts: 9, clients: 1}, {accounts: 9, clients: 32}, {accounts: 900, clients: 32}}

func (k bank) String() string { return fmt.Sprint(k.accounts, " accounts") }

// account returns an account's key. Its first letter, one of three, determines the region.
func account(n int) []byte { return fmt.Appendf(nil, "%c%d", 'a'+n%3, n) }

// A transfer moves 1 unit between two accounts on behalf of client c. It retries until it commits,
// calling attempt at the start of each try.
type transfer func(ctx context.Context, c int, from, to []byte, attempt func()) error

// BenchmarkBank measures transfers with three replicas and compares them with etcd's optimistic
// transactions (concurrency.STM). The accounts start in one region and are then split across three.
// At the end it prints the medians over all rounds as the table shown in
// doc/reference/benchmarks.md.
func BenchmarkBank(b *testing.B) {
	var t table
	for round := range *rounds {
		b.Run(fmt.Sprintf("%d/etcd", round+1), func(b *testing.B) {
			etcd := startEtcd(b)
			t.measureBank(b, round, "etcd", etcd.pids, etcdTransfer(etcd.etcd))
		})
		b.Run(fmt.Sprintf("%d/stores", round+1), func(b *testing.B) {
			cluster := startCluster(b, "lease")
			pids := pidsOf(cluster)
			ctx, c := newClient(b, cluster, batchedRPCs)
			// Write to each region once to wait until the regions have leaders.
			awaitLeaders := func() { write(b, ctx, c, [][]byte{account(0), account(1), account(2)}, nil) }
			awaitLeaders()
			t.measureBank(b, round, "one region", pids, transferWith(c, client.RunOptions{}))

			splitAt(b, cluster, memcomparable.Encode([]byte("b")))
			splitAt(b, cluster, memcomparable.Encode([]byte("c")))
			awaitLeaders()
			t.measureBank(b, round, "optimistic", pids, transferWith(c, client.RunOptions{}))
			t.measureBank(b, round, "pessimistic", pids, transferWith(c, client.RunOptions{Pessimistic: true}))
		})
	}
	fmt.Println("| accounts | clients | etcd | one region | three regions | three regions, pessimistic |")
	fmt.Println("|---|---|---|---|---|---|")
	for _, k := range banks {
		fmt.Printf("| %d | %d |", k.accounts, k.clients)
		for _, name := range []string{"etcd", "one region", "optimistic", "pessimistic"} {
			if r := t.find(name, k.String(), k.clients); r != nil {
				cpu := r.medianOf(func(p pace) float64 { return micros(p.servers+p.client) / 1000 })
				fmt.Printf(" %s, %.2f ms", describeAttempts(r), cpu)
			}
			fmt.Print(" |")
		}
		fmt.Println()
	}
}

// measureBank measures each bank. Its clients keep starting transfers for counterTime, regardless
// of b.N. A failed transfer fails the benchmark.
func (t *table) measureBank(b *testing.B, round int, name string, pids []int, move transfer) {
	for _, k := range banks {
		b.Run(fmt.Sprintf("%s/%d/%d", name, k.accounts, k.clients), func(b *testing.B) {
			var attempts atomic.Int64
			countAttempt := func() { attempts.Add(1) }
			times := make([][]time.Duration, k.clients)
			serversBefore, ownBefore := cpuOf(b, pids), ownCPU()
			begun := time.Now()
			var done sync.WaitGroup
			for c := range k.clients {
				random := rand.New(rand.NewPCG(uint64(c), 0))
				done.Go(func() {
					for time.Since(begun) < *counterTime {
						from := random.IntN(k.accounts)
						to := (from + 1 + random.IntN(k.accounts-1)) % k.accounts // any other account
						start := time.Now()
						err := move(b.Context(), c, account(from), account(to), countAttempt)
						if !assert.NoError(b, err) {
							return
						}
						times[c] = append(times[c], time.Since(start))
					}
				})
			}
			done.Wait()
			all := sortedConcat(times)
			p := reportAttempts(b, all, time.Since(begun), attempts.Load())
			commits := time.Duration(max(len(all), 1))
			p.servers = (cpuOf(b, pids) - serversBefore) / commits
			p.client = (ownCPU() - ownBefore) / commits
			t.row(name, k.String(), k.clients).paces[round] = p
		})
	}
}

// plus returns balance with amount added. A balance is initially empty.
func plus(balance []byte, amount int) []byte {
	n, _ := strconv.Atoi(string(balance))
	return strconv.AppendInt(nil, int64(n+amount), 10)
}

func transferWith(c *client.Client, opts client.RunOptions) transfer {
	return func(ctx context.Context, _ int, from, to []byte, attempt func()) error {
		return c.RunWith(ctx, opts, func(t *client.Txn) error {
			attempt()
			// Lock the sender first, rather than locking in key order, so that deadlocks occur.
			if opts.Pessimistic {
				if err := t.LockKeys(ctx, from); err != nil {
					return err
				}
			}
			balances, err := t.BatchGet(ctx, [][]byte{from, to})
			if err != nil {
				return err
			}
			if err := t.Set(from, plus(balances[0], -1)); err != nil {
				return err
			}
			return t.Set(to, plus(balances[1], 1))
		})
	}
}

func etcdTransfer(clients []*clientv3.Client) transfer {
	return func(ctx context.Context, c int, from, to []byte, attempt func()) error {
		_, err := concurrency.NewSTM(clients[c%connections], func(stm concurrency.STM) error {
			attempt()
			sender := stm.Get(string(from))
			receiver := stm.Get(string(to))
			stm.Put(string(from), string(plus([]byte(sender), -1)))
			stm.Put(string(to), string(plus([]byte(receiver), 1)))
			return nil
		}, concurrency.WithAbortContext(ctx), concurrency.WithPrefetch(string(from), string(to)))
		return err
	}
}

// The cost of contention: 32 clients make transfers between nine accounts in three regions. The
// tests run full nodes and the real client in virtual time.

package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/proto/pdpb"
)

const (
	bankClients   = 32
	bankTransfers = 10 // per client
)

var bankAccounts = []string{"a1", "a2", "a3", "h1", "h2", "h3", "p1", "p2", "p3"}

// bank is a mix of clients.
type bank struct {
	pessimistic int  // the number of pessimistic clients
	sorted      bool // a transfer reads the lower account first; if false, the order is random
}

// bankCosts are the results of a run.
type bankCosts struct {
	rate                           float64 // commits per second
	slowest                        time.Duration
	requests, timestamps, attempts float64 // per commit
}

func (b bank) run(c *virtualCluster) bankCosts {
	c.startRegions("h", "p")
	var requests, timestamps, attempts atomic.Int64
	kv, _ := c.connect("10.0.2.2", client.Options{
		Interceptor: func(ctx context.Context, rpc client.RPC) (client.Response, error) {
			requests.Add(1)
			return c.forbidExpiry(ctx, rpc)
		},
		DialOptions: []grpc.DialOption{countTimestamps(&timestamps)},
	})

	longest := make([]time.Duration, bankClients)
	var clients sync.WaitGroup
	for i := range bankClients {
		random := c.newRandom()
		clients.Go(func() {
			for range bankTransfers {
				pair := random.Perm(len(bankAccounts))[:2]
				if b.sorted {
					slices.Sort(pair)
				}
				begun := time.Now()
				err := kv.RunWith(c.ctx, client.RunOptions{Pessimistic: i < b.pessimistic}, func(x *client.Txn) error {
					attempts.Add(1)
					return updateBoth(c.ctx, x, bankAccounts[pair[0]], bankAccounts[pair[1]])
				})
				assert.NoError(c.t, err)
				longest[i] = max(longest[i], time.Since(begun))
			}
		})
	}
	took := timeOf(clients.Wait)
	require.NoError(c.t, kv.Close()) // waits for the requests that release the last locks

	const commits = bankClients * bankTransfers
	return bankCosts{
		rate:       commits / took.Seconds(),
		slowest:    slices.Max(longest),
		requests:   float64(requests.Load()) / commits,
		timestamps: float64(timestamps.Load()) / commits,
		attempts:   float64(attempts.Load()) / commits,
	}
}

// updateBoth reads two keys, one after the other, and then writes both.
func updateBoth(ctx context.Context, x *client.Txn, first, second string) error {
	_, _, firstErr := x.Get(ctx, []byte(first))
	_, _, secondErr := x.Get(ctx, []byte(second))
	return cmp.Or(firstErr, secondErr, x.Set([]byte(first), nil), x.Set([]byte(second), nil))
}

// countTimestamps makes a client count the timestamps it requests from the scheduler.
func countTimestamps(count *atomic.Int64) grpc.DialOption {
	return grpc.WithChainStreamInterceptor(func(
		ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
		opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		stream, err := open(ctx, desc, conn, method, opts...)
		return timestampCounter{stream, count}, err
	})
}

type timestampCounter struct {
	grpc.ClientStream
	count *atomic.Int64
}

func (s timestampCounter) SendMsg(m any) error {
	if req, ok := m.(*pdpb.TsoRequest); ok {
		s.count.Add(int64(req.GetCount()))
	}
	return s.ClientStream.SendMsg(m)
}

// For any mix of clients, a bank wastes few requests and reaches half the rate of purely optimistic
// clients, and no transfer takes as long as a lock's TTL.
func TestBankInEachMixOfModesAndOrders(t *testing.T) {
	banks := []bank{{pessimistic: 0}, {pessimistic: bankClients}, {pessimistic: bankClients / 2}}
	if prerequisite.HasTime() {
		for _, b := range slices.Clone(banks) {
			banks = append(banks, bank{pessimistic: b.pessimistic, sorted: true})
		}
	}
	var optimisticRate float64
	for _, b := range banks {
		t.Run(fmt.Sprintf("%d pessimistic, sorted %t", b.pessimistic, b.sorted), func(t *testing.T) {
			inVirtualTime(t, *firstSeed, func(c *virtualCluster) {
				got := b.run(c)
				c.t.Logf("%.0f commits per second, the slowest in %v; %.2f requests, %.2f timestamps, %.2f attempts",
					got.rate, got.slowest.Round(time.Millisecond), got.requests, got.timestamps, got.attempts)
				optimisticRate = cmp.Or(optimisticRate, got.rate) // the first bank has only optimistic clients
				assert.Greater(c.t, got.rate, optimisticRate/2, "commits per second")
				assert.Less(c.t, got.slowest, lockTTL, "the slowest transfer")
				assert.LessOrEqual(c.t, got.requests, 11.0, "requests per commit")
				assert.LessOrEqual(c.t, got.timestamps, 5.0, "timestamps per commit")
				assert.GreaterOrEqual(c.t, got.timestamps, 2.0, "each commit has a start and a commit timestamp")
				if b.pessimistic == bankClients {
					assert.LessOrEqual(c.t, got.attempts, 1.1, "attempts per commit")
				}
				c.assertNoTimeouts()
			})
		})
	}
}

// Six clients each lock their own key and then the hot key, so the hot key's queue always contains
// a transaction that holds a lock.
func TestFirstLockYieldsToLockHoldersButDoesNotStarve(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		kv := c.startRegions()
		var stop atomic.Bool
		var clients sync.WaitGroup
		for i := range 6 {
			clients.Go(func() {
				for !stop.Load() {
					err := kv.RunWith(c.ctx, client.RunOptions{Pessimistic: true}, func(x *client.Txn) error {
						return updateBoth(c.ctx, x, fmt.Sprint("a", i), "hot")
					})
					assert.NoError(c.t, err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		x := c.begin(kv)
		took := timeOf(func() { assert.NoError(c.t, x.LockKeys(c.ctx, []byte("hot"))) })
		assert.Greater(c.t, took, 400*time.Millisecond, "the transactions with locks go first")
		assert.Less(c.t, took, time.Second, "but only for half a second")
		x.Rollback()
		stop.Store(true)
		clients.Wait()
	})
}

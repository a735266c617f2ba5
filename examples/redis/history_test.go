// Tests of concurrent clients on several fronts. Their history must be linearizable even if a store
// and a front are killed, and WATCH must not lose any updates.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
)

var operationCount = flag.Int64("operations", 600, "length of the history that is checked for linearizability")

// operation acts on a pair of keys. It reads the key selected by the side field and returns that
// key's old value. What it writes depends on its kind:
//
//	get      changes nothing
//	incr     adds 1 to that key
//	getset   sets that key to op.value
//	multi    sets the pair's other key to op.value, in the same MULTI block as the read
type operation struct {
	kind       string
	pair, side int // the key is "pair/side", and side is 0 or 1
	value      int64
}

// apply models an operation. It returns the reply and the next state.
func (op operation) apply(pair [2]int64) (int64, [2]int64) {
	seen := pair[op.side]
	switch op.kind {
	case "incr":
		pair[op.side]++
	case "getset":
		pair[op.side] = op.value
	case "multi":
		pair[1-op.side] = op.value
	}
	return seen, pair
}

// send runs the operation on a front and returns its key's previous value.
func (op operation) send(ctx context.Context, c *redis.Client) (seen int64, err error) {
	key := fmt.Sprint(op.pair, "/", op.side)
	other := fmt.Sprint(op.pair, "/", 1-op.side)
	switch op.kind {
	case "incr":
		seen, err = c.Incr(ctx, key).Result()
		return seen - 1, err // INCR returns the new value
	case "getset":
		return c.Do(ctx, "GETSET", key, op.value).Int64()
	case "multi":
		block := c.TxPipeline()
		get := block.Get(ctx, key)
		block.Set(ctx, other, op.value, 0)
		if _, err := block.Exec(ctx); err != nil {
			return 0, err
		}
		return get.Int64()
	}
	return c.Get(ctx, key).Int64()
}

// connect returns a client that never retries a command.
func connect(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, ReadTimeout: testcluster.Timeout})
	t.Cleanup(func() { c.Close() })
	return c
}

// Two fronts each serve half the clients. After a third of the operations, the leader's store is
// killed. After two thirds, one front is killed and its clients move to the other. No operation
// spans two key pairs, so porcupine checks each pair's history separately.
func TestHistoriesAreLinearizableWhenAStoreAndAFrontAreKilled(t *testing.T) {
	const clients, pairs = 8, 3
	cluster := testcluster.Start(t, 3)
	victim, victimAddr := startFrontProcess(t, cluster)
	_, survivorAddr := startFrontProcess(t, cluster)
	require.Equal(t, "+OK", dial(t, victimAddr).doAll("mset 0/0 0 0/1 0 1/0 0 1/1 0 2/0 0 2/1 0"))

	var (
		mu         sync.Mutex // guards histories
		histories  [pairs][]porcupine.Operation
		clock      atomic.Int64 // a logical clock for calls and returns
		started    atomic.Int64 // counts all operations
		unknown    atomic.Int64 // counts operations with an unknown outcome
		afterKills atomic.Int64 // counts operations that succeeded after both kills
		all        sync.WaitGroup
	)
	addrs := []string{victimAddr, survivorAddr}
	kinds := []string{"get", "incr", "getset", "multi"}
	for id := range clients {
		c := connect(t, addrs[id%2])
		random := rand.New(rand.NewPCG(*seed, uint64(id)))
		all.Go(func() {
			for n := started.Add(1); n <= *operationCount; n = started.Add(1) {
				switch n {
				case *operationCount / 3:
					assert.NoError(t, cluster.KillLeader(t.Context()))
				case *operationCount * 2 / 3:
					victim.Kill()
				}
				op := operation{
					kind:  kinds[random.IntN(len(kinds))],
					pair:  random.IntN(pairs),
					side:  random.IntN(2),
					value: n * 1e6, // far apart, so that increments never reach another operation's value
				}
				record := porcupine.Operation{ClientId: id, Input: op, Call: clock.Add(1)}
				seen, err := op.send(t.Context(), c)
				record.Output, record.Return = seen, clock.Add(1)
				switch {
				case err != nil && strings.HasPrefix(err.Error(), "ERR nothing was written"):
					continue
				case err != nil:
					// The outcome is unknown, and the operation may take effect at any later time,
					// so it has no output and never returns.
					record.Output, record.Return = nil, math.MaxInt64
					unknown.Add(1)
					c = connect(t, survivorAddr)
				case n > *operationCount*2/3:
					afterKills.Add(1)
				}
				mu.Lock()
				histories[op.pair] = append(histories[op.pair], record)
				mu.Unlock()
			}
		})
	}
	all.Wait()

	t.Logf("%d operations, %d with an unknown outcome", *operationCount, unknown.Load())
	assert.Positive(t, unknown.Load(), "operations that the killed front didn't answer")
	assert.Greater(t, afterKills.Load(), *operationCount/4, "operations that succeeded after both kills")
	model := porcupine.Model{
		Init: func() any { return [2]int64{} },
		Step: func(state, input, output any) (bool, any) {
			seen, next := input.(operation).apply(state.([2]int64))
			return output == nil || output == seen, next
		},
	}
	for pair, history := range histories {
		assert.Equal(t, porcupine.Ok, porcupine.CheckOperationsTimeout(model, history, testcluster.Timeout),
			"pair %d: %v", pair, history)
	}
}

// Each client has its own front and increments a shared counter with WATCH, GET and a MULTI block,
// retrying if EXEC fails. At the end, the counter must reflect every increment.
func TestWatchLosesNoUpdateBetweenFronts(t *testing.T) {
	const clients, each = 4, 10
	cluster := testcluster.Start(t, 1)
	var all sync.WaitGroup
	for range clients {
		c := connect(t, startFront(t, cluster))
		increment := func(tx *redis.Tx) error {
			n, _ := tx.Get(t.Context(), "n").Int()
			_, err := tx.TxPipelined(t.Context(), func(p redis.Pipeliner) error {
				return p.Set(t.Context(), "n", n+1, 0).Err()
			})
			return err
		}
		all.Go(func() {
			for done := 0; done < each; {
				if err := c.Watch(t.Context(), increment, "n"); !errors.Is(err, redis.TxFailedErr) {
					assert.NoError(t, err)
					done++
				}
			}
		})
	}
	all.Wait()
	assert.Equal(t, "$"+strconv.Itoa(clients*each), dial(t, startFront(t, cluster)).do("get", "n"))
}

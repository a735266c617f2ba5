// History: what all clients did and saw.

package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anishathalye/porcupine"

	"tinykv/kv/client"
	"tinykv/kv/sim/isolation"
	"tinykv/kv/txn/mvcc/memcomparable"
)

// Keys is the number of keys shared by raw calls. Transactions share the same number of keys at any
// given time (see txnKeys).
const Keys = 8

func rawKey(i int) []byte { return fmt.Appendf(nil, "key%d", i) }

// SplitKey returns a region boundary between the keys that the clients use.
func SplitKey(random *rand.Rand) []byte { return memcomparable.Encode(rawKey(random.IntN(Keys))) }

// History records the calls and transactions of all clients. The zero value is an empty history. It
// is safe for concurrent use.
type History struct {
	// Strict means that locks never expire, because nothing fails. Check then requires locking
	// reads to form a snapshot even if their transaction doesn't commit; see
	// isolation.Transaction.Locking.
	Strict bool

	// counter is the history's clock and the source of unique values. The time package wouldn't
	// work as the clock, because in virtual time it reports the same time for many events.
	counter atomic.Int64

	mu           sync.Mutex            // guards the fields below
	operations   []porcupine.Operation // the raw calls
	transactions []isolation.Transaction
	counts       map[string]int // see Counts
}

// next increments the counter and returns its new value.
func (h *History) next() int64 { return h.counter.Add(1) }

// Counts returns the number of calls and transactions by outcome, such as "raw calls done" or
// "transactions unknown".
func (h *History) Counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.counts)
}

// count tallies a call's outcome and returns its error.
func (h *History) count(what string, err error) error {
	outcome := " failed"
	switch {
	case err == nil:
		outcome = " done"
	case errors.Is(err, client.ErrUndetermined):
		outcome = " unknown"
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts == nil {
		h.counts = map[string]int{}
	}
	h.counts[what+outcome]++
	return err
}

// Check returns an error unless the raw calls are linearizable and the transactions are possible
// under snapshot isolation. If the raw calls are not linearizable, Check renders them as an HTML
// page in dir. Call it after all clients have finished.
func (h *History) Check(dir string) error {
	errs := []error{h.checkCalls(dir)}
	transactions := slices.Clone(h.transactions)
	if h.Strict {
		for i := range transactions {
			transactions[i].Locking = false
		}
	}
	for _, a := range isolation.Check(transactions) {
		if !a.Allowed {
			errs = append(errs, errors.New(a.String()))
			break // further anomalies usually have the same cause
		}
	}
	return errors.Join(errs...)
}

// Client adds to a History. Only one goroutine may use it at a time. Its methods return the errors
// from KV.
type Client struct {
	*History
	ID     int // a small number: its row in the history visualization
	KV     *client.Client
	Random *rand.Rand
}

// ReadAll reads all keys that were used.
func (c *Client) ReadAll(ctx context.Context) error {
	if err := c.scan(ctx, 0, Keys); err != nil {
		return err
	}
	return c.run(ctx, func(t *transaction) error {
		for generation := range c.generation() + 1 {
			if err := t.batchGet(ctx, txnKeys(generation)); err != nil {
				return err
			}
		}
		return nil
	})
}

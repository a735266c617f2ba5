// Random transactions in a cluster of real processes: what their clients saw must be possible under snapshot isolation.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/sim/isolation"
)

// Keys in different regions: see openAccounts.
var isolationKeys = []string{"account1/list", "account4/list", "account4/register", "account7/register"}

// isolationClient makes one random transaction after the other, and keeps their history.
type isolationClient struct {
	*client.Client
	id      int
	random  *rand.Rand
	begun   time.Time // the same for all clients
	value   int       // the last value written
	history []isolation.Transaction
}

func newIsolationClient(kv *client.Client, id int, begun time.Time) *isolationClient {
	return &isolationClient{Client: kv, id: id, random: rand.New(rand.NewPCG(*seed, 300+uint64(id))), begun: begun}
}

// run runs a transaction until it is committed. Each attempt is a transaction of the history, to which ops adds its operations.
func (c *isolationClient) run(ctx context.Context, ops func(*client.Txn, *isolation.Transaction) error) error {
	begin := int64(time.Since(c.begun))
	var attempt *isolation.Transaction
	err := c.Run(ctx, func(txn *client.Txn) error {
		name := fmt.Sprintf("%d.%d", c.id, len(c.history))
		c.history = append(c.history, isolation.Transaction{Name: name, Begin: begin, Outcome: isolation.Aborted})
		attempt = &c.history[len(c.history)-1]
		return ops(txn, attempt)
	})
	switch {
	case err == nil:
		attempt.Outcome, attempt.End = isolation.Committed, int64(time.Since(c.begun))
	case errors.Is(err, client.ErrUndetermined):
		attempt.Outcome = isolation.Unknown
	}
	return err
}

// randomOps reads and writes up to four keys.
func (c *isolationClient) randomOps(ctx context.Context, txn *client.Txn, t *isolation.Transaction) error {
	txn.Mode = client.CommitMode(c.random.IntN(3))
	for range 1 + c.random.IntN(4) {
		key, writes := isolationKeys[c.random.IntN(len(isolationKeys))], c.random.IntN(2) == 0
		list := strings.HasSuffix(key, "list")
		var before string
		if !writes || list {
			var err error
			if before, err = read(ctx, txn, t, key); err != nil {
				return err
			}
		}
		if !writes {
			continue
		}
		c.value++
		op := isolation.Op{Kind: isolation.Write, Key: key, Values: []int{100*c.value + c.id}}
		after := fmt.Sprint(op.Values[0])
		if list {
			op.Kind, after = isolation.Append, before+" "+after
		}
		t.Ops = append(t.Ops, op)
		if err := txn.Set([]byte(key), []byte(after)); err != nil {
			return err
		}
	}
	return nil
}

func read(ctx context.Context, txn *client.Txn, t *isolation.Transaction, key string) (string, error) {
	value, _, err := txn.Get(ctx, []byte(key))
	if err != nil {
		return "", err
	}
	t.Ops = append(t.Ops, isolation.Op{Key: key, Values: numbers(string(value))})
	return string(value), nil
}

func numbers(text string) (values []int) {
	for word := range strings.FieldsSeq(text) {
		n, _ := strconv.Atoi(word) // if it isn't a number: 0, which is never written
		values = append(values, n)
	}
	return values
}

// runUntil makes transactions until ctx ends. None may fail, but the outcome of some is unknown.
func (c *isolationClient) runUntil(ctx context.Context, t *testing.T) {
	for ctx.Err() == nil {
		limit, cancel := context.WithTimeout(t.Context(), chaosTimeout)
		err := c.run(limit, func(txn *client.Txn, t *isolation.Transaction) error {
			return c.randomOps(limit, txn, t)
		})
		if !errors.Is(err, client.ErrUndetermined) {
			assert.NoError(t, err)
		}
		cancel()
		time.Sleep(chaosPause)
	}
}

// assertIsolated asserts that the transactions of all clients, and a last one that reads everything, are possible under snapshot
// isolation.
func assertIsolated(t *testing.T, clients []*isolationClient) {
	t.Helper()
	last := newIsolationClient(clients[0].Client, len(clients), clients[0].begun)
	require.NoError(t, last.run(step(t), func(txn *client.Txn, attempt *isolation.Transaction) error {
		for _, key := range isolationKeys {
			if _, err := read(step(t), txn, attempt, key); err != nil {
				return err
			}
		}
		return nil
	}))
	var history []isolation.Transaction
	outcomes := map[isolation.Outcome]int{}
	for _, c := range append(clients, last) {
		history = append(history, c.history...)
		for _, txn := range c.history {
			outcomes[txn.Outcome]++
		}
	}
	t.Logf("%d transactions committed, %d conflicts, %d of unknown outcome", outcomes[isolation.Committed], outcomes[isolation.Aborted],
		outcomes[isolation.Unknown])
	for _, a := range isolation.Check(history) {
		if a.Allowed {
			t.Logf("allowed: %v", a)
		} else {
			assert.Fail(t, a.String())
		}
	}
}

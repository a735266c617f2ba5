// Tests of transactions in a cluster of real processes. Clients move money between accounts. The
// total never changes, and no transfer is lost or applied twice.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	"tinykv/kv/txn/mvcc/memcomparable"
)

const (
	accounts = 9
	balance  = 100 // each account's initial balance
)

func account(i int) []byte { return fmt.Appendf(nil, "account%d", i) }

// openAccounts creates the accounts across three regions.
func openAccounts(t *testing.T, kv *client.Client) {
	t.Helper()
	require.NoError(t, kv.Run(step(t), func(txn *client.Txn) error {
		for i := range accounts {
			require.NoError(t, txn.Set(account(i), fmt.Append(nil, balance)))
		}
		return nil
	}))
	// Transactions store their keys in encoded form, so region boundaries are encoded too.
	_, done, err := kv.Scheduler().SplitRegions(step(t),
		[][]byte{memcomparable.Encode(account(3)), memcomparable.Encode(account(6))})
	require.NoError(t, err)
	require.Equal(t, 100, done) // percentage of splits completed
}

// bankClient makes one transfer after another.
type bankClient struct {
	*client.Client
	random  *rand.Rand
	counter []byte // a key that counts the transfers, updated in the same transactions

	committed, unknown int
}

// newBankClient returns a client with its own connections, counter and random sequence. Clients
// with an odd id batch their requests.
func newBankClient(t *testing.T, c *play.Cluster, id int) *bankClient {
	t.Helper()
	kv, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}, Unary: id%2 == 0, Connections: 1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = kv.Close() })
	return &bankClient{
		Client:  kv,
		random:  rand.New(rand.NewPCG(*seed, 200+uint64(id))),
		counter: fmt.Appendf(nil, "transfers%d", id),
	}
}

// transfer moves some money from one account to another in a random kind of transaction.
func (c *bankClient) transfer(ctx context.Context) error {
	chosen := c.random.Perm(accounts)[:2]
	slices.Sort(chosen) // always lock in the same order to avoid deadlock
	from := account(chosen[0])
	to := account(chosen[1])
	amount := 10 - c.random.IntN(21)            // from -10 to 10, so money moves in both directions
	mode := client.CommitMode(c.random.IntN(3)) // any of the three modes
	pessimistic := c.random.IntN(2) == 0
	err := c.Run(ctx, func(txn *client.Txn) error {
		txn.Mode = mode
		if pessimistic {
			if err := txn.LockKeys(ctx, from); err != nil {
				return err
			}
			if err := txn.LockKeys(ctx, to); err != nil {
				return err
			}
		}
		if err := add(ctx, txn, from, -amount); err != nil {
			return err
		}
		if err := add(ctx, txn, to, amount); err != nil {
			return err
		}
		return add(ctx, txn, c.counter, 1)
	})
	switch {
	case err == nil:
		c.committed++
	case errors.Is(err, client.ErrUndetermined):
		c.unknown++
	}
	return err
}

// add adds n to the number stored under key.
func add(ctx context.Context, txn *client.Txn, key []byte, n int) error {
	value, _, err := txn.Get(ctx, key)
	if err != nil {
		return err
	}
	before, _ := strconv.Atoi(string(value)) // a missing key counts as 0
	return txn.Set(key, fmt.Append(nil, before+n))
}

// assertTotal asserts that the accounts still hold all the money. It returns an error if they can't
// be read.
func (c *bankClient) assertTotal(ctx context.Context, t *testing.T) error {
	txn, err := c.Begin(ctx)
	if err != nil {
		return err
	}
	defer txn.Rollback()
	var keys [][]byte
	for i := range accounts {
		keys = append(keys, account(i))
	}
	values, err := txn.BatchGet(ctx, keys)
	if err != nil {
		return err
	}
	total := 0
	for _, value := range values {
		n, err := strconv.Atoi(string(value))
		assert.NoError(t, err)
		total += n
	}
	assert.Equal(t, accounts*balance, total, "at %d the accounts have %s", txn.StartTS(), values)
	return nil
}

// assertTransfers asserts that each committed transfer took effect exactly once and that no failed
// transfer took effect.
func (c *bankClient) assertTransfers(t *testing.T) {
	t.Helper()
	txn, err := c.Begin(step(t))
	require.NoError(t, err)
	defer txn.Rollback()
	value, _, err := txn.Get(step(t), c.counter)
	require.NoError(t, err)
	n, _ := strconv.Atoi(string(value))
	assert.Positive(t, n)
	assert.GreaterOrEqual(t, n, c.committed, "a committed transfer is lost")
	assert.LessOrEqual(t, n, c.committed+c.unknown, "a transfer has happened twice, or after an error")
}

// runUntil makes transfers until ctx is done, checking the total after each one. The only error a
// transfer may return is ErrUndetermined. Cancelling ctx doesn't cancel the call in flight.
func (c *bankClient) runUntil(ctx context.Context, t *testing.T) {
	for ctx.Err() == nil {
		limit, cancel := context.WithTimeout(t.Context(), chaosTimeout)
		if err := c.transfer(limit); !errors.Is(err, client.ErrUndetermined) {
			assert.NoError(t, err)
		}
		cancel()
		limit, cancel = context.WithTimeout(t.Context(), chaosTimeout)
		assert.NoError(t, c.assertTotal(limit, t))
		cancel()
		time.Sleep(chaosInterval)
	}
}

// Four clients make transfers and check the total. Before each of its transfers, client 0 also
// moves a region's leader.
func TestTransfersKeepTheTotalWhileLeadersChange(t *testing.T) {
	c := newCluster(t)
	const clients, transfers = 4, 15
	var all sync.WaitGroup
	for id := range clients {
		kv := newBankClient(t, c, id)
		if id == 0 {
			openAccounts(t, kv.Client)
		}
		all.Go(func() {
			for n := range transfers {
				if id == 0 {
					changeLeader(t, kv.Client, n)
				}
				if err := kv.transfer(step(t)); !errors.Is(err, client.ErrUndetermined) {
					assert.NoError(t, err)
				}
				assert.NoError(t, kv.assertTotal(step(t), t))
			}
			kv.assertTransfers(t)
		})
	}
	all.Wait()
}

// changeLeader gives a region a different leader. After 9 calls, every store has led each of the
// three regions.
func changeLeader(t *testing.T, kv *client.Client, call int) {
	regions, err := kv.Scheduler().ScanRegions(step(t), region.Range{}, 10)
	if assert.NoError(t, err) && assert.Len(t, regions, 3) {
		r := regions[call%3].Region
		round := call / 3 // each round shifts every region's leader by one store
		store := uint64(1 + (call+round)%3)
		assert.NoError(t, admin.Regions{Scheduler: kv.Scheduler()}.TransferLeader(step(t), r.ID, store))
	}
}

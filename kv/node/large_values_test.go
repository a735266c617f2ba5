// Transactions that lock keys whose values together exceed the transaction size limit.

package node

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
	"tinykv/scheduler/balance"
)

// largeValues is a store with 200 values of 1 MiB each in one region.
type largeValues struct {
	*virtualCluster
	kv      *client.Client
	keys    [][]byte
	fetched atomic.Int64 // total size of the values that kv received with its locks
}

func withLargeValues(t *testing.T, test func(c *largeValues)) {
	prerequisite.Long(t, "make stress NAME=waits")
	inVirtualTime(t, 1, func(cluster *virtualCluster) {
		c := &largeValues{virtualCluster: cluster}
		c.start(1, Config{RegionMaxSize: 1 << 30}, balance.Options{Replicas: 1})
		c.kv, _ = c.connect("10.0.2.1", client.Options{Interceptor: c.countFetched})
		value := make([]byte, 1<<20)
		for i := range 200 {
			key := fmt.Append(nil, "blob", i)
			c.keys = append(c.keys, key)
			require.NoError(c.t, c.kv.Run(c.ctx, func(x *client.Txn) error { return x.Set(key, value) }))
		}
		test(c)
	})
}

func (c *largeValues) countFetched(ctx context.Context, rpc client.RPC) (client.Response, error) {
	res, err := rpc.Send(ctx)
	locked, _ := res.(*kvrpcpb.PessimisticLockResponse)
	for _, r := range locked.GetResults() {
		c.fetched.Add(int64(len(r.GetValue())))
	}
	return res, err
}

func (c *largeValues) deleteAll(x *client.Txn) error {
	for _, key := range c.keys {
		if err := x.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

// The second attempt can't lock all the keys in advance, so the third runs without locks.
func TestLargeValuesAreDeletedAfterAConflict(t *testing.T) {
	withLargeValues(t, func(c *largeValues) {
		conflicted := false
		require.NoError(c.t, c.kv.Run(c.ctx, func(x *client.Txn) error {
			if !conflicted {
				conflicted = true
				require.NoError(c.t, setKey(c.ctx, c.kv, "index"))
			}
			require.NoError(c.t, c.deleteAll(x))
			return x.Set([]byte("index"), nil)
		}))
		assert.Greater(c.t, c.fetched.Load(), int64(percolator.MaxBytes-txn.MaxResultSize), "it has tried to lock")
		assert.LessOrEqual(c.t, c.fetched.Load(), int64(percolator.MaxBytes+txn.MaxResultSize))
	})
}

// The transaction doesn't keep the old values of keys it has written, so they don't count.
func TestLargeValuesAreDeletedByAPessimisticTransaction(t *testing.T) {
	withLargeValues(t, func(c *largeValues) {
		assert.NoError(c.t, c.kv.RunWith(c.ctx, client.RunOptions{Pessimistic: true}, c.deleteAll))
	})
}

func TestLargeValuesOfAllLockCallsShareOneLimit(t *testing.T) {
	withLargeValues(t, func(c *largeValues) {
		x := c.begin(c.kv)
		defer x.Rollback()
		require.NoError(c.t, x.LockKeys(c.ctx, c.keys[:90]...))
		assert.ErrorIs(c.t, x.LockKeys(c.ctx, c.keys[90:]...), client.ErrTxnTooLarge)
		assert.LessOrEqual(c.t, c.fetched.Load(), int64(percolator.MaxBytes+txn.MaxResultSize))
	})
}

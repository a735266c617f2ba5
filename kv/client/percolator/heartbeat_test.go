// A commit that waits for another transaction.

package percolator

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// lockedCluster has a key that another transaction has locked, until the second prewrite.
type lockedCluster struct {
	Cluster
	core       *Transaction
	prewrites  int
	heartbeats int
	lastTS     uint64
}

func (c *lockedCluster) Timestamp(context.Context) (uint64, error) {
	c.lastTS++
	return c.lastTS, nil
}

func (c *lockedCluster) Now() time.Time { return time.Time{} }

func (c *lockedCluster) Wait(context.Context, int) error { return nil }

func (c *lockedCluster) CheckStatus(context.Context, txn.StatusRequest) (txn.Status, error) {
	return txn.Status{Lock: &mvcc.Lock{}}, nil // the other transaction is alive
}

func (c *lockedCluster) CommitPrimary(context.Context, [][]byte, uint64, uint64) ([][]byte, error) {
	return nil, nil
}

func (c *lockedCluster) Heartbeat(context.Context, []byte, uint64, uint64) error {
	c.heartbeats++
	return nil
}

func (c *lockedCluster) Prewrite(ctx context.Context, req txn.PrewriteRequest) (Prewritten, error) {
	c.prewrites++
	err := c.core.Heartbeat(ctx)
	if c.prewrites > 1 {
		return Prewritten{Parts: []Part{{Mutations: req.Mutations}}}, err
	}
	locked := &txn.KeyIsLockedError{Key: []byte("b"), Lock: mvcc.Lock{StartTS: 9, TTL: 3000, Primary: []byte("c")}}
	return Prewritten{Parts: []Part{
		{Mutations: req.Mutations[:1]},
		{Mutations: req.Mutations[1:], Prewritten: txn.Prewritten{Locked: []*txn.KeyIsLockedError{locked}}},
	}}, err
}

// Two transactions can each have locked what the other one needs. Then the locks must expire.
func TestCommitThatWaitsDoesNotKeepItsLocks(t *testing.T) {
	c := &lockedCluster{}
	var err error
	c.core, err = Begin(t.Context(), c)
	require.NoError(t, err)
	for _, key := range []string{"a", "b"} {
		require.NoError(t, c.core.Set([]byte(key), nil))
	}
	_, err = c.core.Commit(t.Context(), TwoPhase)
	require.NoError(t, err)
	assert.Equal(t, 2, c.prewrites)
	assert.Equal(t, 1, c.heartbeats, "only before the transaction had to wait")
}

func TestCommitWaitsOnlyForOlderTransactions(t *testing.T) {
	c := &commit{Transaction: &Transaction{Snapshot: Snapshot{TS: 5}}}
	older, younger := []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 4}}}, []*txn.KeyIsLockedError{{Lock: mvcc.Lock{StartTS: 6}}}
	assert.NoError(t, c.checkWait(1, older))
	assert.ErrorAs(t, c.checkWait(1, younger), new(*txn.WriteConflictError))
	c.unanswered = true
	assert.NoError(t, c.checkWait(1, younger), "a copy of the prewrite may still commit the transaction")
}

func (c *lockedCluster) LockKeys(context.Context, txn.LockRequest) ([]txn.LockedKey, error) {
	return []txn.LockedKey{{Found: true, Value: make([]byte, MaxBytes/2)}}, nil
}

func TestLockedValuesCountTowardsTheSizeLimit(t *testing.T) {
	core, err := Begin(t.Context(), &lockedCluster{})
	require.NoError(t, err)
	require.NoError(t, core.LockKeys(t.Context(), []byte("a")))
	assert.ErrorIs(t, core.LockKeys(t.Context(), []byte("b")), ErrTooLarge)
}

// Tests for CollectGarbage, and the fake scheduler methods it needs.

package client_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/pdpb"
)

// UpdateServiceGCSafePoint returns the highest safe point requested so far. No other service holds
// the safe point back.
func (f *fakePD) UpdateServiceGCSafePoint(
	_ context.Context, q *pdpb.UpdateServiceGCSafePointRequest,
) (*pdpb.UpdateServiceGCSafePointResponse, error) {
	f.held = max(f.held, q.SafePoint)
	return &pdpb.UpdateServiceGCSafePointResponse{Header: header(), MinSafePoint: f.held}, nil
}

func (f *fakePD) UpdateGCSafePoint(
	_ context.Context, q *pdpb.UpdateGCSafePointRequest,
) (*pdpb.UpdateGCSafePointResponse, error) {
	return &pdpb.UpdateGCSafePointResponse{Header: header(), NewSafePoint: q.SafePoint}, nil
}

// Two old transactions hold locks. The dead one has committed its primary key a, but not x. The
// live one holds a lock on b. Garbage collection must commit x, leave b alone, and stay below the
// live transaction until that transaction ends.
func TestSafePointStaysBelowLiveTransactionsAndEndsDeadOnes(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		others := cluster.connect(&link{})
		l := &link{}
		dead := begin(t, cluster.connect(l))
		dead.Mode = client.TwoPhase
		require.NoError(t, set(dead, "a", "new", "x", "new"))
		l.arrives = func(req any) bool { // every request arrives except the commit for x
			commit, ok := req.(*kvrpcpb.CommitRequest)
			return !ok || string(commit.Keys[0]) == "a"
		}
		require.NoError(t, dead.Commit(t.Context()))
		live := begin(t, others)
		require.NoError(t, live.LockKeys(t.Context(), []byte("b")))
		time.Sleep(10 * time.Minute)

		now := cluster.timestamp(1)
		safePoint, err := others.CollectGarbage(t.Context(), now)
		require.NoError(t, err)
		assert.Equal(t, live.StartTS()-1, safePoint)
		require.Len(t, cluster.locks(), 1)
		assert.Equal(t, "b", string(cluster.locks()[0].Key))
		assert.Equal(t, "new", get(t, begin(t, others), "x"))

		// Collect up to an earlier timestamp. The scheduler responds with the higher timestamp from
		// the first request. The client must not use that as the safe point: its scan only looks
		// for locks up to the earlier timestamp, so it misses the live transaction's lock.
		safePoint, err = others.CollectGarbage(t.Context(), dead.StartTS())
		require.NoError(t, err)
		assert.Less(t, safePoint, live.StartTS(),
			"the scheduler remembers the first request, but this scan doesn't see the live lock")

		live.Rollback()
		time.Sleep(time.Second) // the lock is released in the background
		safePoint, err = others.CollectGarbage(t.Context(), now)
		require.NoError(t, err)
		assert.Equal(t, now, safePoint)
	})
}

func TestSafePointIsNeverInTheFuture(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		future := cluster.timestamp(1) + 1<<40 // about 70 minutes ahead
		safePoint, err := c.CollectGarbage(t.Context(), future)
		require.NoError(t, err)
		assert.Less(t, safePoint, cluster.timestamp(1))
	})
}

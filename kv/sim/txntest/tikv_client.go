// Requests that only TiKV's client sends. The stores must handle these correctly too.

package txntest

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
)

// tikvCluster is a client's percolator.Cluster. It turns some of the client's calls into the ones
// TiKV's client would make.
type tikvCluster struct {
	*txncluster.Cluster
	client *client
}

func newCluster(c *client) *tikvCluster {
	cluster := txncluster.New(c, c.allKeys())
	cluster.Functions = c.functions
	cluster.Cover = c.cover
	cluster.AdjustPrewrite = c.adjustPrewrite
	return &tikvCluster{Cluster: cluster, client: c}
}

// Heartbeat implements percolator.Cluster. The simulation calls it from outside the client's
// coroutine, so it can't wait for the response.
func (t *tikvCluster) Heartbeat(ctx context.Context, primary []byte, startTS, ttl uint64) error {
	return txncluster.New(oneWay{t.client}, nil).Heartbeat(ctx, primary, startTS, ttl)
}

// Resolve implements percolator.Cluster. Half of the calls resolve the transaction on all keys.
func (t *tikvCluster) Resolve(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error {
	if t.client.chance(50) {
		return t.ResolveEverywhere(startTS, commitTS)
	}
	return t.Cluster.Resolve(ctx, keys, startTS, commitTS)
}

// LockKeys implements percolator.Cluster for a single key. It sends some requests without Force. If
// such a request conflicts with a newer version, LockKeys retries it.
func (t *tikvCluster) LockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	c := t.client
	c.transaction.lockRequests++
	// The simulation doesn't detect deadlocks that span stores, so the client must give up.
	if c.transaction.lockRequests > 2*maxAttempts {
		return nil, context.DeadlineExceeded
	}
	req.Force = req.Force && !c.chance(c.unforced)
	locked, err := t.Cluster.LockKeys(ctx, req)
	if conflict, ok := errors.AsType[*txn.WriteConflictError](err); ok && conflict.Reason == txn.PessimisticRetry {
		req.Force = true
		return t.LockKeys(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	c.transaction.lockedAt = max(req.ForUpdateTS, locked[0].ConflictTS)
	return locked, nil
}

// adjustPrewrite applies the features of the client's transaction to one part of its prewrite.
func (c *client) adjustPrewrite(part *txn.PrewriteRequest, repeated bool) {
	part.Retry = repeated
	for i := range part.Mutations {
		m := &part.Mutations[i]
		switch w := c.transaction.writeOf(m.Key); {
		case w.locked: // leave the mutation unchanged
		case w.readTS == txn.MaxTimestamp:
			c.cover("unchecked key")
			m.Check = txn.CheckNothing
		default:
			m.Op = w.op // turns a put into an insert, if the transaction wants one
		}
	}
	c.addCheckedKey(part)
	if c.chance(c.fallback) {
		part.MaxCommitTS = part.StartTS // below every commit timestamp, so a fast commit is impossible
	}
	twoPhases := !part.AsyncCommit && !part.OnePC
	if twoPhases && c.chance(20) {
		part.MinCommitTS = 0 // readers can't push the commit timestamp above their own, so they have to wait
	}
}

// addCheckedKey adds the transaction's check-only key to the part that contains the primary. If
// that key is in another region, the transaction skips the check; see doc.go.
func (c *client) addCheckedKey(part *txn.PrewriteRequest) {
	t := c.transaction
	if t.checks == nil {
		return
	}
	if c.regionOf(t.checks) != c.regionOf(part.Primary) {
		t.checks = nil
		return
	}
	if slices.ContainsFunc(part.Mutations, func(m txn.Mutation) bool { return bytes.Equal(m.Key, part.Primary) }) {
		c.cover("key that is only checked")
		part.Mutations = append(part.Mutations, txn.Mutation{Op: txn.OpCheckNotExists, Key: t.checks})
	}
}

// The real client: its transactions are those of package percolator, and its requests travel through the simulated network.

package txntest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// realClient implements percolator.Cluster.
type realClient struct {
	*client
	lockedAt uint64 // when the transaction has locked keys and read them
}

// runRealTransaction reads, locks and writes some keys and commits. The client may crash at each request.
func (c *client) runRealTransaction() {
	ctx := context.Background()
	real := &realClient{client: c}
	core, err := percolator.Begin(ctx, real)
	if err != nil {
		return
	}
	t := &transaction{startTS: core.TS}
	c.transaction = t
	c.history.transactions = append(c.history.transactions, t)
	keys := c.random.Perm(c.Keys)[:1+c.random.IntN(c.Keys)]
	pessimistic := c.random.IntN(4) == 0
	for _, i := range keys {
		key := c.key(i)
		w := write{key: key, op: txn.Op(1 + c.random.IntN(int(txn.OpLock))), readTS: t.startTS}
		switch {
		case pessimistic && c.random.IntN(4) > 0:
			t.writes = append(t.writes, w) // it may be locked even after an error
			if core.LockKeys(ctx, key) != nil || !real.read(core, key, real.lockedAt) {
				core.Rollback()
				_ = core.Finish(ctx)
				t.acknowledged = rolledBack
				return
			}
			t.writes[len(t.writes)-1].readTS = real.lockedAt
		case c.random.IntN(2) == 0 && !real.read(core, key, t.startTS):
			return
		case w.op != txn.OpLock:
			t.writes = append(t.writes, w)
		}
		switch w.op {
		case txn.OpPut:
			err = core.Set(key, t.value())
		case txn.OpDelete:
			err = core.Delete(key)
		}
		if err != nil {
			c.history.fail("errors", "write %s: %v", key, err)
		}
	}
	if c.random.IntN(3) == 0 && !real.scan(core) {
		return
	}
	c.cover("real client commits")
	t.commitTS, err = core.Commit(ctx, percolator.Mode(c.random.IntN(3)))
	switch {
	case err == nil:
		t.acknowledged = committed
	case !errors.Is(err, percolator.ErrUndetermined):
		t.acknowledged = rolledBack
	default:
		c.cover("real client does not know the outcome")
	}
	_ = core.Finish(ctx)
}

// read reads a key and records what the transaction sees. It reports whether that has succeeded.
func (c *realClient) read(core *percolator.Transaction, key []byte, ts uint64) bool {
	values, err := core.BatchGet(context.Background(), [][]byte{key})
	if err != nil {
		return false
	}
	value, found := values[string(key)]
	c.history.reads = append(c.history.reads, observation{key: string(key), ts: ts, value: string(value), found: found})
	return true
}

// scan reads all keys of the transaction's snapshot.
func (c *realClient) scan(core *percolator.Transaction) bool {
	page, err := core.Scan(context.Background(), txn.ScanOptions{Limit: 100, Reverse: c.random.IntN(2) == 0})
	if err != nil {
		return false
	}
	c.recordScan(core.TS, page.Pairs)
	return true
}

// Timestamp implements percolator.Cluster.
func (c *realClient) Timestamp(context.Context) (uint64, error) { return c.timestamp(), nil }

// Now implements percolator.Cluster.
func (c *realClient) Now() time.Time { return time.UnixMilli(int64(c.now / millisecond)) }

// Wait implements percolator.Cluster. A client gives up after some attempts.
func (c *realClient) Wait(_ context.Context, attempt int) error {
	if c.pause(); attempt >= 10 || c.stopped {
		return context.DeadlineExceeded
	}
	return nil
}

// onRegions sends a command to the regions of the keys, in a random order, and returns their results.
func onRegions[T any](
	c *realClient, keys [][]byte, text string, startTS uint64,
	execute func(snap engine.Snapshot, keys [][]byte) (T, *engine.Batch, error),
) (results []T, err error) {
	var regions [2][][]byte
	for _, key := range keys {
		regions[region(key)] = append(regions[region(key)], key)
	}
	first := c.random.IntN(2)
	for _, keys := range [][][]byte{regions[first], regions[1-first]} {
		if len(keys) == 0 {
			continue
		}
		var result T
		_, err := c.untilReplied(fmt.Sprintf("%s %s", text, keys), startTS, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			result, batch, err = execute(snap, keys)
			return batch, err
		})
		if err != nil {
			return nil, err
		}
		results = append(results, result)
	}
	return results, nil
}

// write is onRegions for commands that only write.
func (c *realClient) write(
	keys [][]byte, text string, startTS uint64, execute func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error),
) error {
	_, err := onRegions(c, keys, text, startTS, func(snap engine.Snapshot, keys [][]byte) (struct{}, *engine.Batch, error) {
		batch, err := execute(snap, keys)
		return struct{}{}, batch, err
	})
	return err
}

// untilReplied sends a command again if there is no reply. After some attempts the error is errLost.
func (c *realClient) untilReplied(
	text string, startTS uint64, execute func(engine.Snapshot) (*engine.Batch, error),
) (lost bool, err error) {
	for range 3 {
		// A connection doesn't repeat a request that was answered: only the client does, if it gets no answer.
		m := &message{text: fmt.Sprintf("client %d: %s", c.id, text), from: c.client, startTS: startTS, execute: execute, once: true}
		if err = c.call(m); !errors.Is(err, errLost) {
			return lost, err
		}
		lost = true
	}
	return lost, err
}

// BatchGet implements percolator.Cluster.
func (c *realClient) BatchGet(_ context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	parts, err := onRegions(c, keys, fmt.Sprintf("get at %d", read.TS), c.transaction.startTS,
		func(snap engine.Snapshot, keys [][]byte) (pairs []txn.Pair, _ *engine.Batch, _ error) {
			c.observe(read.TS)
			for _, key := range keys {
				value, found, err := c.Commands.Get(snap, key, read)
				if found || err != nil {
					pairs = append(pairs, txn.Pair{Key: key, Value: value, Err: err})
				}
			}
			return pairs, nil, nil
		})
	return slices.Concat(parts...), err
}

// Scan implements percolator.Cluster.
func (c *realClient) Scan(_ context.Context, options txn.ScanOptions, read txn.Read) (page percolator.Page, err error) {
	_, err = c.untilReplied(fmt.Sprintf("scan at %d", read.TS), c.transaction.startTS, func(snap engine.Snapshot) (_ *engine.Batch, err error) {
		c.observe(read.TS)
		page.Pairs, err = c.Commands.Scan(snap, options, read)
		return nil, err
	})
	return page, err
}

// Prewrite implements percolator.Cluster.
func (c *realClient) Prewrite(_ context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	var regions [2][]txn.Mutation
	for _, m := range req.Mutations {
		regions[region(m.Key)] = append(regions[region(m.Key)], m)
	}
	for _, mutations := range regions {
		if len(mutations) == 0 {
			continue
		}
		part := percolator.Part{Mutations: mutations}
		req := req
		req.Mutations, req.TTL = mutations, lockTTL
		req.OnePC = req.OnePC && len(mutations) == len(regions[0])+len(regions[1])
		if c.random.IntN(8) == 0 {
			req.MaxCommitTS = req.StartTS // the store can't meet this limit, and falls back to two phases
		}
		text := fmt.Sprintf("prewrite %s for %d, async %t, one phase %t", c.transaction.text(mutations), req.StartTS, req.AsyncCommit, req.OnePC)
		lost, err := c.untilReplied(text, req.StartTS, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			req := req
			req.MaxReadTS = c.maxReadTS
			part.Prewritten, batch, err = c.Commands.Prewrite(snap, req)
			return batch, err
		})
		result.Unanswered = result.Unanswered || lost
		if err != nil {
			return result, err
		}
		result.Parts = append(result.Parts, part)
	}
	return result, nil
}

// CommitPrimary implements percolator.Cluster.
func (c *realClient) CommitPrimary(_ context.Context, keys [][]byte, startTS, commitTS uint64) (rest [][]byte, err error) {
	var here [][]byte
	for _, key := range keys {
		if region(key) == region(keys[0]) {
			here = append(here, key)
		} else {
			rest = append(rest, key)
		}
	}
	_, err = c.untilReplied(fmt.Sprintf("commit %d at %d on %s", startTS, commitTS, here), startTS,
		func(snap engine.Snapshot) (*engine.Batch, error) {
			return c.Commands.Commit(snap, here, startTS, commitTS)
		})
	if errors.Is(err, errLost) {
		err = percolator.ErrUndetermined
	}
	return rest, err
}

// Commit implements percolator.Cluster.
func (c *realClient) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, fmt.Sprintf("commit %d at %d on", startTS, commitTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return c.Commands.Commit(snap, keys, startTS, commitTS)
		})
}

// Rollback implements percolator.Cluster.
func (c *realClient) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	return c.write(keys, fmt.Sprintf("roll back %d on", startTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return c.Commands.Rollback(snap, keys, startTS)
		})
}

// Heartbeat implements percolator.Cluster. The transactions are too short for it.
func (c *realClient) Heartbeat(context.Context, []byte, uint64, uint64) error { return nil }

// CheckStatus implements percolator.Cluster.
func (c *realClient) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	return c.checkStatus(req)
}

// CheckSecondaryLocks implements percolator.Cluster.
func (c *realClient) CheckSecondaryLocks(_ context.Context, keys [][]byte, startTS uint64) (status txn.SecondaryStatus, err error) {
	c.cover("async commit resolved")
	parts, err := onRegions(c, keys, fmt.Sprintf("check secondary locks of %d at", startTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (txn.SecondaryStatus, *engine.Batch, error) {
			return c.Commands.CheckSecondaryLocks(snap, keys, startTS)
		})
	for _, part := range parts {
		status.Locks = append(status.Locks, part.Locks...)
		status.CommitTS = max(status.CommitTS, part.CommitTS)
	}
	return status, err
}

// Resolve implements percolator.Cluster.
func (c *realClient) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, fmt.Sprintf("end %d, committed at %d, on", startTS, commitTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return c.Commands.Resolve(snap, keys, map[uint64]uint64{startTS: commitTS})
		})
}

// LockKeys implements percolator.Cluster.
func (c *realClient) LockKeys(_ context.Context, req txn.LockRequest) (locked []txn.LockedKey, err error) {
	req.TTL = lockTTL
	_, err = c.untilReplied(fmt.Sprintf("lock %s for %d at %d", req.Keys[0].Key, req.StartTS, req.ForUpdateTS), req.StartTS,
		func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			c.observe(req.ForUpdateTS)
			locked, batch, err = c.Commands.LockKeys(snap, req)
			return batch, err
		})
	c.lockedAt = req.ForUpdateTS
	return locked, err
}

// UnlockKeys implements percolator.Cluster.
func (c *realClient) UnlockKeys(_ context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	return c.write(keys, fmt.Sprintf("unlock for %d", startTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.UnlockKeys(snap, keys, startTS, forUpdateTS)
		})
}

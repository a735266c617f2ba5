// The cluster as a client sees it: percolator.Cluster on the simulated network.

package txntest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// maxAttempts is how often a client sends a request, or looks at a lock, before it gives up.
const maxAttempts = 5

// send sends a command to the regions of the keys, all at once, and again to those that don't
// respond in time or have changed. build returns the command for the keys of one region, and done
// gets its result. The error is the first one of a command, or errLost.
func send[T any](
	c *client, keys [][]byte, build func(keys [][]byte, retry bool) command, done func([][]byte, T),
) (unanswered [][]byte, err error) {
	for attempt := 0; len(keys) > 0 && err == nil; attempt++ {
		if c.stopped || attempt == maxAttempts {
			return unanswered, errLost
		}
		parts := c.round(keys, func(keys [][]byte) command { return build(keys, attempt > 0) })
		keys = nil
		for _, p := range parts {
			switch {
			case p.err == errLost || p.err == errStale:
				if p.err == errLost {
					unanswered = append(unanswered, p.keys...)
				}
				keys = append(keys, p.keys...)
			case p.err == nil:
				result, _ := p.result.(T)
				done(p.keys, result)
			case err == nil:
				err = p.err
			}
		}
	}
	return unanswered, err
}

// part is the keys of one request, and its response.
type part struct {
	keys   [][]byte
	result any
	err    error
}

// round sends one request to each region of the keys, and waits for the responses or a timeout.
func (c *client) round(keys [][]byte, build func([][]byte) command) (parts []*part) {
	open := 0
	end := func() {
		open = 0
		c.next()
	}
	for _, r := range c.regions {
		p := &part{
			keys: slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return c.regionOf(key) != r }),
			err:  errLost,
		}
		if len(p.keys) == 0 {
			continue
		}
		parts, open = append(parts, p), open+1
		c.post(c.request(r, build(p.keys), func(result any, err error) {
			if open == 0 || p.err != errLost {
				c.cover("late command")
				return
			}
			if p.result, p.err, open = result, err, open-1; open == 0 {
				end()
			}
		}))
	}
	timeout := []int64{3 * fastMillis, slowMillis}[c.random.IntN(2)]
	c.after(timeout, func() {
		if open > 0 {
			end()
		}
	})
	c.wait()
	return parts
}

func (c *client) request(to *region, cmd command, respond func(any, error)) *request {
	cmd.text = fmt.Sprintf("client %d: %s", c.id, cmd.text)
	return &request{command: cmd, to: to, version: to.Version, respond: respond}
}

// call is send for a command that is the same in all regions and attempts. It returns all results.
func call[T any](
	c *client,
	text string,
	access txn.Access,
	keys [][]byte,
	run func(engine.Snapshot, [][]byte) (T, *engine.Batch, error),
) (results []T, err error) {
	_, err = send(c, keys, func(keys [][]byte, _ bool) command {
		return command{text: fmt.Sprintf("%s %s", text, keys), access: access,
			run: func(snap engine.Snapshot, _ *region) (any, *engine.Batch, error) { return run(snap, keys) }}
	}, func(_ [][]byte, result T) { results = append(results, result) })
	return results, err
}

// write is call for a command without a result.
func (c *client) write(
	text string, access txn.Access, keys [][]byte, run func(engine.Snapshot, [][]byte) (*engine.Batch, error),
) error {
	_, err := call(c, text, access, keys, func(snap engine.Snapshot, keys [][]byte) (any, *engine.Batch, error) {
		batch, err := run(snap, keys)
		return nil, batch, err
	})
	return err
}

// readAt is call for a read.
func (c *client) readAt(
	text string, ts uint64, keys [][]byte, run func(engine.Snapshot, [][]byte) ([]txn.Pair, error),
) ([]txn.Pair, error) {
	parts, err := call(c, fmt.Sprintf("%s at %d", text, ts), txn.Reading(ts), keys,
		func(snap engine.Snapshot, keys [][]byte) ([]txn.Pair, *engine.Batch, error) {
			if ts < c.collected {
				c.history.fail("too old", "a store reads %s at %d, but garbage was collected up to %d",
					keys, ts, c.collected)
			}
			pairs, err := run(snap, keys)
			return pairs, nil, err
		})
	return slices.Concat(parts...), err
}

// bounds returns the range of the keys of a request, which follow each other.
func bounds(keys [][]byte) (start, end []byte) {
	return slices.MinFunc(keys, bytes.Compare), []byte{slices.MaxFunc(keys, bytes.Compare)[0] + 1}
}

// Timestamp implements percolator.Cluster.
func (c *client) Timestamp(context.Context) (uint64, error) {
	if t := c.transaction; t != nil && t.skipsTimestamp {
		t.skipsTimestamp = false
		return t.startTS + 1, nil
	}
	ts, err := c.timestamp()
	if c.chance(30) {
		c.pause(c.delay())
	}
	if c.stopped {
		return 0, errLost
	}
	return ts, err
}

// Now implements percolator.Cluster.
func (c *client) Now() time.Time { return time.UnixMilli(c.millis) }

// Wait implements percolator.Cluster.
func (c *client) Wait(_ context.Context, attempt int) error {
	if attempt < maxAttempts {
		c.pause(fastMillis << attempt)
	}
	if attempt >= maxAttempts || c.stopped {
		return context.DeadlineExceeded
	}
	return nil
}

// BatchGet implements percolator.Cluster.
func (c *client) BatchGet(_ context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	return c.readAt("get", read.TS, keys, func(snap engine.Snapshot, keys [][]byte) (pairs []txn.Pair, _ error) {
		for _, key := range keys {
			value, found, err := c.Commands.Get(snap, key, read)
			if c.history.checkError("get", err); found || err != nil {
				pairs = append(pairs, txn.Pair{Key: key, Value: value, Err: err})
			}
		}
		return pairs, nil
	})
}

// Scan implements percolator.Cluster. It returns all keys in one page, region by region.
func (c *client) Scan(_ context.Context, options txn.ScanOptions, read txn.Read) (percolator.Page, error) {
	pairs, err := c.readAt("scan", read.TS, c.allKeys(), func(snap engine.Snapshot, keys [][]byte) ([]txn.Pair, error) {
		options := options
		if options.Start, options.End = bounds(keys); options.Reverse {
			options.Start, options.End = options.End, options.Start
		}
		return c.Commands.Scan(snap, options, read)
	})
	return percolator.Page{Pairs: pairs}, err
}

// scanLocks is a percolator.LockScanner that returns all locks at once.
func (c *client) scanLocks(
	_ context.Context, _ []byte, maxTS uint64,
) (_ []*txn.KeyIsLockedError, next []byte, more bool, _ error) {
	parts, err := call(c, fmt.Sprintf("scan locks up to %d on", maxTS), txn.ScanningLocks(maxTS), c.allKeys(),
		func(snap engine.Snapshot, keys [][]byte) ([]*txn.KeyIsLockedError, *engine.Batch, error) {
			start, end := bounds(keys)
			locks, err := txn.ScanLocks(snap, start, end, maxTS, 0)
			return locks, nil, err
		})
	return slices.Concat(parts...), nil, false, err
}

// Prewrite implements percolator.Cluster.
func (c *client) Prewrite(_ context.Context, req txn.PrewriteRequest) (result percolator.Prewritten, err error) {
	var keys [][]byte
	for _, m := range req.Mutations {
		keys = append(keys, m.Key)
	}
	mutations := func(keys [][]byte) []txn.Mutation {
		return slices.DeleteFunc(slices.Clone(req.Mutations), func(m txn.Mutation) bool {
			return !contains(keys, m.Key)
		})
	}
	result.UnansweredKeys, err = send(c, keys, func(keys [][]byte, retry bool) command {
		part := req
		part.Mutations, part.OnePC, part.Retry = mutations(keys), req.OnePC && len(keys) == len(req.Mutations), retry
		c.addFeatures(&part, contains(keys, req.Primary))
		return command{text: describe(&part), access: part.Access(), once: true,
			run: func(snap engine.Snapshot, r *region) (any, *engine.Batch, error) {
				scheduler := txn.Allocator{Allocate: c.timestamp, TryAllocate: c.timestamp}
				return c.stores[r.store].Prewrite(snap, part, r.Leadership, scheduler, c.Commands.Prewrite)
			}}
	}, func(keys [][]byte, prewritten txn.Prewritten) {
		if prewritten.OnePCCommitTS > 0 {
			c.cover("one-phase commit")
		} else if prewritten.MinCommitTS > 0 {
			c.cover("async commit")
		}
		result.Parts = append(result.Parts, percolator.Part{Mutations: mutations(keys), Prewritten: prewritten})
	})
	result.Unanswered = len(result.UnansweredKeys) > 0
	return result, err
}

// addFeatures turns a prewrite of our client into one that TiKV's client may send.
func (c *client) addFeatures(req *txn.PrewriteRequest, hasPrimary bool) {
	t := c.transaction
	for i := range req.Mutations {
		m := &req.Mutations[i]
		switch w := t.writeOf(m.Key); {
		case w.locked:
		case w.readTS == txn.MaxTimestamp:
			c.cover("unchecked key")
			m.Check = txn.CheckNothing
		default:
			m.Op = w.op
		}
	}
	if t.checks != nil && c.regionOf(t.checks) != c.regionOf(req.Primary) {
		t.checks = nil
	}
	if t.checks != nil && hasPrimary {
		c.cover("key that is only checked")
		req.Mutations = append(req.Mutations, txn.Mutation{Op: txn.OpCheckNotExists, Key: t.checks})
	}
	if c.chance(c.fallback) {
		req.MaxCommitTS = req.StartTS
	}
	if !req.AsyncCommit && !req.OnePC && c.chance(20) {
		req.MinCommitTS = 0 // readers can't push the commit, and have to wait
	}
}

// CommitPrimary implements percolator.Cluster.
func (c *client) CommitPrimary(_ context.Context, keys [][]byte, startTS, commitTS uint64) (rest [][]byte, err error) {
	_, err = send(c, keys[:1], func([][]byte, bool) command {
		isHere := func(key []byte) bool { return c.regionOf(key) == c.regionOf(keys[0]) }
		here := slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return !isHere(key) })
		rest = slices.DeleteFunc(slices.Clone(keys), isHere)
		return command{
			text:   fmt.Sprintf("commit %d at %d on the primary %s", startTS, commitTS, here),
			access: txn.Ending(startTS),
			run: func(snap engine.Snapshot, _ *region) (any, *engine.Batch, error) {
				batch, err := c.Commands.Commit(snap, here, startTS, commitTS)
				return nil, batch, err
			},
		}
	}, func([][]byte, any) {})
	if errors.As(err, new(*txn.CommitTSExpiredError)) {
		c.cover("commit timestamp expired")
	}
	return rest, err
}

// Commit implements percolator.Cluster.
func (c *client) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(fmt.Sprintf("commit %d at %d on", startTS, commitTS), txn.Ending(startTS), keys,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return c.Commands.Commit(snap, keys, startTS, commitTS)
		})
}

// Rollback implements percolator.Cluster.
func (c *client) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	c.cover("rollback")
	keys = slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
	return c.write(fmt.Sprintf("roll back %d on", startTS), txn.Ending(startTS), keys,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return c.Commands.Rollback(snap, keys, startTS)
		})
}

// Heartbeat implements percolator.Cluster. It runs beside the coroutine, and doesn't wait for the
// response.
func (c *client) Heartbeat(_ context.Context, primary []byte, startTS, ttl uint64) error {
	c.post(c.request(c.regionOf(primary),
		command{text: fmt.Sprintf("heartbeat of %d", startTS), access: txn.Ending(startTS),
			run: func(snap engine.Snapshot, _ *region) (any, *engine.Batch, error) {
				return txn.Heartbeat(snap, primary, startTS, ttl)
			}}, func(any, error) {}))
	return nil
}

// CheckStatus implements percolator.Cluster.
func (c *client) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	results, err := call(c, fmt.Sprintf("check status of %d at", req.StartTS), req.Access(), [][]byte{req.Primary},
		func(snap engine.Snapshot, _ [][]byte) (txn.Status, *engine.Batch, error) {
			return c.Commands.CheckStatus(snap, req)
		})
	if err != nil {
		return txn.Status{}, err
	}
	return results[0], nil
}

// CheckSecondaryLocks implements percolator.Cluster.
func (c *client) CheckSecondaryLocks(
	_ context.Context, keys [][]byte, startTS uint64,
) (status txn.SecondaryStatus, err error) {
	c.cover("async commit resolved")
	parts, err := call(c, fmt.Sprintf("check secondary locks of %d at", startTS), txn.Ending(startTS), keys,
		func(snap engine.Snapshot, keys [][]byte) (txn.SecondaryStatus, *engine.Batch, error) {
			return c.Commands.CheckSecondaryLocks(snap, keys, startTS)
		})
	for _, part := range parts {
		status.Locks = append(status.Locks, part.Locks...)
		status.CommitTS = max(status.CommitTS, part.CommitTS)
	}
	return status, err
}

// Resolve implements percolator.Cluster. Sometimes it ends the transaction on all keys, as TiKV's
// client does for large ones.
func (c *client) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	named := !c.chance(50)
	if !named {
		keys = c.allKeys()
	}
	return c.write(fmt.Sprintf("end %d, committed at %d, on", startTS, commitTS), txn.Ending(startTS), keys,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			if named {
				return c.Commands.ResolveKeys(snap, keys, startTS, commitTS)
			}
			return c.Commands.Resolve(snap, keys, map[uint64]uint64{startTS: commitTS})
		})
}

// LockKeys implements percolator.Cluster. The transactions lock one key at a time. Some requests
// lack Force, as with TiKV's client.
func (c *client) LockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	if c.transaction.lockRequests++; c.transaction.lockRequests > 2*maxAttempts {
		// no detector finds deadlocks over several stores
		return nil, context.DeadlineExceeded
	}
	req.Force = req.Force && !c.chance(c.unforced)
	text := fmt.Sprintf("lock for %d at %d, forced %t,", req.StartTS, req.ForUpdateTS, req.Force)
	var locked []txn.LockedKey
	_, err := send(c, [][]byte{req.Keys[0].Key}, func(keys [][]byte, _ bool) command {
		req := req // late copies keep their Force
		return command{text: fmt.Sprintf("%s %s", text, keys), access: req.Access(), lockKeys: req.Keys,
			run: func(snap engine.Snapshot, _ *region) (any, *engine.Batch, error) {
				return c.Commands.LockKeys(snap, req)
			}}
	}, func(_ [][]byte, result []txn.LockedKey) { locked = result })
	if conflict, ok := errors.AsType[*txn.WriteConflictError](err); ok && conflict.Reason == txn.PessimisticRetry {
		req.Force = true
		return c.LockKeys(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	c.transaction.lockedAt = max(req.ForUpdateTS, locked[0].ConflictTS)
	return locked, nil
}

// UnlockKeys implements percolator.Cluster.
func (c *client) UnlockKeys(_ context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	return c.write(fmt.Sprintf("unlock for %d", startTS), txn.Ending(startTS), keys,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.UnlockKeys(snap, keys, startTS, forUpdateTS)
		})
}

func contains(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}

// describe returns a prewrite for the event log.
func describe(req *txn.PrewriteRequest) string {
	text := fmt.Appendf(nil, "prewrite %d, primary %s:", req.StartTS, req.Primary)
	for _, m := range req.Mutations {
		text = fmt.Appendf(text, " %s %s", [...]string{"", "put", "delete", "lock", "insert", "check"}[m.Op], m.Key)
		if req.ForUpdateTS > 0 {
			text = append(text, [...]string{" (unchecked)", " (locked)", ""}[m.Check]...)
		}
	}
	return string(fmt.Appendf(text, ", async %t, one phase %t", req.AsyncCommit, req.OnePC))
}

// orOK returns a response for the event log.
func orOK(result any, err error) string {
	if err != nil {
		return err.Error()
	}
	switch r := result.(type) {
	case txn.Prewritten:
		if len(r.Locked) > 0 {
			return r.Locked[0].Error()
		}
		if ts := max(r.MinCommitTS, r.OnePCCommitTS); ts > 0 {
			return fmt.Sprintf("ok at %d", ts)
		}
	case txn.Status:
		return fmt.Sprintf("alive %t, committed at %d", r.Lock != nil, r.CommitTS)
	}
	return "ok"
}

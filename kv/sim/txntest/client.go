// The clients: coroutines that run the transactions of package percolator, and stop while they
// wait.

package txntest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// client does its work again and again, until it crashes.
type client struct {
	*simulation
	id   int
	work func(*client)

	transaction *transaction            // the last one that it has begun
	core        *percolator.Transaction // the same

	yield   func(struct{}) bool
	next    func() (struct{}, bool) // runs the coroutine until it waits
	stop    func()
	stopped bool
}

func (s *simulation) startClient(work func(*client)) *client {
	c := &client{simulation: s, id: s.coverage["client"], work: work}
	s.cover("client")
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		for !c.stopped {
			work(c)
			c.pause(s.delay())
		}
	})
	s.clients = append(s.clients, c)
	s.after(0, func() { c.next() })
	return c
}

// wait stops the coroutine until an event calls next.
func (c *client) wait() { c.stopped = c.stopped || !c.yield(struct{}{}) }

func (c *client) pause(millis int64) {
	if !c.stopped {
		c.after(millis, func() { c.next() })
		c.wait()
	}
}

// heartbeat prolongs the locks of a random client.
func (s *simulation) heartbeat() {
	if c := s.clients[s.random.IntN(len(s.clients))]; c.core != nil {
		_ = c.core.Heartbeat(context.Background())
	}
}

// runTransaction reads, locks and writes some keys, and commits.
func (c *client) runTransaction() {
	ctx := context.Background()
	t := c.begin()
	if t == nil {
		return
	}
	var err error
	if c.operate(t) {
		mode := percolator.Mode(c.random.IntN(3))
		t.skipsTimestamp = mode != percolator.TwoPhase && c.chance(c.causal)
		t.commitTS, err = c.core.Commit(ctx, mode)
	} else {
		c.core.Rollback()
		err = percolator.ErrEnded
	}
	switch {
	case err == nil:
		t.acknowledged = committed
		c.cover("commit")
		if t.commitTS > c.lastTS+1 && (!c.readsAhead || t.commitTS > c.lastTS+maxHiddenMillis*millisecond) {
			c.history.fail("acknowledged", "transaction %d is committed at %d, but the next one begins at %d",
				t.startTS, t.commitTS, c.lastTS+1)
		}
	case errors.Is(err, percolator.ErrUndetermined):
		c.cover("unknown outcome")
	default:
		t.acknowledged = rolledBack
	}
	c.event("client %d ends %d: %s", c.id, t.startTS, orOK(nil, err))
	if !c.chance(c.abandoned) {
		_ = c.core.Finish(ctx)
	}
}

// begin returns a new transaction, or nil if the scheduler fails.
func (c *client) begin() *transaction {
	c.transaction, c.core = &transaction{}, nil
	core, err := percolator.Begin(context.Background(), c)
	if err != nil {
		return nil
	}
	c.core, c.transaction.startTS = core, core.TS
	c.history.transactions = append(c.history.transactions, c.transaction)
	return c.transaction
}

// operate does everything before the commit, and reports whether it has succeeded.
func (c *client) operate(t *transaction) bool {
	pessimistic := c.chance(c.pessimistic)
	insert := c.chance(c.insert)
	unchecked := pessimistic && c.chance(c.unchecked)
	keys := c.random.Perm(c.Keys)
	n := 1 + c.random.IntN(min(c.Keys, 4))
	if n < c.Keys && !pessimistic && c.chance(c.checkOnly) {
		t.checks = key(keys[n])
	}
	for i, k := range keys[:n] {
		w := write{key: key(k), op: txn.Op(1 + c.random.IntN(int(txn.OpLock))), readTS: t.startTS}
		locks := pessimistic && (i == 0 || c.chance(50))
		if locks && c.core.LockKeys(context.Background(), w.key) != nil {
			return false
		}
		if locks {
			w.readTS, w.locked = t.lockedAt, true
		}
		if (locks || c.chance(40)) && !c.read(w.key, w.readTS) {
			return false
		}
		switch {
		case locks:
		case w.op == txn.OpLock && c.chance(70): // the key is only read
			continue
		case unchecked:
			w.readTS = txn.MaxTimestamp
		case insert && w.op == txn.OpPut:
			w.op = txn.OpInsert
		}
		t.writes = append(t.writes, w)
		if err := c.change(w); err != nil {
			c.history.fail("errors", "write %s: %v", w.key, err)
		}
	}
	return !c.chance(20) || c.scan()
}

func (c *client) change(w write) error {
	switch {
	case w.op == txn.OpDelete:
		return c.core.Delete(w.key)
	case w.op != txn.OpLock:
		return c.core.Set(w.key, c.transaction.value())
	case !w.locked:
		return c.core.LockAtCommit(w.key)
	}
	return nil
}

// read reads a key and records what the transaction sees. It reports whether that has succeeded.
func (c *client) read(key []byte, ts uint64) bool {
	values, err := c.core.BatchGet(context.Background(), [][]byte{key})
	if err == nil {
		value, found := values[string(key)]
		c.history.reads = append(c.history.reads,
			observation{key: string(key), ts: ts, value: string(value), found: found})
	}
	return err == nil
}

// scan is read for all keys of the transaction's snapshot.
func (c *client) scan() bool {
	page, err := c.core.Scan(context.Background(), txn.ScanOptions{Limit: 100, Reverse: c.chance(50)})
	if err != nil {
		return false
	}
	for _, key := range c.allKeys() {
		o := observation{key: string(key), ts: c.core.TS}
		if at := slices.IndexFunc(page.Pairs, func(p txn.Pair) bool { return string(p.Key) == o.key }); at >= 0 {
			o.value, o.found = string(page.Pairs[at].Value), true
		}
		c.history.reads = append(c.history.reads, o)
	}
	return true
}

// collectGarbage advances the safe point, tells some stores, and collects in all regions.
func (c *client) collectGarbage() {
	ctx := context.Background()
	upTo, err := c.Timestamp(ctx)
	if err != nil {
		return
	}
	if recent := c.history.transactions; len(recent) > 0 && !c.waitsForOldest && c.chance(80) {
		t := recent[len(recent)-1-c.random.IntN(min(len(recent), 3*c.Clients))]
		corners := []uint64{t.startTS, t.startTS, t.startTS - 1, t.startTS + 1, t.commitTS, t.commitTS - 1}
		upTo = min(upTo, corners[c.random.IntN(len(corners))])
	}
	for _, other := range c.clients {
		if c.waitsForOldest && other.core != nil {
			upTo = min(upTo, other.core.TS)
		}
	}
	if upTo <= c.safePoint {
		return
	}
	safePoint, err := percolator.SafePoint(ctx, c, c.scanLocks, upTo)
	if err != nil || safePoint <= c.safePoint {
		return
	}
	c.event("the safe point is %d", safePoint)
	c.safePoint = safePoint
	for _, store := range c.stores {
		if c.chance(50) {
			store.SetSafePoint(safePoint)
		}
	}
	_ = c.write(fmt.Sprintf("collect garbage up to %d on", safePoint), txn.Access{}, c.allKeys(),
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			found, _, err := txn.FindGarbage(snap, keys[0], safePoint)
			if err != nil {
				return nil, err
			}
			found = slices.DeleteFunc(found, func(key []byte) bool { return key[0] > keys[len(keys)-1][0] })
			batch, _, err := c.Commands.CollectGarbage(snap, found, safePoint)
			if err == nil && batch.Len() > 0 {
				c.cover("garbage collected")
				c.collected = max(c.collected, safePoint)
			}
			return batch, err
		})
}

// endLocks ends the locks of other clients. When there are none, it reads all keys, and stops.
func (c *client) endLocks() {
	locks, _, _, err := c.scanLocks(context.Background(), nil, txn.Latest)
	if err == nil && len(locks) == 0 {
		c.stopped = c.begin() != nil && c.scan()
		return
	}
	_, _ = percolator.EndDead(context.Background(), c, locks) // the next scan shows whether it has succeeded
	c.pause(slowMillis)
}

// The clients. Each client is a coroutine that runs transactions using package percolator. A
// waiting client is suspended until a simulation event resumes it.

package txntest

import (
	"context"
	"errors"
	"iter"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// client does its work in a loop until it crashes.
type client struct {
	*simulation
	id   int
	work func(*client)

	cluster     *tikvCluster
	transaction *transaction            // the history's record of the client's last transaction
	core        *percolator.Transaction // the transaction itself; nil if it has no timestamp

	// The coroutine, from iter.Pull.
	yield   func(struct{}) bool     // suspends the coroutine; returns false once stop has been called
	next    func() (struct{}, bool) // resumes the coroutine
	stop    func()                  // runs the coroutine to completion
	stopped bool                    // the client is exiting: it no longer waits, and its requests fail
}

// startClient adds a client that calls work repeatedly, pausing after each call.
func (s *simulation) startClient(work func(*client)) *client {
	c := &client{simulation: s, id: s.startedClients, work: work}
	c.cluster = newCluster(c)
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		for !c.stopped {
			work(c)
			c.pause(s.delay())
		}
	})
	s.startedClients++
	s.clients = append(s.clients, c)
	s.after(0, c.resume)
	return c
}

// resume runs the coroutine until it waits.
func (c *client) resume() { c.next() }

// wait suspends the coroutine until an event calls resume or the client is stopped.
func (c *client) wait() {
	if c.stopped {
		return
	}
	resumed := c.yield(struct{}{})
	if !resumed {
		c.stopped = true
	}
}

func (c *client) pause(millis int64) {
	if !c.stopped {
		c.after(millis, c.resume)
		c.wait()
	}
}

// heartbeat extends the TTL of a random client's locks.
func (s *simulation) heartbeat() {
	if c := s.clients[s.random.IntN(len(s.clients))]; c.core != nil {
		_ = c.core.Heartbeat(context.Background())
	}
}

// runTransaction reads, locks and writes some keys, then commits.
func (c *client) runTransaction() {
	ctx := context.Background()
	t := c.begin()
	if t == nil {
		return
	}
	var err error
	readyToCommit := c.operate(t)
	if readyToCommit {
		mode := percolator.Mode(c.random.IntN(3)) // OnePhase, AsyncCommit or TwoPhase
		t.skipsTimestamp = mode != percolator.TwoPhase && c.chance(c.causal)
		t.commitTS, err = c.core.Commit(ctx, mode)
	} else {
		c.core.Rollback()
		err = percolator.ErrEnded
	}

	// Record what the client is told about the outcome.
	switch {
	case err == nil:
		t.acknowledged = committed
		c.cover("commit")
		c.checkVisible(t)
	case errors.Is(err, percolator.ErrUndetermined):
		c.cover("unknown outcome")
	default:
		t.acknowledged = rolledBack
	}
	c.event("client %d ends %d: %s", c.id, t.startTS, responseText(nil, err))

	// An abandoned transaction leaves its remaining locks for other clients to resolve.
	if !c.chance(c.abandoned) {
		_ = c.core.Finish(ctx)
	}
}

// checkVisible checks that a newly acknowledged commit is visible to the next transaction.
func (c *client) checkVisible(t *transaction) {
	nextTS := c.lastTS + 1
	if t.commitTS > nextTS {
		c.history.fail("acknowledged", "transaction %d is committed at %d, but the next one begins at %d",
			t.startTS, t.commitTS, nextTS)
	}
}

// begin returns a new transaction, or nil if the scheduler fails.
func (c *client) begin() *transaction {
	c.transaction = &transaction{}
	c.core = nil
	core, err := percolator.Begin(context.Background(), c.cluster)
	if err != nil {
		return nil
	}
	c.core = core
	c.transaction.startTS = core.TS
	c.history.transactions = append(c.history.transactions, c.transaction)
	return c.transaction
}

// features describes the kind of transaction a client runs; see swarm.
type features struct{ pessimistic, insert, unchecked bool }

// operate does everything that precedes the commit and reports whether it succeeded.
func (c *client) operate(t *transaction) bool {
	var kind features
	kind.pessimistic = c.chance(c.pessimistic)
	kind.insert = c.chance(c.insert)
	kind.unchecked = kind.pessimistic && c.chance(c.unchecked)

	// The transaction uses the first n shuffled keys. An optimistic transaction may also check that
	// the next key has no value.
	const maxKeys = 4
	keys := c.random.Perm(c.Keys)
	n := 1 + c.random.IntN(min(c.Keys, maxKeys))
	mayCheckKey := n < c.Keys && !kind.pessimistic
	if mayCheckKey && c.chance(c.checkOnly) {
		t.checks = key(keys[n])
	}

	// A pessimistic transaction locks its first key and about half of the others.
	for i, k := range keys[:n] {
		ops := []txn.Op{txn.OpPut, txn.OpDelete, txn.OpLock}
		w := write{key: key(k), op: ops[c.random.IntN(len(ops))], readTS: t.startTS}
		var ok bool
		if kind.pessimistic && (i == 0 || c.chance(50)) {
			ok = c.writeLocked(w)
		} else {
			ok = c.writeUnlocked(w, kind)
		}
		if !ok {
			return false
		}
	}

	if c.Large && c.chance(50) {
		c.writeFillers()
	}
	if c.chance(20) {
		return c.scan()
	}
	return true
}

// writeLocked locks, reads and writes a key. It reports whether it succeeded.
func (c *client) writeLocked(w write) bool {
	if err := c.core.LockKeys(context.Background(), w.key); err != nil {
		return false
	}
	w.readTS = c.transaction.lockedAt
	w.locked = true
	if !c.read(w.key, w.readTS) {
		return false
	}
	c.addWrite(w)
	return true
}

// writeUnlocked sometimes reads a key and usually writes it. It reports whether it succeeded.
func (c *client) writeUnlocked(w write, kind features) bool {
	if c.chance(40) {
		if ok := c.read(w.key, w.readTS); !ok {
			return false
		}
	}
	switch {
	case w.op == txn.OpLock && c.chance(70):
		return true // the transaction leaves the key alone
	case kind.unchecked:
		w.readTS = txn.MaxTimestamp // the prewrite won't check the key for conflicts
	case kind.insert && w.op == txn.OpPut:
		w.op = txn.OpInsert
	}
	c.addWrite(w)
	return true
}

// addWrite adds a write to the transaction and to its history.
func (c *client) addWrite(w write) {
	c.transaction.writes = append(c.transaction.writes, w)
	if err := c.change(w); err != nil {
		c.history.fail("errors", "write %s: %v", w.key, err)
	}
}

// change passes a write to the percolator transaction. An insert is passed as a put, which
// adjustPrewrite turns back into an insert. An OpLock doesn't need a call if the key is already
// locked.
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

// read reads a key and records what the transaction sees. It reports whether it succeeded.
func (c *client) read(key []byte, ts uint64) bool {
	values, err := c.core.BatchGet(context.Background(), [][]byte{key})
	if err != nil {
		return false
	}
	c.history.recordRead(key, ts, values)
	return true
}

// scan reads all keys in the transaction's snapshot and records what it sees. It reports whether it
// succeeded.
func (c *client) scan() bool {
	values := map[string][]byte{}
	options := txn.ScanOptions{Limit: 100, Reverse: c.chance(50)}
	for more := true; more; {
		page, err := c.core.Scan(context.Background(), options)
		if err != nil {
			return false
		}
		for _, pair := range page.Pairs {
			values[string(pair.Key)] = pair.Value
		}
		options.Start = page.Next
		more = page.More
	}
	for _, key := range c.allKeys() {
		c.history.recordRead(key, c.core.TS, values)
	}
	return true
}

// collectGarbage advances the safe point, notifies some stores, and runs GC in all regions.
func (c *client) collectGarbage() {
	ctx := context.Background()
	now, err := c.Timestamp(ctx)
	if err != nil {
		return
	}
	upTo := c.chooseSafePoint(now)
	if upTo <= c.safePoint {
		return
	}
	safePoint, err := percolator.SafePoint(ctx, c.cluster, c.cluster.ScanLocks, upTo)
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
	_ = c.cluster.CollectGarbage(safePoint) // the next collection does the rest
}

// chooseSafePoint returns the timestamp to which the collector tries to advance the safe point. If
// waitsForOldest is set, this is the oldest start timestamp among the clients' transactions.
// Otherwise it is usually at or next to a recent transaction's start or commit.
func (c *client) chooseSafePoint(now uint64) uint64 {
	if c.waitsForOldest {
		oldest := now
		for _, other := range c.clients {
			if other.core != nil {
				oldest = min(oldest, other.core.TS)
			}
		}
		return oldest
	}

	all := c.history.transactions
	if len(all) == 0 || !c.chance(80) {
		return now
	}
	recent := min(len(all), 3*c.Clients) // about three transactions per client
	age := c.random.IntN(recent)
	t := all[len(all)-1-age]
	// startTS is listed twice, so it is chosen twice as often.
	candidates := []uint64{t.startTS, t.startTS, t.startTS - 1, t.startTS + 1, t.commitTS, t.commitTS - 1}
	return min(now, candidates[c.random.IntN(len(candidates))])
}

// endLocks resolves other clients' locks. Once none are left, it reads all keys and stops.
func (c *client) endLocks() {
	ctx := context.Background()
	locks, _, _, err := c.cluster.ScanLocks(ctx, nil, txn.Latest)
	if err == nil && len(locks) == 0 {
		t := c.begin()
		hasReadAll := t != nil && c.scan()
		c.stopped = hasReadAll // otherwise the client calls endLocks again
		return
	}
	_, _ = percolator.EndDead(ctx, c.cluster, locks) // the next scan shows whether it succeeded
	c.pause(slowMillis)
}

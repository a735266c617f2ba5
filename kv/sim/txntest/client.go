// The clients: coroutines that stop at each call until the simulation resumes them.

package txntest

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// client runs one transaction after the other.
type client struct {
	*simulation
	id          int
	transaction *transaction // the one that it runs, or nil

	call     func(*message) error    // sends a command and returns its error, or errLost
	next     func() (*message, bool) // runs the coroutine up to its next call
	stop     func()                  // ends the coroutine
	waitsFor *message                // the command for whose reply it waits, or nil if it only pauses
	reply    error                   // of that command
	stopped  bool
}

func (s *simulation) newClient() *client {
	c := &client{simulation: s, id: s.coverage["client"]}
	s.cover("client")
	next, stop := iter.Pull(func(yield func(*message) bool) {
		c.call = func(m *message) error {
			if c.stopped || !yield(m) {
				c.stopped = true
				return errLost
			}
			return c.reply
		}
		for !c.stopped {
			if c.random.IntN(2) == 0 {
				c.runRealTransaction()
			} else {
				c.runTransaction()
			}
			c.transaction = nil
		}
	})
	c.next, c.stop = next, stop
	return c
}

// resume lets the client continue with a reply, until its next call.
func (c *client) resume(reply error) {
	c.reply = reply
	c.waitsFor, _ = c.next()
	if c.waitsFor != nil {
		c.network = append(c.network, c.waitsFor)
	}
}

// pause lets other things happen first.
func (c *client) pause() { _ = c.call(nil) }

// send sends a command about the transaction startTS and waits for the reply.
func (c *client) send(text string, startTS uint64, execute func(engine.Snapshot) (*engine.Batch, error)) error {
	return c.call(&message{text: fmt.Sprintf("client %d: %s", c.id, text), from: c, startTS: startTS, execute: execute})
}

// sendUntilReplied sends a command again if there is no reply, as clients do after a timeout. Error: errLost, after some
// attempts.
func (c *client) sendUntilReplied(text string, startTS uint64, execute func(engine.Snapshot) (*engine.Batch, error)) error {
	err := errLost
	for attempt := 0; attempt < 3 && errors.Is(err, errLost) && !c.stopped; attempt++ {
		err = c.send(text, startTS, execute)
	}
	return err
}

// key returns the name of a key.
func (c *client) key(i int) []byte { return []byte{'a' + byte(i)} }

func (c *client) allKeys() (keys [][]byte) {
	for i := range c.Keys {
		keys = append(keys, c.key(i))
	}
	return keys
}

// region returns the region of a key: keys alternate between two regions.
func region(key []byte) byte { return key[0] % 2 }

// runTransaction reads some keys, writes some keys and commits.
func (c *client) runTransaction() {
	t := &transaction{startTS: c.timestamp(), pessimistic: c.random.IntN(4) == 0}
	c.transaction = t
	c.history.transactions = append(c.history.transactions, t)
	keys := c.random.Perm(c.Keys)[:1+c.random.IntN(c.Keys)]
	for _, i := range keys {
		if !t.pessimistic && c.random.IntN(2) == 0 && !c.get(t, c.key(i)) {
			return
		}
	}
	if c.random.IntN(3) == 0 && !c.scan(t) {
		return
	}
	for _, i := range keys[:c.random.IntN(len(keys)+1)] {
		w := write{key: c.key(i), op: txn.Op(1 + c.random.IntN(int(txn.OpInsert))), readTS: t.startTS}
		locked := !t.pessimistic || c.lock(t, &w)
		t.writes = append(t.writes, w)
		if !locked {
			c.rollback(t)
			return
		}
	}
	if len(t.writes) > 0 {
		c.commit(t)
	}
}

// get reads a key, resolving locks on the way, and reports whether it succeeded.
func (c *client) get(t *transaction, key []byte) bool {
	read := txn.Read{TS: t.startTS}
	for range 10 {
		var value []byte
		var found bool
		text := fmt.Sprintf("get %s at %d", key, read.TS)
		err := c.send(text, t.startTS, func(snap engine.Snapshot) (_ *engine.Batch, err error) {
			c.observe(read.TS)
			value, found, err = c.Commands.Get(snap, key, read)
			return nil, err
		})
		if err == nil {
			o := observation{key: string(key), ts: t.startTS, value: string(value), found: found}
			c.history.reads = append(c.history.reads, o)
			return true
		}
		var locked *txn.KeyIsLockedError
		if errors.As(err, &locked) {
			_ = c.resolve(&read, locked)
		}
	}
	return false
}

// scan reads all keys at once.
func (c *client) scan(t *transaction) bool {
	read := txn.Read{TS: t.startTS}
	reverse := c.random.IntN(2) == 0
	for range 10 {
		var pairs []txn.Pair
		err := c.send(fmt.Sprintf("scan at %d", read.TS), t.startTS, func(snap engine.Snapshot) (_ *engine.Batch, err error) {
			c.observe(read.TS)
			pairs, err = c.Commands.Scan(snap, txn.ScanOptions{Limit: 100, Reverse: reverse}, read)
			return nil, err
		})
		if err != nil {
			continue
		}
		at := slices.IndexFunc(pairs, func(p txn.Pair) bool { return p.Err != nil })
		if at >= 0 {
			_ = c.resolve(&read, pairs[at].Err.(*txn.KeyIsLockedError))
			continue
		}
		c.recordScan(t.startTS, pairs)
		return true
	}
	return false
}

// recordScan records what a scan of all keys has returned.
func (c *client) recordScan(ts uint64, pairs []txn.Pair) {
	for i := range c.Keys {
		o := observation{key: string(c.key(i)), ts: ts}
		if at := slices.IndexFunc(pairs, func(p txn.Pair) bool { return bytes.Equal(p.Key, c.key(i)) }); at >= 0 {
			o.value, o.found = string(pairs[at].Value), true
		}
		c.history.reads = append(c.history.reads, o)
	}
}

// lock takes a pessimistic lock and reads the key.
func (c *client) lock(t *transaction, w *write) bool {
	if len(t.writes) == 0 {
		t.primary = w.key
	}
	for range 10 {
		forUpdateTS := c.timestamp()
		var locked []txn.LockedKey
		text := fmt.Sprintf("lock %s for %d at %d", w.key, t.startTS, forUpdateTS)
		err := c.send(text, t.startTS, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			c.observe(forUpdateTS)
			locked, batch, err = c.Commands.LockKeys(snap, txn.LockRequest{
				Keys: []txn.LockKey{{Key: w.key, NotExists: w.op == txn.OpInsert}}, Primary: t.primary, StartTS: t.startTS,
				ForUpdateTS: forUpdateTS, TTL: lockTTL, MinCommitTS: forUpdateTS + 1, ReturnValues: true,
			})
			return batch, err
		})
		var conflict *txn.WriteConflictError
		var other *txn.KeyIsLockedError
		switch {
		case err == nil:
			w.readTS, t.forUpdateTS = forUpdateTS, forUpdateTS
			c.history.reads = append(c.history.reads,
				observation{key: string(w.key), ts: forUpdateTS, value: string(locked[0].Value), found: locked[0].Found})
			return true
		case errors.As(err, &other):
			_ = c.resolve(&txn.Read{}, other)
		case !errors.As(err, &conflict) && !errors.Is(err, errLost):
			return false
		}
	}
	return false
}

// resolve finds out what became of the transaction of a lock. It ends the transaction on the locked key, or lets the read ignore
// the transaction's locks, or waits.
func (c *client) resolve(read *txn.Read, locked *txn.KeyIsLockedError) error {
	lock := locked.Lock
	now := c.timestamp()
	expired := now/millisecond-lock.StartTS/millisecond > lock.TTL
	status, err := c.checkStatus(txn.StatusRequest{Primary: lock.Primary, StartTS: lock.StartTS, CallerStartTS: read.TS, CurrentTS: now,
		RollbackIfNotExist: expired, ResolvingPessimisticLock: lock.Kind == mvcc.KindPessimistic})
	if err == nil && status.Lock != nil && status.Lock.AsyncCommit && expired {
		status, err = c.resolveAsyncCommit(status, now)
	}
	switch {
	case err != nil:
		return err
	case status.Action == txn.MinCommitTSPushed:
		read.Resolved = append(read.Resolved, lock.StartTS)
		return nil
	case status.Lock != nil:
		c.pause()
		return nil
	case status.CommitTS > 0 && status.CommitTS <= read.TS && c.random.IntN(3) == 0:
		read.Committed = append(read.Committed, lock.StartTS)
		return nil
	case status.CommitTS == 0 && lock.Kind == mvcc.KindPessimistic:
		return c.send(fmt.Sprintf("unlock %s for %d", locked.Key, lock.StartTS), lock.StartTS,
			func(snap engine.Snapshot) (*engine.Batch, error) {
				return txn.UnlockKeys(snap, [][]byte{locked.Key}, lock.StartTS, lock.ForUpdateTS)
			})
	}
	return c.end(lock.StartTS, status.CommitTS, [][]byte{locked.Key})
}

func (c *client) checkStatus(req txn.StatusRequest) (status txn.Status, err error) {
	err = c.send(fmt.Sprintf("check status of %d at %s", req.StartTS, req.Primary), req.StartTS,
		func(snap engine.Snapshot) (batch *engine.Batch, err error) {
			status, batch, err = c.Commands.CheckStatus(snap, req)
			return batch, err
		})
	return status, err
}

// resolveAsyncCommit decides about an async commit whose client seems to be dead: it is committed if all of its keys are locked.
func (c *client) resolveAsyncCommit(status txn.Status, now uint64) (txn.Status, error) {
	c.cover("async commit resolved")
	primary := *status.Lock
	commitTS := primary.MinCommitTS
	for r := range byte(2) {
		keys := slices.DeleteFunc(slices.Clone(primary.Secondaries), func(key []byte) bool { return region(key) != r })
		if len(keys) == 0 {
			continue
		}
		var secondaries txn.SecondaryStatus
		err := c.send(fmt.Sprintf("check secondary locks of %d at %s", primary.StartTS, keys), primary.StartTS,
			func(snap engine.Snapshot) (batch *engine.Batch, err error) {
				secondaries, batch, err = c.Commands.CheckSecondaryLocks(snap, keys, primary.StartTS)
				return batch, err
			})
		switch {
		case err != nil:
			return txn.Status{}, err
		case secondaries.CommitTS > 0:
			commitTS = secondaries.CommitTS
		case len(secondaries.Locks) == 0:
			commitTS = 0
		}
		for _, l := range secondaries.Locks {
			if !l.Lock.AsyncCommit { // the client has fallen back to two phases
				return c.checkStatus(txn.StatusRequest{
					Primary: primary.Primary, StartTS: primary.StartTS, CurrentTS: now, ForceSyncCommit: true,
				})
			}
			commitTS = max(commitTS, l.Lock.MinCommitTS)
		}
		if secondaries.CommitTS > 0 || len(secondaries.Locks) == 0 {
			break
		}
	}
	return txn.Status{CommitTS: commitTS}, c.end(primary.StartTS, commitTS, [][]byte{primary.Primary})
}

// end commits or rolls back a transaction on some keys.
func (c *client) end(startTS, commitTS uint64, keys [][]byte) error {
	text := fmt.Sprintf("end %d, committed at %d, on %s", startTS, commitTS, keys)
	return c.send(text, startTS, func(snap engine.Snapshot) (*engine.Batch, error) {
		switch {
		case startTS/millisecond%4 == 0:
			return c.Commands.Resolve(snap, c.allKeys(), map[uint64]uint64{startTS: commitTS})
		case commitTS == 0:
			return c.Commands.Rollback(snap, keys, startTS)
		}
		return c.Commands.Commit(snap, keys, startTS, commitTS)
	})
}

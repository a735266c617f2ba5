// Transactions: clients that read and write several keys at once. They run the real client code in
// package percolator. Occasionally one dies and leaves its locks for the others.

package sim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/sim/isolation"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc/memcomparable"
)

const (
	txnKeys     = 4          // the number of keys shared by all transactions
	txnTime     = 100 * tick // how long a client allows for one transaction
	commandTime = 20 * tick  // how long a client waits before resending a command
)

// txnKey returns the i-th key: a register, or a list that transactions append to. The keys are
// spread across the key space.
func (k *keyspace) txnKey(i int) []byte {
	kind := "list"
	if i%2 == 1 {
		kind = "register"
	}
	return fmt.Appendf(nil, "%s %s", k.name(1+i*k.size()/txnKeys), kind)
}

// allTxnKeys returns the keys that transactions use, in order.
func (k *keyspace) allTxnKeys() (keys [][]byte) {
	for i := range txnKeys {
		keys = append(keys, k.txnKey(i))
	}
	return keys
}

func isList(key string) bool { return strings.HasSuffix(key, "list") }

// transactor is a client that runs one transaction after another. The client code blocks while it
// waits, but the simulator has only one thread, so the code runs as a coroutine (iter.Pull): wait
// suspends it, and the event loop calls resume to continue it.
type transactor struct {
	client
	c       *Cluster
	direct  *txncluster.Cluster // sends commands, with this transactor as its network (commands.go)
	cluster percolator.Cluster  // the direct field, or a test's wrapper around it

	// next runs the coroutine until it waits and returns the wait time; 0 means until the responses
	// to its requests arrive. stop terminates the coroutine. The coroutine calls yield to wait.
	next    func() (wait time.Duration, running bool)
	stop    func()
	yield   func(wait time.Duration) bool
	stopped bool // the coroutine has exited, or must exit because the run is over

	waitsFor *round        // nil unless the client is waiting for a round
	deadline time.Duration // the transaction's deadline
	dead     bool          // the client has died and abandons its transaction
}

// round is a set of commands sent at the same time.
type round struct {
	by   *transactor
	open int // the number of commands awaiting a response
}

// newTransactor returns a client that runs body. The first call to resume starts it.
func (c *Cluster) newTransactor(body func(*transactor)) *transactor {
	t := &transactor{client: newClient(c, len(c.clients)+len(c.transactors)), c: c}
	t.direct = txncluster.New(t, c.keyspace.allTxnKeys())
	t.direct.Cover = c.cover
	t.cluster = t.direct
	t.next, t.stop = iter.Pull(func(yield func(time.Duration) bool) {
		t.yield = yield
		if c.wrapTransactor != nil { // a test sets it after newCluster
			t.cluster = c.wrapTransactor(t)
		}
		body(t)
	})
	c.transactors = append(c.transactors, t)
	return t
}

// resume runs a client until it waits.
func (t *transactor) resume() {
	wait, running := t.next()
	if !running {
		t.stopped = true
	} else if wait > 0 {
		t.c.at(t.c.now+wait, event{kind: evTransactor, transactor: t})
	}
}

// wait suspends the coroutine for d or, if d is 0, until a round of commands completes.
func (t *transactor) wait(d time.Duration) {
	if t.stopped {
		return
	}
	if resumed := t.yield(d); !resumed {
		t.stopped = true
	}
}

// upTo returns a random positive duration no greater than limit.
func (t *transactor) upTo(limit time.Duration) time.Duration {
	return 1 + time.Duration(t.rnd.Int64N(int64(limit)))
}

// isOver reports whether a client must abandon its transaction because it is dead or stopped, or
// its deadline has passed. During the fault phase, one in 1000 calls to isOver kills the client.
func (t *transactor) isOver() bool {
	if !t.dead && t.c.faults && t.rnd.IntN(1000) == 0 {
		t.c.cover("client of a transaction dies")
		t.dead = true
	}
	return t.dead || t.stopped || t.c.now > t.deadline
}

// runTransactions runs random transactions until the clients have to finish.
func (t *transactor) runTransactions() {
	for !t.stopped && !t.c.finishing {
		t.wait(1 + t.c.thinkTime(&t.client)) // never 0, which would wait for a round
		t.runTransaction(t.randomOps)
	}
}

// runTransaction runs a transaction and adds it to the history. It reports whether the transaction
// committed.
func (t *transactor) runTransaction(
	ops func(context.Context, *percolator.Transaction, *isolation.Transaction) error,
) bool {
	ctx := context.Background() // the deadline is in virtual time
	t.dead = false
	t.deadline = t.c.now + txnTime
	record := isolation.Transaction{Begin: int64(t.c.now), Outcome: isolation.Aborted}
	core, err := percolator.Begin(ctx, t.cluster)
	if err != nil {
		return false
	}
	record.Name = fmt.Sprintf("client %d at %d", t.number, core.TS)
	if err = ops(ctx, core, &record); err != nil {
		core.Rollback()
	} else {
		mode := percolator.Mode(t.rnd.IntN(3)) // OnePhase, AsyncCommit or TwoPhase
		_, err = core.Commit(ctx, mode)
	}
	record.End = int64(t.c.now)
	switch {
	case err == nil:
		record.Outcome = isolation.Committed
		t.c.cover("transaction committed")
	case errors.Is(err, percolator.ErrUndetermined):
		record.Outcome = isolation.Unknown
		t.c.cover("transaction of unknown outcome")
	case errors.As(err, new(*txn.WriteConflictError)):
		t.c.cover("transactions conflict")
	}
	t.c.transactions = append(t.c.transactions, record)
	if t.c.opts.LogEvents {
		t.c.logf(nil, "%v: %v", &record, errText(err))
	}
	_ = core.Finish(ctx) // if this fails, other clients resolve the locks
	return err == nil
}

// randomOps reads and writes some keys. Some transactions lock them first.
func (t *transactor) randomOps(ctx context.Context, core *percolator.Transaction, record *isolation.Transaction) error {
	shuffled := t.rnd.Perm(txnKeys)
	count := 1 + t.rnd.IntN(txnKeys)
	chosen := shuffled[:count]

	// One transaction in six first locks its keys, and one in six first reads all keys.
	switch t.rnd.IntN(6) {
	case 0:
		t.c.cover("transaction locks keys")
		record.Locking = true
		slices.Sort(chosen) // so that no two transactions deadlock
		for _, i := range chosen {
			if err := core.LockKeys(ctx, t.c.keyspace.txnKey(i)); err != nil {
				return err
			}
		}
	case 1:
		if err := t.readAll(ctx, core, record); err != nil {
			return err
		}
	}
	for _, i := range chosen {
		if err := t.readOrWrite(ctx, core, record, t.c.keyspace.txnKey(i)); err != nil {
			return err
		}
	}
	return nil
}

// readOrWrite reads a key or writes a new value. To append to a list, it reads the list first.
func (t *transactor) readOrWrite(
	ctx context.Context, core *percolator.Transaction, record *isolation.Transaction, key []byte,
) error {
	name := string(key)
	writes := t.rnd.IntN(2) == 0
	var values []int
	if !writes || isList(name) {
		found, err := core.BatchGet(ctx, [][]byte{key})
		if err != nil {
			return err
		}
		values = numbers(found[name])
		record.Ops = append(record.Ops, isolation.Op{Kind: isolation.Read, Key: name, Values: slices.Clone(values)})
	}
	if !writes {
		return nil
	}
	t.c.values++
	value := int(t.c.values)
	op := isolation.Op{Kind: isolation.Write, Key: name, Values: []int{value}}
	if isList(name) {
		op.Kind = isolation.Append
	}
	record.Ops = append(record.Ops, op)
	values = append(values, value) // for a register, values was empty
	return core.Set(key, fmt.Append(nil, values))
}

// numbers returns a key's values, which are stored in the form "[3 5]".
func numbers(text []byte) (values []int) {
	for word := range strings.FieldsSeq(strings.Trim(string(text), "[]")) {
		n, _ := strconv.Atoi(word) // a non-number yields 0, which is never written
		values = append(values, n)
	}
	return values
}

// readAll reads all keys with a scan.
func (t *transactor) readAll(ctx context.Context, core *percolator.Transaction, record *isolation.Transaction) error {
	found := map[string][]byte{}
	options := txn.ScanOptions{Limit: 2} // fewer than txnKeys, so that a scan can take several pages
	for more := true; more; {
		page, err := core.Scan(ctx, options)
		if err != nil {
			return err
		}
		for _, pair := range page.Pairs {
			found[string(pair.Key)] = pair.Value
		}
		options.Start = page.Next
		more = page.More
	}
	for i := range txnKeys {
		key := string(t.c.keyspace.txnKey(i))
		record.Ops = append(record.Ops, isolation.Op{Kind: isolation.Read, Key: key, Values: numbers(found[key])})
	}
	return nil
}

// endTransactions resolves all locks after the clients have stopped, reads all keys once more, and
// checks the history.
func (c *Cluster) endTransactions() {
	if len(c.transactors) == 0 {
		return
	}
	c.await("converge", func() string {
		if i := slices.IndexFunc(c.transactors, func(t *transactor) bool { return !t.stopped }); i >= 0 {
			return fmt.Sprintf("client %d has not finished its transaction", c.transactors[i].number)
		}
		return ""
	})

	// One more client resolves the locks and then tries to read all keys until it succeeds.
	last := c.newTransactor(func(t *transactor) {
		t.endLocks()
		for {
			committed := t.runTransaction(t.readAll)
			if committed || t.stopped {
				return
			}
			t.wait(tick)
		}
	})
	last.resume()
	c.await("locks", func() string {
		if last.stopped {
			return ""
		}
		return "a client can't resolve the locks left by others and read all keys"
	})

	for _, a := range isolation.Check(c.transactions) {
		if !a.Allowed {
			c.fail("isolation", "%v", a)
		}
		c.cover(a.Name)
	}
}

// endLocks waits until no key is locked. It ends dead clients' transactions.
func (t *transactor) endLocks() {
	for !t.stopped {
		t.deadline = t.c.now + txnTime
		locks, _, _, err := t.direct.ScanLocks(context.Background(), nil, txn.Latest)
		if err == nil && len(locks) == 0 {
			return
		}
		if err == nil {
			t.c.cover("locks left behind")
			// The next scan shows whether EndDead removed the locks.
			_, _ = percolator.EndDead(context.Background(), t.cluster, locks)
		}
		t.wait(tick)
	}
}

// stopTransactors terminates the coroutines.
func (c *Cluster) stopTransactors() {
	for _, t := range c.transactors {
		t.stopped = true
		t.stop()
	}
}

// txnName returns the encoded form of a transaction's key, which determines its region.
func txnName(key []byte) []byte { return memcomparable.Encode(key) }

// Complete transactions that use the locks and the queue together.

package stage4e_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txntest"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
	"tinykv/kv/txn/scripttest"
)

// counters is a store whose keys are counters. It does what the server does, one request at a time.
type counters struct {
	explain.History
	engine engine.Engine
	table  *lockwait.Table
	now    uint64
	counts map[string]int // the committed increments, by key
}

// increment is a transaction that locks some counters one at a time and then adds 1 to each.
type increment struct {
	lockwait.Request
	wants       []string       // the keys it still has to lock, in order
	mutations   []txn.Mutation // one per key it has locked
	forUpdateTS uint64
	asleep      bool // waiting in the queue until Request.Wake is called
}

func (x *increment) keys() (keys [][]byte) {
	for _, m := range x.mutations {
		keys = append(keys, m.Key)
	}
	return keys
}

// execute runs a transaction's command and writes its batch.
func (s *counters) execute(x *increment, command func(engine.Snapshot) (*engine.Batch, error)) error {
	snap, err := s.engine.Snapshot()
	s.Must("a snapshot", err)
	defer snap.Close()
	batch, err := command(snap)
	if batch != nil {
		s.Must("writing the batch", s.engine.Write(batch, engine.Buffered))
		s.table.Written(batch, x.StartTS)
	}
	return err
}

// lock sends the request for the transaction's next key. Afterwards, the transaction holds the
// lock, is waiting in the queue, or has a new for-update timestamp to retry with. lock reports
// whether the request hit a deadlock, in which case the transaction must roll back. force sets
// LockRequest.Force.
func (s *counters) lock(x *increment, force bool) (deadlock bool) {
	key := []byte(x.wants[0])
	primary := key
	if len(x.mutations) > 0 {
		primary = x.mutations[0].Key
	}
	req := txn.LockRequest{
		Keys:         []txn.LockKey{{Key: key}},
		Primary:      primary,
		StartTS:      x.StartTS,
		ForUpdateTS:  x.forUpdateTS,
		TTL:          1000,
		ReturnValues: true,
		Force:        force,
	}

	// If the request has to wait or is refused, its batch must not be written.
	var locked []txn.LockedKey
	var wait *lockwait.Wait
	err := s.execute(x, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		var refused error
		locked, batch, err = txn.LockKeys(snap, req)
		wait, refused = s.table.Enqueue(&x.Request, req.Keys, err)
		if wait != nil || refused != nil {
			return nil, refused
		}
		return batch, err
	})

	x.asleep = wait != nil
	if x.asleep {
		s.Logf("%d waits for %d on %s", x.StartTS, wait.LockedBy, key)
		return false
	}
	s.table.Leave(&x.Request)
	switch {
	case errors.As(err, new(*lockwait.DeadlockError)):
		s.Logf("%d can't lock %s: %v", x.StartTS, key, err)
		return true
	case errors.As(err, new(*txn.WriteConflictError)) && x.forUpdateTS < s.now:
		s.Logf("%d needs a new timestamp for %s", x.StartTS, key)
		x.forUpdateTS = s.now
		return false
	}

	s.Logf("%d locks %s as of %d", x.StartTS, key, x.forUpdateTS)
	s.Check(err == nil, "the lock", "%s", explain.Error(err))
	value, _ := strconv.Atoi(string(locked[0].Value))
	s.Check(value == s.counts[string(key)], fmt.Sprint("the value ", s.counts[string(key)]), "%d", value)
	x.forUpdateTS = max(x.forUpdateTS, locked[0].ConflictTS)
	x.wants = x.wants[1:]
	x.mutations = append(x.mutations, txn.Mutation{
		Op:    txn.OpPut,
		Key:   key,
		Value: fmt.Append(nil, value+1),
		Check: txn.CheckLock,
	})
	return false
}

// commit prewrites and commits the transaction's increments. Both steps must succeed because the
// transaction holds its locks.
func (s *counters) commit(x *increment) {
	s.now++
	s.Logf("%d commits at %d", x.StartTS, s.now)
	prewriteErr := s.execute(x, func(snap engine.Snapshot) (*engine.Batch, error) {
		_, batch, err := txn.Prewrite(snap, txn.PrewriteRequest{
			Mutations: x.mutations, Primary: x.mutations[0].Key, StartTS: x.StartTS, ForUpdateTS: x.forUpdateTS})
		return batch, err
	})
	commitErr := s.execute(x, func(snap engine.Snapshot) (*engine.Batch, error) {
		return txn.Commit(snap, x.keys(), x.StartTS, s.now)
	})
	err := errors.Join(prewriteErr, commitErr)
	s.Check(err == nil, "a transaction that holds its locks can commit", "%s", explain.Error(err))
	for _, key := range x.keys() {
		s.counts[string(key)]++
	}
}

// rollBack removes the transaction from the queue and releases its locks.
func (s *counters) rollBack(x *increment) {
	s.Logf("%d releases its locks", x.StartTS)
	s.table.Leave(&x.Request)
	err := s.execute(x, func(snap engine.Snapshot) (*engine.Batch, error) {
		return txn.UnlockKeys(snap, x.keys(), x.StartTS, x.forUpdateTS)
	})
	s.Must("UnlockKeys", err)
}

// Six transactions lock random counters in random order, taking turns at random. All of them must
// finish. Waits never time out here, so an undetected deadlock, or a released lock that doesn't
// wake any request, blocks transactions forever.
func TestGeneratedTransactionsEnd(t *testing.T) {
	explain.Generate(t, "4e", 300, func(c *explain.Case) {
		s := &counters{
			History: explain.History{T: c, Rule: isolated},
			engine:  scripttest.New(c).Engine,
			table:   lockwait.NewTable(),
			now:     100, // above all start timestamps
			counts:  map[string]int{},
		}
		force := c.OneIn(2)

		var running []*increment
		for i := range c.Steps(6) {
			x := &increment{forUpdateTS: s.now}
			x.Request = lockwait.Request{StartTS: 10 * uint64(i+1), Wake: func() { x.asleep = false }}
			for range 1 + c.IntN(3) {
				if key := explain.Pick(c, "a", "b", "c"); !slices.Contains(x.wants, key) {
					x.wants = append(x.wants, key)
				}
			}
			running = append(running, x)
		}

		for steps := 0; len(running) > 0; steps++ {
			awake := slices.DeleteFunc(slices.Clone(running), func(x *increment) bool { return x.asleep })
			s.Check(len(awake) > 0 && steps < 1000, "all transactions finish", "%d of them wait forever", len(running))
			x := explain.Pick(c, awake...)
			if ended := s.step(c, x, force); ended {
				running = slices.DeleteFunc(running, func(other *increment) bool { return other == x })
			}
		}
	})
}

// step makes a transaction send its next request and reports whether the transaction has ended.
func (s *counters) step(c *explain.Case, x *increment, force bool) (ended bool) {
	if len(x.wants) == 0 {
		s.commit(x)
		return true
	}
	if c.OneIn(15) { // its client gives up
		s.rollBack(x)
		return true
	}
	deadlock := s.lock(x, force)
	if deadlock {
		s.rollBack(x)
	}
	return deadlock
}

// TestTransactionsUnderFaults runs clients that crash, on a network that drops, duplicates and
// delays commands.
func TestTransactionsUnderFaults(t *testing.T) {
	txntest.RunSeeds(t, txntest.Scenario{
		Seeds:     60,
		Rules:     map[string]string{"": isolated.Headline()},
		MustCover: []string{"crash", "late command"},
	})
}

// How a store executes a request, and how requests wait for locks in the store.

package txntest

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
)

// arrival is a copy of a request that has reached a store.
type arrival struct {
	*request
	store   *store           // the store that led the region when the request arrived
	waiter  lockwait.Request // its entry in the store's wait table
	patient bool             // it may wait for a lock
	waiting bool             // it is waiting for a lock and has no response yet
}

// errWaits means that a request has no response yet because it is waiting for a lock.
var errWaits = errors.New("the request is waiting for a lock")

// serve executes a copy of a request and responds. If the request encounters a lock, it may wait,
// and it is re-executed whenever the store wakes it. A request waits for a random time, and
// sometimes not at all, because safety must not depend on how long real stores let it wait.
func (s *simulation) serve(m *request) {
	a := &arrival{request: m, store: s.stores[m.to.store], patient: !s.chance(s.impatient)}
	a.waiter.StartTS = m.Access.StartTS
	a.waiter.Wake = func() { s.wake(a) }
	s.try(a)
	if !a.waiting {
		return
	}

	// After a timeout, the request is executed one last time, without waiting.
	s.after(2*s.delay(), func() {
		a.patient = false
		if a.waiting {
			s.try(a)
		}
	})
}

// wake schedules a request to be retried soon.
func (s *simulation) wake(a *arrival) {
	s.after(s.delay()/10, func() {
		if a.waiting {
			s.cover("woken " + a.Name())
			s.try(a)
		}
	})
}

// try executes a request once and responds unless the request has to wait.
func (s *simulation) try(a *arrival) {
	result, err := s.execute(a)
	a.waiting = err == errWaits
	if a.waiting {
		s.event("%s waits", a.text)
		return
	}
	a.store.waits.Leave(&a.waiter)
	if s.chance(s.lostResponse) {
		s.event("%s -> %s; the response is lost", a.text, responseText(result, err))
		return
	}
	s.event("%s -> %s", a.text, responseText(result, err))
	a.respond(result, err)
}

// execute runs a command on its region's leader and writes its batch, all in a single step. A
// patient request may join the store's wait table instead, in which case the error is errWaits.
func (s *simulation) execute(a *arrival) (result any, err error) {
	switch {
	case a.store != s.stores[a.to.store]: // the store has restarted or is no longer the leader
		return nil, errStale
	case a.version != a.to.Version: // the region has split or merged
		return nil, errStale
	case s.chance(s.failed):
		return nil, errFailed
	}

	a.store.Observe(a.Access) // must come before the snapshot: see txncluster.Store
	snap, err := s.engine.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	store := txncluster.Store{Timestamps: &a.store.Timestamps, Leadership: a.to.Leadership, Allocate: s.timestamp}
	result, batch, err := a.Execute(snap, store)
	if errors.As(err, new(*txn.TooOldError)) {
		s.cover("too old")
	}
	s.history.checkError(a.text, err)

	if a.patient {
		if waitErr := s.waitForLock(a, result, err); waitErr != nil {
			return nil, waitErr
		}
	}
	if prewritten, ok := result.(txn.Prewritten); ok && err == nil {
		s.awaitScheduler(a, prewritten)
	}
	if err == nil && batch != nil {
		err = s.write(a, batch)
		s.history.checkError(a.text, err)
	}
	return result, err
}

// awaitScheduler makes the store wait as long as txn.Timestamps.CommitWait requires, unless the
// scheduler has reached the commit timestamp. A real store holds its latches while it waits. Here
// no other command runs, so only the scheduler's clock advances. The clock loses a millisecond,
// which is allowed.
func (s *simulation) awaitScheduler(a *arrival, result txn.Prewritten) {
	req := a.Request.(txn.PrewriteRequest)
	const age = 0 // the scheduler's clock may not have advanced since the request arrived; see clockStepMillis
	wait := a.store.CommitWait(&req, result, age)
	if wait == 0 || result.FastCommitTS() <= s.lastTS+1 {
		return
	}
	s.cover("commit wait")
	clock := s.lastTS/millisecond + uint64(wait.Milliseconds()) - 1
	s.lastTS = max(s.lastTS, clock*millisecond)
}

// write writes a request's batch and wakes the requests waiting for its keys.
func (s *simulation) write(a *arrival, batch *engine.Batch) error {
	if err := s.engine.Write(batch, engine.Buffered); err != nil {
		return err
	}
	a.store.waits.Written(batch, a.Access.StartTS)
	return s.recordCommits(batch)
}

// waitForLock adds a request to the store's wait table if its command encountered a lock. It
// returns errWaits, a lockwait.DeadlockError, or nil if the request doesn't need to wait.
func (s *simulation) waitForLock(a *arrival, result any, commandErr error) error {
	if _, locksKeys := result.([]txn.LockedKey); locksKeys {
		req := a.Request.(txn.LockRequest)
		a.waiter.First = req.First
		wait, deadlock := a.store.waits.Enqueue(&a.waiter, req.Keys, commandErr)
		if deadlock != nil {
			s.cover("deadlock")
			return deadlock
		}
		if wait != nil {
			return errWaits
		}
	}
	locked := a.Awaits(result)
	if locked == nil {
		return nil
	}
	a.store.waits.Watch(&a.waiter, locked.Key)
	return errWaits
}

// watched wraps the functions with checks. The wrapped reads check their timestamp and errors. The
// wrapped garbage collection records its safe point in s.collected, which the timestamp check
// relies on.
func (s *simulation) watched(inner txncluster.Functions) txncluster.Functions {
	f := inner
	f.BatchGet = func(snap engine.Snapshot, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
		pairs, err := inner.BatchGet(snap, keys, read)
		s.checkServedRead(read.TS, pairs)
		return pairs, err
	}
	f.Scan = func(snap engine.Snapshot, options txn.ScanOptions, read txn.Read) ([]txn.Pair, error) {
		pairs, err := inner.Scan(snap, options, read)
		s.checkServedRead(read.TS, pairs)
		return pairs, err
	}
	f.CollectGarbage = func(snap engine.Snapshot, keys [][]byte, safePoint uint64) (*engine.Batch, bool, error) {
		batch, more, err := inner.CollectGarbage(snap, keys, safePoint)
		if err == nil && batch.Len() > 0 {
			s.cover("garbage collected")
			s.collected = max(s.collected, safePoint)
		}
		return batch, more, err
	}
	return f
}

// checkServedRead checks a read that a store didn't reject.
func (s *simulation) checkServedRead(ts uint64, pairs []txn.Pair) {
	if ts < s.collected {
		s.history.fail("too old", "a store reads at %d, but garbage was collected up to %d", ts, s.collected)
	}
	for _, pair := range pairs {
		s.history.checkError("the read of "+string(pair.Key), pair.Err)
	}
}

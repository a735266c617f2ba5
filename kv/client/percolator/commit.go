// Committing a transaction. Percolator commits in two phases. The two fast commits, async commit
// and one-phase commit, need only the prewrite:
//
//	two phases      Prewrite ──► Timestamp ──► CommitPrimary │ Commit the other keys
//	async commit    Timestamp ──► Prewrite                   │ Commit all keys
//	one phase       Timestamp ──► Prewrite                   │
//	                                                         └── the client has its answer, and Finish does the rest

package percolator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// Mode specifies which kinds of commit a transaction may use. If the stores refuse a fast commit,
// the transaction commits in two phases. Package client exports this type, so it is stable within
// 1.x.
type Mode uint8

// The modes, fastest first.
const (
	OnePhase    Mode = iota // like AsyncCommit, but in one phase if the transaction fits in one request
	AsyncCommit             // async commit if the transaction has few keys, otherwise like TwoPhase
	TwoPhase
)

// Async commit limits, as in TiKV's client: the primary's lock lists all the other keys.
//
// A one-phase commit has the same limits. If its response is lost and the region splits, the client
// retries it in parts. Those parts can detect that it has committed only if it is also an async
// commit.
const (
	maxAsyncKeys  = 256
	maxAsyncBytes = 4096 // total across all keys
)

// FitsFastCommit reports whether a transaction with this many keys, of this total size, may use
// async or one-phase commit.
func FitsFastCommit(keys, keyBytes int) bool {
	return keys <= maxAsyncKeys && keyBytes <= maxAsyncBytes
}

// commit is the state of a transaction that is being committed or rolled back.
type commit struct {
	*Transaction
	Cluster   Cluster // the transaction's cluster, wrapped in a watchedCluster
	mode      Mode
	primary   []byte
	mutations []txn.Mutation // the primary's mutation comes first

	// async means that the transaction is attempting an async commit and no store has refused it so
	// far. A one-phase commit is always attempted as an async commit too.
	async      bool
	unanswered bool // some prewrite request got no response, so a copy of it may still reach a store

	minCommitTS uint64 // lower bound on the commit timestamp
	commitTS    uint64 // set once the transaction is committed
	outcome     outcome
	rest        [][]byte // keys that may be locked, which Finish must commit or roll back
}

// outcome is how a transaction ended, as far as its client knows.
type outcome uint8

const (
	unknown    outcome = iota // a request that commits the transaction may have succeeded, or still may
	committed                 // at commitTS
	rolledBack                // the transaction has not committed and never will
)

// Commit commits the transaction and returns its commit timestamp, or 0 if it made no changes. Call
// Finish afterwards.
//
// The errors are:
//   - WriteConflictError if another transaction has written or locked one of the keys since this
//     transaction began. The caller should begin a new transaction.
//   - TxnLockNotFoundError if another client has rolled back this transaction because it took too
//     long.
//   - KeyIsLockedError if another transaction still holds a lock on a key when ctx is done.
//   - ErrUndetermined if the transaction may or may not have committed.
//   - ErrEnded if the transaction has already ended.
//   - The error of a failed LockKeys or of Outdated, or an error from the cluster.
func (t *Transaction) Commit(ctx context.Context, mode Mode) (commitTS uint64, err error) {
	if t.failed != nil {
		return 0, t.failed
	}
	if t.outdated != nil {
		return 0, t.outdated
	}
	t.failed = ErrEnded

	// Keys passed to LockAtCommit are prewritten too, but their values don't change.
	for key := range t.checked {
		if _, known := t.changes[key]; !known {
			t.putChange(Change{Key: []byte(key), op: txn.OpLock})
		}
	}
	if len(t.changes) == 0 {
		return 0, nil
	}

	t.end = t.newCommit(mode)
	watched := &watchedCluster{Cluster: t.Cluster, reached: map[string]bool{}}
	t.end.Cluster = watched
	if err := t.end.run(ctx); err != nil {
		keys := t.end.keys()
		if t.end.outcome == unknown && !watched.mayHaveCommitted(keys) {
			// No request can commit the transaction, so the outcome is known after all.
			t.end.outcome = rolledBack
			t.end.rest = keys
		}
		if t.end.outcome == unknown {
			err = fmt.Errorf("%w: %w", ErrUndetermined, err)
		}
		return 0, fmt.Errorf("commit transaction %d: %w", t.TS, err)
	}
	return t.end.commitTS, nil
}

// newCommit turns the transaction's changes into mutations and decides which fast commits to try.
func (t *Transaction) newCommit(mode Mode) *commit {
	c := &commit{Transaction: t, mode: mode, minCommitTS: max(t.TS, t.newestLock) + 1}
	keys := slices.Sorted(maps.Keys(t.changes))
	c.primary = t.choosePrimary([]byte(keys[0]))
	size := 0
	for _, key := range keys {
		change := t.changes[key]
		m := txn.Mutation{Op: change.op, Key: change.Key}
		if m.Op == txn.OpPut {
			m.Value = change.Value
		}
		switch {
		case change.locked:
			// The key must still have the same lock that LockKeys took at lockedAt. Suppose that
			// lock was lost and another transaction wrote the key. A delayed copy of the lock
			// request could then lock the key again and hide that write.
			m.Check, m.ForUpdateTS = txn.CheckLock, change.lockedAt
		case t.forUpdateTS > 0: // LockKeys has locked other keys, but not this one
			m.Check = txn.CheckConflict
		}
		c.mutations = append(c.mutations, m)
		size += len(key)
	}
	// Move the primary to the front.
	at := slices.IndexFunc(c.mutations, func(m txn.Mutation) bool { return bytes.Equal(m.Key, c.primary) })
	c.mutations[0], c.mutations[at] = c.mutations[at], c.mutations[0]

	c.async = mode != TwoPhase && FitsFastCommit(len(keys), size)
	if t.forUpdateTS > 0 { // LockKeys left locks that Finish must release even if no prewrite succeeds
		c.rest = c.keys()
	}
	return c
}

// keys returns the transaction's keys, primary first.
func (c *commit) keys() [][]byte { return keysOf(c.mutations) }

// keysOf returns the mutations' keys, in order.
func keysOf(mutations []txn.Mutation) [][]byte {
	keys := make([][]byte, len(mutations))
	for i, m := range mutations {
		keys[i] = m.Key
	}
	return keys
}

// run takes the transaction to its commit point: with the prewrite alone if it attempts a fast
// commit and the stores agree, otherwise in two phases. It does not send a rollback, or any request
// after the commit point; Finish does that.
//
// On return, c.outcome, c.commitTS and c.rest reflect what the client knows. c.rest may already
// hold pessimistic locks when run starts. run returns nil if and only if the transaction is
// committed. Otherwise it returns the cause. If the outcome is unknown, Commit adds
// [ErrUndetermined] unless it can prove that some key was never prewritten.
//
// The commit timestamp is above every timestamp allocated before run started, and not below any
// minimum that a store has reported. An async commit uses the lowest timestamp that all its locks
// allow. A [txn.CommitTSExpiredError] does not fail the transaction. Neither does a blocked [Part],
// if [commit.checkWait] lets the commit [resolve] its locks; only blocked parts are resent. Any
// other error makes run return.
//
// See [commit.keys], [commit.request], [commit.commitTimestamp] and [isRefusal]. These methods read
// c's fields, which must reflect all responses so far.
func (c *commit) run(ctx context.Context) error {
	if err := c.prewrite(ctx); err != nil {
		if c.async && c.unanswered && !isRefusal(err) { // the copy would commit the transaction
			c.outcome = unknown
			return err
		}
		if c.unanswered {
			c.rest = c.keys()
		}
		c.outcome = rolledBack
		return err
	}
	c.rest = c.keys()
	switch {
	case c.commitTS > 0: // in one phase
		c.outcome, c.rest = committed, nil
		return nil
	case c.async:
		c.outcome, c.commitTS = committed, c.minCommitTS
		return nil
	}
	return c.commitPrimary(ctx)
}

// isRefusal reports whether a store refused a prewrite for a permanent reason, so that a delayed
// copy of the request will fail too. A lost pessimistic lock is not such a reason: the transaction
// that now holds the key may release it unchanged, and then the copy can succeed.
func isRefusal(err error) bool { return errors.As(err, new(*txn.WriteConflictError)) }

// prewrite locks all keys with their new values. Even on error, c.rest holds the keys that prewrite
// locked, and c.unanswered records whether any request was Unanswered.
//
// On success, there are three cases:
//   - c.commitTS is set: a store has committed the transaction in one phase.
//   - c.async is still true: the transaction is committed at c.minCommitTS.
//   - Otherwise the transaction needs the second phase.
func (c *commit) prewrite(ctx context.Context) error {
	if c.async {
		// The stores choose the commit timestamp. It must be above that of every transaction
		// committed so far.
		ts, err := c.Cluster.Timestamp(ctx)
		if err != nil {
			return err
		}
		c.minCommitTS = ts
	}
	left := c.mutations
	for attempt := 0; len(left) > 0; attempt++ {
		result, err := c.Cluster.Prewrite(ctx, c.request(left))
		c.unanswered = c.unanswered || result.Unanswered
		var locks []*txn.KeyIsLockedError
		left = nil
		for _, part := range result.Parts {
			if len(part.Locked) > 0 {
				left = append(left, part.Mutations...)
				locks = append(locks, part.Locked...)
				continue
			}
			c.rest = append(c.rest, keysOf(part.Mutations)...)
			c.commitTS = max(c.commitTS, part.OnePCCommitTS)
			c.minCommitTS = max(c.minCommitTS, part.MinCommitTS)
			c.async = c.async && part.MinCommitTS > 0
		}
		if err != nil {
			return err
		}
		if err := c.checkWait(ctx, attempt, locks); err != nil {
			return err
		}
		if err := resolve(ctx, c.Cluster, attempt, &txn.Read{}, locks); err != nil {
			return err
		}
	}
	return nil
}

// checkWait decides whether the commit may wait for the locks that a prewrite attempt encountered.
// If waiting could cause a deadlock or is pointless (see txn.PrewriteMayWait), it returns a
// WriteConflictError. Attempts are numbered from 0. Other errors come from the cluster.
func (c *commit) checkWait(ctx context.Context, attempt int, locks []*txn.KeyIsLockedError) error {
	at := slices.IndexFunc(locks, func(l *txn.KeyIsLockedError) bool {
		// The lock holder may be dead, and a commit resolves only the locks it waits for.
		// PrewriteMayWait never allows waiting for a pessimistic lock, so a dead client's lock
		// would make every commit fail. The first attempt therefore lets resolve check such a lock
		// if it has expired. A prewritten lock needs no exception: after the conflict, this client
		// begins a new transaction, which is younger than the holder and may wait.
		if attempt == 0 && l.Lock.Kind == mvcc.KindPessimistic && expired(l.Lock, c.estimatedNow()) {
			return false
		}
		return !txn.PrewriteMayWait(c.TS, l.Lock)
	})
	if at < 0 {
		return nil
	}
	locked := locks[at]
	if c.unanswered && c.async {
		// A copy of the prewrite could still commit the transaction. This check either finds that
		// the copy has locked the key or leaves a rollback record that stops the copy.
		status, err := c.Cluster.CheckSecondaryLocks(ctx, [][]byte{locked.Key}, c.TS)
		if err != nil {
			return err
		}
		if len(status.Locks) > 0 || status.CommitTS > 0 {
			return nil // the copy has prewritten the key, so there is no conflict
		}
	}
	return &txn.WriteConflictError{
		StartTS:         c.TS,
		Key:             locked.Key,
		Primary:         bytes.Clone(c.primary), // Finish still needs the primary
		ConflictStartTS: locked.Lock.StartTS,
		Reason:          txn.Optimistic,
	}
}

// request returns the prewrite request for a subset of the mutations.
func (c *commit) request(mutations []txn.Mutation) txn.PrewriteRequest {
	req := txn.PrewriteRequest{
		Mutations:   mutations,
		Primary:     c.primary,
		StartTS:     c.TS,
		TTL:         c.ttl(lockTTL),
		TxnSize:     uint64(len(c.mutations)),
		MinCommitTS: c.minCommitTS,
		ForUpdateTS: c.forUpdateTS,
	}
	if c.async {
		req.AsyncCommit = true
		req.OnePC = c.mode == OnePhase && len(mutations) == len(c.mutations)
		req.Secondaries = c.keys()[1:] // all keys but the primary
	}
	return req
}

// commitPrimary commits the primary once all keys are prewritten. This is the instant at which the
// transaction commits. On return, outcome, commitTS and rest are set as in run.
func (c *commit) commitPrimary(ctx context.Context) error {
	for {
		// Only a timestamp allocated after the prewrite is above all reads that missed the locks.
		commitTS, err := c.commitTimestamp(ctx)
		if err != nil {
			c.outcome = rolledBack
			return err
		}
		rest, err := c.Cluster.CommitPrimary(ctx, c.keys(), c.TS, commitTS)
		var expired *txn.CommitTSExpiredError
		switch {
		case err == nil:
			c.outcome = committed
			c.commitTS = commitTS
			c.rest = rest
			return nil
		case errors.As(err, &expired):
			c.minCommitTS = max(c.minCommitTS, expired.MinCommitTS)
			continue
		case errors.As(err, new(*txn.TxnLockNotFoundError)):
			c.outcome = rolledBack
			return err
		}
		c.outcome = unknown
		return err
	}
}

// commitTimestamp allocates a timestamp that is at least c.minCommitTS and above all versions of
// the keys locked by LockKeys. Errors come from the cluster.
//
// The first timestamp is high enough unless a client has raised c.minCommitTS by reading at a
// future timestamp. In that case, commitTimestamp waits for the scheduler to catch up, because a
// lock prewritten for an async commit can't be committed below its MinCommitTS.
func (c *commit) commitTimestamp(ctx context.Context) (uint64, error) {
	for attempt := 0; ; attempt++ {
		ts, err := c.Cluster.Timestamp(ctx)
		if err != nil {
			return 0, err
		}
		if ts >= c.minCommitTS && ts > c.newestLock {
			return ts, nil
		}
		if err := c.Cluster.Wait(ctx, attempt); err != nil {
			return 0, fmt.Errorf("wait for timestamp %d, required by a read at a future timestamp: %w",
				c.minCommitTS, err)
		}
	}
}

// Rollback ends the transaction without changing anything. Call Finish afterwards. After Commit,
// Rollback does nothing.
func (t *Transaction) Rollback() {
	if t.end == nil && t.forUpdateTS > 0 { // LockKeys has locked some keys
		t.end = t.newCommit(TwoPhase)
		t.end.outcome = rolledBack
	}
	t.failed = ErrEnded
}

// Unfinished reports whether Commit or Rollback has left locks for Finish.
func (t *Transaction) Unfinished() bool {
	return t.end != nil && len(t.end.rest) > 0 && t.end.outcome != unknown
}

// Finish releases the locks left by Commit or Rollback. It may run in the background. If it never
// runs, the next clients to encounter the locks do its work.
func (t *Transaction) Finish(ctx context.Context) error {
	if !t.Unfinished() {
		return nil
	}
	c := t.end
	if c.outcome == committed {
		return t.Cluster.Commit(ctx, c.rest, c.TS, c.commitTS)
	}
	return t.rollBack(ctx)
}

// rollBack rolls back the keys that may be locked. The primary goes first because it decides the
// outcome. If rolling back the primary fails, the other keys must not be rolled back.
func (t *Transaction) rollBack(ctx context.Context) error {
	c := t.end
	others := slices.DeleteFunc(slices.Clone(c.rest), func(key []byte) bool { return bytes.Equal(key, c.primary) })
	hasPrimary := len(others) < len(c.rest)
	if hasPrimary {
		if err := t.Cluster.Rollback(ctx, [][]byte{c.primary}, c.TS); err != nil {
			return err
		}
	}
	if len(others) == 0 {
		return nil
	}
	return t.Cluster.Rollback(ctx, others, c.TS)
}

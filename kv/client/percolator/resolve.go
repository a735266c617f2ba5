// Other transactions' locks. A client that encounters one finds out whether its transaction has
// committed, and finishes the work of a dead client.

package percolator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// resolve handles the locks that blocked a request so that the caller can retry it. read belongs to
// the blocked read and is empty for a write. attempt is the caller's attempt number, starting at 0.
// If there are no locks, resolve doesn't make any calls.
//
// Each group from [byTransaction] is checked once, in order ([endDead]), and all the checks use the
// same new timestamp as the current time. On return, no ended transaction holds any of these locks,
// and read.Resolved includes every live transaction whose locks the read may bypass.
//
// If a lock still blocks the request, resolve finishes by calling Cluster.Wait once. If the wait
// fails, the error wraps both the wait's error and an element of locks that still blocks the
// request. Errors from the cluster are returned.
func resolve(ctx context.Context, cluster Cluster, attempt int, read *txn.Read, locks []*txn.KeyIsLockedError) error {
	if len(locks) == 0 {
		return nil
	}
	now, err := cluster.Timestamp(ctx)
	if err != nil {
		return err
	}
	var blocking error
	for _, locks := range byTransaction(locks) {
		status, alive, err := endDead(ctx, cluster, locks, read.TS, now)
		switch {
		case err != nil:
			return err
		case status.Action == txn.MinCommitTSPushed:
			// The transaction can now commit only after read.TS, so this read can never see its
			// writes.
			read.Resolved = append(read.Resolved, locks[0].Lock.StartTS)
		case alive:
			blocking = locks[0]
		}
	}
	if blocking == nil {
		return nil
	}
	if err := cluster.Wait(ctx, attempt); err != nil {
		return fmt.Errorf("%w: %w", err, blocking)
	}
	return nil
}

// LockScanner returns one page of locks, beginning at start. An empty start means the first key. It
// returns only locks with a start timestamp at or below maxTS. If more is true, the scan continues
// at next.
type LockScanner func(
	ctx context.Context, start []byte, maxTS uint64,
) (locks []*txn.KeyIsLockedError, next []byte, more bool, err error)

// SafePoint prepares for garbage collection and returns the timestamp up to which garbage may be
// collected. This is upTo, or less if an older transaction is alive. The scheduler's timestamps
// must have reached upTo. Errors come from scan and the cluster.
//
// SafePoint resolves dead clients' locks. This must happen before garbage collection, because a
// version of the primary key records a transaction's outcome, and the collection may delete that
// version.
func SafePoint(ctx context.Context, cluster Cluster, scan LockScanner, upTo uint64) (uint64, error) {
	var start []byte
	for {
		locks, next, more, err := scan(ctx, start, upTo)
		if err != nil {
			return 0, err
		}
		oldest, err := EndDead(ctx, cluster, locks)
		if err != nil {
			return 0, err
		}
		upTo = min(upTo, oldest-1)
		if !more {
			return upTo, nil
		}
		start = next
	}
}

// EndDead commits or rolls back each lock whose transaction is decided or whose client appears to
// be dead. It returns the start timestamp of the oldest live transaction, or txn.MaxTimestamp if
// there is none. Errors come from the cluster.
func EndDead(ctx context.Context, cluster Cluster, locks []*txn.KeyIsLockedError) (oldest uint64, err error) {
	oldest = txn.MaxTimestamp
	if len(locks) == 0 {
		return oldest, nil
	}
	now, err := cluster.Timestamp(ctx)
	if err != nil {
		return 0, err
	}
	for _, locks := range byTransaction(locks) {
		const noReader = 0
		_, alive, err := endDead(ctx, cluster, locks, noReader, now)
		if err != nil {
			return 0, err
		}
		if alive {
			oldest = min(oldest, locks[0].Lock.StartTS)
		}
	}
	return oldest, nil
}

// endDead returns the status of the transaction that owns locks, which is one group from
// [byTransaction]. If that transaction has ended, its outcome is applied to the locks. If it can
// still commit, it is alive and keeps its locks.
//
// callerTS is the timestamp of the blocked read, or 0 for a write. now is a recent timestamp.
// Errors from the cluster are returned, except for a [txn.TxnNotFoundError]. That error says
// something about the transaction, and in that case endDead returns an empty status and no error.
//
// See [statusOf], [endOther] and [txn.Status].
func endDead(
	ctx context.Context, cluster Cluster, locks []*txn.KeyIsLockedError, callerTS, now uint64,
) (status txn.Status, alive bool, err error) {
	status, err = statusOf(ctx, cluster, locks[0].Lock, callerTS, now)
	if errors.As(err, new(*txn.TxnNotFoundError)) { // its primary's prewrite may be in flight
		return txn.Status{}, true, nil
	}
	if err != nil || status.Lock != nil || status.Action == txn.MinCommitTSPushed {
		return status, true, err
	}
	return status, false, endOther(ctx, cluster, locks, status.CommitTS)
}

// byTransaction groups locks by transaction and kind, in a fixed order.
func byTransaction(locks []*txn.KeyIsLockedError) (groups [][]*txn.KeyIsLockedError) {
	for _, l := range locks {
		at := slices.IndexFunc(groups, func(group []*txn.KeyIsLockedError) bool {
			return group[0].Lock.StartTS == l.Lock.StartTS && group[0].Lock.Kind == l.Lock.Kind
		})
		if at < 0 {
			at = len(groups)
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], l)
	}
	return groups
}

// endOther commits another transaction's locks at commitTS, or rolls them back if commitTS is 0.
// All locks must be from the same transaction and of the same kind. Pessimistic locks don't hold
// values, so endOther just removes them.
func endOther(ctx context.Context, cluster Cluster, locks []*txn.KeyIsLockedError, commitTS uint64) error {
	var keys [][]byte
	var forUpdateTS uint64
	for _, l := range locks {
		keys = append(keys, l.Key)
		forUpdateTS = max(forUpdateTS, l.Lock.ForUpdateTS)
	}
	lock := locks[0].Lock
	if lock.Kind == mvcc.KindPessimistic {
		return cluster.UnlockKeys(ctx, keys, lock.StartTS, forUpdateTS)
	}
	return cluster.Resolve(ctx, keys, lock.StartTS, commitTS)
}

// statusOf returns the status of the transaction that left a lock. If the primary's lock has
// expired, statusOf also decides the transaction, which is then committed or rolled back. callerTS
// is the timestamp of the read that encountered the lock, or 0.
func statusOf(ctx context.Context, cluster Cluster, lock mvcc.Lock, callerTS, now uint64) (txn.Status, error) {
	status, err := cluster.CheckStatus(ctx, txn.StatusRequest{
		Primary:                  lock.Primary,
		StartTS:                  lock.StartTS,
		CallerStartTS:            callerTS,
		CurrentTS:                now,
		RollbackIfNotExist:       expired(lock, now),
		ResolvingPessimisticLock: lock.Kind == mvcc.KindPessimistic,
		VerifyIsPrimary:          true,
	})
	if errors.As(err, new(*txn.PrimaryMismatchError)) && lock.Kind == mvcc.KindPessimistic {
		return txn.Status{}, nil // the transaction now has a different primary and has forgotten this lock
	}
	if err != nil {
		return status, err
	}

	// An async commit is committed once all its keys are prewritten, so the primary alone can't
	// decide the outcome, even after its lock has expired.
	expiredAsync := status.Lock != nil && status.Lock.AsyncCommit && expired(*status.Lock, now)
	if !expiredAsync {
		return status, nil
	}
	return endAsyncCommit(ctx, cluster, *status.Lock, now)
}

// endAsyncCommit decides the outcome of an async commit whose client appears to be dead. It then
// commits or rolls back the primary, where other clients look up the outcome.
//
// If all keys are locked, the transaction is committed at the highest MinCommitTS among the locks.
// If a key is neither locked nor committed, the transaction is rolled back. This is safe because
// CheckSecondaryLocks ensures that a delayed prewrite can no longer lock that key.
func endAsyncCommit(ctx context.Context, cluster Cluster, primary mvcc.Lock, now uint64) (txn.Status, error) {
	secondaries, err := cluster.CheckSecondaryLocks(ctx, primary.Secondaries, primary.StartTS)
	if err != nil {
		return txn.Status{}, err
	}
	commitTS := primary.MinCommitTS
	for _, l := range secondaries.Locks {
		if !l.Lock.AsyncCommit && secondaries.CommitTS == 0 {
			// A store refused the async commit, so the transaction fell back to two-phase commit.
			// ForceSyncCommit lets the primary alone decide the outcome.
			return cluster.CheckStatus(ctx, txn.StatusRequest{
				Primary: primary.Primary, StartTS: primary.StartTS, CurrentTS: now, ForceSyncCommit: true,
			})
		}
		commitTS = max(commitTS, l.Lock.MinCommitTS)
	}
	switch {
	case secondaries.CommitTS > 0: // a secondary is already committed
		commitTS = secondaries.CommitTS
	case len(secondaries.Locks) < len(primary.Secondaries):
		commitTS = 0 // a lock is missing, so the transaction is rolled back
	}
	err = cluster.Resolve(ctx, [][]byte{primary.Primary}, primary.StartTS, commitTS)
	return txn.Status{CommitTS: commitTS}, err
}

// logicalBits is the number of bits below the millisecond part of a timestamp.
const logicalBits = 18

// expired reports whether a lock has outlived its time to live.
func expired(lock mvcc.Lock, now uint64) bool {
	startMillis, nowMillis := lock.StartTS>>logicalBits, now>>logicalBits
	return nowMillis > startMillis && nowMillis-startMillis > lock.TTL
}

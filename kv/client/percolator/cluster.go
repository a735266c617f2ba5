// Cluster: what a transaction needs of the stores and of the scheduler.

package percolator

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"tinykv/kv/txn"
)

// Cluster executes the commands of package txn on keys of any region. It divides the keys by
// region, sends the parts concurrently, and sends a part again after a region error or a lost
// response, which is harmless: every command is idempotent.
//
// A method returns the errors of the corresponding command in package txn. Any other error means
// that there was no answer in time, that the request is invalid, or that a store has failed. An
// error describes only the last attempt: an earlier attempt may have succeeded.
type Cluster interface {
	// Timestamp allocates a timestamp.
	Timestamp(ctx context.Context) (uint64, error)
	// Now returns the time, to measure how long a transaction takes.
	Now() time.Time
	// Wait waits before the client looks at a lock again, longer with each attempt. It fails only
	// if ctx ends.
	Wait(ctx context.Context, attempt int) error

	// BatchGet returns the pairs of those keys that have a value or a lock, in any order.
	BatchGet(ctx context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error)
	// Scan returns the next pairs of a range.
	Scan(ctx context.Context, options txn.ScanOptions, read txn.Read) (Page, error)

	// Prewrite locks the keys of all mutations. The request's Secondaries are for the part with the
	// primary, and OnePC is ignored if there are several parts. The result is valid after an error,
	// too: other parts may have locked their keys.
	Prewrite(ctx context.Context, req txn.PrewriteRequest) (Prewritten, error)
	// CommitPrimary takes all keys of a transaction, the primary first. It sends one request, which
	// commits the primary and other keys of the primary's region. It returns the keys that are
	// left.
	CommitPrimary(ctx context.Context, keys [][]byte, startTS, commitTS uint64) (rest [][]byte, err error)
	// Commit commits keys that the transaction has prewritten.
	Commit(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error
	// Rollback rolls the transaction back on the keys.
	Rollback(ctx context.Context, keys [][]byte, startTS uint64) error
	// Heartbeat raises the TTL of the primary's lock to ttl milliseconds.
	Heartbeat(ctx context.Context, primary []byte, startTS, ttl uint64) error

	// CheckStatus returns the status of another transaction.
	CheckStatus(ctx context.Context, req txn.StatusRequest) (txn.Status, error)
	// CheckSecondaryLocks returns the locks that the transaction startTS has on the keys. It also
	// returns the commit timestamp if any of the keys is committed.
	CheckSecondaryLocks(ctx context.Context, keys [][]byte, startTS uint64) (txn.SecondaryStatus, error)
	// Resolve commits the locks that the transaction startTS has on the keys. If commitTS is 0,
	// Resolve rolls these locks back instead.
	Resolve(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error

	// LockKeys locks keys in the order of the request, and returns their values in that order. It
	// sends its parts one after the other. After an error the first keys may be locked.
	//
	// If the values are large, LockKeys may stop early, and return only the values of the first
	// keys, at least one. The caller then requests the other keys.
	LockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error)
	// UnlockKeys removes the pessimistic locks that the transaction startTS has on the keys.
	UnlockKeys(ctx context.Context, keys [][]byte, startTS, forUpdateTS uint64) error
}

// PrewritePart returns the request for some mutations of a prewrite, which a Cluster sends to one
// region. Only a part that has all mutations may commit in one phase, and only the part with the
// primary has the secondaries.
func PrewritePart(whole txn.PrewriteRequest, mutations []txn.Mutation) txn.PrewriteRequest {
	part := whole
	part.Mutations = mutations
	part.TxnSize = uint64(len(mutations))
	part.OnePC = whole.OnePC && len(mutations) == len(whole.Mutations)
	isPrimary := func(m txn.Mutation) bool { return bytes.Equal(m.Key, whole.Primary) }
	if !slices.ContainsFunc(mutations, isPrimary) {
		part.Secondaries = nil
	}
	return part
}

// LockPart returns the request for some keys of a lock request, which a Cluster sends to one
// region. Only the part with the first key can be the transaction's first lock.
func LockPart(whole txn.LockRequest, keys []txn.LockKey) txn.LockRequest {
	part := whole
	part.Keys = keys
	part.First = whole.First && bytes.Equal(keys[0].Key, whole.Keys[0].Key)
	return part
}

// Page is a part of a scan.
type Page struct {
	Pairs []txn.Pair // in the order of the scan
	Next  []byte     // where the scan continues, if there is more
	More  bool
}

// Prewritten is the result of a prewrite.
type Prewritten struct {
	Parts []Part
	// Unanswered says that a request was sent and got no response, so it may have taken effect, or
	// may still arrive. If it is false, no request is open, whatever error the prewrite returns.
	Unanswered bool
	// UnansweredKeys has the keys of all such requests, if the cluster can tell them.
	UnansweredKeys [][]byte
}

// Part is the part of a prewrite that one store has executed atomically. Locked has the locks of
// other transactions that have blocked the part. A blocked part has locked none of its keys.
type Part struct {
	Mutations []txn.Mutation
	txn.Prewritten
}

// Errors beyond the errors of package txn and of the Cluster.
var (
	// ErrUndetermined means that a write may or may not have happened, and may still happen: it got
	// no response, or its leader lost it. Read the key, then decide.
	ErrUndetermined = errors.New("the write is undetermined: it may or may not have happened")
	// ErrEnded means that the transaction was committed or rolled back before.
	ErrEnded = errors.New("the transaction has ended")
	// ErrTooLarge means that the transaction writes more than MaxBytes.
	ErrTooLarge = errors.New("the transaction is too large")
)

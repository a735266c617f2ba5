// The interface between a transaction and the program around it.

package percolator

import "errors"

// Transaction is a transaction under snapshot isolation. Keys and values are UTF-8 text, and can
// contain any character. A key is never empty, but a value can be empty.
//
// You may assume that only one goroutine calls the methods. That goroutine calls no method after
// Commit, and no method after a method has returned an error.
type Transaction interface {
	// Get returns the value of the key. If this transaction has called Set or Delete for the key,
	// the last such call decides. Otherwise the newest commit of the key with a commit
	// timestamp <= startTS decides. found is false if a delete decides, or if there is neither
	// such a call nor such a commit.
	Get(key string) (value string, found bool, err error)

	// Set writes a value. Before Commit, the write has no effect on other transactions.
	Set(key, value string)

	// Delete is like Set, but removes the value.
	Delete(key string)

	// Commit commits all writes at one timestamp from Cluster.Timestamp, and returns that timestamp
	// as commitTS. A transaction with startTS >= commitTS sees all the writes. A transaction with a
	// lower startTS sees none of them.
	//
	// If the transaction has no writes, Commit succeeds, and commitTS can be any number.
	//
	// An error that wraps ErrUndetermined means that the outcome is unknown. Any other error means
	// that the transaction is not committed, and it must not commit later either.
	Commit() (commitTS uint64, err error)
}

// Cluster is a transaction's only access to the outside. The transaction must call the Cluster only
// from the goroutine that has called the transaction's method. The transaction must be
// deterministic: with the same results from earlier calls, it makes the same next call.
//
// A test can end a call with a panic. Don't recover that panic, and don't call the Cluster in a
// deferred function.
type Cluster interface {
	// Timestamp returns a number that is higher than every number that it has returned before, to
	// any client. Timestamps also measure time: see LockTTL.
	Timestamp() uint64

	// Send sends a request to the store that holds key. That store calls Execute with the request,
	// and Send returns the reply. Two keys can be on the same store or on different stores.
	//
	// An error means only that no reply has arrived. It is possible that the store has executed the
	// request.
	//
	// The network can duplicate a request, whether Send returns an error or not. The store can
	// execute a copy at any later time. The reply that Send returns can be the reply to a second
	// copy.
	Send(key string, request []byte) (reply []byte, err error)

	// Wait pauses, so that other transactions can make progress. An error means that the
	// transaction has waited too long. The method of the Transaction that called Wait must then
	// return an error.
	Wait() error
}

// LockTTL is three seconds, as a difference of timestamps. A transaction counts as alive while the
// current timestamp is below its startTS + LockTTL. After that time, other transactions are allowed
// to roll it back, unless it has committed. It is possible that its client is still running then.
const LockTTL = 3000 << 18

// ErrUndetermined says that Commit has sent a request and got no reply, so the outcome is unknown.
// It is possible that the transaction is committed, or that it will commit later.
var ErrUndetermined = errors.New("the outcome is undetermined")

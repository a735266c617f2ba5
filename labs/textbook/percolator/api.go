// The interface between a transaction and the surrounding program.

package percolator

import "errors"

// Transaction is a transaction under snapshot isolation. Keys and values are UTF-8 text and may
// contain any character. A key is never empty, but a value may be.
//
// You may assume that only one goroutine calls the methods, and that it makes no further calls
// after Commit or after a method has returned an error.
type Transaction interface {
	// Get returns the value of key. If this transaction has called Set or Delete for the key, the
	// last such call determines the result. Otherwise, the key's newest commit with a commit
	// timestamp <= startTS does. found is false if that call or commit is a delete, or if there is
	// no such call or commit.
	Get(key string) (value string, found bool, err error)

	// Set writes a value. Before Commit, the write has no effect on other transactions.
	Set(key, value string)

	// Delete is like Set, but removes the value.
	Delete(key string)

	// Commit commits all writes at a single timestamp from Cluster.Timestamp and returns it as
	// commitTS. A transaction with startTS >= commitTS sees all the writes. A transaction with a
	// lower startTS sees none of them.
	//
	// If the transaction has no writes, Commit succeeds, and commitTS may be any number.
	//
	// An error that wraps ErrUndetermined means that the outcome is unknown. Any other error means
	// that the transaction has not committed, and it must not commit later either.
	Commit() (commitTS uint64, err error)
}

// Cluster is a transaction's only access to the outside world. The transaction must call the
// Cluster only from the goroutine that called the transaction's method. The transaction must be
// deterministic: given the same results from earlier calls, it makes the same next call.
//
// A test may abort a call with a panic. Don't recover from that panic, and don't call the Cluster
// in a deferred function.
type Cluster interface {
	// Timestamp returns a number greater than any it has previously returned to any client.
	// Timestamps also measure time: see LockTTL.
	Timestamp() uint64

	// Send sends a request to the store that holds key. That store calls Execute with the request,
	// and Send returns the reply. Two keys may be on the same store or on different stores.
	//
	// An error means only that no reply arrived. The store may still have executed the request.
	//
	// The network may duplicate a request, whether or not Send returns an error. The store may
	// execute a copy at any later time. The reply that Send returns may be the reply to a second
	// copy.
	Send(key string, request []byte) (reply []byte, err error)

	// Wait pauses so that other transactions can make progress. An error means that the transaction
	// has waited too long. The Transaction method that called Wait must then return an error.
	Wait() error
}

// LockTTL is three seconds, expressed as a difference between timestamps. A transaction is
// considered alive while the current timestamp is below its startTS + LockTTL. After that, other
// transactions are allowed to roll it back, unless it has committed. Its client may still be
// running at that point.
const LockTTL = 3000 << 18

// ErrUndetermined means that Commit sent a request and received no reply, so the outcome is
// unknown. The transaction may have committed, or it may commit later.
var ErrUndetermined = errors.New("the outcome is undetermined")

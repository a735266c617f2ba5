// The interface between a transaction and the program around it.

package percolator

import "errors"

// Transaction is a transaction under snapshot isolation. Keys and values are UTF-8 text, which may contain any character. A key is
// never empty; a value may be. One goroutine calls the methods, and none after Commit or after an error.
type Transaction interface {
	// Get returns the transaction's own last write of the key, or else the newest commit at or below its start timestamp.
	Get(key string) (value string, found bool, err error)

	// Set writes a value. Other transactions notice nothing of it before Commit.
	Set(key, value string)

	// Delete is like Set, but removes the value.
	Delete(key string)

	// Commit commits all writes at one timestamp from Cluster.Timestamp, and returns it: snapshots from there on have the writes,
	// earlier ones don't. Without writes it succeeds with any timestamp. After an error the transaction never commits, unless the
	// error wraps ErrUndetermined.
	Commit() (commitTS uint64, err error)
}

// Cluster is all that a transaction can do. The transaction calls it from the goroutine of its caller, and the calls depend on
// nothing but earlier results. A test may end a call by a panic: don't recover it, and don't call the Cluster in a deferred function.
type Cluster interface {
	// Timestamp returns a number above all that it has returned to any client. It is also the clock: see LockTTL.
	Timestamp() uint64

	// Send has Execute run a request on the store of a key, and returns the reply. Any two keys may be on different stores, and
	// keys may share one. An error says only that there is no reply: the request may have been executed. With or without an error,
	// a copy of the request may be executed at any later time, and the reply may come from a second copy.
	Send(key string, request []byte) (reply []byte, err error)

	// Wait gives other transactions time. An error means that the caller has waited long enough: the call that waits must fail.
	Wait() error
}

// LockTTL is three seconds, as a difference of timestamps. A transaction counts as alive until the timestamps have reached its start
// timestamp plus LockTTL. Afterwards others may roll it back, unless it has committed. It may still be running.
const LockTTL = 3000 << 18

// ErrUndetermined says that a request of Commit got no reply, and that the transaction may be committed, now or later.
var ErrUndetermined = errors.New("the outcome is undetermined")

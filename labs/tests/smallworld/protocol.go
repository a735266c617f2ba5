// The interface between the search and the code under test.

package smallworld

import (
	"errors"

	"tinykv/kv/engine"
)

// Protocol is the code under test: a transactional client. It includes the stores' code, because
// each request carries the function that executes it (Request.Execute).
//
// The client's calls to the Network must depend only on the replies and must come from a single
// goroutine. The search aborts a call with a panic, which the client must not recover from.
type Protocol interface {
	// Begin starts a transaction.
	Begin(n Network) (t Transaction, startTS uint64, err error)
	// Read returns the values at a timestamp, omitting keys that have none.
	Read(n Network, ts uint64, keys []string) (map[string]string, error)
}

// Transaction is a transaction started by a Protocol.
type Transaction interface {
	// Read returns the keys' values, omitting keys that have none.
	Read(keys []string) (map[string]string, error)
	// Commit writes a value to the keys. An error means that the transaction will never commit,
	// unless the error wraps ErrUndetermined.
	Commit(keys []string, value string) (commitTS uint64, err error)
	// Finish does the work that remains once the client has its result.
	Finish()
}

// Network is everything a client can do.
type Network interface {
	// Timestamp allocates a timestamp. The bits above the lowest 18 count milliseconds. Locks must
	// live for less than an hour.
	Timestamp() uint64
	// Send returns the reply to a request. It fails with ErrRetry or ErrTimeout. After either
	// error, the request may still arrive.
	Send(r Request) (Reply, error)
	// Wait waits for another transaction. It fails with ErrTimeout if the client has waited too
	// many times.
	Wait() error
}

// Request is a request to a region.
type Request struct {
	Region int    // see RegionOf
	Key    string // for figures; may be empty
	Text   string // for reports
	ID     string // equal for requests that do the same thing
	Writes bool   // the request may write; only such requests can time out in the search

	// Execute returns the reply and the batch to write, which may be nil. All of a region's state
	// is in its engine.
	Execute func(engine.Snapshot) (Reply, *engine.Batch)
}

// Reply is the reply to a request.
type Reply struct {
	Value any    // for the client, which must not modify it
	Text  string // for reports
	ID    string // equal for equal values
}

// RegionOf returns a key's region: 0 for a, 1 for b.
func RegionOf(key string) int { return int(key[0]-'a') % regions }

// Errors returned by a Network or a Transaction.
var (
	ErrRetry        = errors.New("no reply: send the request again")
	ErrTimeout      = errors.New("the client has timed out")
	ErrUndetermined = errors.New("the outcome is undetermined")
)

// World describes one search: two clients and the faults that may occur. Keys a and b initially
// have the value "old".
type World struct {
	Name     string
	Protocol Protocol
	Clients  [clients]Program
	Timeout  bool // one request may time out
	Expiry   bool // an hour may pass once, so that all locks expire
}

// Program is a transaction that first reads keys and then writes keys. Each letter is a key.
type Program struct {
	Reads, Writes string
	Waits         int // how many times it waits for locks before giving up
}

const (
	clients = 2
	regions = 2
	allKeys = "ab"
)

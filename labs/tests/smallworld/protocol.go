// The interface between the search and the code under test.

package smallworld

import (
	"errors"

	"tinykv/kv/engine"
)

// Protocol is the code under test: a client of transactions. The code of the stores is part of it,
// because each request carries the function that executes it (Request.Execute).
//
// The client's calls of the Network must depend only on the replies, and must come from one
// goroutine. The search ends a call by a panic, which the client must not recover.
type Protocol interface {
	// Begin starts a transaction.
	Begin(n Network) (t Transaction, startTS uint64, err error)
	// Read returns the values of those keys that have one at a timestamp.
	Read(n Network, ts uint64, keys []string) (map[string]string, error)
}

// Transaction is a transaction of a Protocol.
type Transaction interface {
	// Read returns the values of those keys that have one.
	Read(keys []string) (map[string]string, error)
	// Commit writes a value to the keys. An error says that the transaction will never commit,
	// unless it wraps ErrUndetermined.
	Commit(keys []string, value string) (commitTS uint64, err error)
	// Finish does what is left after the client has its answer.
	Finish()
}

// Network is all that a client can do.
type Network interface {
	// Timestamp allocates a timestamp. Its bits above the lowest 18 are milliseconds. Locks must
	// live for less than an hour.
	Timestamp() uint64
	// Send returns the reply to a request. It fails with ErrRetry or ErrTimeout. After either
	// error, the request may still arrive.
	Send(r Request) (Reply, error)
	// Wait waits for another transaction. It fails with ErrTimeout if the client has waited too
	// often.
	Wait() error
}

// Request is a request to a region.
type Request struct {
	Region int    // see RegionOf
	Key    string // for figures; may be empty
	Text   string // for reports
	ID     string // equal for requests that do the same
	Writes bool   // the request may write; the search lets only such requests time out

	// Execute returns the reply, and the batch to write or nil. All state of a region is in its
	// engine.
	Execute func(engine.Snapshot) (Reply, *engine.Batch)
}

// Reply is the reply to a request.
type Reply struct {
	Value any    // for the client, which must not modify it
	Text  string // for reports
	ID    string // equal for equal values
}

// RegionOf returns the region of a key: 0 for a, 1 for b.
func RegionOf(key string) int { return int(key[0]-'a') % regions }

// Errors of a Network and of a Transaction.
var (
	ErrRetry        = errors.New("no reply: send the request again")
	ErrTimeout      = errors.New("the client has timed out")
	ErrUndetermined = errors.New("the outcome is undetermined")
)

// World describes one search: two clients, and the faults that may happen. The keys a and b have
// the value "old" at first.
type World struct {
	Name     string
	Protocol Protocol
	Clients  [clients]Program
	Timeout  bool // one request may time out
	Expiry   bool // an hour may pass once, so that all locks expire
}

// Program is a transaction that reads keys, and then writes keys. Each letter is a key.
type Program struct {
	Reads, Writes string
	Waits         int // how often it waits for locks before it gives up
}

const (
	clients = 2
	regions = 2
	allKeys = "ab"
)

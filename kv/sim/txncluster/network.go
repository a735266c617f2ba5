// What a simulation supplies, and the commands it carries.

package txncluster

import (
	"context"
	"strings"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
	"tinykv/kv/txn/lockwait"
)

// Network connects one client to the scheduler and the stores of a simulation.
type Network interface {
	// Timestamp, Now and Wait are the methods of percolator.Cluster.
	Timestamp(ctx context.Context) (uint64, error)
	Now() time.Time
	Wait(ctx context.Context, attempt int) error

	// Round groups keys by region, preserving their order within each part. It sends the command
	// that build returns for each part and returns one Reply per command. If build returns nil, the
	// part is skipped. attempt is the number of earlier rounds in the same call.
	//
	// Keys that Round doesn't send also get a Reply, with Again set if their region is unknown, or
	// Err set if the client gives up.
	Round(attempt int, keys [][]byte, build func(part [][]byte) *Command) []Reply
}

// Reply is what a client learns about the command for a set of keys.
type Reply struct {
	Keys   [][]byte
	Result any   // from Command.Execute
	Err    error // from Command.Execute, or the reason the client gave up

	Again      bool // there is no result, and the keys go into the next round
	Unanswered bool // the command was sent at least once without a response, so it may still take effect
}

// Command is a function from package txn and its arguments, for keys in one region.
type Command struct {
	Text    string           // in the notation of package scripttest, such as "commit 10 15 a b"
	Request any              // the txn.Read or the package txn request, if the function takes one
	Access  txn.Access       // what the store's txn.Timestamps needs to know about the command
	Reads   *fastcommit.Span // what the command reads, if it is read-only; otherwise nil

	run func(engine.Snapshot, Store) (any, *engine.Batch, error)
}

// Name returns the first word of Text.
func (c *Command) Name() string {
	name, _, _ := strings.Cut(c.Text, " ")
	return name
}

// Awaits returns the lock that a read or a prewrite with this result may wait for, or nil.
func (c *Command) Awaits(result any) *txn.KeyIsLockedError {
	switch result := result.(type) {
	case []txn.Pair:
		return lockwait.ReadAwaits(result)
	case txn.Prewritten:
		return lockwait.PrewriteAwaits(c.Access.StartTS, result)
	}
	return nil
}

// Store is what a command needs from the store that executes it, besides a snapshot.
type Store struct {
	Timestamps *txn.Timestamps        // observed the command's Access before the snapshot was taken
	Leadership txn.Leadership         // the leadership under which the snapshot was taken
	Allocate   func() (uint64, error) // gets a new timestamp from the scheduler
}

// Execute runs the command. The caller writes the batch unless it is nil or there is an error.
// Errors come from package txn or from Store.Allocate.
func (c *Command) Execute(snap engine.Snapshot, store Store) (result any, batch *engine.Batch, err error) {
	batch, err = store.Timestamps.Run(snap, c.Access, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		result, batch, err = c.run(snap, store)
		return batch, err
	})
	return result, batch, err
}

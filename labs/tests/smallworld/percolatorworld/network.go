// The network of a small world. No two keys share a region, so each command involves one key.

package percolatorworld

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/sim/txncluster"
	"tinykv/kv/txn"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/smallworld"
)

// network implements txncluster.Network.
type network struct {
	world smallworld.Network
	// fast is true for async commit and one-phase commit, which require a region to remember the
	// highest read timestamp. That multiplies the number of states, so two-phase commit omits it.
	fast bool
}

// NewCluster returns the cluster behind a network, for a client that uses two-phase commit.
func NewCluster(n smallworld.Network) *txncluster.Cluster { return newCluster(network{world: n}) }

// newCluster returns the cluster as seen by a client in a small world.
func newCluster(n network) *txncluster.Cluster {
	c := txncluster.New(n, [][]byte{[]byte("a"), []byte("b")})
	c.FormatTS = smallworld.TS
	c.AdjustPrewrite = func(part *txn.PrewriteRequest, _ bool) {
		// Remove the limit on the commit timestamp. A world may let an hour pass so that locks
		// expire, and the limit would then make a fast commit fall back to two phases.
		part.MaxCommitTS = 0
	}
	return c
}

// Timestamp implements txncluster.Network.
func (n network) Timestamp(context.Context) (uint64, error) { return n.world.Timestamp(), nil }

// Now implements txncluster.Network.
func (n network) Now() time.Time { return time.Time{} }

// Wait implements txncluster.Network.
func (n network) Wait(context.Context, int) error { return n.world.Wait() }

// keyCommand is a command and its key.
type keyCommand struct {
	*txncluster.Command
	key []byte
}

// Round implements txncluster.Network. It sends the commands one at a time. A read stops at the
// first error. A write sends all its commands even after an error, because a real cluster sends
// them concurrently.
func (n network) Round(_ int, keys [][]byte, build func([][]byte) *txncluster.Command) (replies []txncluster.Reply) {
	var commands []keyCommand
	for _, key := range keys {
		if cmd := build([][]byte{key}); cmd != nil {
			commands = append(commands, keyCommand{Command: cmd, key: key})
		}
	}
	if commands[0].Name() == "prewrite" {
		slices.Reverse(commands) // the primary goes last, because that order needs more care
	}
	for _, cmd := range commands {
		reply := n.send(cmd)
		replies = append(replies, reply)
		isRead := cmd.Reads != nil
		if reply.Err != nil && isRead {
			break
		}
	}
	return replies
}

// response is the Value of a smallworld.Reply.
type response struct {
	result any
	err    error
}

// send sends a command until it gets a reply or the client times out.
func (n network) send(cmd keyCommand) txncluster.Reply {
	request := smallworld.Request{
		Region:  smallworld.RegionOf(string(cmd.key)),
		Key:     string(cmd.key),
		Text:    cmd.Text,
		ID:      fmt.Sprint(cmd.Text, cmd.Request),
		Writes:  cmd.Reads == nil,
		Execute: func(snap engine.Snapshot) (smallworld.Reply, *engine.Batch) { return n.execute(snap, cmd.Command) },
	}
	reply := txncluster.Reply{Keys: [][]byte{cmd.key}}
	for {
		answer, err := n.world.Send(request)
		if err == nil {
			got := answer.Value.(response)
			reply.Result = got.result
			reply.Err = got.err
			return reply
		}
		reply.Unanswered = true
		if !errors.Is(err, smallworld.ErrRetry) {
			reply.Err = err
			return reply
		}
	}
}

// maxReadKey is where a region stores the highest timestamp it has observed. A real store keeps
// this in memory, but the search sees only a region's pairs.
var maxReadKey = []byte("max read")

// execute runs a command on its region.
func (n network) execute(snap engine.Snapshot, cmd *txncluster.Command) (smallworld.Reply, *engine.Batch) {
	var before uint64
	if stored, err := snap.Get(engine.Meta, maxReadKey); err == nil {
		before = binary.BigEndian.Uint64(stored)
	}
	maxReadTS := max(before, cmd.Access.Highest())
	store := txncluster.Store{
		Timestamps: &txn.Timestamps{},
		// Allocate stands in for the scheduler, whose clock has reached at least maxReadTS.
		Allocate: func() (uint64, error) { return maxReadTS, nil },
	}
	store.Timestamps.Observe(txn.Reading(maxReadTS))

	result, batch, err := cmd.Execute(snap, store)
	if n.fast && maxReadTS > before {
		batch = cmp.Or(batch, &engine.Batch{})
		batch.Put(engine.Meta, maxReadKey, binary.BigEndian.AppendUint64(nil, maxReadTS))
	}
	text := resultText(result, err)
	return smallworld.Reply{Value: response{result, err}, Text: text, ID: text + explain.Dump(result)}, batch
}

// resultText formats a result in the notation of package scripttest.
func resultText(result any, err error) string {
	if err != nil {
		return scripttest.ErrorText(err)
	}
	switch result := result.(type) {
	case []txn.Pair:
		return scripttest.PairsText(result)
	case txn.Prewritten:
		return scripttest.PrewrittenText(result)
	case txn.Status:
		return scripttest.StatusText(result)
	case txn.SecondaryStatus:
		return scripttest.SecondariesText(result)
	}
	return "ok"
}

// The cluster of a small world: each call becomes one request for each of its keys, since no two
// keys share a region.

package percolatorworld

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
	"tinykv/kv/txn/scripttest"
	"tinykv/labs/tests/explain"
	"tinykv/labs/tests/smallworld"
)

// cluster implements percolator.Cluster.
type cluster struct {
	percolator.Cluster // nil: the transactions neither scan nor lock pessimistically
	n                  smallworld.Network
	fast               bool // regions remember their highest read, which multiplies their states
}

// maxReadKey is where a region stores FastCommit.MaxReadTS.
var maxReadKey = []byte("max read")

// request is a command for the region of a key.
type request[T any] struct {
	key      []byte
	text     string // in the notation of package scripttest
	details  any    // what the text leaves out
	observed uint64 // fast commits must land above it
	readOnly bool
	execute  func(snap engine.Snapshot, maxReadTS uint64) (T, *engine.Batch, error)
	describe func(T) string
}

type result[T any] struct {
	value T
	err   error
}

// send sends a request until it has a reply or the client's time is over. unanswered says that a
// copy may still arrive.
func send[T any](c cluster, r request[T]) (value T, unanswered bool, err error) {
	execute := func(snap engine.Snapshot) (smallworld.Reply, *engine.Batch) {
		var maxReadTS uint64
		if stored, err := snap.Get(engine.Meta, maxReadKey); err == nil {
			maxReadTS = binary.BigEndian.Uint64(stored)
		}
		value, batch, err := r.execute(snap, max(maxReadTS, r.observed))
		if c.fast && r.observed > maxReadTS {
			batch = cmp.Or(batch, &engine.Batch{})
			batch.Put(engine.Meta, maxReadKey, binary.BigEndian.AppendUint64(nil, r.observed))
		}
		text := "ok"
		if err != nil {
			text = scripttest.ErrorText(err)
		} else if r.describe != nil {
			text = r.describe(value)
		}
		return smallworld.Reply{Value: result[T]{value, err}, Text: text, ID: text + explain.Dump(value)}, batch
	}
	for {
		reply, err := c.n.Send(smallworld.Request{Region: smallworld.RegionOf(string(r.key)), Text: r.text,
			ID: fmt.Sprint(r.text, r.details), Writes: !r.readOnly, Execute: execute})
		if err == nil {
			got := reply.Value.(result[T])
			return got.value, unanswered, got.err
		}
		if unanswered = true; !errors.Is(err, smallworld.ErrRetry) {
			return value, true, err
		}
	}
}

// write sends a command without a result to each key. An error doesn't stop it, because a real
// cluster sends them concurrently.
func (c cluster) write(
	keys [][]byte, text string, startTS uint64, execute func(engine.Snapshot, [][]byte) (*engine.Batch, error),
) (first error) {
	for _, key := range keys {
		_, _, err := send(c, request[struct{}]{key: key, text: text + " " + string(key), observed: startTS,
			execute: func(snap engine.Snapshot, _ uint64) (struct{}, *engine.Batch, error) {
				batch, err := execute(snap, [][]byte{key})
				return struct{}{}, batch, err
			}})
		first = cmp.Or(first, err)
	}
	return first
}

var ts = smallworld.TS

// Timestamp implements percolator.Cluster.
func (c cluster) Timestamp(context.Context) (uint64, error) { return c.n.Timestamp(), nil }

// Now implements percolator.Cluster.
func (c cluster) Now() time.Time { return time.Time{} }

// Wait implements percolator.Cluster.
func (c cluster) Wait(context.Context, int) error { return c.n.Wait() }

// BatchGet implements percolator.Cluster.
func (c cluster) BatchGet(_ context.Context, keys [][]byte, read txn.Read) (pairs []txn.Pair, _ error) {
	read.Resolved = slices.Clone(read.Resolved)
	for _, key := range keys {
		text := "get " + ts(read.TS) + " " + string(key)
		for _, start := range read.Resolved {
			text += " --resolved=" + ts(start)
		}
		found, _, err := send(c, request[[]txn.Pair]{
			key:      key,
			text:     text,
			details:  read,
			observed: read.TS,
			readOnly: true,
			execute: func(snap engine.Snapshot, _ uint64) ([]txn.Pair, *engine.Batch, error) {
				pairs, err := txn.BatchGet(snap, [][]byte{key}, read)
				return pairs, nil, err
			},
			describe: scripttest.PairsText,
		})
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, found...)
	}
	return pairs, nil
}

// Prewrite implements percolator.Cluster. The primary's request goes last, which is the order that
// needs more care.
func (c cluster) Prewrite(_ context.Context, req txn.PrewriteRequest) (all percolator.Prewritten, first error) {
	req.OnePC = req.OnePC && len(req.Mutations) == 1
	for _, m := range slices.Backward(req.Mutations) {
		req := req
		req.Mutations = []txn.Mutation{m}
		text := fmt.Sprintf("prewrite %s %s=%s --primary=%s%s%s", ts(req.StartTS), m.Key, m.Value, req.Primary,
			flag("async", req.AsyncCommit), flag("one-pc", req.OnePC))
		part, unanswered, err := send(c, request[txn.Prewritten]{
			key:      m.Key,
			text:     text,
			details:  req,
			observed: req.StartTS,
			execute: func(snap engine.Snapshot, maxReadTS uint64) (txn.Prewritten, *engine.Batch, error) {
				req := req
				req.MaxReadTS, req.MaxCommitTS = maxReadTS, 0
				return txn.Prewrite(snap, req)
			},
			describe: scripttest.PrewrittenText,
		})
		if all.Unanswered, first = all.Unanswered || unanswered, cmp.Or(first, err); err == nil {
			all.Parts = append(all.Parts, percolator.Part{Mutations: slices.Clone(req.Mutations), Prewritten: part})
		}
	}
	return all, first
}

func flag(name string, set bool) string {
	if set {
		return " --" + name
	}
	return ""
}

// CommitPrimary implements percolator.Cluster.
func (c cluster) CommitPrimary(ctx context.Context, keys [][]byte, startTS, commitTS uint64) ([][]byte, error) {
	return keys[1:], c.Commit(ctx, keys[:1], startTS, commitTS)
}

// Commit implements percolator.Cluster.
func (c cluster) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, "commit "+ts(startTS)+" "+ts(commitTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.Commit(snap, keys, startTS, commitTS)
		})
}

// Rollback implements percolator.Cluster.
func (c cluster) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	return c.write(keys, "rollback "+ts(startTS), startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.Rollback(snap, keys, startTS)
		})
}

// Resolve implements percolator.Cluster.
func (c cluster) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, "resolve "+ts(startTS)+" "+ts(commitTS)+" on", startTS,
		func(snap engine.Snapshot, keys [][]byte) (*engine.Batch, error) {
			return txn.ResolveKeys(snap, keys, startTS, commitTS)
		})
}

// CheckStatus implements percolator.Cluster.
func (c cluster) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	text := fmt.Sprintf("status %s %s --caller=%s --now=%s%s",
		ts(req.StartTS), req.Primary, ts(req.CallerStartTS), ts(req.CurrentTS),
		flag("rollback", req.RollbackIfNotExist))
	status, _, err := send(c, request[txn.Status]{
		key:      req.Primary,
		text:     text,
		details:  req,
		observed: max(req.StartTS, req.CallerStartTS),
		execute: func(snap engine.Snapshot, _ uint64) (txn.Status, *engine.Batch, error) {
			return txn.CheckStatus(snap, req)
		},
		describe: scripttest.StatusText,
	})
	return status, err
}

// CheckSecondaryLocks implements percolator.Cluster.
func (c cluster) CheckSecondaryLocks(
	_ context.Context, keys [][]byte, startTS uint64,
) (all txn.SecondaryStatus, first error) {
	for _, key := range keys {
		status, _, err := send(c, request[txn.SecondaryStatus]{
			key:      key,
			text:     "secondaries " + ts(startTS) + " " + string(key),
			observed: startTS,
			execute: func(snap engine.Snapshot, _ uint64) (txn.SecondaryStatus, *engine.Batch, error) {
				return txn.CheckSecondaryLocks(snap, [][]byte{key}, startTS)
			},
			describe: scripttest.SecondariesText,
		})
		all.Locks = append(all.Locks, status.Locks...)
		all.CommitTS = max(all.CommitTS, status.CommitTS)
		first = cmp.Or(first, err)
	}
	return all, first
}

// The percolator.Cluster calls that may write. Each call passes its keys to one of the send
// functions in cluster.go, along with a function that builds the Command for the keys in one region
// (a part). The Command runs later, on the store.

package txncluster

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/txn"
)

// Prewrite implements percolator.Cluster.
func (c *Cluster) Prewrite(_ context.Context, req txn.PrewriteRequest) (percolator.Prewritten, error) {
	var keys [][]byte
	for _, m := range req.Mutations {
		keys = append(keys, m.Key)
	}
	mutationsOf := func(part [][]byte) []txn.Mutation {
		mutations := filter(req.Mutations, func(m txn.Mutation) bool { return contains(part, m.Key) })
		slices.SortStableFunc(mutations, func(a, b txn.Mutation) int { return bytes.Compare(a.Key, b.Key) })
		return mutations
	}
	out := c.send(keys, func(part [][]byte, repeated bool) *Command {
		partial := percolator.PrewritePart(req, mutationsOf(part))
		c.AdjustPrewrite(&partial, repeated)
		return c.prewriteCommand(partial)
	})

	result := percolator.Prewritten{Unanswered: len(out.unanswered) > 0, UnansweredKeys: out.unanswered}
	for _, reply := range out.done {
		part := percolator.Part{Mutations: mutationsOf(reply.Keys), Prewritten: reply.Result.(txn.Prewritten)}
		if part.OnePCCommitTS > 0 {
			c.Cover("commit in one phase")
		} else if part.MinCommitTS > 0 {
			c.Cover("async commit")
		}
		result.Parts = append(result.Parts, part)
	}
	return result, out.err
}

func (c *Cluster) prewriteCommand(req txn.PrewriteRequest) *Command {
	return &Command{
		Text:    c.prewriteText(&req),
		Request: req,
		Access:  req.Access(),
		run: func(snap engine.Snapshot, store Store) (any, *engine.Batch, error) {
			scheduler := txn.Allocator{Allocate: store.Allocate, TryAllocate: store.Allocate}
			return store.Timestamps.Prewrite(snap, req, store.Leadership, scheduler, c.Functions.Prewrite)
		},
	}
}

// writeCommand returns a command that has no result.
func writeCommand(text string, access txn.Access, run func(engine.Snapshot) (*engine.Batch, error)) *Command {
	return &Command{
		Text:   text,
		Access: access,
		run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
			batch, err := run(snap)
			return nil, batch, err
		},
	}
}

// write sends a command that has no result to each region that holds any of the keys.
func (c *Cluster) write(keys [][]byte, build func(part [][]byte) *Command) error {
	_, err := sendToAll[any](c, keys, build)
	return err
}

func (c *Cluster) commitCommand(keys [][]byte, startTS, commitTS uint64) *Command {
	text := c.text("commit", keys, startTS, commitTS)
	return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
		return c.Functions.Commit(snap, keys, startTS, commitTS)
	})
}

// CommitPrimary implements percolator.Cluster.
func (c *Cluster) CommitPrimary(_ context.Context, keys [][]byte, startTS, commitTS uint64) ([][]byte, error) {
	reply := c.sendToFirst(keys, func(part [][]byte) *Command { return c.commitCommand(part, startTS, commitTS) })
	if errors.As(reply.Err, new(*txn.CommitTSExpiredError)) {
		c.Cover("commit timestamp expired")
	}
	inOtherRegions := without(keys, reply.Keys)
	return inOtherRegions, reply.Err
}

// Commit implements percolator.Cluster.
func (c *Cluster) Commit(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, func(part [][]byte) *Command { return c.commitCommand(part, startTS, commitTS) })
}

// Rollback implements percolator.Cluster.
func (c *Cluster) Rollback(_ context.Context, keys [][]byte, startTS uint64) error {
	c.Cover("rollback")
	return c.write(keys, func(part [][]byte) *Command {
		text := c.text("rollback", part, startTS)
		return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
			return c.Functions.Rollback(snap, part, startTS)
		})
	})
}

// Heartbeat implements percolator.Cluster.
func (c *Cluster) Heartbeat(_ context.Context, primary []byte, startTS, ttl uint64) error {
	return c.write([][]byte{primary}, func(part [][]byte) *Command {
		text := c.text("heartbeat", part, startTS)
		return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
			_, batch, err := txn.Heartbeat(snap, primary, startTS, ttl)
			return batch, err
		})
	})
}

// CheckStatus implements percolator.Cluster.
func (c *Cluster) CheckStatus(_ context.Context, req txn.StatusRequest) (txn.Status, error) {
	reply := c.sendToFirst([][]byte{req.Primary}, func([][]byte) *Command {
		return &Command{
			Text:    c.statusText(&req),
			Request: req,
			Access:  req.Access(),
			run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
				return c.Functions.CheckStatus(snap, req)
			},
		}
	})
	if reply.Err != nil {
		return txn.Status{}, reply.Err
	}
	return reply.Result.(txn.Status), nil
}

// CheckSecondaryLocks implements percolator.Cluster.
func (c *Cluster) CheckSecondaryLocks(_ context.Context, keys [][]byte, startTS uint64) (txn.SecondaryStatus, error) {
	c.Cover("async commit resolved")
	parts, err := sendToAll[txn.SecondaryStatus](c, keys, func(part [][]byte) *Command {
		return &Command{
			Text:   c.text("secondaries", part, startTS),
			Access: txn.Ending(startTS),
			run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
				return c.Functions.CheckSecondaryLocks(snap, part, startTS)
			},
		}
	})
	var status txn.SecondaryStatus
	for _, part := range parts {
		status.Locks = append(status.Locks, part.Locks...)
		status.CommitTS = max(status.CommitTS, part.CommitTS)
	}
	return status, err
}

// Resolve implements percolator.Cluster.
func (c *Cluster) Resolve(_ context.Context, keys [][]byte, startTS, commitTS uint64) error {
	return c.write(keys, func(part [][]byte) *Command {
		text := c.text("resolve", nil, startTS, commitTS) + " on" + keysText(part)
		return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
			return c.Functions.ResolveKeys(snap, part, startTS, commitTS)
		})
	})
}

// ResolveEverywhere ends a transaction in all regions without listing its keys, as TiKV's client
// does for large transactions.
func (c *Cluster) ResolveEverywhere(startTS, commitTS uint64) error {
	return c.write(c.allKeys, func(part [][]byte) *Command {
		text := c.text("resolve", nil, startTS, commitTS) + " in the region of" + keysText(part)
		return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
			return c.Functions.Resolve(snap, part, map[uint64]uint64{startTS: commitTS})
		})
	})
}

// LockKeys implements percolator.Cluster. The keys in the request must be sorted. LockKeys locks
// them one region at a time and stops at the first error.
func (c *Cluster) LockKeys(_ context.Context, req txn.LockRequest) (locked []txn.LockedKey, err error) {
	var keys [][]byte
	for _, k := range req.Keys {
		keys = append(keys, k.Key)
	}
	for len(keys) > 0 {
		reply := c.sendToFirst(keys, func(part [][]byte) *Command {
			inPart := filter(req.Keys, func(k txn.LockKey) bool { return contains(part, k.Key) })
			return c.lockCommand(percolator.LockPart(req, inPart), part)
		})
		if reply.Err != nil {
			return nil, reply.Err
		}
		locked = append(locked, reply.Result.([]txn.LockedKey)...)
		keys = without(keys, reply.Keys)
	}
	return locked, nil
}

func (c *Cluster) lockCommand(req txn.LockRequest, keys [][]byte) *Command {
	return &Command{
		Text:    c.text("lock", keys, req.StartTS, req.ForUpdateTS) + option("force", req.Force),
		Request: req,
		Access:  req.Access(),
		run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
			return c.Functions.LockKeys(snap, req)
		},
	}
}

// UnlockKeys implements percolator.Cluster.
func (c *Cluster) UnlockKeys(_ context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	return c.write(keys, func(part [][]byte) *Command {
		text := c.text("unlock", part, startTS, forUpdateTS)
		return writeCommand(text, txn.Ending(startTS), func(snap engine.Snapshot) (*engine.Batch, error) {
			return txn.UnlockKeys(snap, part, startTS, forUpdateTS)
		})
	})
}

// CollectGarbage removes one batch of garbage in each region.
func (c *Cluster) CollectGarbage(safePoint uint64) error {
	return c.write(c.allKeys, func(part [][]byte) *Command {
		inPart := func(key []byte) bool { return contains(part, key) }
		text := c.text("gc", part, safePoint)
		return writeCommand(text, txn.Access{}, func(snap engine.Snapshot) (*engine.Batch, error) {
			found, _, err := txn.FindGarbage(snap, boundsOf(part).Start, safePoint)
			if err != nil {
				return nil, err
			}
			batch, _, err := c.Functions.CollectGarbage(snap, filter(found, inPart), safePoint)
			return batch, err
		})
	})
}

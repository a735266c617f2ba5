// The read-only calls.

package txncluster

import (
	"bytes"
	"context"
	"slices"

	"tinykv/kv/client/percolator"
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
)

// readCommand returns the command for a transactional read.
func (c *Cluster) readCommand(
	text string, read txn.Read, span fastcommit.Span, run func(engine.Snapshot, txn.Read) ([]txn.Pair, error),
) *Command {
	// The command may be executed late, after the client has modified these lists.
	read.Resolved = slices.Clone(read.Resolved)
	read.Committed = slices.Clone(read.Committed)
	for _, startTS := range read.Resolved {
		text += " --resolved=" + c.FormatTS(startTS)
	}
	return &Command{
		Text:    text,
		Request: read,
		Access:  txn.Reading(read.TS),
		Reads:   &span,
		run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
			pairs, err := run(snap, read)
			return pairs, nil, err
		},
	}
}

// BatchGet implements percolator.Cluster.
func (c *Cluster) BatchGet(_ context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	parts, err := sendToAll[[]txn.Pair](c, keys, func(part [][]byte) *Command {
		get := func(snap engine.Snapshot, read txn.Read) ([]txn.Pair, error) {
			return c.Functions.BatchGet(snap, part, read)
		}
		return c.readCommand(c.text("get", part, read.TS), read, fastcommit.Span{Keys: part}, get)
	})
	return slices.Concat(parts...), err
}

// Scan implements percolator.Cluster. A page holds pairs from a single region.
func (c *Cluster) Scan(_ context.Context, options txn.ScanOptions, read txn.Read) (percolator.Page, error) {
	keys := filter(c.allKeys, fastcommit.SpanOfScan(options).Bounds.Contains)
	if len(keys) == 0 || options.Limit == 0 {
		return percolator.Page{}, nil
	}
	if options.Reverse {
		slices.Reverse(keys)
	}
	// after returns the bound that follows a key in the direction of the scan.
	after := func(key []byte) []byte {
		if options.Reverse {
			return key
		}
		return successor(key)
	}

	// Scan the first region. If other regions follow, end the scan after this region's last key.
	reply := c.sendToFirst(keys, func(part [][]byte) *Command {
		clipped := options
		if len(part) < len(keys) {
			clipped.End = after(part[len(part)-1])
		}
		scan := func(snap engine.Snapshot, read txn.Read) ([]txn.Pair, error) {
			return c.Functions.Scan(snap, clipped, read)
		}
		return c.readCommand(c.scanText(clipped, read.TS), read, fastcommit.SpanOfScan(clipped), scan)
	})
	if reply.Err != nil {
		return percolator.Page{}, reply.Err
	}

	// The scan resumes after the last pair if the page is full, or in the next region otherwise.
	page := percolator.Page{Pairs: reply.Result.([]txn.Pair)}
	if len(page.Pairs) >= int(options.Limit) {
		page.Next = after(page.Pairs[len(page.Pairs)-1].Key)
		page.More = true
	} else if len(reply.Keys) < len(keys) {
		page.Next = after(reply.Keys[len(reply.Keys)-1])
		page.More = true
	}
	return page, nil
}

// ScanLocks is a percolator.LockScanner that returns all locks in one call.
func (c *Cluster) ScanLocks(
	_ context.Context, _ []byte, maxTS uint64,
) (locks []*txn.KeyIsLockedError, next []byte, more bool, err error) {
	parts, err := sendToAll[[]*txn.KeyIsLockedError](c, c.allKeys, func(part [][]byte) *Command {
		bounds := boundsOf(part)
		inPart := func(lock *txn.KeyIsLockedError) bool { return contains(part, lock.Key) }
		return &Command{
			Text:   c.text("locks", part, maxTS),
			Access: txn.ScanningLocks(maxTS),
			Reads:  &fastcommit.Span{Bounds: bounds},
			run: func(snap engine.Snapshot, _ Store) (any, *engine.Batch, error) {
				found, err := txn.ScanLocks(snap, bounds.Start, bounds.End, maxTS, 0 /* no limit */)
				return filter(found, inPart), nil, err
			},
		}
	})
	return slices.Concat(parts...), nil, false, err
}

// boundsOf returns the smallest range that contains the keys.
func boundsOf(keys [][]byte) region.Range {
	first := slices.MinFunc(keys, bytes.Compare)
	last := slices.MaxFunc(keys, bytes.Compare)
	return region.Range{Start: first, End: successor(last)}
}

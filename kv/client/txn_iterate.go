// Iteration over the pairs a transaction sees: its snapshot plus its own writes.

package client

import (
	"bytes"
	"context"
	"iter"
	"math"

	"tinykv/kv/client/percolator"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// All yields the pairs in a range of any size, stopping after an error. It doesn't see writes that
// the transaction makes during iteration. Like the transaction's other calls, the iteration must
// not run concurrently with them.
func (t *Txn) All(ctx context.Context, opts ScanOptions) iter.Seq2[Pair, error] {
	return t.scan(ctx, opts, 0)
}

// AllAt yields the pairs in a range as of ts, stopping after an error. ts must be a timestamp from
// the scheduler. The stores reject the read once the GC safe point has passed ts. The scheduler
// client's HoldSafePoint prevents that.
func (c *Client) AllAt(ctx context.Context, ts uint64, opts ScanOptions) iter.Seq2[Pair, error] {
	snapshot := percolator.Snapshot{Cluster: txnStores{c}, TS: ts}
	return c.all(ctx, snapshotReader{c, snapshot}, opts, 0)
}

// Scan returns the first pairs in a range, up to limit. It asks no region for more than that,
// unless the transaction has deleted keys in the range. A negative limit is an error.
func (t *Txn) Scan(ctx context.Context, opts ScanOptions, limit int) ([]Pair, error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	if err := t.core.Err(); err != nil { // even if the limit is 0
		return nil, err
	}
	return firstPairs(t.scan(ctx, opts, limit), limit)
}

// changeSeq yields a transaction's changes by key, in scan order.
type changeSeq = iter.Seq2[[]byte, *percolator.Change]

// scan implements All and Scan. needed is as for Client.all.
func (t *Txn) scan(ctx context.Context, opts ScanOptions, needed int) iter.Seq2[Pair, error] {
	t.core.RecordScan(opts.bounds())
	rest, isEmpty := t.gaps.skip(opts)
	lower, upper := rest.bounds()
	changes, err := t.core.Changes(lower, upper, rest.Reverse)
	if err != nil || isEmpty {
		return func(yield func(Pair, error) bool) {
			if err != nil {
				yield(Pair{}, err)
			}
		}
	}
	snapshot := snapshotReader{t.c, t.reader().Snapshot}
	stored := t.c.all(ctx, snapshot, rest, withDeletes(needed, changes))
	return t.gaps.watch(opts, merge(rest, changes, t.explainEach(stored)))
}

// withDeletes returns how many stored pairs to request for a scan that needs n pairs. A delete may
// hide a stored pair, so each delete among the first n changes adds one. Later deletes are probably
// beyond the result. If they aren't, the scan requests another page.
func withDeletes(n int, changes changeSeq) int {
	left := n
	for _, c := range changes {
		if left <= 0 || n == math.MaxInt {
			break
		}
		left--
		if !c.Found {
			n++
		}
	}
	return n
}

// explainEach passes a scan's error through watchedStores.explain.
func (t *Txn) explainEach(stored iter.Seq2[Pair, error]) iter.Seq2[Pair, error] {
	return func(yield func(Pair, error) bool) {
		for pair, err := range stored {
			if err != nil {
				err = t.stores.explain(err)
			}
			if !yield(pair, err) {
				return
			}
		}
	}
}

// merge yields the stored pairs with the transaction's changes applied: a change adds, replaces or
// removes a pair. Both changes and stored must be in scan order.
func merge(opts ScanOptions, changes changeSeq, stored iter.Seq2[Pair, error]) iter.Seq2[Pair, error] {
	before := func(a, b []byte) bool {
		if opts.Reverse {
			a, b = b, a
		}
		return bytes.Compare(a, b) < 0
	}
	return func(yield func(Pair, error) bool) {
		pull, stop := iter.Pull2(changes)
		defer stop()
		_, next, _ := pull() // the first change not yet merged, or nil
		// yieldChange takes the next change and yields it, unless it leaves the key without a
		// value. It reports whether iteration should continue.
		yieldChange := func() bool {
			c := *next
			_, next, _ = pull()
			if opts.KeyOnly {
				c.Value = nil
			}
			if !c.Found {
				return true
			}
			// The caller may modify the pair and then iterate again.
			return yield(Pair{Key: bytes.Clone(c.Key), Value: bytes.Clone(c.Value)}, nil)
		}
		for pair, err := range stored {
			if err != nil {
				yield(Pair{}, err)
				return
			}
			// Changes to earlier keys come first. These keys have no stored pair.
			for next != nil && before(next.Key, pair.Key) {
				if !yieldChange() {
					return
				}
			}
			var more bool
			if next != nil && bytes.Equal(next.Key, pair.Key) {
				more = yieldChange() // the change replaces the stored pair
			} else {
				more = yield(pair, nil)
			}
			if !more {
				return
			}
		}
		// The remaining changes come after the last stored pair.
		for next != nil {
			if !yieldChange() {
				return
			}
		}
	}
}

// snapshotReader reads the pages of a snapshot.
type snapshotReader struct {
	c        *Client
	snapshot percolator.Snapshot
}

// firstRegion implements pageReader.
func (r snapshotReader) firstRegion(ctx context.Context, opts ScanOptions) (region.Range, bool) {
	at, known, err := txnStores{r.c}.findScan(opts)(ctx)
	if err != nil || !known {
		return region.Range{}, false
	}
	keys, err := userRange(at.Region.Range)
	return keys, err == nil
}

// page implements pageReader.
func (r snapshotReader) page(
	ctx context.Context, opts ScanOptions, limit int,
) (pairs []Pair, next []byte, more bool, err error) {
	page, err := r.snapshot.Scan(ctx, txn.ScanOptions{
		Start: opts.Start, End: opts.End, Limit: uint32(limit), KeyOnly: opts.KeyOnly, Reverse: opts.Reverse,
	})
	pairs = make([]Pair, 0, len(page.Pairs))
	for _, p := range page.Pairs {
		pair := Pair{Key: p.Key}
		if !opts.KeyOnly {
			pair.Value = p.Value
		}
		pairs = append(pairs, pair)
	}
	return pairs, page.Next, page.More, err
}

// The cursor: the pairs of several ranges, one at a time. It reads them in batches with txn.Scan, so it sees what KvScan sees.

package coprocessor

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

const (
	// firstBatch is small, because a LIMIT may need only a few pairs. Batches then double up to maxBatch pairs, or to about
	// batchBytes if the pairs are large.
	firstBatch, maxBatch = 8, 1024
	batchBytes           = 1 << 20
)

type cursor struct {
	snap       engine.Snapshot
	read       txn.Read
	descending bool // set it before the first call of next

	ranges    []region.Range  // what has yet to be fetched
	batch     []txn.Pair      // fetched, and not returned yet
	batchSize int             // how many pairs the next batch may have
	last      []byte          // the key that was returned last
	partial   engine.Snapshot // for the rest of a range that takes several batches; nil before its second batch

	stopping bool   // see stop
	rest     []byte // see Result
}

func newCursor(snap engine.Snapshot, req Request) *cursor {
	return &cursor{snap: snap, read: req.Read, ranges: slices.Clone(req.Ranges), batchSize: firstBatch}
}

// stop makes the cursor end before the next pair. The executors above it then return what they hold, as at the end of the data.
func (c *cursor) stop() { c.stopping = true }

// next returns the next pair, or nil at the end. Errors: txn.KeyIsLockedError, or an error from the snapshot.
func (c *cursor) next() (*txn.Pair, error) {
	for len(c.batch) == 0 {
		if len(c.ranges) == 0 {
			return nil, nil
		}
		if err := c.fetch(); err != nil {
			return nil, err
		}
	}
	pair := &c.batch[0]
	if c.stopping {
		if c.rest = pair.Key; c.descending {
			c.rest = c.last
		}
		return nil, nil
	}
	c.batch, c.last = c.batch[1:], pair.Key
	return pair, pair.Err
}

// fetch reads a batch of the next range, and removes the part that it has read from the ranges.
func (c *cursor) fetch() (err error) {
	r, others := &c.ranges[0], c.ranges[1:]
	options := txn.ScanOptions{Start: r.Start, End: r.End, Limit: uint32(c.batchSize)}
	if c.descending {
		r, others = &c.ranges[len(others)], c.ranges[:len(others)]
		options.Start, options.End, options.Reverse = r.End, r.Start, true
	}
	c.batch, err = txn.Scan(cmp.Or(c.partial, c.snap), options, c.read)
	switch {
	case errors.Is(err, txn.ErrResultTooLarge) && c.batchSize > 1: // large rows follow small ones
		c.batchSize = 1
		return nil
	case err != nil:
		return err
	case len(c.batch) < c.batchSize:
		c.ranges, c.partial = others, nil
		return nil
	}
	if last := c.batch[len(c.batch)-1].Key; c.descending {
		r.End = last
	} else {
		r.Start = append(bytes.Clone(last), 0)
	}
	size := 0
	for _, pair := range c.batch {
		size += len(pair.Key) + len(pair.Value)
	}
	c.batchSize = min(2*c.batchSize, maxBatch, 1+c.batchSize*batchBytes/max(size, 1))
	if c.partial != nil {
		return nil
	}
	c.partial = c.snap
	locks, err := txn.ScanLocks(c.snap, r.Start, r.End, math.MaxUint64, 1)
	if err == nil && len(locks) == 0 {
		c.partial = withoutLocks{c.snap}
	}
	return err
}

// withoutLocks is a snapshot for a range that is known to have no lock. Each scan looks for the next lock, and the engine steps over
// all deleted locks on its way. After many writes, that would take each batch as long as the rest of the range is.
type withoutLocks struct{ engine.Snapshot }

// Iterator implements engine.Snapshot.
func (s withoutLocks) Iterator(cf engine.CF, bounds engine.IterOptions) (engine.Iterator, error) {
	if cf == engine.Lock {
		bounds = engine.IterOptions{Lower: []byte{0}, Upper: []byte{0}}
	}
	return s.Snapshot.Iterator(cf, bounds)
}

// each calls f for all remaining pairs. Errors come from next and f.
func (c *cursor) each(f func(key, value []byte) error) error {
	for {
		pair, err := c.next()
		if pair == nil || err != nil {
			return err
		}
		if err := f(pair.Key, pair.Value); err != nil {
			return err
		}
	}
}

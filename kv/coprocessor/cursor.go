// The cursor is the data source for every request. It sees the same versions and locks as the
// transactional KvScan call.

package coprocessor

import (
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// cursor returns the key-value pairs in several ranges, one at a time.
type cursor struct {
	snap       engine.Snapshot
	read       txn.Read
	descending bool // set this before the first call to next

	ranges []region.Range // the ranges not yet started
	pairs  *txn.Iterator  // the iterator over the current range; nil between ranges
	last   txn.Pair       // the last pair returned

	stopping bool   // stop was called
	rest     []byte // the boundary of the unread keys after a stop (Result.Rest); nil if no keys remain
}

// newCursor returns a cursor, which the caller must close.
func newCursor(snap engine.Snapshot, req Request) *cursor {
	return &cursor{snap: snap, read: req.Read, ranges: req.Ranges}
}

// stop makes the cursor end before the next pair. The executors above it then return the rows they
// hold, just as they do at the end of the data.
func (c *cursor) stop() { c.stopping = true }

// next returns the next pair, which is valid until the next call, or nil at the end.
// Errors: txn.KeyIsLockedError, or an error from the snapshot.
func (c *cursor) next() (*txn.Pair, error) {
	// Loop until a stop has set c.rest, or until no range is open and none is left to start.
	for c.rest == nil && (c.pairs != nil || len(c.ranges) > 0) {
		if c.pairs == nil {
			if err := c.beginRange(); err != nil {
				return nil, err
			}
		}
		pair, ok := c.pairs.Next()
		if !ok { // the range is exhausted
			if err := c.close(); err != nil {
				return nil, err
			}
			continue
		}
		// A pair with no key carries an error, which is returned even after stop.
		if !c.stopping || pair.Key == nil {
			c.last = pair
			return &c.last, pair.Err
		}

		// The cursor was stopped. Record which keys remain.
		if c.descending {
			c.rest = c.last.Key // the keys before the last pair returned
		} else {
			c.rest = pair.Key // the keys from this pair onward
		}
	}
	return nil, nil
}

// beginRange opens an iterator over the next range.
func (c *cursor) beginRange() (err error) {
	var options txn.ScanOptions
	if c.descending {
		last := len(c.ranges) - 1
		options = txn.ScanOptions{Start: c.ranges[last].End, End: c.ranges[last].Start, Reverse: true}
		c.ranges = c.ranges[:last]
	} else {
		options = txn.ScanOptions{Start: c.ranges[0].Start, End: c.ranges[0].End}
		c.ranges = c.ranges[1:]
	}
	c.pairs, err = txn.NewIterator(c.snap, options, c.read)
	return err
}

// close closes the current range, if there is one, and returns any error that stopped its iterator
// early.
func (c *cursor) close() error {
	pairs := c.pairs
	c.pairs = nil
	if pairs == nil {
		return nil
	}
	return pairs.Close()
}

// each calls f for every remaining pair. Errors come from next and f.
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

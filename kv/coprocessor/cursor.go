// The cursor is the source of data for every request. It sees the same versions and locks as the
// transactional call KvScan.

package coprocessor

import (
	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/txn"
)

// cursor returns the key-value pairs of several ranges, one at a time.
type cursor struct {
	snap       engine.Snapshot
	read       txn.Read
	descending bool // set it before the first call of next

	ranges []region.Range // the ranges that are not begun yet
	pairs  *txn.Iterator  // the iterator of the current range; nil between two ranges
	last   txn.Pair       // the pair that was returned last

	stopping bool   // stop was called
	rest     []byte // the boundary of the unread keys after a stop (Result.Rest); nil if no key is left
}

// newCursor returns a cursor, which the caller must close.
func newCursor(snap engine.Snapshot, req Request) *cursor {
	return &cursor{snap: snap, read: req.Read, ranges: req.Ranges}
}

// stop makes the cursor end before the next pair. The executors above it then return what they
// hold, as at the end of the data.
func (c *cursor) stop() { c.stopping = true }

// next returns the next pair, which is valid until the next call, or nil at the end.
// Errors: txn.KeyIsLockedError, or an error from the snapshot.
func (c *cursor) next() (*txn.Pair, error) {
	// Go on until a stop has set c.rest, or until no range is open and none is left to begin.
	for c.rest == nil && (c.pairs != nil || len(c.ranges) > 0) {
		if c.pairs == nil {
			if err := c.beginRange(); err != nil {
				return nil, err
			}
		}
		pair, ok := c.pairs.Next()
		if !ok { // the range has ended
			if err := c.close(); err != nil {
				return nil, err
			}
			continue
		}
		// A pair without a key holds an error, which is returned even after stop.
		if !c.stopping || pair.Key == nil {
			c.last = pair
			return &c.last, pair.Err
		}

		// The cursor was stopped. Record which keys are left.
		if c.descending {
			c.rest = c.last.Key // the keys before the last returned pair
		} else {
			c.rest = pair.Key // the keys from this pair on
		}
	}
	return nil, nil
}

// beginRange opens the iterator of the next range.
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

// close ends the current range, if there is one, and returns the error that has ended the range's
// iterator early, if any.
func (c *cursor) close() error {
	pairs := c.pairs
	c.pairs = nil
	if pairs == nil {
		return nil
	}
	return pairs.Close()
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

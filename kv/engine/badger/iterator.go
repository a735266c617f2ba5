// Iterators. A cursor (see transaction.go) moves in only one direction, so an iterator has one
// cursor for each direction and changes direction by seeking the other cursor.
//
//	        ── Next ──►              ── Next ──►             ── Next ──►
//	offLow               first pair       …       last pair               offHigh
//	        ◄── Prev ──              ◄── Prev ──             ◄── Prev ──
//
// A new iterator is unpositioned. In that state, Next acts like First and Prev like Last.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// position describes where an iterator is.
type position int

const (
	unpositioned position = iota
	onPair
	offLow  // before the first pair
	offHigh // after the last pair
	stopped // by an error, or closed
)

// iterator implements engine.Iterator.
type iterator struct {
	s            *snapshot
	cf           engine.CF
	lower, upper []byte // encoded; always set, to keep the iterator within its column family

	forward, reverse *cursor // nil until the first move in that direction
	backwards        bool    // the last move used reverse; the other cursor may be anywhere

	at         position
	key, value []byte // the current pair; key is encoded
	err        error
}

// First implements engine.Iterator.
func (it *iterator) First() bool { return it.seekGE(it.lower) }

// Last implements engine.Iterator.
func (it *iterator) Last() bool { return it.seekLT(it.upper) }

// SeekGE implements engine.Iterator.
func (it *iterator) SeekGE(key []byte) bool { return it.seekGE(EncodeKey(it.cf, key)) }

// SeekLT implements engine.Iterator.
func (it *iterator) SeekLT(key []byte) bool { return it.seekLT(EncodeKey(it.cf, key)) }

// Next implements [engine.Iterator]. It moves forwards, as shown at the top of this file, and
// reports whether the iterator is then on a pair.
func (it *iterator) Next() bool {
	switch it.at {
	case unpositioned, offLow:
		return it.First()
	case onPair:
		if it.backwards {
			return it.seekGE(append(it.key, 0)) // the smallest key above this one
		}
		it.forward.next()
		return it.land(it.forward)
	}
	return false
}

// Prev implements [engine.Iterator]. It moves backwards, as shown at the top of this file, and
// reports whether the iterator is then on a pair.
func (it *iterator) Prev() bool {
	switch it.at {
	case unpositioned, offHigh:
		return it.Last()
	case onPair:
		if !it.backwards {
			return it.seekLT(it.key)
		}
		it.reverse.next()
		return it.land(it.reverse)
	}
	return false
}

// seekGE moves to the first pair whose encoded key is >= max(key, it.lower) and reports whether the
// range has such a pair. A stopped iterator doesn't move.
func (it *iterator) seekGE(key []byte) bool {
	if it.at == stopped {
		return false
	}
	if bytes.Compare(key, it.lower) < 0 {
		key = it.lower
	}
	if it.forward == nil {
		it.forward = it.s.txn.forwardCursor()
	}
	it.backwards = false
	it.forward.seek(key)
	return it.land(it.forward)
}

// seekLT moves to the last pair in the range that is below key and reports whether there is one.
// key is already encoded. A stopped iterator doesn't move.
func (it *iterator) seekLT(key []byte) bool {
	if it.at == stopped {
		return false
	}
	if bytes.Compare(key, it.upper) > 0 {
		key = it.upper
	}
	if it.reverse == nil {
		it.reverse = it.s.txn.reverseCursor()
	}
	it.backwards = true
	it.reverse.seek(key) // to the last key <= key
	if it.reverse.valid() && bytes.Equal(it.reverse.key(), key) {
		it.reverse.next()
	}
	return it.land(it.reverse)
}

// land updates the iterator after cursor c has moved in the direction given by it.backwards. It
// reports whether the iterator is on a pair within its range. If that pair's value can't be read,
// the iterator stops with the error.
func (it *iterator) land(c *cursor) bool {
	inside := c.valid()
	if inside {
		key := c.key()
		inside = bytes.Compare(key, it.lower) >= 0 && bytes.Compare(key, it.upper) < 0
	}
	if !inside {
		it.at = offHigh
		if it.backwards {
			it.at = offLow
		}
		return false
	}
	// The cursor may reuse its memory when it moves, so the iterator keeps copies.
	it.key = append(it.key[:0], c.key()...)
	value, err := c.value()
	if err != nil {
		it.stop(fmt.Errorf("iterate over %v: %w", it.cf, err))
		return false
	}
	it.value = append(it.value[:0], value...)
	it.at = onPair
	return true
}

// Valid implements engine.Iterator.
func (it *iterator) Valid() bool { return it.at == onPair }

// Key implements engine.Iterator.
func (it *iterator) Key() []byte {
	if it.at != onPair {
		return nil
	}
	return decodeKey(it.key)
}

// Value implements engine.Iterator.
func (it *iterator) Value() []byte {
	if it.at != onPair {
		return nil
	}
	if it.value == nil { // an empty value, before the buffer has been allocated
		return []byte{}
	}
	return it.value
}

// Err implements engine.Iterator.
func (it *iterator) Err() error { return it.err }

// Close implements engine.Iterator.
func (it *iterator) Close() error {
	err := it.err
	it.s.forget(it)
	it.stop(nil)
	return err
}

// stop closes the cursors and sets the error that Err returns. Every later move returns false.
func (it *iterator) stop(err error) {
	it.at = stopped
	it.err = err
	for _, c := range []*cursor{it.forward, it.reverse} {
		if c != nil {
			c.close()
		}
	}
	it.forward, it.reverse = nil, nil
}

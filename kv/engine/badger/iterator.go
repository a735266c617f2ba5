//go:build cgo

// Iterators. A cursor (see transaction.go) moves in one direction only. So an iterator has a cursor
// for each direction, and changes its direction by a seek of the other cursor.
//
//	        ── Next ──►              ── Next ──►             ── Next ──►
//	offLow               first pair       …       last pair               offHigh
//	        ◄── Prev ──              ◄── Prev ──             ◄── Prev ──
//
// A new iterator is unpositioned. There, Next is First, and Prev is Last.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// position is where an iterator is.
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
	lower, upper []byte // encoded; always set, so that the iterator stays in its column family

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

// Next implements engine.Iterator. It reports whether the iterator is on a pair afterwards. The
// move depends on it.at:
//
//	unpositioned, offLow   to the first pair of the range
//	onPair                 to the first pair whose key is > it.key
//	offHigh, stopped       no move
//
// The cursor it.forward moves forwards. The flag it.backwards says whether the last move was
// backwards. In the case onPair:
//   - If the last move was forwards, it.forward is on the current pair.
//   - If the last move was backwards, it.forward can be nil, or at any position. So you need a seek
//     (seekGE).
//
// If you move the cursor without seekGE, call land afterwards, which updates the other fields.
func (it *iterator) Next() bool {
	switch it.at {
	case unpositioned, offLow:
		return it.First()
	case onPair:
		if it.backwards {
			return it.seekGE(append(it.key, 0)) // the least key above this one
		}
		it.forward.next()
		return it.land(it.forward)
	}
	return false
}

// Prev implements engine.Iterator. It reports whether the iterator is on a pair afterwards. The
// move depends on it.at:
//
//	unpositioned, offHigh  to the last pair of the range
//	onPair                 to the last pair whose key is < it.key
//	offLow, stopped        no move
//
// The cursor it.reverse moves backwards. The flag it.backwards says whether the last move was
// backwards. In the case onPair:
//   - If the last move was backwards, it.reverse is on the current pair.
//   - If the last move was forwards, it.reverse can be nil, or at any position. So you need a seek
//     (seekLT).
//
// If you move the cursor without seekLT, call land afterwards, which updates the other fields.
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

// seekGE moves to the first pair whose encoded key is >= max(key, it.lower), and reports whether
// the range has such a pair. A stopped iterator doesn't move.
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

// seekLT moves the iterator to the last pair whose encoded key is < min(key, it.upper). It reports
// whether the iterator's range has such a pair. The argument key is encoded already. A stopped
// iterator doesn't move, and the result is false.
//
// The given method seekGE does the same job forwards, so read seekGE first. seekLT differs from
// seekGE in these ways:
//   - The target of the seek is the smaller of the argument key and it.upper.
//   - seekLT uses the cursor it.reverse, which is nil until its first use.
//   - seekLT sets it.backwards to true.
//   - A seek puts a reverse cursor on the last key <= target. If the cursor is exactly on the
//     target, move it one more pair backwards.
//
// Example: with the keys b and d, seekLT(d) moves to b, and seekLT(b) finds no pair.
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

// land updates the fields of the iterator from the position of the cursor c. The iterator's methods
// call land after they have moved c. land reports whether the iterator is on a pair afterwards.
//
// The receiver is named "it". You may assume that it.backwards is true if c moves backwards, and
// false if c moves forwards.
//
// The cursor is "outside" if c.valid() is false, or if c.key() is not in [it.lower, it.upper). The
// first case that fits applies:
//  1. The cursor is outside, and it.backwards is true: it.at becomes offLow (before the range).
//  2. The cursor is outside, and it.backwards is false: it.at becomes offHigh (after the range).
//  3. c.value() returns an error: stop the iterator with that error (it.stop).
//  4. Otherwise it.at becomes onPair. it.key becomes a copy of c.key(), which is an encoded key.
//     it.value becomes a copy of the cursor's value.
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

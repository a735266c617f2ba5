// Iterators: each move searches the tree, because it may have changed since the previous move.

package mem

import (
	"bytes"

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
	lower, upper []byte // nil or empty means no bound

	at         position
	key, value []byte // the iterator's own copies of the pair, if at is onPair
	err        error
}

func (it *iterator) First() bool { return it.SeekGE(it.lower) }

func (it *iterator) Last() bool {
	if len(it.upper) > 0 {
		return it.SeekLT(it.upper)
	}
	const fromEnd = true
	return it.seekLT(nil, fromEnd)
}

func (it *iterator) SeekGE(key []byte) bool {
	if bytes.Compare(key, it.lower) < 0 {
		key = it.lower
	}
	return it.land(offHigh, func(t *versions) *version { return t.atOrAfter(it.cf, key, it.s.seq) })
}

func (it *iterator) SeekLT(key []byte) bool {
	if len(it.upper) > 0 && bytes.Compare(key, it.upper) > 0 {
		key = it.upper
	}
	const fromEnd = false
	return it.seekLT(key, fromEnd)
}

// seekLT moves to the last pair before key. If fromEnd is set, it ignores key and moves to the last
// pair of the column family.
func (it *iterator) seekLT(key []byte, fromEnd bool) bool {
	return it.land(offLow, func(t *versions) *version { return t.before(it.cf, key, fromEnd, it.s.seq) })
}

func (it *iterator) Next() bool {
	switch it.at {
	case unpositioned, offLow:
		return it.First()
	case onPair:
		return it.SeekGE(successor(it.key))
	}
	return false
}

func (it *iterator) Prev() bool {
	switch it.at {
	case unpositioned, offHigh:
		return it.Last()
	case onPair:
		const fromEnd = false
		return it.seekLT(it.key, fromEnd)
	}
	return false
}

// land calls search with the disk's mutex held and moves to the pair it finds. If there is no such
// pair within the bounds, it sets it.at to off, which is offLow or offHigh.
func (it *iterator) land(off position, search func(*versions) *version) bool {
	if it.at == stopped {
		return false
	}
	e := it.s.e
	e.disk.mu.RLock()
	defer e.disk.mu.RUnlock()
	it.key, it.value = nil, nil
	if err := it.s.usable(); err != nil {
		it.stop(err)
		return false
	}
	v := search(e.versions)
	if v == nil || !it.inBounds(v.key) {
		it.at = off
		return false
	}
	value, err := v.read()
	if err != nil {
		it.stop(err)
		return false
	}
	it.at = onPair
	it.key = bytes.Clone(v.key)
	it.value = value
	return true
}

func (it *iterator) inBounds(key []byte) bool {
	belowUpper := len(it.upper) == 0 || bytes.Compare(key, it.upper) < 0
	return bytes.Compare(key, it.lower) >= 0 && belowUpper
}

// stop makes all later moves fail. err is nil if the iterator is closed.
func (it *iterator) stop(err error) {
	it.at = stopped
	it.key, it.value = nil, nil
	it.err = err
}

// followSnapshot stops the iterator if its snapshot is closed. The snapshot can't do this itself
// because it doesn't track its iterators.
func (it *iterator) followSnapshot() {
	if it.at != stopped && it.s.closed.Load() {
		it.stop(engine.ErrClosed)
	}
}

func (it *iterator) Valid() bool {
	it.followSnapshot()
	return it.at == onPair
}

func (it *iterator) Key() []byte {
	it.followSnapshot()
	return it.key
}

func (it *iterator) Value() []byte {
	it.followSnapshot()
	return it.value
}

func (it *iterator) Err() error {
	it.followSnapshot()
	return it.err
}

func (it *iterator) Close() error {
	err := it.err
	it.stop(nil)
	return err
}

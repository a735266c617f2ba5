// Iterators. Pebble's iterator does the work. This wrapper adds and strips the column family
// prefix, and defines Next and Prev for an iterator that has not moved yet.

package pebble

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

// iterator implements engine.Iterator.
type iterator struct {
	s       *snapshot
	cf      engine.CF
	iter    *pebble.Iterator // nil if the bounds define an empty range, or after Close
	moved   bool             // false means unpositioned
	onPair  bool
	loaded  int    // the size of the largest value read
	scratch []byte // with its prefix: the seek key, the key that First or Last found, or the lower bound
	err     error
}

func (it *iterator) First() bool { return it.moveToEnd((*pebble.Iterator).First) }
func (it *iterator) Last() bool  { return it.moveToEnd((*pebble.Iterator).Last) }

// moveToEnd is like move, and remembers the key that it finds for countRun.
func (it *iterator) moveToEnd(step func(*pebble.Iterator) bool) bool {
	if it.move(step) {
		it.encode(it.Key())
	}
	return it.Valid()
}

func (it *iterator) SeekGE(key []byte) bool {
	return it.move(func(p *pebble.Iterator) bool { return p.SeekGE(it.encode(key)) })
}

func (it *iterator) SeekLT(key []byte) bool {
	return it.move(func(p *pebble.Iterator) bool { return p.SeekLT(it.encode(key)) })
}

func (it *iterator) Next() bool {
	if !it.moved {
		return it.First()
	}
	return it.move((*pebble.Iterator).Next)
}

func (it *iterator) Prev() bool {
	if !it.moved {
		return it.Last()
	}
	return it.move((*pebble.Iterator).Prev)
}

// move applies step to pebble's iterator and records whether it lands on a pair or fails. After
// Close or an error, move does nothing.
func (it *iterator) move(step func(*pebble.Iterator) bool) bool {
	if it.iter == nil || it.err != nil {
		return false
	}
	it.moved = true
	it.onPair = step(it.iter)
	if !it.onPair {
		if err := it.iter.Error(); err != nil {
			it.err = fmt.Errorf("iterate over %v: %w", it.cf, it.s.e.readError(err))
		}
	}
	return it.onPair
}

func (it *iterator) Valid() bool { return it.onPair }

func (it *iterator) Key() []byte {
	if !it.onPair {
		return nil
	}
	return it.iter.Key()[1:] // strip the column family prefix
}

func (it *iterator) Value() []byte {
	if !it.onPair {
		return nil
	}
	value, err := it.iter.ValueAndErr() // may read a blob file, which may be corrupt
	if err != nil {
		it.err = fmt.Errorf("iterate over %v: %w", it.cf, it.s.e.readError(err))
		it.onPair = false
		return nil
	}
	it.loaded = max(it.loaded, len(value))
	return value
}

func (it *iterator) Err() error { return it.err }

func (it *iterator) Close() error {
	err := it.err
	it.s.forget(it)
	it.release()
	it.err = nil
	return err
}

// closeWithSnapshot closes an iterator that is still open when its snapshot is closed.
func (it *iterator) closeWithSnapshot() {
	it.release()
	it.err = engine.ErrClosed
}

// release gives up pebble's iterator.
func (it *iterator) release() {
	it.onPair = false
	it.moved = true
	if it.iter != nil {
		it.s.e.countRun(it.iter, it.cf, it.scratch)
		it.s.returnIterator(it.cf, it.iter, it.loaded)
		it.iter = nil
	}
}

// encode returns key with the column family prefix. The result is valid until the next call.
func (it *iterator) encode(key []byte) []byte {
	it.scratch = append(append(it.scratch[:0], cfPrefix[it.cf]), key...)
	return it.scratch
}

// How reads obey the memory limit for responses (memory_limit.go). A request reads through a
// wrapper around its snapshot, which waits for a slot when the response grows large and fails once
// the request has ended.

package server

import (
	"bytes"
	"cmp"
	"context"

	"tinykv/kv/engine"
)

// checkSteps is how many steps an iterator takes between checks of its request's context.
const checkSteps = 256

// limited wraps snap for one request. Once ctx has ended, the wrapper's reads fail with
// context.Cause(ctx). A read may also wait for memory or fail with errNoMemory. After such an
// error, the request must end.
func limited(ctx context.Context, snap engine.Snapshot) engine.Snapshot {
	return &limitedSnapshot{Snapshot: snap, ctx: ctx, reservation: reservationOf(ctx)}
}

// reservationOf returns a request's reservation, which may be nil.
func reservationOf(ctx context.Context) *reservation {
	r, _ := ctx.Value(reservationKey{}).(*reservation)
	return r
}

// termOf returns the term in which this peer was leader when a request took its snapshot, or 0
// without replication.
func termOf(snap engine.Snapshot) uint64 {
	if l, ok := snap.(*limitedSnapshot); ok {
		snap = l.Snapshot
	}
	if t, ok := snap.(termSnapshot); ok {
		return t.Term()
	}
	return 0
}

// limitedSnapshot is the wrapper returned by limited.
type limitedSnapshot struct {
	engine.Snapshot
	ctx         context.Context
	reservation *reservation // may be nil
}

// probe calls fits, which loads one pair for a read that has no slot. If the pair makes the
// response too large, fits must drop it and return false. In that case, probe waits for a slot and
// returns true, and the caller must load the pair again.
func (s *limitedSnapshot) probe(fits func() bool) (again bool, err error) {
	probes := s.reservation.memory.probes
	if err := probes.Acquire(s.ctx, 1); err != nil {
		return false, err
	}
	fitted := fits()
	probes.Release(1)
	if fitted {
		return false, nil
	}
	if err := s.reservation.wait(s.ctx); err != nil {
		return false, err
	}
	return true, nil
}

// Get implements engine.Snapshot.
func (s *limitedSnapshot) Get(cf engine.CF, key []byte) (value []byte, err error) {
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	if s.reservation.needsSlot() {
		again, probeErr := s.probe(func() bool {
			value, err = s.Snapshot.Get(cf, key)
			if err != nil {
				return true // there is no value, so there is nothing to wait for
			}
			fits := s.reservation.count(cf, key, value)
			if !fits {
				value = nil // the read must not keep the value while it waits
			}
			return fits
		})
		if probeErr != nil {
			return nil, probeErr
		}
		if !again {
			return value, err
		}
	}

	// The request has its slot or doesn't need one.
	if value, err = s.Snapshot.Get(cf, key); err != nil {
		return nil, err
	}
	return value, s.reservation.countReturned(cf, value)
}

// Iterator implements engine.Snapshot.
func (s *limitedSnapshot) Iterator(cf engine.CF, options engine.IterOptions) (engine.Iterator, error) {
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	it, err := s.Snapshot.Iterator(cf, options)
	if err != nil {
		return nil, err
	}
	// Keep copies of the bounds, because move may reopen the iterator.
	options.Lower = bytes.Clone(options.Lower)
	options.Upper = bytes.Clone(options.Upper)
	return &limitedIterator{Iterator: it, snapshot: s, cf: cf, options: options}, nil
}

// limitedIterator is an iterator over a limitedSnapshot. All positioning goes through move.
type limitedIterator struct {
	engine.Iterator
	snapshot *limitedSnapshot
	cf       engine.CF
	options  engine.IterOptions
	steps    int
	stopped  error // why it stopped early
}

// First implements engine.Iterator.
func (it *limitedIterator) First() bool { return it.move(engine.Iterator.First) }

// Last implements engine.Iterator.
func (it *limitedIterator) Last() bool { return it.move(engine.Iterator.Last) }

// Next implements engine.Iterator.
func (it *limitedIterator) Next() bool { return it.move(engine.Iterator.Next) }

// Prev implements engine.Iterator.
func (it *limitedIterator) Prev() bool { return it.move(engine.Iterator.Prev) }

// SeekGE implements engine.Iterator.
func (it *limitedIterator) SeekGE(key []byte) bool {
	return it.move(func(i engine.Iterator) bool { return i.SeekGE(key) })
}

// SeekLT implements engine.Iterator.
func (it *limitedIterator) SeekLT(key []byte) bool {
	return it.move(func(i engine.Iterator) bool { return i.SeekLT(key) })
}

// Valid implements engine.Iterator.
func (it *limitedIterator) Valid() bool { return it.stopped == nil && it.Iterator.Valid() }

// Key implements engine.Iterator.
func (it *limitedIterator) Key() []byte {
	if it.stopped != nil {
		return nil // the engine's iterator may still be on the previous pair
	}
	return it.Iterator.Key()
}

// Value implements engine.Iterator.
func (it *limitedIterator) Value() []byte {
	if it.stopped != nil {
		return nil
	}
	return it.Iterator.Value()
}

// Err implements engine.Iterator.
func (it *limitedIterator) Err() error { return cmp.Or(it.stopped, it.Iterator.Err()) }

// Close implements engine.Iterator.
func (it *limitedIterator) Close() error { return cmp.Or(it.stopped, it.Iterator.Close()) }

// move calls step to move the engine iterator and reports whether it is at a pair. An engine
// iterator keeps its current value in memory, so if the read must wait for a slot, move closes the
// iterator and opens a new one afterwards.
func (it *limitedIterator) move(step func(engine.Iterator) bool) (valid bool) {
	s := it.snapshot
	it.steps++
	if it.stopped == nil && it.steps%checkSteps == 0 {
		it.stopped = context.Cause(s.ctx)
	}
	if it.stopped != nil {
		return false
	}
	if !s.reservation.needsSlot() {
		return step(it.Iterator)
	}

	// Step to the next pair. If that pair makes the response too large, drop it by closing the
	// iterator, and remember its key.
	var dropped []byte
	again, err := s.probe(func() bool {
		valid = step(it.Iterator)
		if !valid {
			return true // there is no pair, so there is nothing to wait for
		}
		if fits := s.reservation.count(it.cf, it.Key(), it.Value()); fits {
			return true
		}
		dropped = bytes.Clone(it.Key())
		it.stopped = it.Iterator.Close()
		it.Iterator = closedIterator{}
		return false
	})
	if it.stopped == nil {
		it.stopped = err
	}
	if it.stopped != nil {
		return false
	}
	if !again {
		return valid
	}

	// The read now has its slot. Resume at the dropped pair.
	reopened, err := s.Snapshot.Iterator(it.cf, it.options)
	if err != nil {
		it.stopped = err
		return false
	}
	it.Iterator = reopened
	return reopened.SeekGE(dropped)
}

// closedIterator replaces a closed iterator so that its memory can be garbage collected. It is
// never moved.
type closedIterator struct{ engine.Iterator }

func (closedIterator) Err() error   { return nil }
func (closedIterator) Close() error { return nil }

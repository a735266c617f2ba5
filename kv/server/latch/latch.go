// Package latch lets a request read keys and write values that depend on them, with no other writes
// in between.
//
// A request holds its latches from before it reads until its write completes. Latches live in
// memory and last for milliseconds. They are not transaction locks, which are stored with the data.
//
//	shared      writes that read nothing: put, delete, delete-range. They don't exclude each other, so a single disk
//	            sync can serve several of them.
//	exclusive   writes that depend on a read: compare-and-swap
//
// A request waits for every earlier request whose keys overlap its own, unless both are shared.
//
// # Invariants
//
//  1. While a request holds a key exclusively, no other request holds that key or a range that
//     contains it.
//  2. There is no deadlock: a request takes all its latches together and waits only for earlier
//     requests.
//  3. There is no starvation: a request never overtakes an earlier one that conflicts with it.
//
// # What it leaves out
//
// A request that holds latches must not acquire more, because two such requests could deadlock.
package latch

import (
	"bytes"
	"context"
	"slices"
	"sync"
)

// Table holds a store's latches. It is safe for concurrent use.
type Table struct {
	mu       sync.Mutex
	keys     map[string][]*request // requests that hold or want a key, in arrival order
	ranges   []*request            // requests that hold or want a range
	arrivals uint64                // number of requests so far
}

// request is what one caller holds or waits for: keys, or a range.
type request struct {
	exclusive  bool
	keys       [][]byte
	isRange    bool
	start, end []byte

	arrival  uint64        // later requests have higher numbers
	blockers int           // number of conflicts with earlier requests still in the table
	granted  chan struct{} // closed when blockers drops to 0; nil if the request never had to wait
}

// New returns an empty table.
func New() *Table { return &Table{keys: map[string][]*request{}} }

// Shared latches keys against exclusive holders. The caller must call release once, when its write
// completes or is abandoned, and must not modify the keys until then. If ctx is done during the
// wait, Shared returns ctx's error and latches nothing.
func (t *Table) Shared(ctx context.Context, keys ...[]byte) (release func(), err error) {
	return t.acquire(ctx, &request{keys: keys})
}

// SharedRange latches the keys k with start <= k < end against exclusive holders. An empty end
// means no upper bound. Otherwise it behaves like Shared.
func (t *Table) SharedRange(ctx context.Context, start, end []byte) (release func(), err error) {
	return t.acquire(ctx, &request{isRange: true, start: start, end: end})
}

// Exclusive latches keys against all other holders. Otherwise it behaves like Shared.
func (t *Table) Exclusive(ctx context.Context, keys ...[]byte) (release func(), err error) {
	return t.acquire(ctx, &request{exclusive: true, keys: keys})
}

// SharedMustWait reports whether Shared would have to wait for key if it were called now.
func (t *Table) SharedMustWait(key []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.keys[string(key)], func(r *request) bool { return r.exclusive })
}

// acquire adds a request to the table and waits until all earlier conflicting requests have
// released their latches. The request is woken once, no matter how many it waits for.
func (t *Table) acquire(ctx context.Context, r *request) (release func(), err error) {
	t.insert(r)
	if r.granted != nil {
		select {
		case <-r.granted:
		case <-ctx.Done():
			t.remove(r)
			return nil, ctx.Err()
		}
	}
	return func() { t.remove(r) }, nil
}

// insert adds a request to the table and counts its blockers.
func (t *Table) insert(r *request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.arrivals++
	r.arrival = t.arrivals
	t.forEachConflict(r, func(*request) { r.blockers++ })
	if r.blockers > 0 {
		r.granted = make(chan struct{})
	}

	if r.isRange {
		t.ranges = append(t.ranges, r)
	}
	for _, key := range r.keys {
		t.keys[string(key)] = append(t.keys[string(key)], r)
	}
}

// remove takes a request out of the table and wakes any requests waiting only for it.
func (t *Table) remove(r *request) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.isRange {
		t.ranges = without(t.ranges, r)
	}
	for _, key := range r.keys {
		if rest := without(t.keys[string(key)], r); len(rest) > 0 {
			t.keys[string(key)] = rest
		} else {
			delete(t.keys, string(key))
		}
	}

	t.forEachConflict(r, func(other *request) {
		if other.arrival < r.arrival {
			return
		}
		other.blockers--
		if other.blockers == 0 {
			close(other.granted)
		}
	})
}

// forEachConflict calls f for each request that conflicts with r, which must not be in the table.
// It calls f once per overlap, so two requests count the same number of conflicts with each other.
// The caller must hold t.mu.
func (t *Table) forEachConflict(r *request, f func(other *request)) {
	overlap := func(others ...*request) {
		for _, other := range others {
			if r.exclusive || other.exclusive {
				f(other)
			}
		}
	}

	// Ranges are always shared, so a range never conflicts with another range.
	if r.isRange {
		for key, others := range t.keys {
			if r.contains([]byte(key)) {
				overlap(others...)
			}
		}
	}
	for _, key := range r.keys {
		overlap(t.keys[string(key)]...)
		for _, other := range t.ranges {
			if other.contains(key) {
				overlap(other)
			}
		}
	}
}

// contains reports whether key is in the request's range.
func (r *request) contains(key []byte) bool {
	return bytes.Compare(r.start, key) <= 0 && (len(r.end) == 0 || bytes.Compare(key, r.end) < 0)
}

func without(requests []*request, r *request) []*request {
	return slices.DeleteFunc(requests, func(other *request) bool { return other == r })
}

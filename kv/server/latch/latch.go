// Package latch lets a request read keys and write values that depend on them, without other writes
// in between.
//
// A request holds its latches from before it reads until its write is done. Latches live in memory,
// for milliseconds, and are not the locks of transactions, which are stored with the data.
//
//	shared      writes that read nothing: put, delete, delete-range. They don't exclude each other, so one sync of the
//	            disk can serve several of them.
//	exclusive   writes that depend on a read: compare-and-swap
//
// A request waits for every earlier request whose keys overlap with its own, unless both are
// shared.
//
// # Invariants
//
//  1. While a request holds a key exclusively, no other request holds that key or a range that
//     contains it.
//  2. There is no deadlock: a request takes all of its latches at once, and waits only for earlier
//     requests.
//  3. There is no starvation: a request never overtakes an earlier one that conflicts with it.
//
// # What it leaves out
//
// A request that holds latches must not acquire more: two such requests can wait for each other.
package latch

import (
	"bytes"
	"context"
	"slices"
	"sync"
)

// Table holds the latches of a store. It is safe for concurrent use.
type Table struct {
	mu       sync.Mutex
	keys     map[string][]*request // requests that hold or want a key, in the order of their arrival
	ranges   []*request            // requests that hold or want a range
	arrivals uint64                // counts all requests so far
}

// request is what one caller holds or waits for: keys, or a range.
type request struct {
	exclusive  bool
	keys       [][]byte
	isRange    bool
	start, end []byte

	arrival  uint64        // a later request has a greater number
	blockers int           // its conflicts with earlier requests that are still in the table
	granted  chan struct{} // closed when blockers falls to 0; nil if the request never had to wait
}

// New returns an empty table.
func New() *Table { return &Table{keys: map[string][]*request{}} }

// Shared latches keys against exclusive holders. The caller must call release once, when its write
// is done or given up, and must not change the keys until then. If ctx ends during the wait, Shared
// returns the error of ctx, and nothing is latched.
func (t *Table) Shared(ctx context.Context, keys ...[]byte) (release func(), err error) {
	return t.acquire(ctx, &request{keys: keys})
}

// SharedRange latches the keys k with start <= k < end against exclusive holders. An empty
// end is beyond the last key. The rest is as for Shared.
func (t *Table) SharedRange(ctx context.Context, start, end []byte) (release func(), err error) {
	return t.acquire(ctx, &request{isRange: true, start: start, end: end})
}

// Exclusive latches keys against all other holders. The rest is as for Shared.
func (t *Table) Exclusive(ctx context.Context, keys ...[]byte) (release func(), err error) {
	return t.acquire(ctx, &request{exclusive: true, keys: keys})
}

// acquire adds a request to the table, and waits until all earlier requests that conflict with it
// have released their latches. The request is woken once, however many it waits for.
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

// insert adds a request to the table, and counts its blockers.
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

// remove takes a request out of the table, and wakes the requests that wait only for it.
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
// It does so once for each overlap, so two requests count the same number of conflicts with each
// other. The caller must hold t.mu.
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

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

// Table holds the latches of a store. Its methods may be called from any goroutine.
type Table struct {
	mu     sync.Mutex
	keys   map[string][]*request // requests that hold or want a key, in the order of their arrival
	ranges []*request            // requests that hold or want a range
}

// request is what one caller holds or waits for: keys, or a range.
type request struct {
	exclusive  bool
	keys       [][]byte
	isRange    bool
	start, end []byte
	released   chan struct{} // closed when the request releases its latches; nil while no other request waits for that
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
// have released their latches.
func (t *Table) acquire(ctx context.Context, r *request) (release func(), err error) {
	earlier := t.insert(r)
	for _, released := range earlier {
		select {
		case <-released:
		case <-ctx.Done():
			t.remove(r)
			return nil, ctx.Err()
		}
	}
	return func() { t.remove(r) }, nil
}

// insert adds a request to the table and returns a channel for each earlier one that it must wait
// for.
func (t *Table) insert(r *request) (earlier []chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()

	// await adds the channel of an overlapping request to earlier. It doesn't block. other is r
	// itself if r names a key twice.
	await := func(other *request) {
		bothShared := !r.exclusive && !other.exclusive
		if other == r || bothShared {
			return
		}
		if other.released == nil {
			other.released = make(chan struct{})
		}
		earlier = append(earlier, other.released)
	}

	// Ranges are always shared, so a range never waits for another range.
	if r.isRange {
		for key, holders := range t.keys {
			if r.contains([]byte(key)) {
				for _, other := range holders {
					await(other)
				}
			}
		}
		t.ranges = append(t.ranges, r)
		return earlier
	}
	for _, key := range r.keys {
		for _, other := range t.keys[string(key)] {
			await(other)
		}
		for _, other := range t.ranges {
			if other.contains(key) {
				await(other)
			}
		}
		t.keys[string(key)] = append(t.keys[string(key)], r)
	}
	return earlier
}

// remove takes a request out of the table and wakes the requests that wait for it.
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
	if r.released != nil {
		close(r.released)
	}
}

// contains reports whether key is in the request's range.
func (r *request) contains(key []byte) bool {
	return bytes.Compare(r.start, key) <= 0 && (len(r.end) == 0 || bytes.Compare(key, r.end) < 0)
}

func without(requests []*request, r *request) []*request {
	return slices.DeleteFunc(requests, func(other *request) bool { return other == r })
}

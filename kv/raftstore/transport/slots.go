// Slots limit the number of snapshots in progress, in total and per store.

package transport

import (
	"context"
	"sync"
)

// slots is a semaphore in which each slot is acquired for a specific store. No store gets more than
// half the slots, rounded up, so that a slow store leaves some for the others. But a sender's
// snapshots that are waiting for a slot still count towards its own limit on open snapshots.
type slots struct {
	limit, storeLimit int

	mu      sync.Mutex // guards the following
	taken   int
	stores  map[uint64]int // slots held by each store that has any
	changed chan struct{}  // closed and replaced by release
}

func newSlots(limit int) *slots {
	return &slots{limit: limit, storeLimit: (limit + 1) / 2, stores: map[uint64]int{}, changed: make(chan struct{})}
}

// tryAcquire returns false if no slot is free for the store.
func (s *slots) tryAcquire(store uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken >= s.limit || s.stores[store] >= s.storeLimit {
		return false
	}
	s.taken++
	s.stores[store]++
	return true
}

// acquire waits for a slot. Error: context.Cause(ctx).
func (s *slots) acquire(ctx context.Context, store uint64) error {
	for {
		freed := s.released() // before tryAcquire, so that a release in between is not missed
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if s.tryAcquire(store) {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
		}
	}
}

// released returns a channel that is closed on the next release.
func (s *slots) released() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// release frees one of a store's slots.
func (s *slots) release(store uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken--
	s.stores[store]--
	if s.stores[store] == 0 {
		delete(s.stores, store)
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// Snapshots. Each one wraps a pebble snapshot and keeps track of its open iterators.

package pebble

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

// snapshot implements engine.Snapshot.
type snapshot struct {
	e *Engine

	// mu is held for reading while snap is in use, and for writing by Close, because pebble panics
	// if a closed snapshot is used.
	mu        sync.RWMutex
	snap      *pebble.Snapshot // nil once closed
	iterators map[*iterator]struct{}
	itersMu   sync.Mutex // guards iterators for goroutines that don't hold mu for writing
}

// Snapshot implements engine.Engine.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if err := e.gate.Enter(); err != nil {
		return nil, err
	}
	if err := e.drainBuffer(); err != nil {
		e.gate.Leave()
		return nil, fmt.Errorf("write a batch to %s: %w", e.dir, err)
	}
	return &snapshot{e: e, snap: e.db.NewSnapshot(), iterators: map[*iterator]struct{}{}}, nil
}

// Get implements engine.Snapshot.
func (s *snapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if err := checkCF(cf); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.snap == nil {
		return nil, engine.ErrClosed
	}
	s.e.countFragments()
	encoded := encodeKey(cf, key)
	value, closer, err := s.snap.Get(encoded)
	if errors.Is(err, pebble.ErrNotFound) {
		s.e.countMiss(s.snap, encoded)
		return nil, engine.ErrNotFound
	}
	if err == nil {
		value = append([]byte{}, value...) // pebble's slice is only valid until closer.Close
		err = closer.Close()               // only Close reports a corrupt blob file
	}
	if err != nil {
		return nil, fmt.Errorf("get key %q in %v: %w", key, cf, s.e.readError(err))
	}
	return value, nil
}

// Iterator implements engine.Snapshot.
func (s *snapshot) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if err := checkCF(cf); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.snap == nil {
		return nil, engine.ErrClosed
	}
	it := &iterator{s: s, cf: cf}
	if lower, upper, ok := encodeRange(cf, opts.Lower, opts.Upper); ok {
		s.e.countFragments()
		iter, err := s.snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err != nil {
			return nil, fmt.Errorf("iterate over %v: %w", cf, s.e.readError(err))
		}
		it.iter = iter
	}
	s.itersMu.Lock()
	s.iterators[it] = struct{}{}
	s.itersMu.Unlock()
	return it, nil
}

// Close implements engine.Snapshot.
func (s *snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.snap == nil {
		return engine.ErrClosed
	}
	for it := range s.iterators { // an open iterator would keep pebble from deleting old files
		it.closeWithSnapshot()
	}
	err := s.snap.Close()
	s.snap = nil
	s.e.gate.Leave()
	return err
}

// forget removes an iterator that is being closed from s.iterators.
func (s *snapshot) forget(it *iterator) {
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	delete(s.iterators, it)
}

// readError records err for Damage and returns the error for a failed read. That error is always
// engine.ErrCorrupt, because a disk error would have terminated the process.
func (e *Engine) readError(err error) error {
	e.disk.damage.Store(&err)
	return fmt.Errorf("%w: %v", engine.ErrCorrupt, err)
}

// Snapshots: read-only transactions of badger.

package badger

import (
	"sync"

	"tinykv/kv/engine"
)

// snapshot implements engine.Snapshot.
type snapshot struct {
	e *Engine

	// Get and Iterator hold mu for reading, and Close holds mu for writing. So no goroutine uses
	// txn after discard. Iterators move without mu: the caller doesn't close a snapshot during a
	// move.
	mu  sync.RWMutex
	txn *transaction // nil once closed

	itersMu sync.Mutex             // guards iters among the goroutines that hold mu for reading
	iters   map[*iterator]struct{} // the open ones
}

// Snapshot implements [engine.Engine]. The snapshot keeps the engine open until it is closed
// itself. If the engine is already closed, the error is engine.ErrClosed.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if err := e.gate.Enter(); err != nil {
		return nil, err
	}
	return &snapshot{e: e, txn: e.beginRead(), iters: map[*iterator]struct{}{}}, nil
}

// Get implements [engine.Snapshot]. It returns the value of key in the column family cf, which must
// pass [checkCF].
func (s *snapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if err := checkCF(cf); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.txn == nil {
		return nil, engine.ErrClosed
	}
	return s.txn.get(EncodeKey(cf, key))
}

// Iterator implements [engine.Snapshot]. It returns an unpositioned iterator over the range
// [opts.Lower, opts.Upper) of the column family cf.
func (s *snapshot) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if err := checkCF(cf); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.txn == nil {
		return nil, engine.ErrClosed
	}
	it := &iterator{s: s, cf: cf}
	it.lower, it.upper = EncodeRange(cf, opts.Lower, opts.Upper)
	// The snapshot remembers its iterators, because it must stop them when it is closed.
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	s.iters[it] = struct{}{}
	return it, nil
}

// Close implements [engine.Snapshot]. It releases everything that the snapshot holds, and its open
// iterators fail with engine.ErrClosed. So does a second Close.
func (s *snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.txn == nil {
		return engine.ErrClosed
	}
	for it := range s.iters {
		it.stop(engine.ErrClosed)
	}
	s.txn.discard()
	s.txn = nil
	s.e.gate.Leave()
	return nil
}

// forget removes an iterator that is being closed from s.iters.
func (s *snapshot) forget(it *iterator) {
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	delete(s.iters, it)
}

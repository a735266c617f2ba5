// Snapshots: read-only badger transactions.

package badger

import (
	"sync"

	"tinykv/kv/engine"
)

// snapshot implements engine.Snapshot.
type snapshot struct {
	e *Engine

	// Get and Iterator hold mu for reading, and Close holds it for writing, so no goroutine uses
	// txn after discard. Iterators move without holding mu, because the caller must not close a
	// snapshot during a move.
	mu  sync.RWMutex
	txn *transaction // nil once closed

	itersMu sync.Mutex             // guards iters among goroutines holding mu for reading
	iters   map[*iterator]struct{} // the open iterators
}

// Snapshot implements [engine.Engine]. The snapshot keeps the engine open until the snapshot itself
// is closed. If the engine is already closed, Snapshot returns engine.ErrClosed.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if err := e.gate.Enter(); err != nil {
		return nil, err
	}
	return &snapshot{e: e, txn: e.beginRead(), iters: map[*iterator]struct{}{}}, nil
}

// Get implements [engine.Snapshot]. It returns the value for key in column family cf, which must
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
// [opts.Lower, opts.Upper) in column family cf.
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
	// The snapshot tracks its iterators because it must stop them when it is closed.
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	s.iters[it] = struct{}{}
	return it, nil
}

// Close implements [engine.Snapshot]. It releases everything the snapshot holds. The snapshot's
// open iterators then fail with engine.ErrClosed, as does a second Close.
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

//go:build cgo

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

// Snapshot implements engine.Engine. It returns a new *snapshot of the engine e.
//  1. Call e.gate.Enter. If the engine is closed, Enter returns engine.ErrClosed, and Snapshot
//     returns that error.
//  2. Begin a read-only transaction (e.beginRead).
//  3. Return a *snapshot that has e, the new transaction, and an empty map of open iterators.
//
// e.gate counts the users of the engine, so that Engine.Close can wait for them. An open snapshot
// is such a user.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if err := e.gate.Enter(); err != nil {
		return nil, err
	}
	return &snapshot{e: e, txn: e.beginRead(), iters: map[*iterator]struct{}{}}, nil
}

// Get implements engine.Snapshot. It returns the value of key in the column family cf. Read the
// value with s.txn.get, which takes an encoded key. The argument key is not encoded.
//
// Other goroutines can call Get, Iterator and Close at the same time. The comment of the mutex s.mu
// says what to lock.
//
// Errors:
//   - engine.ErrUnknownCF if cf doesn't exist (checkCF);
//   - engine.ErrClosed if s is closed (s.txn is nil);
//   - the errors of s.txn.get, such as engine.ErrNotFound.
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

// Iterator implements engine.Snapshot. It returns a new *iterator over the range [opts.Lower,
// opts.Upper) of the column family cf.
//   - Set the iterator's fields s, cf, lower and upper. lower and upper are the encoded bounds of
//     the range: see EncodeRange. The other fields keep their zero values.
//   - Add the iterator to s.iters, so that Close can stop the iterator.
//
// Other goroutines can call Get, Iterator and Close at the same time. The comments of the mutexes
// s.mu and s.itersMu say what to lock.
//
// Errors:
//   - engine.ErrUnknownCF if cf doesn't exist (checkCF);
//   - engine.ErrClosed if s is closed (s.txn is nil).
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
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	s.iters[it] = struct{}{}
	return it, nil
}

// Close implements engine.Snapshot. It releases everything that the snapshot s holds.
//
// Other goroutines can call Get, Iterator and Close at the same time. The comment of the mutex s.mu
// says what to lock.
//
// If s is closed already (s.txn is nil), Close returns engine.ErrClosed and changes nothing.
// Otherwise do these steps, in this order:
//  1. Stop each iterator in s.iters with the error engine.ErrClosed (iterator.stop).
//  2. Discard s.txn, and set s.txn to nil.
//  3. Call s.e.gate.Leave, so that the engine no longer counts s as a user.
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

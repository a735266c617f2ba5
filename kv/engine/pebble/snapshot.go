// Snapshots. Each one wraps a pebble snapshot and keeps track of its open iterators.
//
// A command with many keys often reads them in order. Pebble's get, like a new iterator, finds each
// key's tables and blocks from scratch, while an iterator that has just read a nearby key has them
// open. So during a long series of such reads, a snapshot reuses pebble's iterators, both for its
// own iterators and for gets. An iterator counts as a read of its lower bound.

package pebble

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

const (
	// manyReads is the number of gets and iterators in key order after which a snapshot reuses an
	// iterator. Opening one costs more than a get, and so does a seek to a distant key.
	manyReads = 8
	// spareLifetime limits how long a snapshot keeps an unused iterator, which holds on to the
	// memtables and tables that existed when it was opened.
	spareLifetime = time.Second
	// maxSpareValueBytes is the largest value that an iterator may have read if it is to be reused.
	// It keeps its last value in memory, which a reader that closes it wants to free.
	maxSpareValueBytes = 64 << 10
)

// snapshot implements engine.Snapshot.
type snapshot struct {
	e *Engine

	// mu is held for reading while snap is in use, and for writing by Close, because pebble panics
	// if a closed snapshot is used.
	mu   sync.RWMutex
	snap *pebble.Snapshot // nil once closed

	itersMu   sync.Mutex // guards the following for goroutines that don't hold mu for writing
	iterators map[*iterator]struct{}
	series    [len(cfPrefix)]series // by column family
	expiry    *time.Timer           // calls closeSpares; not nil while there are spares
}

// series is the latest reads of a column family whose keys are in order.
type series struct {
	length  int
	lastKey []byte
	spare   *pebble.Iterator // an unused iterator, or nil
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
	var value []byte
	var err error
	if encoded := encodeKey(cf, key); s.noteRead(cf, encoded) {
		value, err = s.seek(cf, encoded)
	} else {
		value, err = s.get(encoded)
	}
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, engine.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("get key %q in %v: %w", key, cf, s.e.readError(err))
	}
	return value, nil
}

// noteRead adds a read to its series, or begins a new one. It reports whether the series is long.
func (s *snapshot) noteRead(cf engine.CF, encoded []byte) bool {
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	reads := &s.series[cf]
	if bytes.Compare(encoded, reads.lastKey) < 0 {
		reads.length = 0
	}
	reads.length++
	reads.lastKey = append(reads.lastKey[:0], encoded...)
	return reads.length > manyReads
}

// get returns a copy of a key's value, or an error from pebble.
func (s *snapshot) get(encoded []byte) ([]byte, error) {
	s.e.countFragments()
	value, closer, err := s.snap.Get(encoded)
	if errors.Is(err, pebble.ErrNotFound) {
		s.e.countMiss(s.snap, encoded)
	}
	if err != nil {
		return nil, err
	}
	value = append([]byte{}, value...) // pebble's slice is only valid until closer.Close
	return value, closer.Close()       // only Close reports a corrupt blob file
}

// seek is like get, but uses an iterator.
func (s *snapshot) seek(cf engine.CF, encoded []byte) (value []byte, err error) {
	iter, err := s.takeIterator(cf, nil, nil)
	if err != nil {
		return nil, err
	}
	defer func() { s.returnIterator(cf, iter, len(value)) }()
	if !iter.SeekPrefixGE(encoded) { // a key's prefix is the whole key, so no other key matches
		return nil, cmp.Or(iter.Error(), pebble.ErrNotFound)
	}
	value, err = iter.ValueAndErr()
	return append([]byte{}, value...), err
}

// takeIterator returns an iterator over [lower, upper), which the caller must position and later
// pass to returnIterator.
func (s *snapshot) takeIterator(cf engine.CF, lower, upper []byte) (*pebble.Iterator, error) {
	s.itersMu.Lock()
	iter := s.series[cf].spare
	s.series[cf].spare = nil
	s.itersMu.Unlock()
	if iter == nil {
		s.e.countFragments()
		return s.snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	}
	iter.SetBounds(lower, upper)
	return iter, nil
}

// returnIterator keeps an iterator for reuse, or closes it. valueBytes is the size of the
// largest value that it has read.
func (s *snapshot) returnIterator(cf engine.CF, iter *pebble.Iterator, valueBytes int) {
	s.e.countSteps(iter, 1)
	iter.ResetStats()
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	reusable := valueBytes <= maxSpareValueBytes && iter.Error() == nil
	if !reusable || s.series[cf].spare != nil || s.series[cf].length <= manyReads {
		_ = iter.Close() // the reader has already got any error
		return
	}
	s.series[cf].spare = iter
	if s.expiry == nil {
		s.expiry = time.AfterFunc(spareLifetime, s.closeSpares)
	}
}

func (s *snapshot) closeSpares() {
	s.itersMu.Lock()
	defer s.itersMu.Unlock()
	if s.expiry == nil {
		return
	}
	s.expiry.Stop()
	s.expiry = nil
	for cf := range s.series {
		if iter := s.series[cf].spare; iter != nil {
			_ = iter.Close() // only an iterator without an error is kept
			s.series[cf].spare = nil
		}
	}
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
		s.noteRead(cf, lower)
		iter, err := s.takeIterator(cf, lower, upper)
		if err != nil {
			return nil, fmt.Errorf("iterate over %v: %w", cf, s.e.readError(err))
		}
		it.iter, it.scratch = iter, lower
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
	s.closeSpares()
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

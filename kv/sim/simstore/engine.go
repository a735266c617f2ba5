// Engines that check how they are used.

package simstore

import (
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

// Engine wraps an engine to detect misuse. It counts open snapshots and iterators, and fails when a
// test asks it to. When an iterator moves, it overwrites the key and value it previously returned,
// as on-disk engines may do.
type Engine struct {
	engine.Engine
	Snapshots     int // number taken so far
	OpenSnapshots int
	OpenIterators int

	FailSnapshot error // if non-nil, Snapshot returns it
	FailIterator error // if non-nil, Iterator returns it
	FailRead     error // if non-nil, Get returns it and iterators stop with it

	startSync func() (finish func() error) // see mem.Engine.StartSync
}

// OpenEngine opens an engine on a disk.
func OpenEngine(disk *mem.Disk) (*Engine, error) {
	e, err := mem.Open(disk)
	if err != nil {
		return nil, err
	}
	return &Engine{Engine: e, startSync: e.StartSync}, nil
}

// Uncounted returns a snapshot for the driver or a test. The snapshot is not counted and is
// unaffected by failures that a test has requested.
func (e *Engine) Uncounted() (engine.Snapshot, error) { return e.Engine.Snapshot() }

// Snapshot implements engine.Engine.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if e.FailSnapshot != nil {
		return nil, e.FailSnapshot
	}
	s, err := e.Engine.Snapshot()
	if err != nil {
		return nil, err
	}
	e.Snapshots++
	e.OpenSnapshots++
	return &engineSnapshot{Snapshot: s, e: e}, nil
}

// engineSnapshot is a snapshot that updates e's counters and returns the errors set in e.
type engineSnapshot struct {
	engine.Snapshot
	e *Engine
}

func (s *engineSnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if s.e.FailRead != nil {
		return nil, s.e.FailRead
	}
	return s.Snapshot.Get(cf, key)
}

func (s *engineSnapshot) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if s.e.FailIterator != nil {
		return nil, s.e.FailIterator
	}
	it, err := s.Snapshot.Iterator(cf, opts)
	if err != nil {
		return nil, err
	}
	s.e.OpenIterators++
	return &iterator{Iterator: it, e: s.e}, nil
}

func (s *engineSnapshot) Close() error {
	err := s.Snapshot.Close()
	if err == nil {
		s.e.OpenSnapshots--
	}
	return err
}

// iterator returns its own copies of the key and value so that it can overwrite them.
type iterator struct {
	engine.Iterator
	e          *Engine
	key, value []byte
	err        error // Engine.FailRead, once the iterator has stopped with it
	closed     bool
}

// moved is called after each move of the wrapped iterator; ok is the result of the move. It
// overwrites the previous key and value, copies the new ones, and returns the result to pass to the
// caller.
func (it *iterator) moved(ok bool) bool {
	for _, p := range [][]byte{it.key, it.value} {
		for i := range p {
			p[i] = '?'
		}
	}
	it.key, it.value = nil, nil
	if ok && it.e.FailRead != nil {
		it.err = it.e.FailRead
	}
	if it.err != nil {
		return false
	}
	if ok {
		it.key = append([]byte{}, it.Iterator.Key()...)
		it.value = append([]byte{}, it.Iterator.Value()...)
	}
	return ok
}

func (it *iterator) First() bool            { return it.moved(it.Iterator.First()) }
func (it *iterator) Last() bool             { return it.moved(it.Iterator.Last()) }
func (it *iterator) SeekGE(key []byte) bool { return it.moved(it.Iterator.SeekGE(key)) }
func (it *iterator) SeekLT(key []byte) bool { return it.moved(it.Iterator.SeekLT(key)) }
func (it *iterator) Next() bool             { return it.moved(it.Iterator.Next()) }
func (it *iterator) Prev() bool             { return it.moved(it.Iterator.Prev()) }
func (it *iterator) Valid() bool            { return it.err == nil && it.Iterator.Valid() }
func (it *iterator) Key() []byte            { return it.key }
func (it *iterator) Value() []byte          { return it.value }

func (it *iterator) Err() error {
	if it.err != nil {
		return it.err
	}
	return it.Iterator.Err()
}

func (it *iterator) Close() error {
	it.moved(false) // overwrites the last key and value
	if !it.closed {
		it.closed = true
		it.e.OpenIterators--
	}
	closeErr := it.Iterator.Close()
	if it.err != nil {
		return it.err
	}
	return closeErr
}

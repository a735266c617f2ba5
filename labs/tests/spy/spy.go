// Package spy observes the readers of an engine's snapshot. Graded tests use it.
//
// It counts reads, fails on request, and overwrites the memory of iterators as early as the
// contract of package engine allows.
package spy

import (
	"cmp"
	"errors"

	"tinykv/kv/engine"
)

// Errors of the reads.
var (
	ErrDisk    = errors.New("the test's disk has failed")
	ErrEndless = errors.New("the test stopped a read after 100,000 moves")
)

// Snapshot wraps a snapshot of an engine. A test sets FailAt and Once, and reads the other exported
// fields afterwards.
type Snapshot struct {
	engine.Snapshot
	Moves int // counts the calls of First, Last, Next, Prev, SeekGE and SeekLT on its iterators
	// FailAt is the number of the read at which the disk fails, or 0 for none. A read is a move, a
	// Get, or the opening of an iterator.
	FailAt int
	Once   bool // the disk works again after that read
	Failed bool // that read has happened
	Open   int  // iterators that were not closed

	reads int
	err   error // the error of all further reads
}

// read counts a read and returns its error.
func (s *Snapshot) read() error {
	s.reads++
	if s.reads == s.FailAt {
		s.Failed = true
		if s.Once {
			return ErrDisk
		}
		s.err = ErrDisk
	}
	return s.err
}

func (s *Snapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if err := s.read(); err != nil {
		return nil, err
	}
	return s.Snapshot.Get(cf, key)
}

func (s *Snapshot) Iterator(cf engine.CF, options engine.IterOptions) (engine.Iterator, error) {
	if err := s.read(); err != nil {
		return nil, err
	}
	it, err := s.Snapshot.Iterator(cf, options)
	s.Open++
	return &iterator{Iterator: it, snapshot: s}, err
}

// iterator overwrites the results of Key and Value when it moves or is closed.
type iterator struct {
	engine.Iterator
	snapshot   *Snapshot
	key, value []byte
	err        error
	closed     bool
}

// move counts a move, and calls step unless the iterator has failed. It copies the new key and
// value, so that spoil can overwrite them without damage to the engine.
func (i *iterator) move(step func() bool) bool {
	i.spoil()
	if i.err == nil {
		i.err = i.snapshot.read()
	}
	i.snapshot.Moves++
	if i.snapshot.Moves > 100_000 {
		i.err = ErrEndless
	}
	if i.err != nil || !step() {
		return false
	}
	i.key = append([]byte{}, i.Iterator.Key()...)
	i.value = append([]byte{}, i.Iterator.Value()...)
	return true
}

// spoil overwrites the memory that Key and Value have returned.
func (i *iterator) spoil() {
	for _, p := range [][]byte{i.key, i.value} {
		for at := range p {
			p[at] = '?'
		}
	}
	i.key, i.value = nil, nil
}

func (i *iterator) First() bool { return i.move(i.Iterator.First) }
func (i *iterator) Last() bool  { return i.move(i.Iterator.Last) }
func (i *iterator) Next() bool  { return i.move(i.Iterator.Next) }
func (i *iterator) Prev() bool  { return i.move(i.Iterator.Prev) }
func (i *iterator) SeekGE(key []byte) bool {
	return i.move(func() bool { return i.Iterator.SeekGE(key) })
}
func (i *iterator) SeekLT(key []byte) bool {
	return i.move(func() bool { return i.Iterator.SeekLT(key) })
}
func (i *iterator) Valid() bool   { return i.err == nil && i.Iterator.Valid() }
func (i *iterator) Key() []byte   { return i.key }
func (i *iterator) Value() []byte { return i.value }

func (i *iterator) Close() error {
	if !i.closed {
		i.closed = true
		i.snapshot.Open--
	}
	i.spoil()
	err := cmp.Or(i.err, i.Iterator.Close())
	i.err = nil // a second Close returns nil
	return err
}

func (i *iterator) Err() error {
	if i.err != nil {
		return i.err
	}
	return i.Iterator.Err()
}

// Package spy observes the readers of an engine snapshot. It is used by graded tests.
//
// It counts reads, injects failures on request, and overwrites iterator memory as early as package
// engine's contract allows.
package spy

import (
	"cmp"
	"errors"

	"tinykv/kv/engine"
)

// Errors returned by reads.
var (
	ErrDisk    = errors.New("the test's disk has failed")
	ErrEndless = errors.New("the test stopped a read after 100,000 moves")
)

// Snapshot wraps an engine snapshot. A test sets FailAt and Once and later reads the other exported
// fields.
type Snapshot struct {
	engine.Snapshot
	Moves int // counts calls to First, Last, Next, Prev, SeekGE and SeekLT on its iterators
	// FailAt is the number of the read at which the disk fails; 0 means never. Each move, Get and
	// iterator creation counts as a read.
	FailAt int
	Once   bool // the disk recovers after that read
	Failed bool // that read has happened
	Open   int  // the number of unclosed iterators

	reads int
	err   error // the error for all later reads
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

// move counts a move and calls step unless the iterator has failed. It copies the new key and value
// so that spoil can overwrite them without corrupting the engine.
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

// spoil overwrites the memory returned by Key and Value.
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

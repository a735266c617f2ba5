// Disks on which the test chooses what a crash loses, and engines that check how they are used.

package storetest

import (
	"math/rand/v2"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

// Keep says what a crash leaves of unsynced writes.
type Keep uint8

const (
	// LoseUnsynced : all of them are lost, as in a power failure.
	LoseUnsynced Keep = iota
	// KeepAll : none of them is lost, as when only the process is killed.
	KeepAll
	// KeepSome : a random prefix of them survives, and the last record may be torn.
	KeepSome
)

func (k Keep) String() string {
	return [...]string{"loses unsynced writes", "loses no write", "may lose unsynced writes"}[k]
}

// Keeps are all values of Keep.
var Keeps = []Keep{LoseUnsynced, KeepAll, KeepSome}

// Disk is a disk in memory.
type Disk struct {
	*mem.Disk
	random *random
}

// NewDisk returns an empty disk. The seed decides what KeepSome keeps.
func NewDisk(seed uint64) *Disk {
	r := newRandom(seed, 0)
	return &Disk{mem.NewDisk(rand.New(r), mem.Options{}), r}
}

// Crash ends the process that uses the disk.
func (d *Disk) Crash(keep Keep) {
	d.random.mode = map[Keep]mode{LoseUnsynced: lowest, KeepAll: highest, KeepSome: seeded}[keep]
	d.Disk.Crash()
}

// Open opens an engine on the disk.
func (d *Disk) Open() (*Engine, error) {
	e, err := mem.Open(d.Disk)
	if err != nil {
		return nil, err
	}
	return &Engine{Engine: e}, nil
}

// random is a random source that a test can fix. Raft draws its election timeouts from one: a store
// whose source is low draws shorter timeouts than stores whose source is highest.
type random struct {
	*rand.PCG
	mode mode
}

type mode uint8

const (
	seeded  mode = iota // the generator decides
	lowest              // rand.IntN(n) returns 0
	low                 // n/4
	highest             // n-1
)

func newRandom(seed, stream uint64) *random { return &random{PCG: rand.NewPCG(seed, stream)} }

// Uint64 implements rand.Source.
func (r *random) Uint64() uint64 {
	switch r.mode {
	case lowest:
		return 1 << 32 // rand.IntN draws again if its 32 high bits are 0
	case low:
		return 1<<62 + 1<<30
	case highest:
		return 1<<64 - 1
	}
	return r.PCG.Uint64()
}

// Engine counts open snapshots and iterators, fails on request, and overwrites the slices of an
// iterator when it moves, as engines on disk may.
type Engine struct {
	engine.Engine
	Snapshots     int // taken so far
	OpenSnapshots int
	OpenIterators int

	FailSnapshot error // Snapshot returns it, unless nil
	FailIterator error // Iterator returns it, unless nil
	FailRead     error // Get returns it, and iterators stop with it, unless nil
}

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
	return &engineSnapshot{s, e}, nil
}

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

type iterator struct {
	engine.Iterator
	e          *Engine
	key, value []byte
	err        error
	closed     bool
}

// moved overwrites the last pair and copies the present one.
func (it *iterator) moved(ok bool) bool {
	for _, p := range [][]byte{it.key, it.value} {
		for i := range p {
			p[i] = '?'
		}
	}
	it.key, it.value = nil, nil
	if ok && it.e.FailRead != nil {
		it.err = it.e.FailRead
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
	it.moved(false)
	if !it.closed {
		it.closed = true
		it.e.OpenIterators--
	}
	if err := it.Iterator.Close(); it.err == nil {
		return err
	}
	return it.err
}

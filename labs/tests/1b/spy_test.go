// A storage that observes the service: it counts snapshots, iterators and reads, records every
// batch, fails when a test tells it to, and reuses its memory as early as the engine.Iterator
// contract allows.

package stage1b_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/proto/kvrpcpb"
)

var errDisk = errors.New("the test's disk has failed")

// spy implements server.Storage on an in-memory engine. Tests set the hooks and errors directly.
// The n passed to a hook counts from 1, starting at the last reset.
type spy struct {
	disk *mem.Disk
	e    engine.Engine // tests use it for reads and writes that aren't counted

	mu       sync.Mutex
	count    counts
	writes   [][]engine.Op      // every batch, in order
	onSnap   func(n int)        // called before the n-th snapshot is taken
	onRead   func(n int)        // called before the n-th storage read: a Get or an iterator move
	onWrite  func(n int)        // called before the n-th batch is written
	snapErr  error              // returned by Snapshot
	getErr   error              // returned by Get
	itErr    error              // returned by Iterator
	writeErr error              // returned by Write, which then writes nothing
	breakAt  int                // an iterator fails on this move; 0 means never
	contexts []*kvrpcpb.Context // the request contexts passed to Snapshot and Write

	// onContext is called at the start of each Snapshot and Write. It may block the call, or fail
	// it by returning an error.
	onContext func(ctx context.Context) error
}

// counts holds the call counts since the last reset.
type counts struct {
	snapshots, closedSnapshots int
	iterators, closedIterators int
	gets, moves, writes        int
	faults                     int // reads that failed because of getErr, itErr or breakAt
}

func newSpy() *spy {
	s := &spy{disk: mem.NewDisk(rand.New(rand.NewPCG(1, 0)), mem.Options{})}
	s.start()
	return s
}

// start opens the engine from the disk's contents.
func (s *spy) start() {
	e, err := mem.Open(s.disk)
	if err != nil {
		panic(err) // opening an in-memory disk never fails
	}
	s.e = e
}

// reset clears the counts and the recorded batches.
func (s *spy) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count = counts{}
	s.writes = nil
}

// clearFaults makes all calls succeed again.
func (s *spy) clearFaults() {
	s.snapErr = nil
	s.getErr = nil
	s.itErr = nil
	s.writeErr = nil
	s.breakAt = 0
}

// heal calls reset and clearFaults.
func (s *spy) heal() {
	s.reset()
	s.clearFaults()
}

// counted returns the counts and the batches so far.
func (s *spy) counted() (counts, [][]engine.Op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count, s.writes
}

func (s *spy) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	s.mu.Lock()
	s.contexts = append(s.contexts, rc)
	err := s.snapErr
	if err == nil {
		s.count.snapshots++
	}
	n := s.count.snapshots
	hook := s.onSnap
	wait := s.onContext
	s.mu.Unlock()

	if err != nil {
		return nil, err
	}
	if wait != nil {
		if err := wait(ctx); err != nil {
			s.mu.Lock()
			s.count.snapshots-- // the service gets no snapshot, so it has none to close
			s.mu.Unlock()
			return nil, err
		}
	}
	if hook != nil {
		hook(n)
	}
	snap, err := s.e.Snapshot()
	if err != nil {
		return nil, err
	}
	return &spySnapshot{s: s, snap: snap}, nil
}

func (s *spy) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	s.mu.Lock()
	s.contexts = append(s.contexts, rc)
	s.count.writes++
	var ops []engine.Op // a deep copy of the batch
	for op := range batch.Ops() {
		key := append([]byte{}, op.Key...)
		value := append([]byte{}, op.Value...)
		ops = append(ops, engine.Op{Kind: op.Kind, CF: op.CF, Key: key, Value: value})
	}
	s.writes = append(s.writes, ops)
	n := s.count.writes
	err := s.writeErr
	hook := s.onWrite
	wait := s.onContext
	s.mu.Unlock()

	if wait != nil {
		if err := wait(ctx); err != nil {
			return err
		}
	}
	if hook != nil {
		hook(n)
	}
	if err != nil {
		return err
	}
	return s.e.Write(batch, engine.Synced)
}

// read counts one read and calls onRead. count points to s.count.gets or s.count.moves.
func (s *spy) read(count *int) {
	s.mu.Lock()
	*count++
	n := s.count.gets + s.count.moves
	hook := s.onRead
	s.mu.Unlock()
	if hook != nil {
		hook(n)
	}
}

// failed counts a read that failed because of an injected fault.
func (s *spy) failed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count.faults++
}

// spySnapshot is a snapshot that reports its calls to the spy and fails when the spy tells it to.
type spySnapshot struct {
	s    *spy
	snap engine.Snapshot
}

func (v *spySnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	v.s.read(&v.s.count.gets)
	if err := v.s.getErr; err != nil {
		v.s.failed()
		return nil, err
	}
	value, err := v.snap.Get(cf, key)
	if err != nil { // a storage may wrap ErrNotFound, so the service must use errors.Is
		return nil, fmt.Errorf("read %q from the test's storage: %w", key, err)
	}
	return value, nil
}

func (v *spySnapshot) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if err := v.s.itErr; err != nil {
		v.s.failed()
		return nil, err
	}
	it, err := v.snap.Iterator(cf, opts)
	if err != nil {
		return nil, err
	}
	v.s.mu.Lock()
	defer v.s.mu.Unlock()
	v.s.count.iterators++
	return &spyIterator{s: v.s, it: it}, nil
}

func (v *spySnapshot) Close() error {
	err := v.snap.Close()
	if err == nil {
		v.s.mu.Lock()
		v.s.count.closedSnapshots++
		v.s.mu.Unlock()
	}
	return err
}

// spyIterator overwrites the results of Key and Value when it moves or is closed, as the contract
// allows.
type spyIterator struct {
	s          *spy
	it         engine.Iterator
	key, value []byte
	moves      int
	closed     bool
	err        error
}

// move counts a move and performs it by calling step, unless the spy's breakAt makes it fail. It
// overwrites the previous key and value, then copies the new ones into the same memory if they fit.
func (i *spyIterator) move(step func() bool) bool {
	i.s.read(&i.s.count.moves)
	i.moves++
	if i.s.breakAt > 0 && i.moves >= i.s.breakAt {
		i.err = errDisk
		i.s.failed()
	}
	ok := i.err == nil && step()
	i.spoil()
	if ok {
		i.key = append(i.key[:0], i.it.Key()...)
		i.value = append(i.value[:0], i.it.Value()...)
	}
	return ok
}

// spoil overwrites the memory returned by Key and Value.
func (i *spyIterator) spoil() {
	for _, p := range [][]byte{i.key[:cap(i.key)], i.value[:cap(i.value)]} {
		for at := range p {
			p[at] = '?'
		}
	}
}

func (i *spyIterator) First() bool            { return i.move(i.it.First) }
func (i *spyIterator) Last() bool             { return i.move(i.it.Last) }
func (i *spyIterator) Next() bool             { return i.move(i.it.Next) }
func (i *spyIterator) Prev() bool             { return i.move(i.it.Prev) }
func (i *spyIterator) SeekGE(key []byte) bool { return i.move(func() bool { return i.it.SeekGE(key) }) }
func (i *spyIterator) SeekLT(key []byte) bool { return i.move(func() bool { return i.it.SeekLT(key) }) }
func (i *spyIterator) Valid() bool            { return i.err == nil && i.it.Valid() }

func (i *spyIterator) Key() []byte {
	if !i.Valid() {
		return nil
	}
	return i.key
}

func (i *spyIterator) Value() []byte {
	if !i.Valid() {
		return nil
	}
	return i.value
}

func (i *spyIterator) Err() error {
	if i.err != nil {
		return i.err
	}
	return i.it.Err()
}

func (i *spyIterator) Close() error {
	if i.closed {
		return nil
	}
	i.closed = true
	i.s.mu.Lock()
	i.s.count.closedIterators++
	i.s.mu.Unlock()
	i.spoil()
	err := i.it.Close()
	if i.err == nil {
		i.err = err
	}
	return i.err
}

// Tests of Scanner on a failing disk.

package mvcc

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// Each read in a scan fails in turn. A caller may stop after any entry and never see the error, so
// all the entries before the error must be correct, with no gaps.
func TestFailedScanReturnsAPrefixOfItsEntries(t *testing.T) {
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 3))
		batch := &engine.Batch{}
		for i := range 4 {
			new(modelKey).fill(random, batch, NewKey(modelName(i)))
		}
		snap := newSnapshot(t, batch)
		options := ScanOptions{TS: random.Uint64N(130), Reverse: seed%2 == 0}
		healthy := &failingSnapshot{Snapshot: snap}
		want, err := entriesOf(healthy, options)
		require.NoError(t, err)

		for failAt := 1; failAt <= healthy.reads; failAt++ {
			got, err := entriesOf(&failingSnapshot{Snapshot: snap, failAt: failAt}, options)
			require.ErrorIs(t, err, errDisk, "seed %d, read %d", seed, failAt)
			for i, entry := range got {
				require.Equal(t, want[i], entry, "seed %d, read %d", seed, failAt)
			}
		}
	}
}

func entriesOf(snap engine.Snapshot, options ScanOptions) (entries []Entry, err error) {
	scanner, err := NewScanner(snap, options)
	if err != nil {
		return nil, err
	}
	for entry, ok := scanner.Next(); ok; entry, ok = scanner.Next() {
		entries = append(entries, entry)
	}
	return entries, scanner.Close()
}

var errDisk = errors.New("the test's disk has failed")

// failingSnapshot fails one read. A read is a Get, or opening an iterator, moving it or reading its
// value.
type failingSnapshot struct {
	engine.Snapshot
	failAt int // which read fails, or 0 for none
	reads  int
}

func (s *failingSnapshot) read() error {
	s.reads++
	if s.reads == s.failAt {
		return errDisk
	}
	return nil
}

func (s *failingSnapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if err := s.read(); err != nil {
		return nil, err
	}
	return s.Snapshot.Get(cf, key)
}

func (s *failingSnapshot) Iterator(cf engine.CF, options engine.IterOptions) (engine.Iterator, error) {
	if err := s.read(); err != nil {
		return nil, err
	}
	it, err := s.Snapshot.Iterator(cf, options)
	return &failingIterator{Iterator: it, snapshot: s}, err
}

type failingIterator struct {
	engine.Iterator
	snapshot *failingSnapshot
	err      error
}

// moves counts a move and reports whether the iterator still works.
func (it *failingIterator) moves() bool {
	if err := it.snapshot.read(); err != nil {
		it.err = errors.Join(err, it.Iterator.Close()) // a closed iterator isn't positioned on a pair
	}
	return it.err == nil
}

func (it *failingIterator) First() bool            { return it.moves() && it.Iterator.First() }
func (it *failingIterator) Last() bool             { return it.moves() && it.Iterator.Last() }
func (it *failingIterator) Next() bool             { return it.moves() && it.Iterator.Next() }
func (it *failingIterator) Prev() bool             { return it.moves() && it.Iterator.Prev() }
func (it *failingIterator) SeekGE(key []byte) bool { return it.moves() && it.Iterator.SeekGE(key) }
func (it *failingIterator) SeekLT(key []byte) bool { return it.moves() && it.Iterator.SeekLT(key) }
func (it *failingIterator) Err() error             { return it.err }
func (it *failingIterator) Close() error           { return cmp.Or(it.err, it.Iterator.Close()) }

// Value can fail too, because an engine may store a large value separately from its key.
func (it *failingIterator) Value() []byte {
	if !it.moves() {
		return nil
	}
	return it.Iterator.Value()
}

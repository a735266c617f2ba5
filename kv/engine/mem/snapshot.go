// Snapshots: reading at a sequence number.

package mem

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	"tinykv/kv/engine"
)

// snapshot implements engine.Snapshot.
type snapshot struct {
	e   *Engine
	seq uint64 // the number of the last batch that the snapshot sees

	closed atomic.Bool // changes only under disk.mu; atomic because iterators also read it without that mutex
}

// Snapshot implements engine.Engine.
func (e *Engine) Snapshot() (engine.Snapshot, error) {
	if err := e.gate.Enter(); err != nil {
		return nil, err
	}
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.dead {
		e.gate.Leave()
		return nil, engine.ErrClosed
	}
	e.snapshots = append(e.snapshots, e.seq) // the list stays sorted, because e.seq only grows
	return &snapshot{e: e, seq: e.seq}, nil
}

// Get implements engine.Snapshot.
func (s *snapshot) Get(cf engine.CF, key []byte) ([]byte, error) {
	if !cf.Valid() {
		return nil, fmt.Errorf("%w: %v", engine.ErrUnknownCF, cf)
	}
	s.e.disk.mu.RLock()
	defer s.e.disk.mu.RUnlock()
	if err := s.usable(); err != nil {
		return nil, err
	}
	v := s.e.versions.newest(cf, key, s.seq)
	if v == nil || v.deleted {
		return nil, engine.ErrNotFound
	}
	return v.read()
}

// Iterator implements engine.Snapshot.
func (s *snapshot) Iterator(cf engine.CF, opts engine.IterOptions) (engine.Iterator, error) {
	if !cf.Valid() {
		return nil, fmt.Errorf("%w: %v", engine.ErrUnknownCF, cf)
	}
	s.e.disk.mu.RLock()
	defer s.e.disk.mu.RUnlock()
	if err := s.usable(); err != nil {
		return nil, err
	}
	return &iterator{s: s, cf: cf, lower: bytes.Clone(opts.Lower), upper: bytes.Clone(opts.Upper)}, nil
}

// Close implements engine.Snapshot. It removes the versions that were kept only for this snapshot.
func (s *snapshot) Close() error {
	s.e.disk.mu.Lock()
	defer s.e.disk.mu.Unlock()
	if s.closed.Load() {
		return engine.ErrClosed
	}
	s.closed.Store(true)
	at, _ := slices.BinarySearch(s.e.snapshots, s.seq)
	s.e.snapshots = slices.Delete(s.e.snapshots, at, at+1)
	s.e.versions.collect(s.e.oldest())
	s.e.gate.Leave()
	return nil
}

// usable returns engine.ErrClosed if the snapshot is closed or its engine is dead. The caller must
// hold disk.mu.
func (s *snapshot) usable() error {
	if s.closed.Load() || s.e.dead {
		return engine.ErrClosed
	}
	return nil
}

// read returns a copy of the value, or engine.ErrCorrupt. The caller must hold disk.mu, because the
// value points into a record on the disk.
func (v *version) read() ([]byte, error) {
	if !v.intact() {
		return nil, fmt.Errorf("read key %q in %v: %w: its value fails the checksum", v.key, v.cf, engine.ErrCorrupt)
	}
	return append([]byte{}, v.value...), nil
}

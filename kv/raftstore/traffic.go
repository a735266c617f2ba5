// Traffic: how much clients read and write in each region, and at which keys. The cost per request
// is a few atomic additions. Keys are sampled only on demand.

package raftstore

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"tinykv/kv/engine"
)

// sampleSize is the maximum number of keys in a sample. It is large enough to measure a share of a
// few percent.
const sampleSize = 512

// Traffic counts client activity in a region through this store. The counters keep growing as long
// as the store has a peer of the region.
type Traffic struct {
	Requests                  uint64 // snapshots and writes
	ReadBytes, ReadKeys       uint64
	WrittenBytes, WrittenKeys uint64
}

// Traffic returns a region's traffic, or zero if this store has no peer of it.
func (s *RaftStore) Traffic(regionID uint64) Traffic {
	m := s.views.meter(regionID)
	return Traffic{
		Requests:     m.requests.Load(),
		ReadBytes:    m.readBytes.Load(),
		ReadKeys:     m.readKeys.Load(),
		WrittenBytes: m.writtenBytes.Load(),
		WrittenKeys:  m.writtenKeys.Load(),
	}
}

// Access is a key read or written by a request.
type Access struct {
	CF  engine.CF
	Key []byte
	// Lowest and Highest are the outermost keys of the write containing this key. A read has
	// neither.
	Lowest, Highest []byte

	number uint64 // sequence number; later accesses have higher numbers
}

// SampleKeys starts sampling accesses to a region. The returned function stops sampling and returns
// the sample, oldest first. A region has only one sample at a time.
func (s *RaftStore) SampleKeys(regionID uint64) (stop func() []Access) {
	m := s.views.meter(regionID)
	r := &reservoir{}
	m.sample.Store(r)
	return func() []Access {
		m.sample.CompareAndSwap(r, nil)
		r.mu.Lock()
		defer r.mu.Unlock()
		return slices.SortedFunc(slices.Values(r.kept), func(a, b Access) int {
			return cmp.Compare(a.number, b.number)
		})
	}
}

// reservoir is a uniform random sample of any number of accesses (Vitter's algorithm R).
type reservoir struct {
	offered atomic.Uint64

	mu   sync.Mutex // guards kept
	kept []Access
}

// offer adds the nth access to the sample with probability sampleSize/n. If the sample is full, the
// access replaces a random element.
func (r *reservoir) offer(a Access) {
	n := r.offered.Add(1)
	i := rand.Uint64N(n)
	if i >= sampleSize {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a.Key = bytes.Clone(a.Key)
	a.Lowest = bytes.Clone(a.Lowest)
	a.Highest = bytes.Clone(a.Highest)
	a.number = n
	if len(r.kept) < sampleSize {
		r.kept = append(r.kept, a)
	} else {
		r.kept[i] = a
	}
}

// offerWrite offers each key in a write. If eachOp is set, each key is a write of its own.
func (r *reservoir) offerWrite(b *engine.Batch, eachOp bool) {
	var accesses []Access
	for op := range b.Ops() {
		if !op.RaisesSafePoint() {
			accesses = append(accesses, Access{CF: op.CF, Key: op.Key})
		}
	}
	if len(accesses) == 0 {
		return
	}
	byKey := func(a, b Access) int { return bytes.Compare(a.Key, b.Key) }
	lowest, highest := slices.MinFunc(accesses, byKey).Key, slices.MaxFunc(accesses, byKey).Key
	for _, a := range accesses {
		a.Lowest, a.Highest = lowest, highest
		if eachOp {
			a.Lowest, a.Highest = a.Key, a.Key
		}
		r.offer(a)
	}
}

// meter measures a region's traffic.
type meter struct {
	requests, readBytes, readKeys, writtenBytes, writtenKeys atomic.Uint64

	sample atomic.Pointer[reservoir] // usually nil
}

// meter returns a region's meter, or a throwaway one if this store has no peer of the region.
func (v *views) meter(regionID uint64) *meter {
	if c := v.cell(regionID); c != nil {
		return &c.meter
	}
	return &meter{}
}

// eachOpKey is the context key that CountingEachOp sets.
type eachOpKey struct{}

// CountingEachOp returns a context under which Write counts each operation in its batch as a
// separate request. Such operations share a log entry only to save work, so they are no reason to
// keep their keys in one region.
func (*RaftStore) CountingEachOp(ctx context.Context) context.Context {
	return context.WithValue(ctx, eachOpKey{}, true)
}

func countsEachOp(ctx context.Context) bool { return ctx.Value(eachOpKey{}) != nil }

// wrote counts a write request, or one for each operation. The byte count includes only keys and
// values, not the batch's per-operation overhead.
func (m *meter) wrote(b *engine.Batch, eachOp bool) {
	if eachOp {
		m.requests.Add(uint64(b.Len()))
	} else {
		m.requests.Add(1)
	}
	m.writtenBytes.Add(uint64(b.Size() - b.Len()*engine.OpOverhead))
	m.writtenKeys.Add(uint64(b.Len()))
	if r := m.sample.Load(); r != nil {
		r.offerWrite(b, eachOp)
	}
}

func (m *meter) read(cf engine.CF, key, value []byte) {
	m.readBytes.Add(uint64(len(key) + len(value)))
	m.readKeys.Add(1)
	if r := m.sample.Load(); r != nil {
		r.offer(Access{CF: cf, Key: key})
	}
}

// metered makes a region snapshot count its reads.
func (s *RaftStore) metered(snap engine.Snapshot) engine.Snapshot {
	if r, ok := snap.(*regionSnapshot); ok {
		r.meter = s.views.meter(r.region.ID)
		r.meter.requests.Add(1)
	}
	return snap
}

// meteredIterator counts the pairs whose values are read. Only the first pair can be sampled, so a
// long scan counts as a single get in a sample.
type meteredIterator struct {
	engine.Iterator
	meter       *meter
	cf          engine.CF
	started     bool   // whether the first pair has been read
	bytes, keys uint64 // reads not yet added to the meter
}

// Value implements engine.Iterator.
func (it *meteredIterator) Value() []byte {
	value := it.Iterator.Value()
	if it.started {
		it.bytes += uint64(len(it.Key()) + len(value))
		it.keys++
	} else {
		it.started = true
		it.meter.read(it.cf, it.Key(), value)
	}
	return value
}

// Close implements engine.Iterator.
func (it *meteredIterator) Close() error {
	it.meter.readBytes.Add(it.bytes)
	it.meter.readKeys.Add(it.keys)
	it.bytes, it.keys = 0, 0
	return it.Iterator.Close()
}

// Sizes of regions: heartbeats report them, and they determine which regions are scanned for a
// split.

package node

import (
	"bytes"
	"context"
	"iter"
	"maps"
	"sync"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// regionSizes tracks the approximate sizes of the regions that this store leads. A size is the last
// measurement plus all that was written since. There are two kinds of measurements:
//
//   - an estimate by the engine, when the store becomes the leader;
//   - an exact scan, when the size comes near the limit (splits.go).
//
// Writes count as new pairs, even if they replace or delete a pair. The next scan corrects that
// error. After many deletions, reclaim.go causes a new measurement, too.
type regionSizes struct {
	traffic func(regionID uint64) raftstore.Traffic
	data    engine.Engine

	mu      sync.Mutex // guards regions
	regions map[uint64]measuredSize
}

// measuredSize is the size of a region at some time.
type measuredSize struct {
	version   uint64       // the version of the region
	size      regionSize   // at that time
	written   regionSize   // the region's write counters at that time
	missed    regionSize   // writes that may be in the region, but that the field size lacks
	estimated bool         // size is an estimate by the engine
	revised   bool         // the estimate was made after a sync of the engine
	scanned   bool         // size comes from a scan that looked for split keys
	parts     []regionPart // found by that scan; nil: the region need not split
}

// measured returns the last measurement of a region, and how much the region has grown since. If
// the region has no measurement at its current version, measured estimates the size first.
func (s *regionSizes) measured(r region.Region) (m measuredSize, grown regionSize, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, known := s.regions[r.ID]
	if !known || m.version != r.Epoch.Version {
		m = measuredSize{version: r.Epoch.Version, written: s.writtenTo(r.ID), estimated: true}
		if m.size, err = estimateSize(s.data, r.Range); err != nil {
			return m, grown, err
		}
		s.regions[r.ID] = m
	}
	return m, s.writtenTo(r.ID).minus(m.written), nil
}

// of returns the current size of a region.
func (s *regionSizes) of(r region.Region) (regionSize, error) {
	m, grown, err := s.measured(r)
	return m.size.plus(grown), err
}

// writtenTo returns the write counters of a region.
func (s *regionSizes) writtenTo(regionID uint64) regionSize {
	t := s.traffic(regionID)
	return regionSize{bytes: t.WrittenBytes, keys: t.WrittenKeys}
}

// set records a measurement. m.written must have been read before the measurement began.
func (s *regionSizes) set(r region.Region, m measuredSize) {
	m.version = r.Epoch.Version
	s.mu.Lock()
	defer s.mu.Unlock()
	s.regions[r.ID] = m
}

// reviseEstimates syncs the engine and repeats each estimate that was made without a sync. The
// engine can only guess which ranges the pairs in its memtables belong to, so it may miss most
// of a region that was just written.
func (s *regionSizes) reviseEstimates(views iter.Seq[*replica.View]) error {
	var regions []region.Region
	var written []regionSize // written[i] has the counters of regions[i] before the sync
	s.mu.Lock()
	for v := range views {
		r := v.Region
		m := s.regions[r.ID]
		isExact := m.size.keys < sampleKeys
		if m.estimated && !m.revised && !isExact {
			regions = append(regions, r)
			written = append(written, s.writtenTo(r.ID))
		}
	}
	s.mu.Unlock()
	if len(regions) == 0 {
		return nil
	}

	// An empty synced write makes the engine flush its memtables.
	if err := s.data.Write(&engine.Batch{}, engine.Synced); err != nil {
		return err
	}
	for i, r := range regions {
		size, err := estimateSize(s.data, r.Range)
		if err != nil {
			return err
		}
		s.set(r, measuredSize{size: size, written: written[i], estimated: true, revised: true})
	}
	return nil
}

// forget makes the next use of a region's size estimate it again.
func (s *regionSizes) forget(regionID uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.regions, regionID)
}

// forgetOthers forgets the regions that have left this store, and the regions that another store
// leads, because this store doesn't count their writes. It keeps a region without a leader: the
// parts of a split have no leader at first.
func (s *regionSizes) forgetOthers(viewOf func(regionID uint64) *replica.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.regions, func(id uint64, _ measuredSize) bool {
		v := viewOf(id)
		if v == nil {
			return true
		}
		return !v.Leads() && v.Leader != (region.Peer{})
	})
}

// sampleKeys is how many pairs are sampled to estimate the average size of a pair.
const sampleKeys = 256

// estimateSize returns the approximate size of a range, without reading much of it. The size of a
// range with fewer than sampleKeys pairs is exact, and each other range gets at least that many.
func estimateSize(db engine.Engine, keys region.Range) (size regionSize, err error) {
	sample, err := sampleSize(db, keys)
	if err != nil || sample.keys < sampleKeys {
		return sample, err
	}
	for _, cf := range engine.ClientCFs {
		n, err := db.ApproximateSize(cf, keys.Start, keys.End)
		if err != nil {
			return size, err
		}
		size.bytes += n
	}
	// The engine estimates only bytes. Derive the number of keys from the sizes of the first pairs.
	size.bytes = max(size.bytes, sample.bytes)
	size.keys = size.bytes * sample.keys / sample.bytes
	return size, nil
}

// sampleSize returns the size of the first sampleKeys pairs of a range.
func sampleSize(db engine.Engine, keys region.Range) (sample regionSize, err error) {
	snap, err := db.Snapshot()
	if err != nil {
		return sample, err
	}
	defer snap.Close()
	for p := range allPairs(context.Background(), snap, keys, &err) {
		sample = sample.plus(regionSize{bytes: uint64(p.size), keys: 1})
		if sample.keys == sampleKeys {
			break
		}
	}
	return sample, err
}

// pairIterator is an iterator over a column family.
type pairIterator struct {
	engine.Iterator
	cf engine.CF
}

// allPairs yields the pairs of a range from all column families of clients, merged in the order of
// keys. If it can't read all pairs, it ends early and stores the reason in *err. The caller checks
// *err after the loop.
func allPairs(ctx context.Context, snap engine.Snapshot, keys region.Range, err *error) iter.Seq[pair] {
	return func(yield func(pair) bool) { *err = yieldPairs(ctx, snap, keys, yield) }
}

// yieldPairs does the work of allPairs. It returns nil if yield stops it.
func yieldPairs(ctx context.Context, snap engine.Snapshot, keys region.Range, yield func(pair) bool) error {
	var open []pairIterator // the iterators that have not reached their end
	defer func() {
		for _, it := range open {
			_ = it.Close()
		}
	}()
	for _, cf := range engine.ClientCFs {
		it, err := snap.Iterator(cf, engine.IterOptions{Lower: keys.Start, Upper: keys.End})
		if err != nil {
			return err
		}
		if it.First() {
			open = append(open, pairIterator{it, cf})
			continue
		}
		if err := it.Close(); err != nil { // the iterator is empty, or has failed
			return err
		}
	}

	for len(open) > 0 && ctx.Err() == nil {
		least := indexOfLeastKey(open)
		it := open[least]
		p := pair{cf: it.cf, key: it.Key(), size: len(it.Key()) + len(it.Value())}
		if !yield(p) {
			return nil
		}
		if !it.Next() {
			open = append(open[:least], open[least+1:]...)
			if err := it.Close(); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// indexOfLeastKey returns the index of the first iterator that is at the least key.
func indexOfLeastKey(iterators []pairIterator) int {
	least := 0
	for i, it := range iterators {
		if bytes.Compare(it.Key(), iterators[least].Key()) < 0 {
			least = i
		}
	}
	return least
}

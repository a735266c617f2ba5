// Region sizes: heartbeats report them, and they determine which regions are scanned for a split.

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

// regionSizes tracks the approximate sizes of the regions this store leads. A size is the last
// measurement plus everything written since. There are two kinds of measurement:
//
//   - an estimate from the engine, when the store becomes the leader;
//   - an exact scan, when the size approaches the limit (splits.go).
//
// Writes count as new pairs even if they replace or delete a pair. The next scan corrects that
// error. reclaim.go also triggers a new measurement after many deletions.
type regionSizes struct {
	traffic func(regionID uint64) raftstore.Traffic
	data    engine.Engine

	mu      sync.Mutex // guards regions
	regions map[uint64]measuredSize
}

// measuredSize is a region's size at a point in time.
type measuredSize struct {
	version   uint64       // the region's version
	size      regionSize   // at that time
	written   regionSize   // the region's write counters at that time
	missed    regionSize   // writes that may be in the region but are missing from size
	estimated bool         // size is an estimate from the engine
	revised   bool         // the estimate was made after syncing the engine
	scanned   bool         // size comes from a scan that looked for split keys
	parts     []regionPart // found by that scan; nil means no split is needed
}

// measured returns a region's last measurement and how much the region has grown since. If there is
// no measurement for the region's current version, it estimates the size first.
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

// writtenTo returns a region's write counters.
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

// reviseEstimates syncs the engine and redoes every estimate that was made without a sync. The
// engine can only guess which ranges the pairs in its memtables belong to, so it may miss most of a
// freshly written region.
func (s *regionSizes) reviseEstimates(views iter.Seq[*replica.View]) error {
	var regions []region.Region
	var written []regionSize // written[i] holds the counters for regions[i] before the sync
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

// forget causes a region's size to be re-estimated on next use.
func (s *regionSizes) forget(regionID uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.regions, regionID)
}

// forgetOthers forgets regions that have left this store or are led by another store, because this
// store doesn't count their writes. It keeps regions without a leader, since the parts of a split
// have no leader at first.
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

// sampleKeys is the number of pairs sampled to estimate the average pair size.
const sampleKeys = 256

// estimateSize returns the approximate size of a range without reading much of it. The result is
// exact for a range with fewer than sampleKeys pairs; for any other range, it counts at least that
// many.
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

// sampleSize returns the size of the first sampleKeys pairs in a range.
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

// allPairs yields the pairs in a range from all client column families, merged in key order. If it
// can't read them all, it stops early and stores the error in *err. The caller must check *err
// after the loop.
func allPairs(ctx context.Context, snap engine.Snapshot, keys region.Range, err *error) iter.Seq[pair] {
	return func(yield func(pair) bool) { *err = yieldPairs(ctx, snap, keys, yield) }
}

// yieldPairs does the work of allPairs. It returns nil if yield stops it.
func yieldPairs(ctx context.Context, snap engine.Snapshot, keys region.Range, yield func(pair) bool) error {
	var open []pairIterator // the iterators that aren't exhausted yet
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
		if err := it.Close(); err != nil { // the iterator is empty or has failed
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

// indexOfLeastKey returns the index of the first iterator positioned at the smallest key.
func indexOfLeastKey(iterators []pairIterator) int {
	least := 0
	for i, it := range iterators {
		if bytes.Compare(it.Key(), iterators[least].Key()) < 0 {
			least = i
		}
	}
	return least
}

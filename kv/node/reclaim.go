// Reclaiming space from deleted data. In an LSM tree, a deletion only writes a tombstone. The old
// pair stays on disk, and in the engine's estimates, until a compaction merges it with its
// tombstone. An idle store never compacts, so the store watches the deletions it applies and
// compacts ranges with many of them. TiKV's tombstone check does the same.
//
// Some space is reclaimed only when the engine compacts on its own. The counts are kept in memory,
// so they are lost on restart. Pairs deleted in a memtable may also remain if the same batch puts a
// pair into their range, or if a later flush writes them out, for example because an open snapshot
// can read them. The store may also compact a range needlessly if new pairs make it look large.

package node

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

const (
	// reclaimInterval is the time between compaction rounds. Each round may flush the memtable.
	reclaimInterval = 15 * time.Second
	// A region is compacted when 1/deletedShare of its keys have been deleted, so the compaction
	// rewrites only a few live pairs per deleted pair.
	deletedShare = 4
	// minReclaimBytes is the size of the smallest range worth compacting.
	minReclaimBytes = 1 << 20
	// maxDeletedKeys is the sample size for deleted keys.
	maxDeletedKeys = 1 << 14
)

// watchedEngine is an engine that tracks what is deleted from it.
type watchedEngine struct {
	engine.Engine

	mu      sync.Mutex // guards deleted
	deleted deletions
}

// deletions records what was deleted during one round.
type deletions struct {
	ranges []deletedRange // the ranges to compact
	count  uint64         // the number of individual keys deleted
	keys   [][]byte       // a sample of the deleted keys: one out of every 1<<shift
	shift  int
}

// deletedRange is a range with many deletions in one column family.
type deletedRange struct {
	cf       engine.CF
	keys     region.Range
	bytes    uint64 // the size of the range in the engine, including the deleted pairs
	refilled bool   // the same batch put new pairs into keys, in any column family
}

// Write implements engine.Engine.
func (e *watchedEngine) Write(b *engine.Batch, d engine.Durability) error {
	// Measure the ranges first, because installing a snapshot deletes a range and then refills it.
	ranges := e.deletedRanges(b)
	if err := e.Engine.Write(b, d); err != nil {
		return err
	}

	// Record the deletions only now, so that no compaction starts before their tombstones exist.
	e.mu.Lock()
	defer e.mu.Unlock()
	e.deleted.ranges = append(e.deleted.ranges, ranges...)
	for op := range b.Ops() {
		// Deleted locks don't count, because most locks never reach the disk. The store's own
		// records in Meta don't count either.
		if op.Kind == engine.OpDelete && op.CF != engine.Lock && op.CF != engine.Meta {
			e.deleted.addKey(op.Key)
		}
	}
	return nil
}

// deletedRanges measures the ranges that b deletes.
func (e *watchedEngine) deletedRanges(b *engine.Batch) []deletedRange {
	var ranges []deletedRange
	for op := range b.Ops() {
		switch {
		case op.Kind == engine.OpDeleteRange: // Key is the start, and Value is the end
			keys := region.Range{Start: bytes.Clone(op.Key), End: bytes.Clone(op.Value)}
			ranges = append(ranges, e.measure(op.CF, keys))
		case op.Kind == engine.OpPut && op.CF != engine.Meta:
			for i := range ranges {
				if ranges[i].keys.Contains(op.Key) {
					ranges[i].refilled = true
				}
			}
		}
	}
	return ranges
}

// takeDeletions returns this round's deletions and starts the next round.
func (e *watchedEngine) takeDeletions() deletions {
	e.mu.Lock()
	defer e.mu.Unlock()
	taken := e.deleted
	e.deleted = deletions{}
	return taken
}

func (e *watchedEngine) measure(cf engine.CF, keys region.Range) deletedRange {
	size, _ := e.ApproximateSize(cf, keys.Start, keys.End) // on error, nothing is compacted
	return deletedRange{cf: cf, keys: keys, bytes: size}
}

// measureAfterFlush waits for any flush in progress and then remeasures the small ranges in d. An
// estimate may miss pairs in memtables. If those pairs are deleted after their flush has started,
// they still reach the disk.
func (e *watchedEngine) measureAfterFlush(ctx context.Context, d *deletions) error {
	p, ok := e.Engine.(*pebble.Engine)
	hasDeletions := d.count > 0 || len(d.ranges) > 0
	if !ok || !hasDeletions {
		return nil
	}
	if err := p.AwaitFlush(ctx); err != nil {
		return err
	}

	for i, r := range d.ranges {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// In a refilled range, the new pairs (from a snapshot, for example) would be counted.
		if r.bytes < minReclaimBytes && !r.refilled {
			d.ranges[i] = e.measure(r.cf, r.keys)
		}
	}
	return nil
}

// addKey counts a deleted key. One key out of every 1<<shift also goes into the sample.
func (d *deletions) addKey(key []byte) {
	d.count++
	if d.count%(1<<d.shift) != 0 {
		return
	}
	d.keys = append(d.keys, bytes.Clone(key))
	if len(d.keys) < maxDeletedKeys {
		return
	}

	// The sample is full. Keep every other key and sample half as often from now on.
	for i := range maxDeletedKeys / 2 {
		d.keys[i] = d.keys[2*i+1]
	}
	d.keys = d.keys[:maxDeletedKeys/2]
	d.shift++
}

// countIn estimates how many individual keys in a range were deleted. The sample must be sorted.
func (d *deletions) countIn(keys region.Range) uint64 {
	from, _ := slices.BinarySearchFunc(d.keys, keys.Start, bytes.Compare)
	to := len(d.keys)
	if len(keys.End) > 0 {
		to, _ = slices.BinarySearchFunc(d.keys, keys.End, bytes.Compare)
	}
	return uint64(to-from) << d.shift // each sampled key represents 1<<shift deleted keys
}

// overlaps reports whether any range in d.ranges overlaps keys, and whether any such range is large
// enough to compact.
func (d *deletions) overlaps(keys region.Range) (touched, large bool) {
	for _, r := range d.ranges {
		if r.keys.Overlaps(keys) {
			touched = true
			large = large || r.bytes >= minReclaimBytes
		}
	}
	return touched, large
}

// toCompact returns the ranges that are large enough to compact. It merges those that overlap,
// because a client that trims a log deletes the same keys again and again.
func (d *deletions) toCompact() (merged []deletedRange) {
	slices.SortFunc(d.ranges, func(a, b deletedRange) int {
		return cmp.Or(cmp.Compare(a.cf, b.cf), bytes.Compare(a.keys.Start, b.keys.Start))
	})
	for _, r := range d.ranges {
		if r.bytes < minReclaimBytes {
			continue
		}
		last := len(merged) - 1
		if last < 0 || merged[last].cf != r.cf || !merged[last].keys.Overlaps(r.keys) {
			merged = append(merged, r)
		} else if end := merged[last].keys.End; len(end) > 0 && r.keys.Contains(end) {
			merged[last].keys.End = r.keys.End
		}
	}
	return merged
}

// tombstones counts the keys deleted from a region since its last compaction.
type tombstones struct {
	count uint64
	limit uint64 // the count at which the region's size is re-estimated
}

// reclaimSpace compacts ranges with many deletions until ctx is done. After each round, it calls
// resized for each region that overlaps such a range, indicating whether the range was compacted.
func (n *Node) reclaimSpace(
	ctx context.Context, e *watchedEngine, views func() []replica.View, resized func(v *replica.View, compacted bool),
) {
	warnings := &repeatedWarning{log: n.cfg.Logger}
	counts := map[uint64]tombstones{} // by region
	for every(ctx, reclaimInterval) {
		d := e.takeDeletions()
		err := e.measureAfterFlush(ctx, &d) // addSparseRegions also needs the flushed tables
		warnings.warn(ctx, "cannot measure deleted data", err)
		counts = e.addSparseRegions(&d, views(), counts)

		if p, ok := e.Engine.(*pebble.Engine); ok { // badger can't compact a range
			for _, r := range d.toCompact() {
				err := p.Compact(ctx, r.cf, r.keys.Start, r.keys.End)
				warnings.warn(ctx, "cannot compact deleted data", err)
			}
		}

		for _, v := range views() {
			if touched, compacted := d.overlaps(v.Region.Range); touched {
				resized(&v, compacted)
			}
		}
	}
}

// measureAgain discards a region's recorded size after deletions. If the region was compacted, the
// leader scans it for the new size, since a scan is exact and costs less than the compaction did.
// Otherwise the size is estimated on next use.
func (s *replicatedStore) measureAgain(ctx context.Context, v *replica.View, compacted bool, limits splitLimits) {
	s.sizes.forget(v.Region.ID)
	if compacted && v.Leads() {
		ctx, cancel := context.WithTimeout(ctx, splitTimeout)
		defer cancel()
		_, _ = s.scanForSplit(ctx, v, limits) // on error, the engine's estimate is used
	}
}

// addSparseRegions adds regions with many individual key deletions to d.ranges. The last argument
// holds the counts from earlier rounds, by region id. The result holds the new counts for the
// regions that were not added.
func (e *watchedEngine) addSparseRegions(
	d *deletions, views []replica.View, before map[uint64]tombstones,
) map[uint64]tombstones {
	slices.SortFunc(d.keys, bytes.Compare)
	counts := map[uint64]tombstones{}
	for i := range views {
		r := &views[i].Region
		t := before[r.ID]
		t.count += d.countIn(r.Range)
		if t.count == 0 || len(r.Peers) == 0 { // a peer without data has no range
			continue
		}
		// t.limit depends on the region's size, which is expensive to estimate, so recompute it
		// only when the count has reached the old limit.
		if t.count >= t.limit {
			size, _ := estimateSize(e, r.Range) // the compaction reports the same error
			t.limit = size.keys / deletedShare
		}
		if t.count < t.limit {
			counts[r.ID] = t
			continue
		}
		for _, cf := range engine.ClientCFs {
			d.ranges = append(d.ranges, e.measure(cf, r.Range))
		}
	}
	return counts
}

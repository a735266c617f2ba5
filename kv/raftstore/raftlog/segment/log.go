// The log, its index, and reads.

package segment

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// Log implements raftlog.Log.
type Log struct {
	files        files
	segmentBytes int
	regions      map[uint64]*regionLog
	liveBytes    int          // the total size of the live records
	changed      []*regionLog // the regions changed by the current Write
	failure      error        // the error from an earlier Write
}

var _ raftlog.Log = (*Log)(nil)

// regionLog is the index for one region.
type regionLog struct {
	id      uint64
	state   raftlog.State
	stateAt location // the newest state record
	slots   []slot   // one per entry after state.Truncated
	bytes   int      // the size of their records
	changed bool     // whether the region is in Log.changed

	// cache holds the entries for the last slots. Callers hold slices of it, so its elements are
	// never overwritten (invariant G4 in package raftlog).
	cache []raft.Entry
}

// slot is what the index knows about an entry.
type slot struct {
	location
	term uint64
}

// Regions implements raftlog.Log.
func (l *Log) Regions() ([]uint64, error) { return slices.Sorted(maps.Keys(l.regions)), nil }

// State implements raftlog.Log.
func (l *Log) State(region uint64) (raftlog.State, bool, error) {
	if r, ok := l.regions[region]; ok {
		return r.state, true, nil
	}
	return raftlog.State{}, false, nil
}

// Bytes implements raftlog.Log.
func (l *Log) Bytes(region uint64) uint64 {
	if r, ok := l.regions[region]; ok {
		return uint64(r.bytes)
	}
	return 0
}

// slotsOf returns the slots for the entries in [lo, hi). r is nil for an unknown region.
func (r *regionLog) slotsOf(lo, hi uint64) ([]slot, error) {
	if r == nil {
		return nil, raft.ErrUnavailable
	}
	first := r.state.Truncated.Index + 1
	if lo < first {
		return nil, raft.ErrCompacted
	}
	if hi-first > uint64(len(r.slots)) {
		return nil, raft.ErrUnavailable
	}
	return r.slots[lo-first : hi-first], nil
}

// Term implements raftlog.Log. It never reads a file.
func (l *Log) Term(region, index uint64) (uint64, error) {
	r := l.regions[region]
	if r != nil && index == r.state.Truncated.Index {
		return r.state.Truncated.Term, nil
	}
	slots, err := r.slotsOf(index, index+1)
	if err != nil {
		return 0, err
	}
	return slots[0].term, nil
}

// Entries implements raftlog.Log. For the maxBytes limit, an entry's size is the size of its
// record.
func (l *Log) Entries(region, lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	r := l.regions[region]
	slots, err := r.slotsOf(lo, hi)
	if err != nil {
		return nil, err
	}
	slots = fitting(slots, maxBytes)

	// The cache holds the tail of the log. uncached is the number of entries from lo to the start
	// of the cache, and is negative if lo is past that point.
	fromLoToEnd := int(r.state.Last.Index + 1 - lo)
	uncached := fromLoToEnd - len(r.cache)
	if uncached <= 0 {
		first := -uncached // the position of lo in the cache
		return slices.Clip(r.cache[first : first+len(slots)]), nil
	}

	// Read the older entries from the files, segment by segment, and take the rest from the cache.
	entries := make([]raft.Entry, 0, len(slots))
	onDisk := slots[:min(uncached, len(slots))]
	for len(entries) < len(onDisk) {
		entries, err = l.readSegment(entries, onDisk[len(entries):])
		if err != nil {
			return nil, fmt.Errorf("read entry %d of region %d: %w", lo+uint64(len(entries)), region, err)
		}
	}
	return append(entries, r.cache[:len(slots)-len(entries)]...), nil
}

// fitting returns as many leading slots as fit in maxBytes, but at least one.
func fitting(slots []slot, maxBytes uint64) []slot {
	for i, s := range slots {
		if uint64(s.size) > maxBytes {
			return slots[:max(i, 1)]
		}
		maxBytes -= uint64(s.size)
	}
	return slots
}

// readSegment appends the entries for the leading slots that are in the same segment as slots[0].
func (l *Log) readSegment(entries []raft.Entry, slots []slot) ([]raft.Entry, error) {
	file, err := l.files.fs.Open(l.files.path(slots[0].segment))
	if err != nil {
		return entries, err
	}
	defer file.Close()
	for _, s := range slots {
		if s.segment != slots[0].segment {
			break
		}
		r, err := l.readRecord(file, s.location)
		if err != nil {
			return entries, err
		}
		entries = append(entries, r.entry)
	}
	return entries, nil
}

// readRecord reads one record from a segment's contents and verifies its checksum. A short read
// causes a checksum mismatch, so io.EOF needs no special handling.
func (l *Log) readRecord(segment io.ReaderAt, at location) (record, error) {
	p := make([]byte, at.size)
	if _, err := segment.ReadAt(p, int64(at.offset)); err != nil && !errors.Is(err, io.EOF) {
		return record{}, err
	}
	if checksum(p) != at.checksum {
		return record{}, l.damaged(at.segment, int(at.offset))
	}
	r, _ := decodeRecord(p)
	return r, nil
}

func (l *Log) damaged(segment uint32, offset int) error {
	return fmt.Errorf("%w: %s is corrupt at byte %d", raftlog.ErrCorrupt, l.files.path(segment), offset)
}

// DiskBytes returns the total size of the files, skipping any whose size can't be read. Any
// goroutine may call it.
func (l *Log) DiskBytes() (bytes uint64) {
	segments, _ := l.files.list()
	for _, segment := range segments {
		if info, err := l.files.fs.Stat(l.files.path(segment)); err == nil { // a free file may be gone
			bytes += uint64(info.Size())
		}
	}
	return bytes
}

// Close implements raftlog.Log. It makes all writes durable.
func (l *Log) Close() error {
	l.failure = engine.ErrClosed
	return errors.Join(l.files.sync(), l.files.close())
}

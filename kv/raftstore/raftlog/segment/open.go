// Recovery: Open reads all segments, oldest first, and builds the index.

package segment

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/kv/raftstore/raftlog"
)

// Options configure a log. The zero value is a good default.
type Options struct {
	FS vfs.FS // nil means the real file system

	// SegmentBytes is the size at which a segment is sealed. Entries in the last four segments are
	// cached. Default: 8 MiB.
	SegmentBytes int
}

// Open opens the log in dir, creating the directory if needed. The caller must ensure that no other
// process is using dir. Everything Open finds is durable by the time it returns. Errors:
// raftlog.ErrCorrupt, file system errors.
func Open(dir string, opts Options) (*Log, error) {
	l := &Log{
		files:        files{fs: cmp.Or(opts.FS, vfs.Default), dir: dir, active: 1},
		segmentBytes: cmp.Or(opts.SegmentBytes, 8<<20),
		regions:      map[uint64]*regionLog{},
	}
	if err := l.recover(); err != nil {
		return nil, fmt.Errorf("open the raft log: %w", errors.Join(err, l.files.close()))
	}
	return l, nil
}

// foundEntry is an entry record found by Open. It may be garbage: that depends on the region's
// newest state, which comes later in the files.
type foundEntry struct {
	index uint64
	slot
}

// recover builds the index from the segments on disk and opens a segment for new writes.
func (l *Log) recover() error {
	f := &l.files
	if err := f.fs.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	segments, err := f.list()
	if err != nil {
		return err
	}
	if len(segments) == 0 {
		return errors.Join(f.syncDir(f.fs.PathDir(f.dir)), f.openActive())
	}

	// Read the segments. Each becomes the active one in turn, and its predecessor counts as sealed.
	// Files that used to be free also count as sealed until they are purged again.
	found := map[uint64][]foundEntry{} // by region, oldest first
	for i, segment := range segments {
		if i > 0 {
			if segment != f.active+1 {
				return fmt.Errorf("%w: %s is missing", raftlog.ErrCorrupt, f.path(f.active+1))
			}
			f.sealed = append(f.sealed, f.offset)
		}
		f.active = segment
		isLast := i == len(segments)-1
		if f.offset, err = l.loadSegment(segment, isLast, found); err != nil {
			return err
		}
	}

	regions, _ := l.Regions()
	for _, id := range regions {
		if err := l.fillSlots(l.regions[id], found[id]); err != nil {
			return err
		}
	}

	// Seal the last segment so that new blocks never mix with the remains of a torn block.
	if err := f.openActive(); err != nil {
		return err
	}
	return f.rotate()
}

// loadSegment reads a segment's blocks and returns the offset where its records end. It adds the
// entry records to found and applies the other records to l.regions.
func (l *Log) loadSegment(segment uint32, isLast bool, found map[uint64][]foundEntry) (offset int, err error) {
	content, err := l.files.content(segment)
	if err != nil {
		return 0, err
	}
	for {
		records, ok := blockAt(content, segment, offset)
		if !ok {
			// A crash can tear only the last block of the last segment (invariants S1 and S2 in
			// doc.go). Any other invalid block is corrupt.
			torn := isLast && !hasBlockFrom(content, segment, offset)
			if !torn {
				return 0, l.damaged(segment, offset)
			}
			return offset, nil
		}
		if len(records) == 0 {
			return offset, nil // an empty block ends the segment
		}
		offset += headerBytes
		for len(records) > 0 {
			r, size := decodeRecord(records)
			at := location{
				segment:  segment,
				offset:   uint32(offset),
				size:     uint32(size),
				checksum: checksum(records[:size]),
			}
			switch r.kind {
			case entryRecord:
				e := foundEntry{index: r.entry.Index, slot: slot{location: at, term: r.entry.Term}}
				found[r.region] = append(found[r.region], e)
			case stateRecord:
				l.regions[r.region] = &regionLog{id: r.region, state: r.state, stateAt: at}
			case removalRecord:
				delete(l.regions, r.region)
			}
			records = records[size:]
			offset += size
		}
	}
}

// fillSlots points the slot for each index in a region's log at the newest record with that index.
func (l *Log) fillSlots(r *regionLog, found []foundEntry) error {
	first := r.state.Truncated.Index + 1
	last := r.state.Last.Index
	r.slots = make([]slot, last+1-first)
	for _, e := range found { // oldest first, so a newer record overwrites the slot
		if first <= e.index && e.index <= last {
			r.slots[e.index-first] = e.slot
		}
	}
	for i, s := range r.slots {
		if s.size == 0 {
			return fmt.Errorf("%w: entry %d of region %d is missing from %s",
				raftlog.ErrCorrupt, first+uint64(i), r.id, l.files.dir)
		}
	}
	l.count(r, r.slots, 1)
	l.liveBytes += int(r.stateAt.size)
	return nil
}

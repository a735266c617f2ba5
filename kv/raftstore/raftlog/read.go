// Reading entries: recent entries come from the cache (cache.go), and older ones from the engine.
// doc.go lists the invariants, such as G4.

package raftlog

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/raft"
)

// State implements Log.
func (l *engineLog) State(region uint64) (State, bool, error) {
	r, ok := l.regions[region]
	if !ok {
		return State{}, false, nil
	}
	return r.state, true, nil
}

// Bytes implements Log.
func (l *engineLog) Bytes(region uint64) uint64 {
	if r, ok := l.regions[region]; ok {
		return r.bytes
	}
	return 0
}

// Entries implements Log. Only entries that precede the cache are read from the engine. An
// unreadable entry causes an error, never a shorter result.
func (l *engineLog) Entries(region, lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	r, err := l.regionWith(region, lo, hi)
	if err != nil {
		return nil, err
	}
	cacheFrom := r.cacheFrom()
	if lo >= cacheFrom {
		return limitSize(r.cache[lo-cacheFrom:hi-cacheFrom], maxBytes), nil
	}
	entries, size, err := l.readEntries(region, lo, min(hi, cacheFrom), maxBytes)
	if err != nil {
		return nil, err
	}
	next := lo + uint64(len(entries))
	if next < cacheFrom {
		return entries, nil // hi or maxBytes was reached before the start of the cache
	}

	for i := next; i < hi; i++ {
		e := &r.cache[i-cacheFrom]
		size += sizeOf(e)
		if size > maxBytes {
			break
		}
		entries = append(entries, *e)
	}
	return entries, nil
}

// regionWith returns a region's log if it contains every entry in [lo, hi). Errors:
// raft.ErrUnavailable if the region is unknown or hi is past Last.Index+1; raft.ErrCompacted if lo
// is at or before Truncated, regardless of hi.
func (l *engineLog) regionWith(region, lo, hi uint64) (*regionLog, error) {
	r, ok := l.regions[region]
	switch {
	case !ok:
		return nil, raft.ErrUnavailable
	case lo <= r.state.Truncated.Index:
		return nil, raft.ErrCompacted
	case hi > r.state.Last.Index+1:
		return nil, raft.ErrUnavailable
	}
	return r, nil
}

// limitSize returns the first entry, regardless of its size, and the following entries as long as
// the total is at most maxBytes, as measured by sizeOf. The result's capacity equals its length, so
// appending to it makes a copy.
func limitSize(entries []raft.Entry, maxBytes uint64) []raft.Entry {
	n, size := 0, uint64(0)
	for n < len(entries) {
		size += sizeOf(&entries[n])
		if n > 0 && size > maxBytes {
			break
		}
		n++
	}
	return entries[:n:n]
}

// readEntries reads consecutive entries with lo <= index < hi from the engine and returns them with
// their total size. It returns entry lo, plus further entries as long as the total size is at most
// maxBytes.
func (l *engineLog) readEntries(region, lo, hi, maxBytes uint64) (entries []raft.Entry, size uint64, err error) {
	snap, err := l.engine.Snapshot()
	if err != nil {
		return nil, 0, err
	}
	defer snap.Close()
	bounds := engine.IterOptions{Lower: entryKey(region, lo), Upper: entryKey(region, hi)}
	it, err := snap.Iterator(engine.Default, bounds)
	if err != nil {
		return nil, 0, err
	}
	defer it.Close()
	index := lo
	for ok := it.First(); ok; ok = it.Next() {
		e, err := decodeEntry(it.Key(), append([]byte(nil), it.Value()...))
		if err != nil {
			return nil, 0, err
		}
		if e.Index != index {
			return nil, 0, corruptEntry(region, index, "is missing")
		}
		if len(entries) > 0 && size+sizeOf(&e) > maxBytes {
			return entries, size, nil
		}
		size += sizeOf(&e)
		entries = append(entries, e)
		index++
	}
	if err := it.Err(); err != nil {
		return nil, 0, fmt.Errorf("read entry %d of region %d: %w", index, region, err)
	}
	if index < hi {
		return nil, 0, corruptEntry(region, index, "is missing")
	}
	return entries, size, nil
}

// Term implements Log. The terms of Truncated (whose entry has been deleted) and Last come from the
// region's state. An entry is read from the engine (readEntry) only if it isn't cached. Term
// returns the errors from regionWith and readEntry.
func (l *engineLog) Term(region, index uint64) (uint64, error) {
	if r, ok := l.regions[region]; ok {
		switch index {
		case r.state.Truncated.Index:
			return r.state.Truncated.Term, nil
		case r.state.Last.Index:
			return r.state.Last.Term, nil
		}
	}
	r, err := l.regionWith(region, index, index+1)
	if err != nil {
		return 0, err
	}
	if from := r.cacheFrom(); index >= from {
		return r.cache[index-from].Term, nil
	}
	e, err := l.readEntry(region, index)
	return e.Term, err
}

// readEntry reads one entry from the engine.
func (l *engineLog) readEntry(region, index uint64) (raft.Entry, error) {
	snap, err := l.engine.Snapshot()
	if err != nil {
		return raft.Entry{}, err
	}
	defer snap.Close()
	key := entryKey(region, index)
	value, err := snap.Get(engine.Default, key)
	if errors.Is(err, engine.ErrNotFound) {
		return raft.Entry{}, corruptEntry(region, index, "is missing")
	}
	if err != nil {
		return raft.Entry{}, fmt.Errorf("read entry %d of region %d: %w", index, region, err)
	}
	return decodeEntry(key, value)
}

// Opening a log: finding its regions and where their logs begin and end.

package raftlog

import (
	"cmp"
	"errors"
	"fmt"

	"tinykv/kv/engine"
)

// Options configure a log. The zero value is a good default.
type Options struct {
	// CacheBytes limits the total size of the cached entries. Default: 32 MiB.
	CacheBytes uint64
}

const defaultCacheBytes = 32 << 20

// engineLog implements Log.
type engineLog struct {
	engine     engine.Engine
	cacheLimit uint64

	regions    map[uint64]*regionLog
	ordered    []*regionLog // the same logs, sorted by region id
	cacheBytes uint64       // the bytes cached across all regions

	batch   engine.Batch // the batch for the current Write
	touched []*regionLog // the regions it changes
}

var _ Log = (*engineLog)(nil)

// Open opens the log in e and takes ownership of the engine. It reads every entry once, so a
// corrupt log is detected before the store starts. Raft treats everything in the log as durable, so
// Open syncs what it finds. Errors: ErrCorrupt, errors from the engine, and an error if a newer
// version wrote the log.
func Open(e engine.Engine, opts Options) (Log, error) {
	if opts.CacheBytes == 0 {
		opts.CacheBytes = defaultCacheBytes
	}
	l := &engineLog{engine: e, cacheLimit: opts.CacheBytes, regions: map[uint64]*regionLog{}}
	snap, err := e.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	if err := l.load(snap); err != nil {
		return nil, fmt.Errorf("open the raft log: %w", err)
	}
	if err := e.Write(&engine.Batch{}, engine.Synced); err != nil {
		return nil, fmt.Errorf("open the raft log: %w", err)
	}
	return l, nil
}

// load reads all regions that have a state record.
func (l *engineLog) load(snap engine.Snapshot) error {
	it, err := snap.Iterator(engine.Default,
		engine.IterOptions{Lower: []byte{statePrefix}, Upper: []byte{statePrefix + 1}})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if len(it.Key()) != regionKeySize {
			return fmt.Errorf("%w: key %q among the states", ErrCorrupt, it.Key())
		}
		if err := l.loadRegion(snap, it.Key(), it.Value()); err != nil {
			return err
		}
	}
	if err := it.Err(); err != nil {
		return err
	}
	return l.checkOrphans(snap)
}

// loadRegion reads one region's state and entries.
func (l *engineLog) loadRegion(snap engine.Snapshot, key, value []byte) error {
	state, err := decodeState(key, value)
	if err != nil {
		return err
	}
	r := l.region(regionOf(key))
	state.Install, err = loadInstall(snap, r.id)
	if err != nil {
		return err
	}
	r.state = state
	r.stored = true
	if err := r.loadEntries(snap); err != nil {
		return err
	}
	if commit, last := r.state.Hard.Commit, r.state.Last.Index; commit > last {
		return fmt.Errorf("%w: region %d has committed entry %d, but its log ends at %d: entries were lost",
			ErrCorrupt, r.id, commit, last)
	}
	return nil
}

// loadInstall returns a region's pending snapshot, or nil if there is none.
func loadInstall(snap engine.Snapshot, region uint64) (*Install, error) {
	key := regionKey(installPrefix, region)
	value, err := snap.Get(engine.Default, key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return decodeInstall(key, value)
}

// loadEntries finds both ends of the log and checks every entry in between.
func (r *regionLog) loadEntries(snap engine.Snapshot) error {
	s := &r.state
	s.Last = s.Truncated
	it, err := snap.Iterator(engine.Default, engine.IterOptions{
		Lower: entryKey(r.id, 0), Upper: regionKey(entryPrefix, r.id+1),
	})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		e, err := decodeEntry(it.Key(), it.Value())
		if err != nil {
			return err
		}
		if e.Index != s.Last.Index+1 {
			return corruptEntry(r.id, s.Last.Index+1, "is missing")
		}
		s.Last = Position{Index: e.Index, Term: e.Term}
		r.bytes += sizeOf(&e)
	}
	return it.Err()
}

// checkOrphans returns ErrCorrupt if the engine holds entries for a region that has no state.
func (l *engineLog) checkOrphans(snap engine.Snapshot) error {
	it, err := snap.Iterator(engine.Default,
		engine.IterOptions{Lower: []byte{entryPrefix}, Upper: []byte{entryPrefix + 1}})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; {
		if len(it.Key()) != entryKeySize {
			return fmt.Errorf("%w: key %q among the entries", ErrCorrupt, it.Key())
		}
		region := regionOf(it.Key())
		if _, known := l.regions[region]; !known {
			return fmt.Errorf("%w: region %d has entries, but its state is missing", ErrCorrupt, region)
		}
		ok = it.SeekGE(regionKey(entryPrefix, region+1)) // skip the region's other entries
	}
	return it.Err()
}

// Regions implements Log.
func (l *engineLog) Regions() ([]uint64, error) {
	ids := make([]uint64, len(l.ordered))
	for i, r := range l.ordered {
		ids[i] = r.id
	}
	return ids, nil
}

// Close implements Log.
func (l *engineLog) Close() error { return l.engine.Close() }

func compareID(r *regionLog, id uint64) int { return cmp.Compare(r.id, id) }

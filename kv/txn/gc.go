// Garbage collection: removes the versions that no reader needs.

package txn

import (
	"bytes"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

const (
	// maxReadRecords is how many records FindGarbage reads before stopping at the next key. This
	// amounts to a few milliseconds of work.
	maxReadRecords = 16 << 10
	// maxRemovedRecords is how many records CollectGarbage removes per call.
	maxRemovedRecords = 1024
	// maxRemovedBytes also limits CollectGarbage's batch, because maxRemovedRecords records with
	// long keys would not fit in one Raft log entry.
	maxRemovedBytes = 1 << 20
)

// FindGarbage returns keys that have records for CollectGarbage to remove. It searches forward from
// start and does a limited amount of work. next is the start key for the next call, or nil at the
// end of the range. An empty start means the first key. Errors come from the snapshot.
func FindGarbage(snap engine.Snapshot, start []byte, safePoint uint64) (keys [][]byte, next []byte, err error) {
	var found keyList
	var g garbage // classifies the current key's records
	read := 0     // records read, across all keys
	err = mvcc.WalkVersions(snap, mvcc.NewBound(start), nil, func(key mvcc.Key, v mvcc.Version) (bool, error) {
		read++
		if !bytes.Equal(key, g.key) { // the first record of a new key
			g = garbage{key: bytes.Clone(key), safePoint: safePoint}
			if found.full() || read > maxReadRecords {
				next, err = key.User()
				return false, err
			}
		}
		listed := g.found // a newer version has already added the key to the list
		isGarbage := g.next(v)
		if isGarbage && !listed {
			user, err := key.User()
			if err != nil {
				return false, err
			}
			found.add(user)
		}
		return true, nil
	})
	if err != nil {
		return nil, nil, err
	}
	return found.keys, next, nil
}

// CollectGarbage returns a batch that removes the records that no reader at or above safePoint can
// see. It removes all of a key's records at or below safePoint, except the put visible to a read at
// safePoint, if any. If a retained put was written by Import, the put directly below it is also
// retained, for FindDuplicates.
//
// All locks held by transactions that started at or before safePoint must already have been
// resolved: see ScanLocks.
//
// A batch that removes anything also raises the safe point of each store that applies it. The store
// then rejects commands that may need the removed records: see Timestamps.Run.
//
// If more is true, the batch is full and garbage remains: write the batch and call CollectGarbage
// again. Reads between batches return the same results as before.
// Errors (no batch is returned): errors from the snapshot.
func CollectGarbage(snap engine.Snapshot, keys [][]byte, safePoint uint64) (batch *engine.Batch, more bool, err error) {
	batch = &engine.Batch{}
	for _, user := range keys {
		key := mvcc.NewKey(user)
		g := garbage{key: key, safePoint: safePoint}
		// The newest delete is removed last. If it were removed in an earlier batch than the puts
		// below it, a reader would see one of those puts again.
		var deleted *mvcc.Version
		end := key.At(0) // timestamp 0 sorts after all versions of the key
		err := mvcc.WalkVersions(snap, key, end, func(_ mvcc.Key, v mvcc.Version) (bool, error) {
			if !g.next(v) {
				return true, nil
			}
			more = batch.Len() >= maxRemovedRecords || batch.Size() >= maxRemovedBytes
			if more {
				return false, nil
			}
			if v.Kind == mvcc.KindDelete && deleted == nil {
				deleted = &v
				return true, nil
			}
			removeVersion(batch, key, v)
			return true, nil
		})
		if err != nil {
			return nil, false, err
		}
		if more {
			break
		}
		if deleted != nil {
			removeVersion(batch, key, *deleted)
		}
	}
	if batch.Len() > 0 {
		batch.RaiseSafePoint(safePoint)
	}
	return batch, more, nil
}

// removeVersion removes a write record, along with its value if the value is in the default column
// family.
func removeVersion(batch *engine.Batch, key mvcc.Key, v mvcc.Version) {
	mvcc.DeleteWrite(batch, key, v.CommitTS)
	if v.Kind == mvcc.KindPut && v.ShortValue == nil {
		mvcc.DeleteValue(batch, key, v.StartTS)
	}
}

// garbage decides which versions of a key are garbage.
type garbage struct {
	key       mvcc.Key
	safePoint uint64
	covered   bool // a newer version at or below safePoint hides the rest from all readers
	found     bool // some version was garbage
}

// next reports whether a version is garbage. The caller passes the versions from newest to oldest.
func (g *garbage) next(v mvcc.Version) bool {
	if v.CommitTS > g.safePoint {
		return false
	}
	isGarbage := g.covered || v.Kind != mvcc.KindPut
	// An imported put has StartTS == CommitTS: see Import. It doesn't make the put below it
	// garbage, because FindDuplicates must still find that put at the end of a long import.
	imported := v.StartTS == v.CommitTS
	hidesOlder := v.Kind == mvcc.KindDelete || (v.Kind == mvcc.KindPut && !imported)
	if hidesOlder {
		g.covered = true
	}
	g.found = g.found || isGarbage
	return isGarbage
}

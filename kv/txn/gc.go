// Garbage collection: removes the versions that no reader needs.

package txn

import (
	"bytes"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

const (
	// maxReadRecords is how many records FindGarbage reads before it stops at the next key: some
	// milliseconds of work.
	maxReadRecords = 16 << 10
	// maxRemovedRecords is how many records CollectGarbage removes at once.
	maxRemovedRecords = 1024
	// maxRemovedBytes is the size at which its batch is full, too: that many long keys would not
	// fit into a log entry.
	maxRemovedBytes = 1 << 20
)

// FindGarbage returns the first keys from start on that have records for CollectGarbage, and where
// to continue, or nil at the end of the range. An empty start is the first key. Errors come from
// the snapshot.
func FindGarbage(snap engine.Snapshot, start []byte, safePoint uint64) (keys [][]byte, next []byte, err error) {
	var found keyList
	var g garbage
	read := 0
	err = mvcc.WalkVersions(snap, mvcc.NewBound(start), nil, func(key mvcc.Key, v mvcc.Version) (bool, error) {
		read++
		if !bytes.Equal(key, g.key) {
			g = garbage{key: bytes.Clone(key), safePoint: safePoint}
			if found.full() || read > maxReadRecords {
				next, err = key.User()
				return false, err
			}
		}
		listed := g.found // a newer version has already put the key into the list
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

// CollectGarbage returns the batch that removes the records that no reader at or above safePoint
// sees. Of a key's records at or below safePoint, only the newest put or delete matters. It stays
// if it is a put, and all other such records are removed. There is one exception: a put directly
// below an imported put stays, for FindDuplicates.
//
// Every lock of a transaction that began at or below safePoint must have been resolved before: see
// ScanLocks.
//
// A batch that removes something also raises the safe point of each store that applies it: see
// Timestamps.Run.
//
// more says that the batch would have been too large: write it, and call CollectGarbage again.
// Reads between two batches return the same results as before.
// Errors, which leave no batch: errors from the snapshot.
func CollectGarbage(snap engine.Snapshot, keys [][]byte, safePoint uint64) (batch *engine.Batch, more bool, err error) {
	batch = &engine.Batch{}
	for _, user := range keys {
		key := mvcc.NewKey(user)
		g := garbage{key: key, safePoint: safePoint}
		var deleted *mvcc.Version // a delete hides older versions, so it is removed after them
		err := mvcc.WalkVersions(snap, key, key.At(0), func(_ mvcc.Key, v mvcc.Version) (bool, error) {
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
	// An imported put may have hidden a duplicate, which FindDuplicates must still find at the end
	// of a long import.
	imported := v.StartTS == v.CommitTS
	hidesOlder := v.Kind == mvcc.KindDelete || (v.Kind == mvcc.KindPut && !imported)
	if hidesOlder {
		g.covered = true
	}
	g.found = g.found || isGarbage
	return isGarbage
}

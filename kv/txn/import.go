// Bulk import: writing versions outside any transaction, and finding keys that were imported twice.

package txn

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// Version is a committed put or delete of a user key.
type Version struct {
	Key, Value []byte
	CommitTS   uint64
	Deleted    bool
}

// Import returns the batch that adds the versions, whose keys must be in ascending order. Each
// write record uses its commit timestamp as its start timestamp. Importing a version again changes
// nothing.
//
// Import neither waits for locks nor checks for conflicts, and it changes the results of reads
// above the versions' timestamps. The caller must therefore be sure that no transaction depends on
// these keys. The caller must not modify the values afterwards.
//
// Errors (no batch is returned): ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge, ErrBadTimestamp, or
// an error from the snapshot.
func Import(snap engine.Snapshot, versions []Version) (*engine.Batch, error) {
	batch := &engine.Batch{}
	if len(versions) == 0 {
		return batch, nil
	}
	imported := make(map[string]uint64, len(versions)) // encoded key -> commit timestamp
	for _, v := range versions {
		if err := checkKeys([][]byte{v.Key}, v.CommitTS); err != nil {
			return nil, err
		}
		key := mvcc.NewKey(v.Key)
		w := mvcc.Write{Kind: mvcc.KindPut, StartTS: v.CommitTS}
		switch {
		case v.Deleted:
			w.Kind = mvcc.KindDelete
		case len(v.Value) > MaxValueSize:
			return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrValueTooLarge, len(v.Value), MaxValueSize)
		case len(v.Value) > mvcc.MaxShortValue:
			mvcc.PutValue(batch, key, v.CommitTS, v.Value)
		default:
			w.ShortValue = append([]byte{}, v.Value...) // nil would mean a long value
		}
		mvcc.PutWrite(batch, key, v.CommitTS, w)
		imported[string(key)] = v.CommitTS
	}

	// A lock or write record may have a LastChange, which points to the last put or delete below
	// it. A read that follows a pointer to an older version would skip the imported version, so
	// clear those pointers.
	skips := func(key mvcc.Key, c mvcc.LastChange) bool {
		isPointer := c.Records > 0
		return isPointer && c.CommitTS < imported[string(key)]
	}
	lower := mvcc.NewKey(versions[0].Key)
	lastKey := mvcc.NewKey(versions[len(versions)-1].Key)
	upper := lastKey.At(0) // timestamp 0 sorts after all versions of the key
	err := mvcc.WalkLocks(snap, lower, upper, func(key mvcc.Key, l *mvcc.Lock) (bool, error) {
		if skips(key, l.LastChange) {
			l.LastChange = mvcc.LastChange{}
			mvcc.PutLock(batch, key, *l)
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	err = mvcc.WalkVersions(snap, lower, upper, func(key mvcc.Key, v mvcc.Version) (bool, error) {
		aboveImport := v.CommitTS > imported[string(key)] // an older record correctly ignores the import
		if aboveImport && skips(key, v.LastChange) {
			v.LastChange = mvcc.LastChange{}
			mvcc.PutWrite(batch, key, v.CommitTS, v.Write)
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	return batch, nil
}

// FindDuplicates finds the keys in [start, end) where a put above minCommitTS has overwritten
// another put. For each such key, it calls visit with the puts above minCommitTS, newest first, and
// then with the put below them, if any. A delete ends the search for that key. An empty bound means
// no bound. Errors come from visit and the snapshot.
func FindDuplicates(snap engine.Snapshot, start, end []byte, minCommitTS uint64, visit func(Version) error) error {
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	var (
		current mvcc.Key     // the key whose records the walk is visiting
		newest  mvcc.Version // the current key's newest put
		puts    int          // how many of its puts the walk has visited
		done    bool         // its older versions don't matter
	)
	report := func(v mvcc.Version) error {
		user, err := current.User()
		if err != nil {
			return err
		}
		value, err := reader.Value(current, v)
		if err != nil {
			return err
		}
		return visit(Version{Key: user, Value: value, CommitTS: v.CommitTS})
	}
	step := func(key mvcc.Key, v mvcc.Version) (bool, error) {
		if !bytes.Equal(key, current) {
			current = append(current[:0], key...)
			puts = 0
			done = false
		}
		if v.Kind == mvcc.KindDelete {
			done = true
		}
		if done || v.Kind != mvcc.KindPut {
			return true, nil
		}
		done = v.CommitTS <= minCommitTS
		puts++
		switch puts {
		case 1: // it is a duplicate only if a second put follows
			newest = v
			return true, nil
		case 2: // now the first put is known to be a duplicate
			if err := report(newest); err != nil {
				return false, err
			}
		}
		return true, report(v)
	}
	return mvcc.WalkVersions(snap, mvcc.NewBound(start), mvcc.NewBound(end), step)
}

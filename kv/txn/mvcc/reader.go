// Reader: point reads of locks and versions.

package mvcc

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
)

// Reader reads locks, versions and values from one snapshot. Close it before the snapshot. It must
// not be used by several goroutines at once.
type Reader struct {
	snapshot engine.Snapshot
	writes   engine.Iterator // over the write column family, shared by all reads; nil until the first one
}

// NewReader returns a reader of a snapshot. It costs nothing until it is used.
func NewReader(snapshot engine.Snapshot) *Reader { return &Reader{snapshot: snapshot} }

// Close releases the reader. It doesn't close the snapshot.
func (r *Reader) Close() {
	if r.writes != nil {
		_ = r.writes.Close() // each read has returned its own error
		r.writes = nil
	}
}

// Get returns the value that key has at the timestamp ts. Get ignores locks. The newest put or
// delete of key with CommitTS <= ts decides:
//   - That record is a put: Get returns its value (Reader.Value), and found is true.
//   - That record is a delete, or there is no such record: found is false.
//
// Example: key has a put of "x" at 10 and a delete at 20. Get finds "x" for 10 <= ts < 20, and
// nothing for any other ts.
//
// For an empty value, found is true, and the returned slice is empty but not nil. The caller is
// allowed to keep and change the value.
//
// Get returns engine.ErrCorrupt for damaged records, and any error of the snapshot.
func (r *Reader) Get(key Key, ts uint64) (value []byte, found bool, err error) {
	version, found, err := r.Change(key, ts)
	if err != nil || !found || version.Kind == KindDelete {
		return nil, false, err
	}
	value, err = r.Value(key, version)
	return value, err == nil, err
}

// Newest returns the newest write record of key with CommitTS <= ts. The record can be of any kind,
// even a rollback. If key has no such record, found is false.
//
// Example: key has records at 10, 20 and 30. For ts 25, Newest returns the record at 20. For ts 5,
// found is false.
//
// Don't open a new iterator: all reads share the one that [Reader.iterator] returns. That iterator
// covers the write records of all keys. The given helper decodeVersion returns the record at the
// iterator's position. The number of the iterator's moves must not depend on the number of versions
// of key.
//
// Newest returns engine.ErrCorrupt for a record that doesn't decode. It also returns any error of
// the snapshot or of the iterator.
func (r *Reader) Newest(key Key, ts uint64) (version Version, found bool, err error) {
	it, err := r.iterator()
	if err != nil {
		return Version{}, false, err
	}
	if !it.SeekGE(key.At(ts)) || !key.hasVersion(it.Key()) {
		return Version{}, false, it.Err()
	}
	version, err = decodeVersion(it)
	return version, err == nil, err
}

// Change returns the newest write record of key that is a put or a delete, and has CommitTS <= ts.
// If key has no such record, found is false.
//
// Records of the kinds KindLock and KindRollback change no value, so Change skips them. A key can
// have thousands of these records, so don't visit them one by one. When you find one, call its
// method [Version.before], which returns a timestamp and a bool:
//   - If the bool is true, continue the search at the returned timestamp.
//   - If the bool is false, key has no older put or delete.
//
// Example: key has a put at 10, and rollbacks at 20 and 30. For ts 35, Change returns the put at
// 10.
//
// Change returns engine.ErrCorrupt for a record that doesn't decode, and any error of the snapshot.
func (r *Reader) Change(key Key, ts uint64) (version Version, found bool, err error) {
	for {
		version, found, err = r.Newest(key, ts)
		if err != nil || !found || version.Kind.changes() {
			return version, found, err
		}
		next, more := version.before()
		if !more {
			return Version{}, false, nil
		}
		ts = next
	}
}

// before returns the timestamp at which a read continues after v, a write record of KindLock or
// KindRollback. That is the highest timestamp that an older put or delete can have. The result more
// is false if there can be none.
//
// The result is always below v.CommitTS, so that every read ends. A LastChange at or above
// v.CommitTS counts as unknown.
func (v Version) before() (ts uint64, more bool) {
	if v.LastChange.known() && v.LastChange.CommitTS < v.CommitTS {
		return v.LastChange.CommitTS, v.LastChange.CommitTS > 0
	}
	return v.CommitTS - 1, v.CommitTS > 0
}

// Value returns the value of a put, which belongs to the caller. Errors: any error from the
// snapshot; engine.ErrCorrupt, also if the value is missing.
func (r *Reader) Value(key Key, v Version) ([]byte, error) {
	if v.ShortValue != nil {
		return v.ShortValue, nil
	}
	return r.LongValue(key, v.StartTS)
}

// LongValue returns the value that the transaction with this start timestamp has put into the
// default column family. Errors: errors from Value.
func (r *Reader) LongValue(key Key, startTS uint64) ([]byte, error) {
	value, err := r.snapshot.Get(engine.Default, key.At(startTS))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, fmt.Errorf("%w: key %x has no value of transaction %d", engine.ErrCorrupt, []byte(key), startTS)
	}
	return value, err
}

// LastChange returns the LastChange for a new record of KindLock or KindRollback at ts. Its
// CommitTS is the commit timestamp of the newest put or delete at or below ts, or 0 if there is
// none. Its field Records is an estimate, and at least 1. The result holds only if the key gets no
// version below ts afterwards.
// Errors: any error from the snapshot, engine.ErrCorrupt.
func (r *Reader) LastChange(key Key, ts uint64) (LastChange, error) {
	newest, found, err := r.Newest(key, ts)
	switch {
	case err != nil:
		return LastChange{}, err
	case !found: // the key has no records
		return LastChange{Records: 1}, nil
	case newest.Kind.changes():
		return LastChange{CommitTS: newest.CommitTS, Records: 1}, nil
	case newest.LastChange.known():
		return LastChange{CommitTS: newest.LastChange.CommitTS, Records: newest.LastChange.Records + 1}, nil
	}

	// The newest record doesn't know the last change, so search for it.
	change, found, err := r.Change(key, newest.CommitTS)
	if err != nil || !found {
		return LastChange{Records: 1}, err
	}
	return LastChange{CommitTS: change.CommitTS, Records: 2}, nil
}

// Outcome is how a transaction ended on a key.
type Outcome uint8

// The outcomes.
const (
	Unknown    Outcome = iota // the key has no record of the transaction
	Committed                 // the key has a version that the transaction wrote
	RolledBack                // the transaction can't write the key
)

// Outcome returns how the transaction that began at startTS has ended on key. It searches the write
// records of key for one that tells this. The result commitTS is 0 unless the outcome is Committed.
//
// Visit only records with CommitTS >= startTS, the oldest first. A key can have very many records,
// and the record that decides is usually close to startTS. Example: key has records at 5, 12, 15
// and 40. The transaction began at 10 and committed at 15. Outcome visits the records at 12 and 15,
// and must not visit the records at 5 and 40.
//
// If the snapshot or the iterator fails, return its error. For each record that you visit, the
// first case that fits applies:
//  1. The record doesn't decode: return engine.ErrCorrupt.
//  2. The record has CommitTS == startTS, and is a rollback: return RolledBack. A rollback is
//     stored at the start timestamp of its transaction.
//  3. The record has CommitTS == startTS, and has the flag Write.OverlappedRollback: return
//     RolledBack. A key can have only one record at each timestamp. Another transaction has
//     committed at exactly startTS, so the rollback is stored as a flag in that record.
//  4. The record has StartTS == startTS: return Committed, and the record's CommitTS.
//  5. Otherwise visit the next newer record of key.
//
// If key has no more records to visit, return Unknown. The transaction can still have a lock on
// key.
func (r *Reader) Outcome(key Key, startTS uint64) (outcome Outcome, commitTS uint64, err error) {
	it, err := r.iterator()
	if err != nil {
		return Unknown, 0, err
	}
	// From the start timestamp upwards: most transactions commit soon, and then there are few
	// records in between. Newer records have smaller stored keys, so the iterator moves backwards.
	for ok := it.SeekLT(key.At(startTS - 1)); ok && key.hasVersion(it.Key()); ok = it.Prev() {
		version, err := decodeVersion(it)
		switch {
		case err != nil:
			return Unknown, 0, err
		case version.CommitTS == startTS && (version.Kind == KindRollback || version.OverlappedRollback):
			return RolledBack, 0, nil
		case version.StartTS == startTS:
			return Committed, version.CommitTS, nil
		}
	}
	return Unknown, 0, it.Err()
}

// At returns the write record that is stored at exactly this timestamp. Errors: any error from the
// snapshot, engine.ErrCorrupt.
func (r *Reader) At(key Key, ts uint64) (version Version, found bool, err error) {
	stored, err := r.snapshot.Get(engine.Write, key.At(ts))
	if errors.Is(err, engine.ErrNotFound) {
		return Version{}, false, nil
	}
	if err != nil {
		return Version{}, false, err
	}
	w, err := decodeWrite(stored)
	return Version{CommitTS: ts, Write: w}, err == nil, err
}

// iterator returns the iterator over the write column family.
func (r *Reader) iterator() (engine.Iterator, error) {
	if r.writes == nil {
		it, err := r.snapshot.Iterator(engine.Write, engine.IterOptions{})
		if err != nil {
			return nil, err
		}
		r.writes = it
	}
	return r.writes, nil
}

// decodeVersion returns the write record on which the iterator is.
func decodeVersion(it engine.Iterator) (Version, error) {
	_, ts, err := splitVersion(it.Key())
	if err != nil {
		return Version{}, err
	}
	w, err := decodeWrite(it.Value())
	return Version{CommitTS: ts, Write: w}, err
}

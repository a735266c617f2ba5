// Reader: point reads of locks and versions.

package mvcc

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
)

// Reader reads locks, versions and values from one snapshot. Close it before closing the snapshot.
// It is not safe for concurrent use.
type Reader struct {
	snapshot engine.Snapshot
	writes   engine.Iterator // over the write column family, shared by all reads; nil until the first read
}

// NewReader returns a reader for a snapshot. It costs nothing until it is used.
func NewReader(snapshot engine.Snapshot) *Reader { return &Reader{snapshot: snapshot} }

// Close releases the reader. It doesn't close the snapshot.
func (r *Reader) Close() {
	if r.writes != nil {
		_ = r.writes.Close() // each read already returned its own error
		r.writes = nil
	}
}

// Get returns the value of key at ts, and whether there is one. It ignores locks. The value belongs
// to the caller, and an empty value is not nil.
//
// Errors: engine.ErrCorrupt for a corrupt record or a missing value; errors from the snapshot.
func (r *Reader) Get(key Key, ts uint64) (value []byte, found bool, err error) {
	version, found, err := r.Change(key, ts)
	if err != nil || !found || version.Kind == KindDelete {
		return nil, false, err
	}
	value, err = r.Value(key, version)
	return value, err == nil, err
}

// Newest returns key's newest write record of any kind at or below ts. Its cost does not depend on
// the number of versions. It moves the reader's shared iterator ([Reader.iterator],
// [decodeVersion]).
//
// Errors: engine.ErrCorrupt; errors from the snapshot and its iterator.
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

// Change returns key's newest put or delete at or below ts, never a record of another kind. It does
// not visit records that a [LastChange] lets it skip. A LastChange at or above its own record is
// treated as unknown ([Version.before]). Change returns the same errors as [Reader.Newest].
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

// before returns the timestamp at which a read continues after v, a KindLock or KindRollback write
// record. This is the highest timestamp an older put or delete can have. more is false if there
// can't be one.
//
// The result is always below v.CommitTS, so that every read terminates. A LastChange at or above
// v.CommitTS is treated as unknown.
func (v Version) before() (ts uint64, more bool) {
	if v.LastChange.known() && v.LastChange.CommitTS < v.CommitTS {
		return v.LastChange.CommitTS, v.LastChange.CommitTS > 0
	}
	return v.CommitTS - 1, v.CommitTS > 0
}

// Value returns the value of a put. The result belongs to the caller. Errors: any error from the
// snapshot; engine.ErrCorrupt, including when the value is missing.
func (r *Reader) Value(key Key, v Version) ([]byte, error) {
	if v.ShortValue != nil {
		return v.ShortValue, nil
	}
	return r.LongValue(key, v.StartTS)
}

// LongValue returns the value that the transaction with this start timestamp wrote to the default
// column family. Errors: the same as for Value.
func (r *Reader) LongValue(key Key, startTS uint64) ([]byte, error) {
	value, err := r.snapshot.Get(engine.Default, key.At(startTS))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, fmt.Errorf("%w: key %x has no value from transaction %d", engine.ErrCorrupt, []byte(key), startTS)
	}
	return value, err
}

// LastChange returns the LastChange for a new KindLock or KindRollback record at ts. Its CommitTS
// is the commit timestamp of the newest put or delete at or below ts, or 0 if there is none. Its
// Records field is an estimate and is at least 1. The result is valid only if no version of the key
// is later written below ts. Errors: any error from the snapshot, engine.ErrCorrupt.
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

	// The newest record doesn't point to the last change, so search for it.
	change, found, err := r.Change(key, newest.CommitTS)
	if err != nil || !found {
		return LastChange{Records: 1}, err
	}
	return LastChange{CommitTS: change.CommitTS, Records: 2}, nil
}

// Outcome describes how a transaction ended on a key.
type Outcome uint8

// The possible outcomes.
const (
	Unknown    Outcome = iota // the key has no record of the transaction
	Committed                 // the key has a version written by the transaction
	RolledBack                // the transaction can't write the key
)

// Outcome returns how the transaction that started at startTS ended on key, according to the key's
// [Write] records. commitTS is 0 unless the outcome is Committed. startTS must not be 0.
//
// The cost depends only on the number of records between the transaction's start and its end, if it
// has ended. Outcome returns the same errors as [Reader.Newest].
func (r *Reader) Outcome(key Key, startTS uint64) (outcome Outcome, commitTS uint64, err error) {
	it, err := r.iterator()
	if err != nil {
		return Unknown, 0, err
	}
	// Search upwards from the start timestamp: most transactions commit quickly, leaving few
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

// At returns the write record stored at exactly this timestamp. Errors: any error from the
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

// decodeVersion returns the write record at the iterator's position.
func decodeVersion(it engine.Iterator) (Version, error) {
	_, ts, err := splitVersion(it.Key())
	if err != nil {
		return Version{}, err
	}
	w, err := decodeWrite(it.Value())
	if it.Err() != nil { // reading the value failed
		return Version{}, it.Err()
	}
	return Version{CommitTS: ts, Write: w}, err
}

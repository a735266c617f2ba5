// Range reads, in both directions.

package txn

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// ScanOptions specify what Scan or an Iterator reads. Start and End follow the scan direction:
//
//	forward:  Start <= key < End   upwards    an empty Start is the first key,
//	                                          an empty End is beyond the last
//	reverse:  End <= key < Start   downwards  an empty Start is beyond the
//	                                          last key, an empty End is the
//	                                          first
type ScanOptions struct {
	Start, End []byte
	Limit      uint32 // max pairs to return; 0 returns none
	KeyOnly    bool   // omit the values
	Reverse    bool
}

// Iterator returns the pairs in a range one at a time, for callers that can't hold all of them.
type Iterator struct {
	scanner *mvcc.Scanner
	reader  *mvcc.Reader // for reading the values of locks
	read    Read
	keyOnly bool
}

// NewIterator returns an Iterator over the range given in options, as seen by read. It ignores
// options.Limit. The caller must close the iterator before closing the snapshot. Errors come from
// the snapshot.
func NewIterator(snap engine.Snapshot, options ScanOptions, read Read) (*Iterator, error) {
	lower := mvcc.NewBound(options.Start)
	upper := mvcc.NewBound(options.End)
	if options.Reverse {
		lower, upper = upper, lower
	}
	scanner, err := mvcc.NewScanner(snap, mvcc.ScanOptions{
		Lower: lower, Upper: upper, TS: read.TS, Reverse: options.Reverse, KeyOnly: options.KeyOnly,
	})
	if err != nil {
		return nil, err
	}
	return &Iterator{scanner: scanner, reader: mvcc.NewReader(snap), read: read, keyOnly: options.KeyOnly}, nil
}

// Next returns the next key for which [Get] would return a value or an error, along with that value
// or error. Pair.Key is the user key. With KeyOnly, Pair.Value is nil. A stored key that can't be
// decoded yields a pair with only an error.
//
// ok is false at the end of the range or after an error that [Iterator.Close] will return.
func (it *Iterator) Next() (pair Pair, ok bool) {
	for {
		entry, ok := it.scanner.Next()
		if !ok {
			return Pair{}, false
		}
		pair, visible := it.read.pairOf(it.reader, entry)
		if !visible {
			continue
		}
		if it.keyOnly {
			pair.Value = nil
		}
		return pair, true
	}
}

// Close releases the iterator and returns any error that stopped it early.
func (it *Iterator) Close() error {
	it.reader.Close()
	return it.scanner.Close()
}

// Scan returns the first options.Limit pairs in a range. A locked key counts as a pair, with a
// [KeyIsLockedError]. It doesn't stop the scan, so the client can discover many locks in one
// request.
//
// Errors (no pairs are returned): ErrResultTooLarge, engine.ErrCorrupt; errors from the snapshot.
func Scan(snap engine.Snapshot, options ScanOptions, read Read) (pairs []Pair, err error) {
	it, err := NewIterator(snap, options, read)
	if err != nil {
		return nil, err
	}
	defer func() {
		if closeErr := it.Close(); err == nil { // a failed iterator looks like an exhausted one
			err = closeErr
		}
		if err != nil {
			pairs = nil
		}
	}()
	var found result
	for len(found.pairs) < int(options.Limit) {
		pair, ok := it.Next()
		if !ok {
			break
		}
		if err := found.add(pair); err != nil {
			return nil, err
		}
	}
	return found.pairs, nil
}

// pairOf returns what Get would return for an entry's key, as a pair with the user key. visible
// reports whether the scan returns the pair, which it does if the pair has a value or an error.
func (read Read) pairOf(reader *mvcc.Reader, entry mvcc.Entry) (pair Pair, visible bool) {
	key, err := entry.Key.User()
	if err != nil {
		return Pair{Err: err}, true
	}
	if entry.Lock == nil || !read.blockedBy(key, entry.Lock) {
		return Pair{Key: key, Value: entry.Value}, entry.Found
	}
	value, found, err := valueOfLock(reader, key, entry.Lock, read)
	return Pair{Key: key, Value: value, Err: err}, found || err != nil
}

// result collects the pairs for a response.
type result struct {
	pairs []Pair
	size  resultSize
}

// add appends a pair. It returns pair.Err unless that is a KeyIsLockedError, because any other
// error in a pair fails the whole request. Errors: pair.Err, ErrResultTooLarge.
func (r *result) add(pair Pair) error {
	var locked *KeyIsLockedError
	if pair.Err != nil && !errors.As(pair.Err, &locked) {
		return pair.Err
	}
	if err := r.size.add(len(pair.Key) + len(pair.Value) + locked.size()); err != nil {
		return err
	}
	r.pairs = append(r.pairs, pair)
	return nil
}

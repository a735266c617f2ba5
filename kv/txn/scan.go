// Reads by range, in both directions.

package txn

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// ScanOptions say what Scan or an Iterator reads. Start and End are in the direction of the scan:
//
//	forward:  Start <= key < End   upwards     an empty Start is the first key, an empty End is beyond the last
//	reverse:  End <= key < Start   downwards   an empty Start is beyond the last key, an empty End is the first
type ScanOptions struct {
	Start, End []byte
	Limit      uint32 // the most pairs to return; 0 returns none
	KeyOnly    bool   // leave the values out
	Reverse    bool
}

// Iterator returns the pairs of a range one at a time, for callers that can't hold all of them.
type Iterator struct {
	scanner *mvcc.Scanner
	reader  *mvcc.Reader // for the values of locks
	read    Read
	keyOnly bool
}

// NewIterator returns an Iterator over the key range that the argument options describes. The first
// call of Next returns the first pair of the range, in the direction of the scan.
//
// The iterator reads the values at the timestamp read.TS, and ignores options.Limit. The caller
// must close both the iterator and the snapshot, and the iterator first. Errors come from the
// snapshot.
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

// Next returns the next pair. If the scan's options have KeyOnly set, the pair's Value is nil.
//
// Next takes the keys from the iterator's scanner, and treats each key as the function [Get] does
// (blockedBy, valueOfLock):
//   - Get would return a value: Next returns the key with that value.
//   - Get would find no value: Next skips the key.
//   - Get would return an error, such as a KeyIsLockedError: Next returns the key with that error
//     in Pair.Err.
//
// If a stored key doesn't decode, Next also returns a pair with the error in Pair.Err.
//
// ok is false at the end of the range. ok is also false if the scanner has failed. The caller then
// gets the scanner's error from Close.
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

// Close releases the iterator, and returns the error that ended it early.
func (it *Iterator) Close() error {
	it.reader.Close()
	return it.scanner.Close()
}

// Scan returns the first options.Limit pairs of an [Iterator].
//
// A locked key doesn't end the scan, so that the client learns of many locks at once. The pair of a
// locked key counts towards Limit.
//
// Example: a has a value, b is deleted, c is locked, and d has a value. With Limit 2 the result has
// a with its value, and c with a KeyIsLockedError.
//
// A KeyIsLockedError stays in Pair.Err, and is not an error of Scan. Scan returns the errors of the
// iterator and of [result.add], which refuses a pair with any other error. If Scan returns an
// error, it returns no pairs.
func Scan(snap engine.Snapshot, options ScanOptions, read Read) (pairs []Pair, err error) {
	it, err := NewIterator(snap, options, read)
	if err != nil {
		return nil, err
	}
	defer func() {
		if closeErr := it.Close(); err == nil { // an iterator that failed looks like one at the end of the range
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

// pairOf returns what Get would return for the key of an entry, as a pair with the user's key.
// visible says whether the scan returns the pair: it does if the pair has a value or an error.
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

// result collects the pairs of a response.
type result struct {
	pairs []Pair
	size  resultSize
}

// add appends a pair. It returns pair.Err, unless that is a KeyIsLockedError: any other error in a
// pair fails the whole request. Errors: pair.Err, ErrResultTooLarge.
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

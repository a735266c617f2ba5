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

// NewIterator returns an Iterator over the range of keys that options describes. The iterator reads
// the values at the timestamp read.TS, and ignores options.Limit. The first call of Next returns
// the first pair of the range, in the direction of the scan.
//
// The iterator gets its keys from an mvcc.Scanner. The scanner's bounds differ from options.Start
// and options.End in two ways:
//   - The scanner takes encoded bounds (mvcc.NewBound).
//   - The scanner takes a lower and an upper bound. In a forward scan, options.Start is the lower
//     bound. In a reverse scan, options.Start is the upper bound.
//
// The caller must close the iterator first, and then the snapshot. NewIterator returns any error of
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

// Next returns the next pair of the scan. It treats each key as the function [Get] does. Whenever
// Next returns a pair, even a pair with an error, ok is true.
//
// Take an entry from the iterator's scanner. If there is none, return ok = false. The range has
// ended, or the scanner has failed. The caller gets the scanner's error from Close.
//
// Pair.Key is the user's key, so decode the entry's key. The first case that fits applies:
//  1. The key doesn't decode: return a pair with that error in Pair.Err.
//  2. The entry has a lock that blocks the read (blockedBy): valueOfLock decides, as described
//     below.
//  3. The entry has a value (Entry.Found): return the key and that value.
//  4. Otherwise skip the entry.
//
// In case 2, call valueOfLock. It succeeds only if the client already knows that the lock's
// transaction is committed.
//   - If it returns an error, usually KeyIsLockedError, return the key, with that error in
//     Pair.Err.
//   - If it finds a value, return the key and that value.
//   - If it finds no value, skip the entry: the transaction has deleted the key.
//
// After a skipped entry, take the next one. Before you return a pair, set Pair.Value to nil if the
// scan's options have KeyOnly set.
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

// Scan returns the pairs of the range that options describes, at most options.Limit pairs. Whenever
// Scan returns an error, it returns no pairs. The steps are, in this order:
//  1. Open an [Iterator] with the arguments of Scan (NewIterator). If that fails, return the error.
//  2. Collect the iterator's pairs with the helper [result.add], until the range ends or you have
//     options.Limit pairs. A locked key counts as a pair, with a KeyIsLockedError in Pair.Err. It
//     doesn't end the scan, so that the client learns of many locks at once. If [result.add] fails,
//     Scan fails with that error. This happens if the result becomes too large, or if Pair.Err is
//     an error other than KeyIsLockedError.
//  3. Call Iterator.Close, also after an error in step 2. If step 2 has failed, return that error.
//     Otherwise return the error of Close. Don't ignore it: Next doesn't report a failure of the
//     scanner, but Close does.
//
// Example: the keys "a" and "d" have values, "b" is deleted, and "c" is locked. With Limit 2, Scan
// returns "a" with its value, "c" with a KeyIsLockedError, and a nil error.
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

// Reads by range, in both directions.

package txn

import (
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/txn/mvcc"
)

// ScanOptions say what Scan reads. Start and End are in the direction of the scan:
//
//	forward:  Start <= key < End   upwards     an empty Start is the first key, an empty End is beyond the last
//	reverse:  End <= key < Start   downwards   an empty Start is beyond the last key, an empty End is the first
type ScanOptions struct {
	Start, End []byte
	Limit      uint32 // the most pairs to return; 0 returns none
	KeyOnly    bool   // leave the values out
	Reverse    bool
}

// Scan returns the first options.Limit pairs of the range, in the direction of the scan. It reads
// the values at the timestamp read.TS. With KeyOnly every value is nil.
//
// Scan treats each key as Get does (blockedBy, valueOfLock), with one difference. Where Get would
// return a KeyIsLockedError, the scan goes on, so that the client learns of many locks at once. The
// locked key gets a pair with that error, and the pair counts towards Limit.
//
// Example: a has a value, b is deleted, c is locked, and d has a value. With Limit 2 the result has
// a with its value, and c with a KeyIsLockedError.
//
// After an error there is no result. Errors come from [result.add], from the snapshot, or from a
// stored key that doesn't decode.
func Scan(snap engine.Snapshot, options ScanOptions, read Read) (pairs []Pair, err error) {
	lower, upper := mvcc.NewBound(options.Start), mvcc.NewBound(options.End)
	if options.Reverse {
		lower, upper = upper, lower
	}
	scanner, err := mvcc.NewScanner(snap, mvcc.ScanOptions{
		Lower: lower, Upper: upper, TS: read.TS, Reverse: options.Reverse, KeyOnly: options.KeyOnly,
	})
	if err != nil {
		return nil, err
	}
	defer func() {
		if closeErr := scanner.Close(); err == nil { // a scanner that failed looks like one at the end of the range
			err = closeErr
		}
		if err != nil {
			pairs = nil
		}
	}()
	reader := mvcc.NewReader(snap)
	defer reader.Close()
	var found result
	for len(found.pairs) < int(options.Limit) {
		entry, ok := scanner.Next()
		if !ok {
			break
		}
		pair, visible, err := read.pairOf(reader, entry)
		if err != nil {
			return nil, err
		}
		if !visible {
			continue
		}
		if options.KeyOnly {
			pair.Value = nil
		}
		if err := found.add(pair); err != nil {
			return nil, err
		}
	}
	return found.pairs, nil
}

// pairOf returns what Get would return for the key of an entry, as a pair with the user's key. visible says whether the scan
// returns the pair: it does if the pair has a value or an error.
func (read Read) pairOf(reader *mvcc.Reader, entry mvcc.Entry) (pair Pair, visible bool, err error) {
	key, err := entry.Key.User()
	if err != nil {
		return Pair{}, false, err
	}
	if entry.Lock == nil || !read.blockedBy(key, entry.Lock) {
		return Pair{Key: key, Value: entry.Value}, entry.Found, nil
	}
	value, found, err := valueOfLock(reader, key, entry.Lock, read)
	return Pair{Key: key, Value: value, Err: err}, found || err != nil, nil
}

// result collects the pairs of a response.
type result struct {
	pairs []Pair
	size  resultSize
}

// add appends a pair. An error in the pair fails the whole request, unless it is a KeyIsLockedError. Errors: pair.Err,
// ErrResultTooLarge.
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

// Reads by range, in both directions.

package raw

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// ScanOptions say what Scan reads. Start and End are in the direction of the scan:
//
//	forward:  Start <= key < End   upwards     an empty Start is the first key, an empty End is beyond the last
//	reverse:  End <= key < Start   downwards   an empty Start is beyond the last key, an empty End is the first
//
// To continue a forward scan, set Start to the last returned key with a zero byte appended. To
// continue a reverse scan, set Start to the last returned key itself.
type ScanOptions struct {
	Start, End []byte
	Limit      uint32 // the most pairs to return; 0 returns none
	KeyOnly    bool   // leave the values out
	Reverse    bool
}

// bounds returns the range of the scan as a lower and an upper bound: lower <= key < upper.
//   - A forward scan covers o.Start <= key < o.End.
//   - A reverse scan covers o.End <= key < o.Start.
//
// An empty o.Start or o.End stays empty, and means no limit.
//
// Examples:
//
//	forward, Start "a", End "m":  lower "a", upper "m"
//	reverse, Start "m", End "a":  lower "a", upper "m"
func (o ScanOptions) bounds() (lower, upper []byte) {
	if o.Reverse {
		return o.End, o.Start
	}
	return o.Start, o.End
}

// Scan returns the pairs of the range that options describes, in the direction of the scan. It
// first checks options, and then collects the pairs. After an error there is no result.
//
// Get the lower and the upper bound of the range (ScanOptions.bounds). Return an error in each of
// these cases:
//   - A bound is longer than MaxBoundSize: ErrKeyTooLarge.
//   - The lower bound is above the upper bound: ErrInvertedRange. An empty upper bound means that
//     the range has no upper end, and is always valid.
//   - options.Limit > MaxScanLimit: ErrBadLimit.
//
// Then collect the first options.Limit pairs of the range, or all pairs if the range has fewer.
// With options.Limit 0, collect none. All these rules apply:
//   - Skip a pair that has expired, and don't count it. The argument now is the present time, in
//     seconds.
//   - Copy each key and each value. With options.KeyOnly, use nil for every value.
//   - Add each pair with [result.add], which checks the total size of the pairs. Return its error,
//     ErrResultTooLarge.
//   - After the last pair that options.Limit allows, don't move the snapshot's iterator to another
//     pair.
//   - Return any error of the snapshot, and engine.ErrCorrupt if a stored value doesn't decode.
func Scan(snap engine.Snapshot, cf engine.CF, options ScanOptions, now uint64) ([]Pair, error) {
	lower, upper := options.bounds()
	if err := checkRange(lower, upper); err != nil {
		return nil, err
	}
	if options.Limit > MaxScanLimit {
		return nil, fmt.Errorf("%w: %d pairs (as a signed number %d), at most %d", ErrBadLimit, options.Limit,
			int32(options.Limit), MaxScanLimit)
	}
	var found result
	err := walk(snap, cf, lower, upper, options.Reverse, now, func(key, value []byte) (more bool, err error) {
		if len(found.pairs) == int(options.Limit) { // this happens only with a limit of 0
			return false, nil
		}
		if options.KeyOnly {
			value = nil
		} else {
			value = append([]byte{}, value...)
		}
		err = found.add(bytes.Clone(key), value)
		return len(found.pairs) < int(options.Limit), err
	})
	if err != nil {
		return nil, err
	}
	return found.pairs, nil
}

// walk calls the function visit for each pair of cf with lower <= key < upper. An empty bound means
// no limit. walk reads the pairs with an iterator of snap.
//   - The keys come in ascending order, or in descending order if reverse is true.
//   - A stored value also contains the pair's expiry time, and decodeValue separates the two. visit
//     gets the key and the decoded value.
//   - A pair that has expired is skipped. The argument now is the present time, in seconds.
//   - The walk ends early if visit returns more = false, or an error.
//
// You may assume that visit doesn't keep the slices key and value after the call.
//
// walk closes its iterator before it returns, also after an error. The errors are:
//   - Any error of visit or of the snapshot.
//   - The error of the iterator. A failed iterator looks like an iterator at the end of the range.
//     So check its error when the iterator has no more pairs. Both its Err and its Close return
//     that error.
//   - engine.ErrCorrupt if a stored value doesn't decode.
func walk(snap engine.Snapshot, cf engine.CF, lower, upper []byte, reverse bool, now uint64,
	visit func(key, value []byte) (more bool, err error)) (err error) {
	it, err := snap.Iterator(cf, engine.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		return err
	}
	defer func() {
		// An iterator that failed looks like one at the end of the range.
		if closeErr := it.Close(); err == nil {
			err = closeErr
		}
	}()
	first, next := it.First, it.Next
	if reverse {
		first, next = it.Last, it.Prev
	}
	for ok := first(); ok; ok = next() {
		value, expiresAt, err := decodeValue(it.Value())
		if err != nil {
			return fmt.Errorf("key %s: %w", quote(it.Key()), err)
		}
		if expired(expiresAt, now) {
			continue
		}
		if more, err := visit(it.Key(), value); !more || err != nil {
			return err
		}
	}
	return nil
}

// BatchScan returns the pairs of several scans of one snapshot, one scan after the other.
// MaxResultSize limits the pairs of all scans together.
// The errors are the same as for Scan. After an error there is no result.
func BatchScan(snap engine.Snapshot, cf engine.CF, scans []ScanOptions, now uint64) ([]Pair, error) {
	var found result
	for _, options := range scans {
		pairs, err := Scan(snap, cf, options, now)
		if err != nil {
			return nil, err
		}
		for _, pair := range pairs {
			if err := found.add(pair.Key, pair.Value); err != nil {
				return nil, err
			}
		}
	}
	return found.pairs, nil
}

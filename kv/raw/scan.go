// Range reads, in both directions.

package raw

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// ScanOptions specifies what Scan reads. Start and End follow the scan direction:
//
//	forward:  Start <= key < End   upwards    an empty Start is the first key,
//	                                          an empty End is beyond the last
//	reverse:  End <= key < Start   downwards  an empty Start is beyond the
//	                                          last key, an empty End is the
//	                                          first
//
// To continue a forward scan, set Start to the last returned key with a zero byte appended. To
// continue a reverse scan, set Start to the last returned key itself.
type ScanOptions struct {
	Start, End []byte
	Limit      uint32 // max pairs to return; 0 returns none
	KeyOnly    bool   // omit the values
	Reverse    bool
}

// bounds returns the scan range as lower <= key < upper, regardless of direction. An empty bound
// stays empty and means no limit.
func (o ScanOptions) bounds() (lower, upper []byte) {
	if o.Reverse {
		return o.End, o.Start
	}
	return o.Start, o.End
}

// Scan returns the first options.Limit unexpired pairs in a range, in scan order. It reads no
// further than necessary. The pairs belong to the caller.
//
// Errors (no result is returned): ErrKeyTooLarge, ErrInvertedRange, ErrBadLimit, ErrResultTooLarge,
// engine.ErrCorrupt; errors from the snapshot.
func Scan(snap engine.Snapshot, cf engine.CF, options ScanOptions, now uint64) ([]Pair, error) {
	lower, upper := options.bounds()
	if err := checkRange(lower, upper); err != nil {
		return nil, err
	}
	if options.Limit > MaxScanLimit {
		return nil, fmt.Errorf("%w: %d pairs (%d if signed), the maximum is %d", ErrBadLimit, options.Limit,
			int32(options.Limit), MaxScanLimit)
	}
	var found result
	err := walk(snap, cf, lower, upper, options.Reverse, now, func(key, value []byte) (more bool, err error) {
		if len(found.pairs) == int(options.Limit) { // only happens with a limit of 0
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

// walk calls visit for each unexpired pair in cf with lower <= key < upper, until visit returns
// false or an error. An empty bound means no limit. visit must not retain its arguments.
//
// Errors: engine.ErrCorrupt; errors from visit, the snapshot and its iterator.
func walk(snap engine.Snapshot, cf engine.CF, lower, upper []byte, reverse bool, now uint64,
	visit func(key, value []byte) (more bool, err error)) (err error) {
	it, err := snap.Iterator(cf, engine.IterOptions{Lower: lower, Upper: upper})
	if err != nil {
		return err
	}
	defer func() {
		// A failed iterator looks like one that has reached the end of the range.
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

// BatchScan runs several scans on one snapshot and returns their pairs, one scan after another.
// MaxResultSize applies to all the scans combined. The errors are the same as for Scan. On error,
// there is no result.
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

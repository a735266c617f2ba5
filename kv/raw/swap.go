// Compare-and-swap.

package raw

import (
	"bytes"

	"tinykv/kv/engine"
)

// Swap is a write with a condition.
type Swap struct {
	Key []byte

	// The condition. With ExpectAbsent the key must have no pair, and Expected is ignored.
	// Otherwise the key must have a pair whose value equals Expected. An empty value is a value.
	// A pair that has expired counts as no pair.
	ExpectAbsent bool
	Expected     []byte

	// The new value and its time to live, as for Put.
	Value []byte
	TTL   uint64 // seconds, or NoTTL
}

// Swapped is the outcome of a Swap. It has the previous value in any case, so that a caller whose
// condition failed can retry without another read.
type Swapped struct {
	Succeed  bool   // the condition was true
	Existed  bool   // the key had a pair
	Previous []byte // the value of that pair
}

// CompareAndSwap reads swap.Key from snap, and decides whether the key gets the new value
// swap.Value. The key gets the new value if the condition of swap is true (Swap.matches).
// CompareAndSwap only builds the batch, and the caller writes it.
//
// You may assume that no other request writes the key between the snapshot and the write of the
// batch.
//
// The argument now is the present time, in seconds. A pair that has expired counts as missing, both
// for the condition and in the result. The result has the type Swapped:
//   - If the condition is true, Swapped.Succeed is true. The returned batch sets swap.Key to
//     swap.Value, with the time to live swap.TTL.
//   - If the condition is false, Swapped.Succeed is false. The returned batch is nil.
//
// In both cases Swapped.Existed and Swapped.Previous describe the key as it is in snap, before the
// write.
//
// The errors are:
//   - ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge or ErrBadTTL if swap.Key, swap.Value or
//     swap.TTL is invalid. Return these errors even if the condition is false.
//   - Any error of the snapshot, and engine.ErrCorrupt if the stored value doesn't decode.
func CompareAndSwap(snap engine.Snapshot, cf engine.CF, swap Swap, now uint64) (Swapped, *engine.Batch, error) {
	batch, err := Put(cf, swap.Key, swap.Value, swap.TTL, now)
	if err != nil {
		return Swapped{}, nil, err
	}
	previous, existed, err := Get(snap, cf, swap.Key, now)
	if err != nil {
		return Swapped{}, nil, err
	}
	swapped := Swapped{Succeed: swap.matches(previous, existed), Existed: existed, Previous: previous}
	if !swapped.Succeed {
		return swapped, nil, nil
	}
	return swapped, batch, nil
}

// matches reports whether the condition of the compare-and-swap s is true. The arguments describe
// the key as it is now: existed says whether the key has a pair, and previous is the value of that
// pair.
//   - If s.ExpectAbsent is true, the condition is that the key has no pair.
//   - Otherwise the condition is that the key has a pair, and that previous equals s.Expected.
//
// A missing pair is not the same as a pair with an empty value.
func (s Swap) matches(previous []byte, existed bool) bool {
	if s.ExpectAbsent {
		return !existed
	}
	return existed && bytes.Equal(previous, s.Expected)
}

// Compare-and-swap.

package raw

import (
	"bytes"

	"tinykv/kv/engine"
)

// Swap is a write with a condition.
type Swap struct {
	Key []byte

	// The condition. With ExpectAbsent the key must have no live pair, and Expected is ignored.
	// Otherwise the key must have a pair whose value equals Expected. An empty value is a value.
	ExpectAbsent bool
	Expected     []byte

	// The new value and its time to live, as for Put.
	Value []byte
	TTL   uint64 // seconds, or NoTTL
}

// Swapped is the outcome of a Swap. It has the previous value in any case, so that a caller whose
// condition failed can retry without another read.
type Swapped struct {
	Succeed  bool
	Existed  bool   // the key had a pair
	Previous []byte // its value
}

// CompareAndSwap builds the write of a new value for swap.Key, but only if the key is in the state
// that swap expects. Below, "the condition" means that the key is in that state.
//   - If the condition is true, the returned batch writes swap.Value with swap.TTL.
//   - If the condition is false, the returned batch is nil.
//
// In both cases the returned Swapped describes the key's pair in snap. A pair that has expired at
// the time now counts as missing, also for the condition.
//
// You may assume that no other request writes the key between the snapshot and the write of the
// batch.
//
// The errors are:
//   - ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge or ErrBadTTL if the new pair is invalid, even
//     if the condition is false.
//   - Any error of the snapshot.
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

// matches reports whether a key's present state is the state that the compare-and-swap s expects.
// The argument existed says whether the key has a pair. The argument previous is the value of that
// pair.
//   - If s.ExpectAbsent is true, the key must have no pair.
//   - Otherwise the key must have a pair, and previous must equal s.Expected.
//
// A missing pair is not the same as a pair with an empty value.
func (s Swap) matches(previous []byte, existed bool) bool {
	if s.ExpectAbsent {
		return !existed
	}
	return existed && bytes.Equal(previous, s.Expected)
}

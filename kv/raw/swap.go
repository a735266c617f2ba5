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
	Succeeded bool   // the condition was true
	Existed   bool   // the key had a pair
	Previous  []byte // the value of that pair
}

// CompareAndSwap returns the outcome of swap, and the batch that writes the new value if the
// condition is true. Otherwise the batch is nil. The caller must keep other writers away from the
// key, from before the snapshot until the batch is written.
//
// Errors: the errors of [Put], even if the condition is false; the errors of [Get].
func CompareAndSwap(snap engine.Snapshot, cf engine.CF, swap Swap, now uint64) (Swapped, *engine.Batch, error) {
	// The batch comes first, so that an invalid request fails whatever the stored value is.
	batch, err := Put(cf, swap.Key, swap.Value, swap.TTL, now)
	if err != nil {
		return Swapped{}, nil, err
	}
	previous, existed, err := Get(snap, cf, swap.Key, now)
	if err != nil {
		return Swapped{}, nil, err
	}
	swapped := Swapped{Succeeded: swap.matches(previous, existed), Existed: existed, Previous: previous}
	if !swapped.Succeeded {
		return swapped, nil, nil
	}
	return swapped, batch, nil
}

// matches reports whether the condition of s is true. existed says whether the key has a pair, and
// previous is the value of that pair.
func (s Swap) matches(previous []byte, existed bool) bool {
	if s.ExpectAbsent {
		return !existed
	}
	return existed && bytes.Equal(previous, s.Expected)
}

// Compare-and-swap.

package raw

import (
	"bytes"

	"tinykv/kv/engine"
)

// Swap is a conditional write.
type Swap struct {
	Key []byte

	// The condition. If ExpectAbsent is set, the key must not have a pair, and Expected is ignored.
	// Otherwise, the key must have a pair whose value equals Expected. An empty value is a value.
	// An expired pair counts as absent.
	ExpectAbsent bool
	Expected     []byte

	// The new value and its time to live, as for Put.
	Value []byte
	TTL   uint64 // seconds, or NoTTL
}

// Swapped is the outcome of a Swap. It includes the previous value either way, so that a caller
// whose condition failed can retry without another read.
type Swapped struct {
	Succeeded bool   // the condition was true
	Existed   bool   // the key had a pair
	Previous  []byte // the value of that pair
}

// CompareAndSwap returns the outcome of swap and, if the condition holds, a batch that writes the
// new value. Otherwise, the batch is nil. The caller must prevent other writes to the key from
// before the snapshot is taken until the batch is written.
//
// Errors: any error from [Put], even if the condition is false; any error from [Get].
func CompareAndSwap(snap engine.Snapshot, cf engine.CF, swap Swap, now uint64) (Swapped, *engine.Batch, error) {
	// Build the batch first, so that an invalid request fails regardless of the stored value.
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

// matches reports whether the condition in s holds. existed indicates whether the key has a pair,
// and previous is that pair's value.
func (s Swap) matches(previous []byte, existed bool) bool {
	if s.ExpectAbsent {
		return !existed
	}
	return existed && bytes.Equal(previous, s.Expected)
}

// Store, region and peer IDs. Each is allocated only once in a cluster's lifetime.

package cluster

import (
	"fmt"
	"math"
)

// DefaultIDStep is how many ids one disk write makes available. A restart skips any that were
// available but unused, which is harmless because there are 2^64 ids.
const DefaultIDStep = 1000

// IDs allocates ids below a durable bound, the same way package tso allocates timestamps. After a
// restart it resumes at the bound, so no id is allocated twice. A cluster's first id is 1.
type IDs struct {
	next  uint64 // the next id
	bound uint64 // durable; all allocated ids are below it
	step  uint64 // how far a new bound is beyond the last id needed
}

// NewIDs resumes after the ids allocated before a restart. saved is the highest bound that may be
// durable, or 0 if there is none. A step of 0 means DefaultIDStep.
func NewIDs(saved, step uint64) *IDs {
	if step == 0 {
		step = DefaultIDStep
	}
	saved = max(saved, 1)
	return &IDs{next: saved, bound: saved, step: step}
}

// Need returns the bound that must be durable before count more ids can be taken. If save is true,
// that bound is not durable yet: the caller must save it and then call Saved. Error: ErrInvalid if
// count is zero or too large.
func (a *IDs) Need(count uint64) (bound uint64, save bool, err error) {
	if count == 0 || count > math.MaxUint64-a.next-a.step {
		return 0, false, fmt.Errorf("%w: request for %d ids", ErrInvalid, count)
	}
	if a.next+count <= a.bound {
		return a.bound, false, nil
	}
	lastNeeded := a.next + count - 1
	return lastNeeded + a.step, true, nil
}

// Saved records that bound is durable.
func (a *IDs) Saved(bound uint64) { a.bound = max(a.bound, bound) }

// Take allocates count ids and returns the first. Call Need and save its bound beforehand.
func (a *IDs) Take(count uint64) (first uint64) {
	if a.next+count > a.bound {
		panic("cluster: C6: ids allocated beyond the durable bound")
	}
	first = a.next
	a.next += count
	return first
}

// NeedSkip returns the bound that must be durable before Skip(last), and whether it still needs to
// be saved. Error: ErrInvalid if the id is so large that too few ids would remain.
func (a *IDs) NeedSkip(last uint64) (bound uint64, save bool, err error) {
	if last >= math.MaxUint64/2 {
		return 0, false, fmt.Errorf("%w: id %d is too large: choose a smaller one", ErrInvalid, last)
	}
	if last < a.bound {
		return a.bound, false, nil
	}
	return last + a.step, true, nil
}

// Skip prevents any id <= last from being allocated. It is meant for ids that were not allocated
// here: for example, a cluster's first stores choose their own ids. Call NeedSkip and save its
// bound beforehand.
func (a *IDs) Skip(last uint64) {
	if last >= a.bound {
		panic("cluster: C6: ids skipped beyond the durable bound")
	}
	a.next = max(a.next, last+1)
}

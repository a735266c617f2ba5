// Region, Range, Epoch and Peer.

package region

import (
	"bytes"
	"fmt"
)

// Epoch counts the changes to a region. Its counters never decrease.
type Epoch struct {
	ConfVer uint64 // increases with each membership change
	Version uint64 // increases with each split or merge
}

// OlderThan reports whether either of e's counters is less than o's. Region information with an
// older epoch is stale. Two epochs of the same region can never each be older than the other
// (invariant R1 in doc.go).
func (e Epoch) OlderThan(o Epoch) bool { return e.ConfVer < o.ConfVer || e.Version < o.Version }

// String returns "2/5" for ConfVer 2 and Version 5.
func (e Epoch) String() string { return fmt.Sprintf("%d/%d", e.ConfVer, e.Version) }

// Peer is one replica of a region. Its id is never reused, even if the same store later hosts the
// region again.
type Peer struct {
	ID      uint64
	StoreID uint64
}

// String returns "7 on store 2".
func (p Peer) String() string { return fmt.Sprintf("%d on store %d", p.ID, p.StoreID) }

// Range is the set of keys k with Start <= k < End. An empty End means no upper bound.
type Range struct {
	Start, End []byte
}

// Contains reports whether a key is in the range.
func (r Range) Contains(key []byte) bool {
	return bytes.Compare(key, r.Start) >= 0 && (len(r.End) == 0 || bytes.Compare(key, r.End) < 0)
}

// IsEmpty reports whether the range contains no keys.
func (r Range) IsEmpty() bool { return len(r.End) > 0 && bytes.Compare(r.Start, r.End) >= 0 }

// Overlaps reports whether some key is in both ranges.
func (r Range) Overlaps(o Range) bool { return !r.Intersect(o).IsEmpty() }

// Intersect returns the range of keys that are in both ranges. The result may be empty.
func (r Range) Intersect(o Range) Range {
	both := r
	if bytes.Compare(o.Start, both.Start) > 0 {
		both.Start = o.Start
	}
	if len(both.End) == 0 { // r has no upper bound
		both.End = o.End
	} else if len(o.End) > 0 && bytes.Compare(o.End, both.End) < 0 {
		both.End = o.End
	}
	return both
}

// Equal reports whether the two ranges have the same bounds.
func (r Range) Equal(o Range) bool { return bytes.Equal(r.Start, o.Start) && bytes.Equal(r.End, o.End) }

// String returns ["a", "b"), or ["a", end) if there is no upper bound.
func (r Range) String() string {
	if len(r.End) == 0 {
		return fmt.Sprintf("[%q, end)", r.Start)
	}
	return fmt.Sprintf("[%q, %q)", r.Start, r.End)
}

// Region is a contiguous range of keys and the peers that hold it. Copies share its slices: treat
// them as immutable.
type Region struct {
	ID    uint64
	Range Range
	Epoch Epoch
	Peers []Peer

	// Merged lists the ids of the regions most recently merged into this one, oldest first. A store
	// uses them to remove its peers for those regions. Clients may ignore this field.
	Merged []uint64
}

// PeerOn returns the region's peer on a store.
func (r Region) PeerOn(storeID uint64) (Peer, bool) {
	for _, p := range r.Peers {
		if p.StoreID == storeID {
			return p, true
		}
	}
	return Peer{}, false
}

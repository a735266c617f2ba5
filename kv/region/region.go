// Region, Range, Epoch and Peer.

package region

import (
	"bytes"
	"fmt"
)

// Epoch counts the changes of a region. Its numbers never decrease.
type Epoch struct {
	ConfVer uint64 // grows with each membership change
	Version uint64 // grows with each split or merge
}

// OlderThan reports whether one of e's numbers is smaller than o's. Information about a region with
// an older epoch is stale. Two epochs of one region are never both older than each other (invariant
// R1 in doc.go).
func (e Epoch) OlderThan(o Epoch) bool { return e.ConfVer < o.ConfVer || e.Version < o.Version }

// String returns "2/5" for ConfVer 2 and Version 5.
func (e Epoch) String() string { return fmt.Sprintf("%d/%d", e.ConfVer, e.Version) }

// Peer is one replica of a region. Its id is never reused, even if the same store gets a peer of
// the region again.
type Peer struct {
	ID      uint64
	StoreID uint64
}

// String returns "7 on store 2".
func (p Peer) String() string { return fmt.Sprintf("%d on store %d", p.ID, p.StoreID) }

// Range is the keys k with Start <= k < End. An empty End means no upper bound.
type Range struct {
	Start, End []byte
}

// Contains reports whether a key is in the range.
func (r Range) Contains(key []byte) bool {
	return bytes.Compare(key, r.Start) >= 0 && (len(r.End) == 0 || bytes.Compare(key, r.End) < 0)
}

// IsEmpty reports whether the range contains no key.
func (r Range) IsEmpty() bool { return len(r.End) > 0 && bytes.Compare(r.Start, r.End) >= 0 }

// Overlaps reports whether some key is in both ranges.
func (r Range) Overlaps(o Range) bool { return !r.Intersect(o).IsEmpty() }

// Intersect returns the range of the keys that are in both ranges. It may be empty.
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

// Equal reports whether both ranges have the same bounds.
func (r Range) Equal(o Range) bool { return bytes.Equal(r.Start, o.Start) && bytes.Equal(r.End, o.End) }

// String returns ["a", "b"), or ["a", end) without an upper bound.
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

	// Merged are the ids of the regions most recently merged into this one, oldest first. A store
	// uses the ids to remove its peers of these regions. Clients may ignore the field.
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

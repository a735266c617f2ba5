// An index of peers by key range, so that an event in one region doesn't require scanning all
// peers.

package store

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/petar/GoLLRB/llrb"

	"tinykv/kv/region"
)

// peerIndex finds the peers that hold keys in a given range.
//
// Nearly every peer holds only its region's range and overlaps no other peer. These peers are kept
// in a search tree. The few others are kept in a list: a peer with a snapshot holds both its old
// and new keys, and a merge target overlaps the source until the source is gone.
type peerIndex struct {
	disjoint llrb.LLRB // one *indexEntry per peer; no two entries overlap
	others   []*peer
	parents  map[uint64]uint64 // maps a region id to the region it was split from
}

// indexEntry holds a peer and the range it had when it was last indexed.
type indexEntry struct {
	keys    region.Range
	version uint64
	holder  *peer
}

// Less implements llrb.Item.
func (e *indexEntry) Less(than llrb.Item) bool {
	return bytes.Compare(e.keys.Start, than.(*indexEntry).keys.Start) < 0
}

// update must be called whenever a peer's keys may have changed: when the peer starts, when it
// receives a snapshot, and after each Ready.
func (x *peerIndex) update(p *peer) {
	r := p.Region()
	if p.entry != nil && p.entry.version == r.Epoch.Version && !p.HasSnapshot() {
		return
	}
	x.remove(p)
	for _, id := range p.LastSplitRegions() {
		x.parents[id] = p.regionID
	}
	switch {
	case p.HasSnapshot():
		x.others = append(x.others, p)
	case !p.Initialized(): // it holds no keys
	case len(x.searchTree(r.Range)) > 0:
		x.others = append(x.others, p)
	default:
		p.entry = &indexEntry{keys: r.Range, version: r.Epoch.Version, holder: p}
		x.disjoint.ReplaceOrInsert(p.entry)
	}
}

// remove removes a peer from the index.
func (x *peerIndex) remove(p *peer) {
	if p.entry != nil {
		x.disjoint.Delete(p.entry)
		p.entry = nil
	}
	x.others = slices.DeleteFunc(x.others, func(other *peer) bool { return other == p })
}

// overlapping returns the peers that hold any of the keys, in ascending order of region id.
func (x *peerIndex) overlapping(keys region.Range) []*peer {
	found := x.searchTree(keys)
	for _, p := range x.others {
		if p.Overlaps(keys) {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, func(a, b *peer) int { return cmp.Compare(a.regionID, b.regionID) })
	return found
}

// searchTree returns the peers in x.disjoint that hold any of the keys.
func (x *peerIndex) searchTree(keys region.Range) (found []*peer) {
	// Of the entries that start before the range, only the last can extend into it.
	first := &indexEntry{keys: keys}
	x.disjoint.DescendLessOrEqual(first, func(item llrb.Item) bool {
		if e := item.(*indexEntry); e.keys.Overlaps(keys) {
			first = e
		}
		return false
	})
	x.disjoint.AscendGreaterOrEqual(first, func(item llrb.Item) bool {
		e := item.(*indexEntry)
		if !e.keys.Overlaps(keys) {
			return false
		}
		found = append(found, e.holder)
		return true
	})
	return found
}

// The index of peers by their keys. With it, an event in one region costs no pass over all peers.

package store

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/petar/GoLLRB/llrb"

	"tinykv/kv/region"
)

// peerIndex finds the peers that hold the keys of a range.
//
// Nearly every peer holds just the range of its region, and shares no key with another peer. These
// peers are in a search tree. The few others are in a list: a peer with a snapshot holds its old
// and its new keys, and the target of a merge overlaps the source until the source has ended.
type peerIndex struct {
	disjoint llrb.LLRB // has an *indexEntry for each peer; no two entries overlap
	others   []*peer
	parents  map[uint64]uint64 // by region id: the region whose split has created it
}

// indexEntry is a peer, and the range that the peer had when it was last indexed.
type indexEntry struct {
	keys    region.Range
	version uint64
	holder  *peer
}

// Less implements llrb.Item.
func (e *indexEntry) Less(than llrb.Item) bool {
	return bytes.Compare(e.keys.Start, than.(*indexEntry).keys.Start) < 0
}

// update must be called whenever the keys of a peer may have changed: when the peer starts, when it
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

// remove takes a peer out of the index.
func (x *peerIndex) remove(p *peer) {
	if p.entry != nil {
		x.disjoint.Delete(p.entry)
		p.entry = nil
	}
	x.others = slices.DeleteFunc(x.others, func(other *peer) bool { return other == p })
}

// overlapping returns the peers that hold some of the keys, ascending by region id.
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

// searchTree returns the peers in x.disjoint that hold some of the keys.
func (x *peerIndex) searchTree(keys region.Range) (found []*peer) {
	// Of the entries that begin before the keys, only the last one can reach into them.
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

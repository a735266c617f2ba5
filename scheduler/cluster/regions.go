// The regions of the view: which heartbeat is newer, and the order of keys.

package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"sort"

	"tinykv/kv/region"
)

// regions indexes the regions by id and by key range. They never overlap (invariant C1 in doc.go),
// so the order of their start keys is also the order of their end keys.
type regions struct {
	byID    map[uint64]*RegionInfo
	ordered []*RegionInfo   // the same records as in byID, in key order
	loads   map[uint64]Load // by store id, including stores that are not members yet (C7)
}

func newRegions() regions { return regions{byID: map[uint64]*RegionInfo{}, loads: map[uint64]Load{}} }

// update applies one heartbeat, the argument info, to rs, and returns what has changed. rs is the
// view: all that the scheduler knows about the regions. Heartbeats can arrive in any order, and the
// view must never go back to an older state. So update first checks info, and changes the view only
// if there is no error.
//
// Look up the old record: the RegionInfo that the view has for info's region id. A new region has
// none. If there is an old record, return the error of the first case that fits:
//  1. info has a lower Version or a lower ConfVer than the old record: ErrStale.
//  2. info has the same epoch as the old record, and a lower Term: ErrStale.
//  3. info has the same Version as the old record, but another range: ErrInvalid.
//  4. info has the same ConfVer as the old record, but another set of peers: ErrInvalid. The order
//     of the peers doesn't matter.
//
// Next find the overlapped regions: the regions with another id that overlap info's range. If one
// of them has a Version >= info's Version, return ErrStale.
//
// Otherwise set the fields of the result:
//   - Meta is true if there is no old record, or if info has another epoch than the old record.
//   - Leader is true if there is no old record, or if info has another leader than the old record.
//   - Removed has the ids of the overlapped regions, in the order of their keys.
//
// Last, replace the old record and the overlapped regions by info, in three places:
//   - In rs.byID.
//   - In rs.ordered. If info has the same range as the old record, overwrite that element in place.
//     Most heartbeats are of this kind, and a deletion and an insertion would be slow.
//   - In rs.loads: subtract what is replaced, and add info. Every peer, even a learner, counts for
//     the Load of its store.
func (rs *regions) update(info RegionInfo) (HeartbeatResult, error) {
	r := info.Region
	old := rs.byID[r.ID]
	if old != nil {
		if err := checkStale(info, *old); err != nil {
			return HeartbeatResult{}, err
		}
	}
	removed, err := rs.overlaps(r)
	if err != nil {
		return HeartbeatResult{}, err
	}
	result := HeartbeatResult{
		Meta:    old == nil || r.Epoch != old.Region.Epoch,
		Leader:  old == nil || info.Leader != old.Leader,
		Removed: removed,
	}
	rs.put(info, old)
	return result, nil
}

// checkStale compares a heartbeat with the known state of the same region, and returns ErrStale,
// ErrInvalid or nil.
func checkStale(info, old RegionInfo) error {
	r, o := info.Region, old.Region
	switch {
	case r.Epoch.OlderThan(o.Epoch):
		return fmt.Errorf("heartbeat of region %d: %w: its epoch is %v, %v is known", r.ID, ErrStale, r.Epoch, o.Epoch)
	case r.Epoch == o.Epoch && info.Term < old.Term:
		return fmt.Errorf("heartbeat of region %d: %w: its term is %d, %d is known", r.ID, ErrStale, info.Term,
			old.Term)
	case r.Epoch.Version == o.Epoch.Version && !r.Range.Equal(o.Range):
		return fmt.Errorf("%w: heartbeat of region %d has range %v, but version %d has range %v",
			ErrInvalid, r.ID, r.Range, r.Epoch.Version, o.Range)
	case r.Epoch.ConfVer == o.Epoch.ConfVer && !samePeers(r.Peers, o.Peers):
		return fmt.Errorf("%w: heartbeat of region %d has peers %v, but conf version %d has peers %v",
			ErrInvalid, r.ID, r.Peers, r.Epoch.ConfVer, o.Peers)
	}
	return nil
}

// samePeers reports whether two lists have the same peers, in any order.
func samePeers(a, b []region.Peer) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(p region.Peer) bool { return !slices.Contains(b, p) })
}

// overlaps returns the ids of the other regions that r replaces, in key order. If one of them has
// the same or a greater version, the heartbeat is the outdated one, and the error is ErrStale.
func (rs *regions) overlaps(r region.Region) (ids []uint64, err error) {
	from, to := rs.overlapping(r.Range)
	for _, other := range rs.ordered[from:to] {
		o := other.Region
		switch {
		case o.ID == r.ID:
		case o.Epoch.Version >= r.Epoch.Version:
			return nil, fmt.Errorf(
				"heartbeat of region %d %v with epoch %v: %w: it overlaps region %d %v with epoch %v",
				r.ID, r.Range, r.Epoch, ErrStale, o.ID, o.Range, o.Epoch)
		default:
			ids = append(ids, o.ID)
		}
	}
	return ids, nil
}

// put stores info in ordered, byID and loads. It replaces old, which is the previous record of the
// same region or nil, and all regions that info overlaps. Most heartbeats don't change the range,
// and should not move the elements of ordered.
func (rs *regions) put(info RegionInfo, old *RegionInfo) {
	rs.addLoad(&info, 1)
	if old != nil {
		rs.addLoad(old, -1)
	}
	if old != nil && old.Region.Range.Equal(info.Region.Range) {
		*old = info // the usual case: the range is the same
		return
	}
	if old != nil {
		from, to := rs.overlapping(old.Region.Range)
		rs.ordered = slices.Delete(rs.ordered, from, to)
	}
	from, to := rs.overlapping(info.Region.Range)
	for _, o := range rs.ordered[from:to] {
		rs.addLoad(o, -1)
		delete(rs.byID, o.Region.ID)
	}
	rs.ordered = slices.Replace(rs.ordered, from, to, &info)
	rs.byID[info.Region.ID] = &info
}

// addLoad adds a region to the load of each store that has a peer of it, learners included. sign is
// 1, or -1 to subtract the region.
func (rs *regions) addLoad(info *RegionInfo, sign int) {
	for _, p := range info.Region.Peers {
		l := rs.loads[p.StoreID]
		l.Replicas += sign
		l.Bytes += int64(sign) * int64(info.ApproximateSize)
		if p == info.Leader {
			l.Leaders += sign
		}
		rs.loads[p.StoreID] = l
	}
}

// overlapping returns bounds such that ordered[from:to] are the regions that overlap r. If there
// are none, both are the index at which a region with this range belongs.
func (rs *regions) overlapping(r region.Range) (from, to int) {
	from = rs.firstEndingAfter(r.Start)
	to = from
	for to < len(rs.ordered) && rs.ordered[to].Region.Range.Overlaps(r) {
		to++
	}
	return from, to
}

// coverAllKeys reports whether the region of every key is known.
func (rs *regions) coverAllKeys() bool {
	var end []byte
	for _, info := range rs.ordered {
		if !bytes.Equal(info.Region.Range.Start, end) {
			return false // a gap
		}
		end = info.Region.Range.End
	}
	return len(rs.ordered) > 0 && len(end) == 0
}

// byKey returns the region that contains key, or false if the view has no such region.
//
// byKey runs each time that a client asks for a region. So byKey must use a binary search, and not
// visit every region.
func (rs *regions) byKey(key []byte) (RegionInfo, bool) {
	if i, ok := rs.position(key); ok {
		return *rs.ordered[i], true
	}
	return RegionInfo{}, false
}

// previous returns the left neighbour of the region that contains key. The left neighbour is the
// region whose End is the Start of key's region. A region with an empty Start is the first region,
// and has no left neighbour.
//
// previous returns false in two cases:
//   - The view has no region that contains key.
//   - The view has no left neighbour of that region.
//
// Example: the view has [a, c), [c, f) and [m, z). For the key d the result is [a, c). For the key
// g the result is false, because no region contains g. For the key n the result is false too,
// because no region ends at m.
func (rs *regions) previous(key []byte) (RegionInfo, bool) {
	i, ok := rs.position(key)
	if !ok || i == 0 {
		return RegionInfo{}, false
	}
	before, here := rs.ordered[i-1], rs.ordered[i]
	if !bytes.Equal(before.Region.Range.End, here.Region.Range.Start) {
		return RegionInfo{}, false // a gap
	}
	return *before, true
}

// position returns the index, in ordered, of the region that contains key.
func (rs *regions) position(key []byte) (int, bool) {
	i := rs.firstEndingAfter(key)
	return i, i < len(rs.ordered) && rs.ordered[i].Region.Range.Contains(key)
}

// firstEndingAfter returns the index, in ordered, of the first region that ends after key, or the
// number of regions. An empty end is after every key. It takes a binary search.
func (rs *regions) firstEndingAfter(key []byte) int {
	return sort.Search(len(rs.ordered), func(i int) bool {
		end := rs.ordered[i].Region.Range.End
		return len(end) == 0 || bytes.Compare(end, key) > 0
	})
}

// scan returns the regions that overlap keyRange, in the order of their keys. If the view knows no
// region for a part of the range, scan continues after that gap.
//
// The result has at most limit regions: the first ones. If limit <= 0, the result is empty.
//
// Example: the view has [a, c), [c, f) and [m, z). For the range [d, p) and limit 5, the result is
// [c, f) and [m, z).
func (rs *regions) scan(keyRange region.Range, limit int) []RegionInfo {
	var found []RegionInfo
	first := rs.firstEndingAfter(keyRange.Start)
	for _, info := range rs.ordered[first:] {
		if len(found) >= limit || !info.Region.Range.Overlaps(keyRange) {
			break
		}
		found = append(found, *info)
	}
	return found
}

// found returns a copy of the record, or false if info is nil.
func found(info *RegionInfo) (RegionInfo, bool) {
	if info == nil {
		return RegionInfo{}, false
	}
	return *info, true
}

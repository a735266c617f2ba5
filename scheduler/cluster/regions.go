// The regions in the view: deciding which heartbeat is newer, and keeping the regions in key order.

package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"sort"

	"tinykv/kv/region"
)

// regions indexes the regions by id and by key range. They never overlap (invariant C1 in doc.go),
// so sorting them by start key also sorts them by end key.
type regions struct {
	byID    map[uint64]*RegionInfo
	ordered []*RegionInfo   // the same records as in byID, in key order
	loads   map[uint64]Load // by store id, including stores that are not members yet (C7)
}

func newRegions() regions { return regions{byID: map[uint64]*RegionInfo{}, loads: map[uint64]Load{}} }

// update applies a heartbeat to all three indexes and returns what changed. Heartbeats may arrive
// in any order, but the view never reverts to an older state of a region or a key. An accepted
// heartbeat replaces the region's record and all regions it overlaps. If the region is new to the
// view, the result has both Meta and Leader set. The result's Removed field is in key order.
//
// On error, nothing changes. The errors, in order of precedence, are:
//   - ErrStale if info is older than its region's record.
//   - ErrInvalid if info has that record's Version but a different range, or that record's ConfVer
//     but a different set of peers.
//   - ErrStale unless info is newer than every other region it overlaps.
//
// Most heartbeats don't change the range and should not take time linear in the number of regions.
func (rs *regions) update(info RegionInfo) (HeartbeatResult, error) {
	r := info.Region
	old := rs.byID[r.ID]
	if old != nil {
		if err := checkStale(info, *old); err != nil {
			return HeartbeatResult{}, err
		}
	}
	// A split or merge moves keys to a region with a different id. A late heartbeat can therefore
	// pass the check above, and only the regions that now own its keys reveal that it is stale.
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

// checkStale compares a heartbeat with the known state of the same region and returns ErrStale,
// ErrInvalid or nil.
func checkStale(info, old RegionInfo) error {
	r, o := info.Region, old.Region
	switch {
	case r.Epoch.OlderThan(o.Epoch):
		return fmt.Errorf("heartbeat from region %d: %w: its epoch is %v, but %v is known",
			r.ID, ErrStale, r.Epoch, o.Epoch)
	case r.Epoch == o.Epoch && info.Term < old.Term:
		return fmt.Errorf("heartbeat from region %d: %w: its term is %d, but %d is known", r.ID, ErrStale, info.Term,
			old.Term)
	case r.Epoch.Version == o.Epoch.Version && !r.Range.Equal(o.Range):
		return fmt.Errorf("%w: heartbeat from region %d has range %v, but version %d has range %v",
			ErrInvalid, r.ID, r.Range, r.Epoch.Version, o.Range)
	case r.Epoch.ConfVer == o.Epoch.ConfVer && !samePeers(r.Peers, o.Peers):
		return fmt.Errorf("%w: heartbeat from region %d has peers %v, but conf version %d has peers %v",
			ErrInvalid, r.ID, r.Peers, r.Epoch.ConfVer, o.Peers)
	}
	return nil
}

// samePeers reports whether two lists contain the same peers, in any order.
func samePeers(a, b []region.Peer) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(p region.Peer) bool { return !slices.Contains(b, p) })
}

// overlaps returns the ids of the other regions that r replaces, in key order. If any of them has
// an equal or higher version, the heartbeat is out of date and overlaps returns ErrStale.
func (rs *regions) overlaps(r region.Region) (ids []uint64, err error) {
	from, to := rs.overlapping(r.Range)
	for _, other := range rs.ordered[from:to] {
		o := other.Region
		switch {
		case o.ID == r.ID:
		case o.Epoch.Version >= r.Epoch.Version:
			return nil, fmt.Errorf(
				"heartbeat from region %d %v with epoch %v: %w: it overlaps region %d %v with epoch %v",
				r.ID, r.Range, r.Epoch, ErrStale, o.ID, o.Range, o.Epoch)
		default:
			ids = append(ids, o.ID)
		}
	}
	return ids, nil
}

// put stores info in ordered, byID and loads. It replaces old (the region's previous record, or
// nil) and all regions that info overlaps. Most heartbeats don't change the range and should not
// move the elements of ordered.
func (rs *regions) put(info RegionInfo, old *RegionInfo) {
	rs.addLoad(&info, 1)
	if old != nil {
		rs.addLoad(old, -1)
	}
	if old != nil && old.Region.Range.Equal(info.Region.Range) {
		*old = info // common case: the range is unchanged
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

// addLoad adds a region to the load of each store that hosts one of its peers, including learners.
// sign is 1 to add the region or -1 to subtract it.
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

// overlapping returns bounds such that ordered[from:to] holds the regions that overlap r. If there
// are none, both bounds are the index where a region with this range would be inserted.
func (rs *regions) overlapping(r region.Range) (from, to int) {
	from = rs.firstEndingAfter(r.Start)
	to = from
	for to < len(rs.ordered) && rs.ordered[to].Region.Range.Overlaps(r) {
		to++
	}
	return from, to
}

// coverAllKeys reports whether every key belongs to a known region.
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

// byKey returns the region that contains key, if the view has one. It takes logarithmic time.
func (rs *regions) byKey(key []byte) (RegionInfo, bool) {
	if i, ok := rs.position(key); ok {
		return *rs.ordered[i], true
	}
	return RegionInfo{}, false
}

// previous returns the left neighbour of the region that contains key, that is, the region that
// ends where that one starts. It returns false unless both regions are in the view.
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

// position returns the index in ordered of the region that contains key.
func (rs *regions) position(key []byte) (int, bool) {
	i := rs.firstEndingAfter(key)
	return i, i < len(rs.ordered) && rs.ordered[i].Region.Range.Contains(key)
}

// firstEndingAfter returns the index in ordered of the first region that ends after key, or the
// number of regions if none does. An empty end sorts after every key. It uses binary search.
func (rs *regions) firstEndingAfter(key []byte) int {
	return sort.Search(len(rs.ordered), func(i int) bool {
		end := rs.ordered[i].Region.Range.End
		return len(end) == 0 || bytes.Compare(end, key) > 0
	})
}

// scan returns the first limit regions that overlap keyRange, in key order, or none if limit <= 0.
// The scan continues past gaps in the view.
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

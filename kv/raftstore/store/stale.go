// The check for stale peers. A peer may have been removed, or its region merged, while its store
// was away. Only the scheduler can tell.

package store

import (
	"bytes"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// Scheduler answers the questions of a StaleCheck. Its answers may be outdated.
type Scheduler interface {
	// Region returns the region with this id; false if the scheduler knows none.
	Region(id uint64) (region.Region, bool, error)
	// Regions returns the regions that have keys of a range, in key order. If there are many, it
	// may return only the first ones.
	Regions(keys region.Range) ([]region.Region, error)
}

// Reporter is the driver of a store. It turns the scheduler's answers into the events CurrentRegion
// and UnknownRegion.
type Reporter interface {
	ReportRegion(current region.Region)
	ReportUnknownRegion(regionID uint64, holders []region.Region)
}

// StaleCheck chooses the regions that a store asks the scheduler about. The zero value is ready to
// use.
type StaleCheck struct {
	last uint64 // the id of the region that the last call of Round chose in rotation
}

// Round asks the scheduler about every peer that is Leaderless, and about one more peer, which it
// chooses in rotation. The rotation finds removed peers that never become Leaderless: such a peer
// may hibernate, or may lead without checking its quorum. views are the store's newest views,
// ascending by region. The driver calls Round every few seconds, outside the loop. The first
// error of the scheduler ends the round.
func (c *StaleCheck) Round(views []replica.View, scheduler Scheduler, to Reporter) error {
	// next is the index of the view that the rotation chooses. After the last region, IndexFunc
	// returns -1, and the rotation begins again with the first region.
	afterLast := func(v replica.View) bool { return v.Region.ID > c.last }
	next := max(0, slices.IndexFunc(views, afterLast))
	var all []region.Region // read when the first region is unknown
	for i := range views {
		if i != next && !views[i].Leaderless {
			continue
		}
		r := &views[i].Region
		if i == next {
			c.last = r.ID
		}
		current, known, err := scheduler.Region(r.ID)
		if err != nil {
			return err
		}
		if known {
			to.ReportRegion(current)
			continue
		}
		if all == nil {
			if all, err = allRegions(scheduler); err != nil {
				return err
			}
		}
		to.ReportUnknownRegion(r.ID, holdersOf(r, all))
	}
	return nil
}

// allRegions returns the regions that the scheduler knows, in key order.
func allRegions(scheduler Scheduler) (all []region.Region, _ error) {
	var rest region.Range
	for {
		page, err := scheduler.Regions(rest)
		if err != nil || len(page) == 0 {
			return all, err
		}
		all = append(all, page...)
		rest.Start = page[len(page)-1].Range.End
		if len(rest.Start) == 0 {
			return all, nil
		}
	}
}

// holdersOf returns the regions that have keys of r. It returns none if r may still exist, because
// the store takes the holders as proof that r was merged away.
func holdersOf(r *region.Region, all []region.Region) (holders []region.Region) {
	if mayHaveMovedLeft(r, all) {
		return nil
	}
	for _, other := range all {
		if other.Range.Overlaps(r.Range) {
			holders = append(holders, other)
		}
	}
	return holders
}

// mayHaveMovedLeft reports whether r may have taken over its left neighbour, and split off all its
// old keys. The scheduler forgets a region when a new region of its split reports first. That
// leaves a gap:
//
//	this store      [ region 1             )[ region 2 )
//	the cluster     [ region 2 )[ region 4 )[ region 3 )
//	the scheduler               [ region 4 )[ region 3 )
//
// All keys between the gap and the old keys have belonged to r since, so their regions have higher
// Versions. A gap beyond an older region is not that of r.
func mayHaveMovedLeft(r *region.Region, all []region.Region) bool {
	start := r.Range.Start // newer regions have the keys from here to the old keys
	for _, left := range slices.Backward(all) {
		if bytes.Compare(left.Range.Start, start) >= 0 {
			continue
		}
		gap := len(left.Range.End) > 0 && bytes.Compare(left.Range.End, start) < 0
		if gap || left.ID == r.ID { // r may have reported during this round
			return true
		}
		if left.Epoch.Version <= r.Epoch.Version {
			return false
		}
		start = left.Range.Start
	}
	return len(start) > 0
}

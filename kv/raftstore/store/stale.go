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
	lookup := holderLookup{scheduler: scheduler}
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
		holders, err := lookup.holdersOf(r)
		if err != nil {
			return err
		}
		to.ReportUnknownRegion(r.ID, holders)
	}
	return nil
}

// holderLookup finds the holders of unknown regions, for one round.
type holderLookup struct {
	scheduler Scheduler
	all       []region.Region // nil until it is needed, because it can take many calls
}

// holdersOf returns the regions that have keys of r. The store takes newer holders as proof that r
// was merged away, so holdersOf returns none if r may have moved left.
func (l *holderLookup) holdersOf(r *region.Region) ([]region.Region, error) {
	holders, err := l.scheduler.Regions(r.Range)
	if err != nil {
		return nil, err
	}
	looksReplaced := len(holders) > 0 && holders[0].Epoch.Version > r.Epoch.Version
	if !looksReplaced || len(r.Range.Start) == 0 {
		return holders, nil
	}
	if l.all == nil {
		l.all, err = allRegions(l.scheduler)
	}
	if err != nil || mayHaveMovedLeft(r, l.all) {
		return nil, err
	}
	// The first answer can be newer than the list in which we have looked for a gap.
	elsewhere := func(other region.Region) bool { return !other.Range.Overlaps(r.Range) }
	return slices.DeleteFunc(slices.Clone(l.all), elsewhere), nil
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

// mayHaveMovedLeft reports whether r may have taken over its left neighbour, and split off all its
// old keys. The scheduler forgets a region when a new region of its split reports first. That
// leaves a gap:
//
//	this store      [ region 1             )[ region 2 )
//	the cluster     [ region 2 )[ region 4 )[ region 3 )
//	the scheduler               [ region 4 )[ region 3 )
//
// All keys between the gap and the old keys have belonged to r since, so their regions have higher
// Versions. A gap beyond an older region is not r's gap, unless the list lacks a merge that the
// scheduler has missed, or that happened between two pages of allRegions.
func mayHaveMovedLeft(r *region.Region, all []region.Region) bool {
	start := r.Range.Start // newer regions have the keys from here to the old keys
	for _, left := range slices.Backward(all) {
		if left.ID == r.ID {
			return true // the scheduler's regions have changed during this round
		}
		if bytes.Compare(left.Range.Start, start) >= 0 {
			continue
		}
		if len(left.Range.End) > 0 && bytes.Compare(left.Range.End, start) < 0 {
			return true // a gap
		}
		if left.Epoch.Version <= r.Epoch.Version {
			return false
		}
		start = left.Range.Start
	}
	return len(start) > 0
}

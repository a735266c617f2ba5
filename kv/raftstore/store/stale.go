// The check for stale peers. A peer may have been removed, or its region merged, while its store
// was away. Only the scheduler can tell.

package store

import (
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
		holders, err := scheduler.Regions(r.Range)
		if err != nil {
			return err
		}
		to.ReportUnknownRegion(r.ID, holders)
	}
	return nil
}

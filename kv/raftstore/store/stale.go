// Checking for stale peers. A peer may have been removed, or its region merged, while its store was
// offline. Only the scheduler can tell.

package store

import (
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
)

// Scheduler answers a StaleCheck's queries. Its answers may be out of date.
type Scheduler interface {
	// Region returns the region with this id, or false if the scheduler doesn't know it.
	Region(id uint64) (region.Region, bool, error)
	// Regions returns the regions that overlap a range, in key order. If there are many, it may
	// return only the first ones.
	Regions(keys region.Range) ([]region.Region, error)
}

// Reporter is a store's driver. It turns the scheduler's answers into CurrentRegion and
// UnknownRegion events.
type Reporter interface {
	ReportRegion(current region.Region)
	ReportUnknownRegion(regionID uint64, holders []region.Region)
}

// StaleCheck chooses which regions a store asks the scheduler about. The zero value is ready to
// use.
type StaleCheck struct {
	last uint64 // the id of the region that the last call to Round chose in rotation
}

// Round asks the scheduler about every Leaderless peer, plus one more peer chosen in rotation. The
// rotation finds removed peers that never become Leaderless: such a peer may be hibernating, or
// leading without checking its quorum. views holds the store's latest views, in ascending region
// order. The driver calls Round every few seconds, outside the loop. The round stops at the first
// scheduler error.
func (c *StaleCheck) Round(views []replica.View, scheduler Scheduler, to Reporter) error {
	// next is the index of the view chosen by the rotation. After the last region, IndexFunc
	// returns -1 and the rotation wraps around to the first.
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

// Flow: how much clients read and write in each region, and which regions are hot.

package cluster

import (
	"cmp"
	"slices"
)

const (
	// keyCost is the cost of finding one key, expressed in bytes.
	keyCost = 256
	// minHeat is the minimum heat of a hot region: 64 KiB or 256 small pairs per second.
	minHeat = 64 << 10
)

// Rate is an amount of data per second.
type Rate struct{ Bytes, Keys uint64 }

// Flow is how much clients read and write in a region.
type Flow struct {
	Read, Written Rate
	Measured      bool // false if the leader is too new to have measured the rates
}

// Heat is the work a hot region generates, in bytes per second. Reads are work for the leader;
// writes are work for all replicas.
type Heat struct{ Read, Write int64 }

// HotRegion is a region with nonzero Heat.
type HotRegion struct {
	ID uint64
	Heat
}

// heat returns the work the rate generates, in bytes per second. It returns 0 below minHeat, where
// a move is not worth the cost. It caps both parts of the rate so that sums of heat can't overflow,
// even if a store reports absurd rates.
func (r Rate) heat() int64 {
	h := int64(min(r.Bytes, 1<<40) + keyCost*min(r.Keys, 1<<32))
	if h >= minHeat {
		return h
	}
	return 0
}

// recentHeat is the heat from a region's latest heartbeats, newest first.
type recentHeat [3]Heat

// median returns the median of the three heat values, separately for reads and writes, so a single
// burst or pause is ignored.
func (h recentHeat) median() Heat {
	middle := func(a, b, c int64) int64 {
		low, high := min(a, b), max(a, b)
		return max(low, min(high, c)) // c, clamped between low and high
	}
	return Heat{
		Read:  middle(h[0].Read, h[1].Read, h[2].Read),
		Write: middle(h[0].Write, h[1].Write, h[2].Write),
	}
}

// updateWithFlow applies a heartbeat to c.regions and updates the region's heat.
//
// If the heartbeat has no measured flow, the region keeps its old flow. Otherwise a hot region
// would look idle after every leadership transfer. After a split or merge, the old flow and heat
// are dropped because they belong to a different range.
func (c *Cluster) updateWithFlow(info RegionInfo) (HeartbeatResult, error) {
	id := info.Region.ID
	reported := info.Flow
	var recent recentHeat
	if old := c.regions.byID[id]; old != nil && old.Region.Epoch.Version == info.Region.Epoch.Version {
		recent = c.hot[id]
		if !reported.Measured {
			info.Flow = old.Flow
		}
	}

	result, err := c.regions.update(info)
	if err != nil {
		return result, err
	}

	for _, removed := range result.Removed {
		delete(c.hot, removed)
	}
	if reported.Measured {
		newest := Heat{Read: reported.Read.heat(), Write: reported.Written.heat()}
		recent = recentHeat{newest, recent[0], recent[1]}
	}
	if recent == (recentHeat{}) {
		delete(c.hot, id)
	} else {
		c.hot[id] = recent
	}
	return result, nil
}

// HotRegions returns the regions that were hot in two of their last three heartbeats, hottest
// first.
func (c *Cluster) HotRegions() (hot []HotRegion) {
	for id, recent := range c.hot {
		if h := recent.median(); h != (Heat{}) {
			hot = append(hot, HotRegion{id, h})
		}
	}
	slices.SortFunc(hot, func(a, b HotRegion) int {
		return cmp.Or(cmp.Compare(b.Read+b.Write, a.Read+a.Write), cmp.Compare(a.ID, b.ID))
	})
	return hot
}

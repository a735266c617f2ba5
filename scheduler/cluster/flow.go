// Flow: how much clients read and write in each region, and which regions are hot.

package cluster

import (
	"cmp"
	"slices"
)

const (
	// keyCost is the work of finding one key, expressed in bytes.
	keyCost = 256
	// minHeat is the lowest heat of a hot region: 64 KiB or 256 small pairs per second.
	minHeat = 64 << 10
)

// Rate is an amount of data per second.
type Rate struct{ Bytes, Keys uint64 }

// Flow is what clients read and write in a region.
type Flow struct {
	Read, Written Rate
	Measured      bool // false: the leader is too new to have measured the rates
}

// Heat is the work that a hot region causes, in bytes per second. Reads are work for the leader,
// writes for all replicas.
type Heat struct{ Read, Write int64 }

// HotRegion is a region whose Heat is not zero.
type HotRegion struct {
	ID uint64
	Heat
}

// heat returns the work that the rate causes, in bytes per second. It returns 0 below minHeat,
// where a move is not worth its cost. It caps both parts of the rate, so that sums of heat can't
// overflow even if a store reports absurd rates.
func (r Rate) heat() int64 {
	h := int64(min(r.Bytes, 1<<40) + keyCost*min(r.Keys, 1<<32))
	if h >= minHeat {
		return h
	}
	return 0
}

// recentHeat is the heat in the last heartbeats of a region, the newest first.
type recentHeat [3]Heat

// median returns the median of the three heats, for reads and for writes separately. So a single
// burst or pause doesn't count.
func (h recentHeat) median() Heat {
	middle := func(a, b, c int64) int64 {
		low, high := min(a, b), max(a, b)
		return max(low, min(high, c)) // c, limited to the range from low to high
	}
	return Heat{
		Read:  middle(h[0].Read, h[1].Read, h[2].Read),
		Write: middle(h[0].Write, h[1].Write, h[2].Write),
	}
}

// updateWithFlow applies a heartbeat to c.regions, and updates the region's heat.
//
// If the heartbeat has no measured flow, the region keeps its old flow. Otherwise a hot region
// would look idle after each transfer of its leadership. After a split or a merge, the old flow and
// the old heat are dropped, because they belong to another range.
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

// HotRegions returns the regions that were hot in two of their last three heartbeats, the hottest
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

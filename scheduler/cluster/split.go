// Splits: which ones may happen, what they change, and which regions must split to get given
// boundaries.

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/region"
)

// MaxNewRegions is how many regions one split may create. A split is one entry of the region's log.
const MaxNewRegions = 256

// CheckSplit returns an error if r, as its leader describes it, can't be split into count more
// regions. Errors: ErrNotBootstrapped; ErrStale if the view has a newer epoch of the region;
// ErrInvalid.
func (c *Cluster) CheckSplit(r region.Region, count int) error {
	if !c.meta.Bootstrapped {
		return ErrNotBootstrapped
	}
	if err := checkRegion(RegionInfo{Region: r}); err != nil {
		return err
	}
	if count < 1 || count > MaxNewRegions {
		return fmt.Errorf("%w: a split of region %d into %d more regions: use 1 to %d",
			ErrInvalid, r.ID, count, MaxNewRegions)
	}
	if known := c.regions.byID[r.ID]; known != nil && r.Epoch.OlderThan(known.Region.Epoch) {
		return fmt.Errorf("split of region %d: %w: its epoch is %v, %v is known",
			r.ID, ErrStale, r.Epoch, known.Region.Epoch)
	}
	return nil
}

// ReportSplit updates the view with all regions that a split has left, in key order. It reports
// whether the view has changed. The new regions are probably led by the store that led the old one;
// their heartbeats correct this. Errors: ErrNotBootstrapped, ErrInvalid.
func (c *Cluster) ReportSplit(parts []region.Region) (changed bool, err error) {
	var before RegionInfo // the region that was split
	for _, r := range parts {
		if known := c.regions.byID[r.ID]; known != nil && before.Leader.StoreID == 0 {
			before = *known
		}
	}
	for _, r := range parts {
		info := RegionInfo{Region: r, Reported: before.Reported}
		info.Leader, _ = r.PeerOn(before.Leader.StoreID)
		for _, p := range r.Peers {
			old, _ := before.Region.PeerOn(p.StoreID)
			if slices.Contains(before.Learners, old.ID) {
				info.Learners = append(info.Learners, p.ID)
			}
		}
		result, err := c.RegionHeartbeat(info)
		if err != nil && !errors.Is(err, ErrStale) { // a heartbeat may have come earlier
			return changed, err
		}
		changed = changed || result.Meta
	}
	return changed, nil
}

// Split is a region, and the keys at which it must split, in order.
type Split struct {
	RegionInfo
	Keys [][]byte
}

// SplitsAt returns splits after which each key is the start of a region, except for the keys in
// left: their region is unknown, or must split more than once. A key that already starts a region
// appears in neither result.
func (c *Cluster) SplitsAt(keys [][]byte) (splits []Split, left [][]byte) {
	keys = slices.SortedFunc(slices.Values(keys), bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	for _, key := range keys {
		info, known := c.regions.byKey(key)
		if !known {
			left = append(left, key)
			continue
		}
		if bytes.Equal(info.Region.Range.Start, key) {
			continue
		}
		if len(splits) == 0 || splits[len(splits)-1].Region.ID != info.Region.ID {
			splits = append(splits, Split{RegionInfo: info})
		}
		last := &splits[len(splits)-1]
		if len(last.Keys) == MaxNewRegions {
			left = append(left, key)
			continue
		}
		last.Keys = append(last.Keys, key)
	}
	return splits, left
}

// Splits: which are allowed, what they change, and which regions must split to produce given
// boundaries.

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/region"
)

// Limits on one split, which is a single entry in the region's log. Stores have the same limits.
const (
	MaxNewRegions = 2048
	maxSplitBytes = 1 << 20 // total across all keys
)

// CheckSplit returns an error if r, as described by its leader, can't be split into count
// additional regions. Errors: ErrNotBootstrapped; ErrStale if the view has a newer epoch for the
// region; ErrInvalid.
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
		return fmt.Errorf("split of region %d: %w: its epoch is %v, but %v is known",
			r.ID, ErrStale, r.Epoch, known.Region.Epoch)
	}
	return nil
}

// ReportSplit updates the view after a split and reports whether it changed. parts lists all the
// regions that result from the split, in key order.
//
// ReportSplit assumes that the store that led the old region leads all the parts. If not, their
// heartbeats correct the view. Errors: ErrNotBootstrapped, ErrInvalid.
func (c *Cluster) ReportSplit(parts []region.Region) (changed bool, err error) {
	// Find the record of the region that was split. One of the parts keeps its id. If several parts
	// are already known, use the first one that has a leader.
	var before RegionInfo
	for _, r := range parts {
		foundLeader := before.Leader.StoreID != 0
		if known := c.regions.byID[r.ID]; known != nil && !foundLeader {
			before = *known
		}
	}

	// Apply a heartbeat for each part, with its leader and learners on the same stores as those of
	// the old region.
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
		if err != nil && !errors.Is(err, ErrStale) { // stale: the part's own heartbeat arrived first
			return changed, err
		}
		changed = changed || result.Meta
	}
	return changed, nil
}

// Split is a region and the keys at which it must split, in order.
type Split struct {
	RegionInfo
	Keys [][]byte
}

// SplitsAt returns the splits that make each key the start of a region. The second result lists the
// keys these splits don't cover, either because the key's region is unknown or because the region's
// split has already reached its limits. A key that already starts a region appears in neither
// result.
func (c *Cluster) SplitsAt(keys [][]byte) (splits []Split, left [][]byte) {
	keys = slices.SortedFunc(slices.Values(keys), bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	size := 0 // key bytes seen so far in the last split's region
	for _, key := range keys {
		info, known := c.regions.byKey(key)
		if !known {
			left = append(left, key)
			continue
		}
		if bytes.Equal(info.Region.Range.Start, key) {
			continue
		}
		// The keys are sorted, so keys in the same region are adjacent.
		if len(splits) == 0 || splits[len(splits)-1].Region.ID != info.Region.ID {
			splits = append(splits, Split{RegionInfo: info})
			size = 0
		}
		size += len(key)
		last := &splits[len(splits)-1]
		if len(last.Keys) == MaxNewRegions || (size > maxSplitBytes && len(last.Keys) > 0) {
			left = append(left, key)
			continue
		}
		last.Keys = append(last.Keys, key)
	}
	return splits, left
}

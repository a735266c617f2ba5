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

// The limits of one split, which is a single entry in the region's log. Stores have them too.
const (
	MaxNewRegions = 2048
	maxSplitBytes = 1 << 20 // counts all keys together
)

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
		return fmt.Errorf("split of region %d: %w: its epoch is %v, but %v is known",
			r.ID, ErrStale, r.Epoch, known.Region.Epoch)
	}
	return nil
}

// ReportSplit updates the view after a split. parts are all regions that result from the split, in
// key order. It reports whether the view has changed.
//
// ReportSplit assumes that the store that led the old region leads all parts. If that is wrong,
// their heartbeats correct it. Errors: ErrNotBootstrapped, ErrInvalid.
func (c *Cluster) ReportSplit(parts []region.Region) (changed bool, err error) {
	// Find the record of the region that was split. One of the parts has kept its id. If several
	// parts are known already, the first one with a leader counts.
	var before RegionInfo
	for _, r := range parts {
		foundLeader := before.Leader.StoreID != 0
		if known := c.regions.byID[r.ID]; known != nil && !foundLeader {
			before = *known
		}
	}

	// Apply a heartbeat for each part. Its leader and its learners are on the same stores as the
	// leader and the learners of the old region.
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
		if err != nil && !errors.Is(err, ErrStale) { // stale: the part's own heartbeat came first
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

// SplitsAt returns the splits that make each key the start of a region. Its second result has the
// keys that these splits don't cover: the key's region is unknown, or the region's split has
// reached its limits already. A key that already starts a region appears in neither result.
func (c *Cluster) SplitsAt(keys [][]byte) (splits []Split, left [][]byte) {
	keys = slices.SortedFunc(slices.Values(keys), bytes.Compare)
	keys = slices.CompactFunc(keys, bytes.Equal)
	size := 0 // the bytes of the keys in the last split's region so far
	for _, key := range keys {
		info, known := c.regions.byKey(key)
		if !known {
			left = append(left, key)
			continue
		}
		if bytes.Equal(info.Region.Range.Start, key) {
			continue
		}
		// The keys are sorted, so the keys of one region follow each other.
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

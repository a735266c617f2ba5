// Region heartbeats, queries, and the validation of heartbeats.

package cluster

import (
	"fmt"
	"slices"

	"tinykv/kv/region"
)

// The limits of a region in a heartbeat. They bound the size of the region's saved record.
const (
	MaxPeers    = 255
	maxKeyBytes = 16 << 10 // stores don't split at a longer key (engine.MaxKeySize)
)

// RegionInfo is what a region's leader reports. Treat it as immutable.
type RegionInfo struct {
	Region          region.Region
	Leader          region.Peer // zero if it is unknown, as after a restart of the scheduler
	Term            uint64      // the leader's Raft term; 0 if no leader has reported this epoch
	ApproximateSize uint64      // bytes
	ApproximateKeys uint64
	Flow            Flow

	// Ids of peers. Usually all three are empty.
	Learners []uint64 // have no vote
	Pending  []uint64 // lack log entries, and can't replace another peer yet
	Down     []uint64 // don't respond to the leader

	// Times by the scheduler's clock, in milliseconds since 1970; 0: unknown.
	Reported  int64 // when this heartbeat arrived
	DownSince int64 // since when Down has had exactly these peers; RegionHeartbeat sets it
}

// HeartbeatResult is what a heartbeat has changed.
type HeartbeatResult struct {
	Meta    bool     // the epoch is new: save the region
	Leader  bool     // another peer leads; a new term alone doesn't count
	Removed []uint64 // ids of the outdated regions that this one has replaced
}

// RegionHeartbeat updates the view from the heartbeat of a region's leader. Errors:
// ErrNotBootstrapped; ErrStale, which is normal after a split or a change of leader; ErrInvalid.
func (c *Cluster) RegionHeartbeat(info RegionInfo) (HeartbeatResult, error) {
	if !c.meta.Bootstrapped {
		return HeartbeatResult{}, ErrNotBootstrapped
	}
	if err := checkSize(info.Region); err != nil {
		return HeartbeatResult{}, err
	}
	if err := checkRegion(info); err != nil {
		return HeartbeatResult{}, err
	}
	if len(info.Down) > 0 {
		info.DownSince = info.Reported
		if old := c.regions.byID[info.Region.ID]; old != nil && slices.Equal(old.Down, info.Down) {
			info.DownSince = old.DownSince
		}
	}
	return c.updateWithFlow(info)
}

// RegionByKey returns the region that contains key, or false if it is unknown.
func (c *Cluster) RegionByKey(key []byte) (RegionInfo, bool) { return c.regions.byKey(key) }

// PreviousRegion returns the region before the one that contains key. It returns false at the start
// of the key space, and if either region is unknown.
func (c *Cluster) PreviousRegion(key []byte) (RegionInfo, bool) { return c.regions.previous(key) }

// RegionByID returns the region with this id, or false.
func (c *Cluster) RegionByID(id uint64) (RegionInfo, bool) {
	return found(c.regions.byID[id])
}

// ScanRegions returns the regions that overlap keys, in key order, at most limit. It returns none
// if limit is not positive. Unknown regions leave gaps.
func (c *Cluster) ScanRegions(keys region.Range, limit int) []RegionInfo {
	return c.regions.scan(keys, limit)
}

// CoversAllKeys reports whether the region of every key is known.
func (c *Cluster) CoversAllKeys() bool { return c.regions.coverAllKeys() }

// RegionCount returns how many regions are known.
func (c *Cluster) RegionCount() int { return len(c.regions.ordered) }

// Regions returns all regions in key order, to be saved.
func (c *Cluster) Regions() []region.Region {
	all := make([]region.Region, 0, len(c.regions.ordered))
	for _, info := range c.regions.ordered {
		all = append(all, info.Region)
	}
	return all
}

// checkSize returns ErrInvalid if a region exceeds maxKeyBytes or MaxPeers.
func checkSize(r region.Region) error {
	if n := max(len(r.Range.Start), len(r.Range.End)); n > maxKeyBytes {
		return fmt.Errorf("%w: region %d has a %d-byte key: use at most %d bytes", ErrInvalid, r.ID, n, maxKeyBytes)
	}
	if len(r.Peers) > MaxPeers {
		return fmt.Errorf("%w: region %d has %d peers: use at most %d", ErrInvalid, r.ID, len(r.Peers), MaxPeers)
	}
	return nil
}

// checkRegion validates the fields of a heartbeat.
func checkRegion(info RegionInfo) error {
	r := info.Region
	switch {
	case r.ID == 0:
		return fmt.Errorf("%w: region id 0: use AllocID", ErrInvalid)
	case r.Epoch.ConfVer == 0 || r.Epoch.Version == 0:
		return fmt.Errorf("%w: epoch %v of region %d: its numbers start at 1", ErrInvalid, r.Epoch, r.ID)
	case r.Range.IsEmpty():
		return fmt.Errorf("%w: range %v of region %d is empty", ErrInvalid, r.Range, r.ID)
	case len(r.Peers) == 0:
		return fmt.Errorf("%w: region %d has no peers", ErrInvalid, r.ID)
	}
	for i, p := range r.Peers {
		if p.ID == 0 || p.StoreID == 0 {
			return fmt.Errorf("%w: peer %v of region %d", ErrInvalid, p, r.ID)
		}
		for _, earlier := range r.Peers[:i] {
			if earlier.ID == p.ID || earlier.StoreID == p.StoreID {
				return fmt.Errorf("%w: peers %v and %v of region %d have the same id or store",
					ErrInvalid, earlier, p, r.ID)
			}
		}
	}
	if info.Leader != (region.Peer{}) && !slices.Contains(r.Peers, info.Leader) {
		return fmt.Errorf("%w: leader %v of region %d is not one of its peers", ErrInvalid, info.Leader, r.ID)
	}
	return nil
}

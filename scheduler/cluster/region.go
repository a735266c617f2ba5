// Region heartbeats, queries and heartbeat validation.

package cluster

import (
	"fmt"
	"slices"

	"tinykv/kv/region"
)

// Limits on a region in a heartbeat. They bound the size of the region's saved record.
const (
	MaxPeers    = 255
	maxKeyBytes = 16 << 10 // stores don't split at a longer key (engine.MaxKeySize)
)

// RegionInfo is what a region's leader reports. Treat it as immutable.
type RegionInfo struct {
	Region          region.Region
	Leader          region.Peer // zero if unknown, for example after a scheduler restart
	Term            uint64      // the leader's Raft term; 0 if no leader has reported this epoch
	ApproximateSize uint64      // bytes
	ApproximateKeys uint64
	Flow            Flow

	// Peer ids. All three lists are usually empty.
	Learners []uint64 // have no vote
	Pending  []uint64 // are missing log entries and can't replace another peer yet
	Down     []uint64 // aren't responding to the leader

	// Times on the scheduler's clock, in milliseconds since 1970; 0 means unknown.
	Reported  int64 // when this heartbeat arrived
	DownSince int64 // when Down last changed to exactly these peers; set by RegionHeartbeat
}

// HeartbeatResult describes what a heartbeat changed.
type HeartbeatResult struct {
	Meta    bool     // the epoch is new: save the region
	Leader  bool     // the leader changed; a new term alone doesn't count
	Removed []uint64 // ids of the outdated regions that this one replaced
}

// RegionHeartbeat updates the view from a region leader's heartbeat. Errors: ErrNotBootstrapped;
// ErrStale, which is normal after a split or a leader change; ErrInvalid.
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
// of the key space or if either region is unknown.
func (c *Cluster) PreviousRegion(key []byte) (RegionInfo, bool) { return c.regions.previous(key) }

// RegionByID returns the region with the given id, or false.
func (c *Cluster) RegionByID(id uint64) (RegionInfo, bool) {
	return found(c.regions.byID[id])
}

// ScanRegions returns at most limit regions that overlap keys, in key order. It returns none if
// limit is not positive. Unknown regions leave gaps.
func (c *Cluster) ScanRegions(keys region.Range, limit int) []RegionInfo {
	return c.regions.scan(keys, limit)
}

// CoversAllKeys reports whether every key is in a known region.
func (c *Cluster) CoversAllKeys() bool { return c.regions.coverAllKeys() }

// RegionCount returns the number of known regions.
func (c *Cluster) RegionCount() int { return len(c.regions.ordered) }

// Regions returns all regions in key order, for saving.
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

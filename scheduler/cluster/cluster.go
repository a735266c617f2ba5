// Cluster: its durable state, how it is bootstrapped and how it changes.

package cluster

import (
	"fmt"

	"tinykv/kv/region"
)

// Meta is the state that only the scheduler has, so it must be durable before it takes effect.
type Meta struct {
	ClusterID    uint64 // random, chosen when the scheduler first starts; never 0
	API          API
	Bootstrapped bool
	Stores       []Store // in ascending id order
}

// Change is a decision that must be made durable before it takes effect. The caller must call
// IDs.Skip(LastID), save Regions if there are any, save Meta and call Cluster.Commit, in that
// order.
type Change struct {
	Meta    Meta
	Regions []region.Region // a cluster's first region; otherwise empty
	LastID  uint64          // the highest id in the change; neither it nor any lower id may be allocated
}

// Cluster is the scheduler's view of the cluster. It is not safe for concurrent use.
type Cluster struct {
	meta    Meta
	stores  map[uint64]StoreInfo
	regions regions
	hot     map[uint64]recentHeat // by region; only regions with recent heat
}

// New restores the cluster from saved state. If saved regions conflict, the newer one wins, as with
// heartbeats. Later heartbeats correct anything that is outdated. Error: ErrInvalid if the saved
// state violates a rule, for example with a cluster id of 0 or an invalid region.
func New(meta Meta, saved []region.Region) (*Cluster, error) {
	if meta.ClusterID == 0 {
		return nil, fmt.Errorf("%w: cluster id 0", ErrInvalid)
	}
	c := &Cluster{stores: map[uint64]StoreInfo{}, regions: newRegions(), hot: map[uint64]recentHeat{}}
	for _, s := range meta.Stores {
		// Only a store that is Up owns its address. Another store may have taken over the address
		// of an offline store or a tombstone.
		var err error
		switch s.State {
		case Up:
			err = c.checkStore(s)
		case Offline:
			err = checkIDAndAddress(s)
		}
		if err != nil {
			return nil, err
		}
		c.stores[s.ID] = StoreInfo{Store: s}
	}
	c.meta = meta
	if !meta.Bootstrapped {
		return c, nil // ignore any regions left behind by a crash during bootstrap
	}
	for _, r := range saved {
		if err := checkRegion(RegionInfo{Region: r}); err != nil {
			return nil, err
		}
		_, _ = c.regions.update(RegionInfo{Region: r}) // an error means that a newer region was also saved
	}
	return c, nil
}

// ID returns the cluster id, which is included in every request and response.
func (c *Cluster) ID() uint64 { return c.meta.ClusterID }

// Bootstrapped reports whether the cluster has its first store and region.
func (c *Cluster) Bootstrapped() bool { return c.meta.Bootstrapped }

// Bootstrap returns the change that creates the cluster with its first store s and its first
// region. The region must cover all keys and have a peer on s. Its other peers may be on stores
// that join later. All of these stores call Bootstrap with the same region, and only the first call
// succeeds. Errors: ErrBootstrapped, ErrInvalid.
func (c *Cluster) Bootstrap(s Store, first region.Region) (Change, error) {
	if c.meta.Bootstrapped {
		return Change{}, ErrBootstrapped
	}
	s.State = Up
	if err := c.checkStore(s); err != nil {
		return Change{}, err
	}
	if err := checkRegion(RegionInfo{Region: first}); err != nil {
		return Change{}, err
	}
	if len(first.Range.Start) > 0 || len(first.Range.End) > 0 {
		return Change{}, fmt.Errorf("%w: the first region must cover all keys, not %v", ErrInvalid, first.Range)
	}
	if _, ok := first.PeerOn(s.ID); !ok {
		return Change{}, fmt.Errorf("%w: the first region must have a peer on store %d", ErrInvalid, s.ID)
	}

	lastID := max(s.ID, first.ID)
	for _, p := range first.Peers {
		lastID = max(lastID, p.ID, p.StoreID)
	}
	meta := Meta{ClusterID: c.meta.ClusterID, API: c.meta.API, Bootstrapped: true, Stores: []Store{s}}
	return Change{Meta: meta, Regions: []region.Region{first}, LastID: lastID}, nil
}

// Commit applies a durable change. No other change may be decided between a decision and its
// Commit.
func (c *Cluster) Commit(change Change) {
	c.meta = change.Meta
	for _, s := range change.Meta.Stores {
		info := c.stores[s.ID]
		info.Store = s
		c.stores[s.ID] = info
	}
	for _, r := range change.Regions {
		_, _ = c.regions.update(RegionInfo{Region: r})
	}
}

// Stores: how they join, change address, send reports and are removed.

package cluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// StoreState is the state of a store in the cluster.
type StoreState uint8

// The store states, numbered as in the wire protocol.
const (
	Up        StoreState = iota // the store is serving
	Offline                     // its replicas are moving to other stores
	Tombstone                   // removed permanently
)

// LeaderPolicy specifies whether a store should lead regions. Among a region's stores, one with the
// highest policy value leads.
type LeaderPolicy int8

// The policies, with the names of the corresponding PD schedulers.
const (
	EvictLeaders   LeaderPolicy = iota - 1 // lead as few regions as possible (evict-leader-scheduler)
	BalanceLeaders                         // lead an equal share; the zero value (balance-leader-scheduler)
	GrantLeaders                           // lead as many regions as possible (grant-leader-scheduler)
)

// Label describes a store's location, such as zone=eu1. Replicas are placed on stores with
// different labels. A label is stored as it was typed, and compared by its CanonicalLabel form.
type Label struct {
	Key, Value string
}

// CanonicalLabel returns the form in which label keys and values are compared. Letter case doesn't
// count, as in PD, and neither do surrounding spaces.
func CanonicalLabel(text string) string { return strings.ToLower(strings.TrimSpace(text)) }

// SameLabel reports whether a and b are spellings of the same label key or value.
func SameLabel(a, b string) bool { return CanonicalLabel(a) == CanonicalLabel(b) }

// Store is a process that stores replicas. Treat it as immutable.
type Store struct {
	ID            uint64
	Address       string // host:port for clients and other stores
	StatusAddress string // host:port for metrics, or ""
	Version       string // its software version, or ""
	State         StoreState
	Labels        []Label
	Leaders       LeaderPolicy
}

// StoreStats is what a store reports about itself every few seconds.
type StoreStats struct {
	StoreID     uint64
	Capacity    uint64 // bytes
	Available   uint64 // bytes
	UsedSize    uint64 // bytes
	RegionCount uint32
	Busy        bool // it should not be given replicas
	StoreReport
}

// Load totals the replicas of known regions on one store.
type Load struct {
	Replicas int
	Leaders  int
	Bytes    int64 // approximate size of the replicas
}

// StoreInfo is a store, its last heartbeat and its load.
type StoreInfo struct {
	Store      Store
	Stats      StoreStats
	Load       Load
	LastMillis int64 // time of the last heartbeat on the scheduler's clock, in milliseconds since 1970; 0 if none
}

// PutStore returns the change that adds a store or updates its address, labels and version. Errors:
// ErrNotBootstrapped; ErrTombstone; ErrInvalid if the id is zero, or if the address is invalid or
// belongs to another store that is Up.
func (c *Cluster) PutStore(s Store) (Change, error) {
	if !c.meta.Bootstrapped {
		return Change{}, ErrNotBootstrapped
	}
	if err := c.checkStore(s); err != nil {
		return Change{}, err
	}
	if old, ok := c.stores[s.ID]; ok {
		s.State, s.Leaders = old.Store.State, old.Store.Leaders // only an administrator changes them
	}
	return c.changeStore(s), nil
}

// RemoveStore marks a store as a tombstone: it can't rejoin, and another store may reuse its
// address. Errors: ErrNotBootstrapped; ErrUnknownStore; ErrInvalid while any region has, or may
// have, a replica on the store.
func (c *Cluster) RemoveStore(id uint64) (Change, error) {
	info, err := c.Store(id)
	if err != nil {
		return Change{}, err
	}
	if !c.regions.coverAllKeys() {
		return Change{}, fmt.Errorf(
			"%w: not all regions are known, and one may have a replica on the store: start all stores and try again",
			ErrInvalid)
	}
	if n := info.Load.Replicas; n > 0 {
		return Change{}, fmt.Errorf("%w: replicas on the store: %d: drain it first, and let them move",
			ErrInvalid, n)
	}
	info.Store.State = Tombstone
	return c.changeStore(info.Store), nil
}

// RemoveFailedStore marks a store as a tombstone even if regions have replicas on it. The store may
// be unknown, for example after the scheduler has lost its data. Errors: ErrNotBootstrapped;
// ErrInvalid if id is zero.
func (c *Cluster) RemoveFailedStore(id uint64) (Change, error) {
	switch {
	case !c.meta.Bootstrapped:
		return Change{}, ErrNotBootstrapped
	case id == 0:
		return Change{}, fmt.Errorf("%w: store id 0", ErrInvalid)
	}
	s := c.stores[id].Store
	s.ID = id
	s.State = Tombstone
	return c.changeStore(s), nil
}

// DrainStore marks a store as offline, so its replicas must move to other stores. Errors:
// ErrNotBootstrapped; ErrUnknownStore; ErrTombstone.
func (c *Cluster) DrainStore(id uint64) (Change, error) {
	return c.editStore(id, func(s *Store) { s.State = Offline })
}

// UndrainStore marks an offline store as up again. Errors: any error from DrainStore; ErrInvalid if
// another store has taken its address.
func (c *Cluster) UndrainStore(id uint64) (Change, error) {
	change, err := c.editStore(id, func(s *Store) { s.State = Up })
	if err != nil {
		return Change{}, err
	}
	// Another store may have taken the address while this one was offline.
	if c.checkStore(c.stores[id].Store) != nil {
		return Change{}, fmt.Errorf("%w: another store has replaced store %d at its address", ErrInvalid, id)
	}
	return change, nil
}

// SetLeaderPolicy sets a store's leader policy. It returns the same errors as DrainStore.
func (c *Cluster) SetLeaderPolicy(id uint64, policy LeaderPolicy) (Change, error) {
	return c.editStore(id, func(s *Store) { s.Leaders = policy })
}

// editStore returns the change that applies edit to a copy of a store. A tombstone can't be edited.
func (c *Cluster) editStore(id uint64, edit func(*Store)) (Change, error) {
	info, err := c.Store(id)
	if err != nil {
		return Change{}, err
	}
	if info.Store.State == Tombstone {
		return Change{}, fmt.Errorf("store %d: %w", id, ErrTombstone)
	}
	edit(&info.Store)
	return c.changeStore(info.Store), nil
}

// changeStore returns the change that adds or replaces s.
func (c *Cluster) changeStore(s Store) Change {
	meta := c.meta
	others := slices.DeleteFunc(slices.Clone(meta.Stores), func(o Store) bool { return o.ID == s.ID })
	meta.Stores = append(others, s)
	slices.SortFunc(meta.Stores, func(a, b Store) int { return cmp.Compare(a.ID, b.ID) })
	return Change{Meta: meta, LastID: s.ID}
}

// StoreHeartbeat records a store's statistics. now is in milliseconds since 1970. Errors:
// ErrNotBootstrapped, ErrUnknownStore, ErrTombstone.
func (c *Cluster) StoreHeartbeat(stats StoreStats, now int64) error {
	if !c.meta.Bootstrapped {
		return ErrNotBootstrapped
	}
	info, ok := c.stores[stats.StoreID]
	switch {
	case !ok:
		return unknownStore(stats.StoreID)
	case info.Store.State == Tombstone:
		return fmt.Errorf("heartbeat from store %d: %w", stats.StoreID, ErrTombstone)
	}
	info.Stats = stats
	info.LastMillis = now
	c.stores[stats.StoreID] = info
	return nil
}

// Store returns the store with the given id. Errors: ErrNotBootstrapped, ErrUnknownStore.
func (c *Cluster) Store(id uint64) (StoreInfo, error) {
	if !c.meta.Bootstrapped {
		return StoreInfo{}, ErrNotBootstrapped
	}
	info, ok := c.stores[id]
	if !ok {
		return StoreInfo{}, unknownStore(id)
	}
	info.Load = c.regions.loads[id]
	return info, nil
}

// Stores returns all stores, including tombstones, in ascending id order.
func (c *Cluster) Stores() []StoreInfo {
	all := make([]StoreInfo, len(c.meta.Stores))
	for i, s := range c.meta.Stores {
		all[i] = c.stores[s.ID]
		all[i].Load = c.regions.loads[s.ID]
	}
	return all
}

// unknownStore wraps ErrUnknownStore in the text that TiKV clients use to recognize this error.
func unknownStore(id uint64) error {
	return fmt.Errorf("invalid store ID %d, not found: %w", id, ErrUnknownStore)
}

// checkIDAndAddress returns ErrInvalid if s has id 0 or an address that is not host:port.
func checkIDAndAddress(s Store) error {
	if s.ID == 0 {
		return fmt.Errorf("%w: store id 0: use AllocID", ErrInvalid)
	}
	if _, port, err := net.SplitHostPort(s.Address); err != nil || port == "" || port == "0" {
		return fmt.Errorf("%w: address %q of store %d is not host:port", ErrInvalid, s.Address, s.ID)
	}
	return nil
}

// checkStore returns an error if s has an invalid id or address, if s has been removed, or if
// another store that is Up has the same address.
func (c *Cluster) checkStore(s Store) error {
	if err := checkIDAndAddress(s); err != nil {
		return err
	}
	for _, known := range c.stores {
		isSameStore := known.Store.ID == s.ID
		holdsAddress := known.Store.State == Up && known.Store.Address == s.Address
		switch {
		case isSameStore && known.Store.State == Tombstone:
			return fmt.Errorf("store %d: %w", s.ID, ErrTombstone)
		case !isSameStore && holdsAddress:
			return fmt.Errorf("%w: store %d has address %s: check --data-dir and --addr; to replace that store, run "+
				"tinykv shell drain %[2]d and restart this one",
				ErrInvalid, known.Store.ID, s.Address)
		}
	}
	return nil
}

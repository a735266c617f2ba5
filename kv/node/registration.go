// Registration: how a store joins its cluster and finds the other stores.
//
//	Members ──► AllocID ──► saved in the data directory ──► Bootstrap, or PutStore ──► heartbeats
//
// The first store creates the cluster: its Bootstrap call specifies a region covering all keys,
// with one replica on that store. For other stores, Bootstrap has no effect, and PutStore tells the
// scheduler their address. They receive replicas later (replicas.go).

package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/node/datadir"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/region"
	"tinykv/kv/security"
	"tinykv/proto"
	"tinykv/scheduler/client"
)

const (
	callTimeout            = 2 * time.Second        // for one exchange with the scheduler
	registrationTimeout    = 10 * time.Second       // for all calls in a registration
	schedulerRetryInterval = 100 * time.Millisecond // between attempts while waiting
	waitingInterval        = 10 * time.Second       // between log lines about the same problem
)

// The versions that the two kinds of stores report to the scheduler. The kind is a suffix, because
// TiDB's tools compare only the part before the plus sign.
const (
	standaloneKind = proto.Version + "+standalone"
	replicatedKind = proto.Version + "+replicated"
)

// firstEpoch is the epoch of a region that has never changed.
var firstEpoch = region.Epoch{ConfVer: 1, Version: 1}

// registration is a store's link to the scheduler: what the store has registered there, and the
// addresses of the other stores.
type registration struct {
	scheduler *client.Client
	tls       *security.TLS
	system    system
	dir       *datadir.Dir
	data      engine.Engine
	self      client.Store // without the id
	log       *slog.Logger

	api        client.API // the API of the cluster
	registered bool       // the scheduler may know about the store

	// failures counts failed heartbeats. After a failure, the scheduler may have lost its records,
	// so the store reports itself and all its regions again.
	failures atomic.Uint64
	last     atomic.Pointer[lastTimestamp] // nil until the store has received a timestamp

	mu        sync.Mutex        // guards the fields below
	addresses map[uint64]string // by store id
	removed   map[uint64]bool   // ids of the stores removed from the cluster (tombstones)
}

// newRegistration creates a scheduler client. kind is standaloneKind or replicatedKind.
func (n *Node) newRegistration(kind string, data engine.Engine) (*registration, error) {
	pd, err := client.New(client.Options{
		Addrs:       n.schedulers,
		ClusterID:   n.dir.Identity().ClusterID,
		DialOptions: n.cfg.dialOptions(),
	})
	if err != nil {
		return nil, err
	}
	n.onClose(func(context.Context) error { return pd.Close() })
	m := &registration{
		scheduler: pd,
		tls:       n.cfg.TLS,
		system:    n.cfg.system,
		dir:       n.dir,
		data:      data,
		log:       n.cfg.Logger,
		self:      client.Store{Address: n.addr, StatusAddress: n.statusAddr, Version: kind},
		addresses: map[uint64]string{},
		removed:   map[uint64]bool{},
	}
	for _, key := range slices.Sorted(maps.Keys(n.cfg.Labels)) {
		m.self.Labels = append(m.self.Labels, client.Label{Key: key, Value: n.cfg.Labels[key]})
	}
	return m, nil
}

// join makes the store a member of the cluster. It returns true if this store created the cluster,
// now or in an earlier run, and the first region has not changed since. The caller must then create
// the first region on disk if it is missing, because the earlier run may have crashed before doing
// so.
func (m *registration) join(ctx context.Context) (created bool, err error) {
	members, err := m.awaitScheduler(ctx)
	if err != nil {
		return false, err
	}
	// The scheduler leader's address may differ from the one this store dialed.
	_, leader, _ := strings.Cut(members.Leader.URLs[0], "://")
	if err := checkReachable(m.self.Address, []string{leader}); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	if m.api, err = m.scheduler.API(ctx); err != nil {
		return false, err
	}

	// A new store obtains an id and saves it.
	if !m.dir.Identity().Joined() {
		if err := m.checkCluster(ctx); err != nil {
			return false, err
		}
		storeID, err := m.scheduler.AllocID(ctx)
		if err != nil {
			return false, err
		}
		if err := m.dir.Join(datadir.IDs{ClusterID: members.ClusterID, StoreID: storeID}); err != nil {
			return false, err
		}
	}

	if err := m.checkUnique(ctx); err != nil {
		return false, err
	}
	if created, err = m.register(ctx); err != nil {
		return false, err
	}
	// Find out now which stores have been removed, so that the transport rejects even their first
	// message.
	return created, m.loadAddresses(ctx)
}

// checkUnique returns an error if another process is running as this store. To the scheduler, such
// a duplicate looks like a store that has changed its address.
func (m *registration) checkUnique(ctx context.Context) error {
	self := m.store()
	old, err := m.scheduler.Store(ctx, self.ID)
	if err != nil || old.Store.StatusAddress == self.StatusAddress {
		return nil // the store is new or still at its old address
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	other, err := statusapi.GetVia(ctx, m.system.httpTransport(m.tls), m.tls.Scheme(), old.Store.StatusAddress)
	sameIDs := other.StoreID == self.ID && other.ClusterID == m.dir.Identity().ClusterID
	if err == nil && sameIDs {
		return fmt.Errorf("store %d is already running at %s, and this directory is a copy: use an empty --data-dir",
			self.ID, other.Store)
	}
	return nil
}

// awaitScheduler waits for the scheduler to respond and returns its members. It returns an error if
// the store belongs to another cluster.
func (m *registration) awaitScheduler(ctx context.Context) (client.Members, error) {
	var logged time.Time
	for {
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		members, err := m.scheduler.Members(attempt)
		cancel()
		if err == nil || errors.Is(err, client.ErrOtherCluster) {
			return members, m.adviseRecovery(err)
		}
		if time.Since(logged) >= waitingInterval {
			logged = time.Now()
			m.log.Info("waiting for the scheduler", "err", err)
		}
		if !every(ctx, schedulerRetryInterval) {
			return members, err
		}
	}
}

// adviseRecovery says what to do when the scheduler belongs to another cluster.
func (m *registration) adviseRecovery(err error) error {
	if !errors.Is(err, client.ErrOtherCluster) {
		return err
	}
	if m.self.Version == standaloneKind {
		return fmt.Errorf("%w: %s", err, restoreAdvice)
	}
	return fmt.Errorf("%w: correct --scheduler or --data-dir; or, if the scheduler has lost its data, restart it with "+
		"--recover-cluster %d", err, m.dir.Identity().ClusterID)
}

// checkCluster returns an error if the cluster belongs to a standalone store and so doesn't accept
// other stores.
func (m *registration) checkCluster(ctx context.Context) error {
	stores, err := m.scheduler.Stores(ctx)
	if errors.Is(err, client.ErrNotBootstrapped) {
		return nil
	}
	for _, s := range stores {
		if s.Store.Version == standaloneKind {
			return fmt.Errorf(
				"the scheduler belongs to the standalone store at %s, which has no replicas: "+
					"start a scheduler for the cluster (tinykv scheduler)", s.Store.Address)
		}
	}
	return err
}

// store returns the description that this store registers with the scheduler.
func (m *registration) store() client.Store {
	s := m.self
	s.ID = m.dir.Identity().StoreID
	return s
}

// firstRegion is the region this store uses to create a cluster. The region and its peer both take
// the store's id. No other region or peer has that id, because the scheduler allocates all ids from
// one sequence.
func (m *registration) firstRegion() region.Region {
	id := m.dir.Identity().StoreID
	return region.Region{ID: id, Epoch: firstEpoch, Peers: []region.Peer{{ID: id, StoreID: id}}}
}

// register registers the store and its addresses with the scheduler. See join for the result.
func (m *registration) register(ctx context.Context) (created bool, err error) {
	m.registered = true // even if the response is lost
	created, err = m.scheduler.Bootstrap(ctx, m.store(), m.firstRegion())
	if err == nil && !created {
		err = m.scheduler.PutStore(ctx, m.store())
	}
	if errors.Is(err, client.ErrInvalid) {
		m.registered = false // the scheduler rejected the store
	}
	if errors.Is(err, client.ErrTombstone) {
		return false, adviseNewStore(err)
	}
	if err != nil || created {
		return created, err
	}

	// This store may have created the cluster in an earlier run. If so, the first region has the
	// store's id.
	info, found, err := m.scheduler.RegionByID(ctx, m.firstRegion().ID)
	return found && info.Region.Epoch == firstEpoch, err
}

// adviseNewStore adds the remedy to the error for a store that has been removed from the cluster.
func adviseNewStore(err error) error {
	return fmt.Errorf("%w: to start a new store, use an empty --data-dir", err)
}

// timestamp fetches a timestamp from the scheduler and records it in m.last. It gives up after
// callTimeout so that requests don't wait long for a scheduler that is down.
func (m *registration) timestamp(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ts, err := m.scheduler.Timestamp(ctx)
	if err == nil {
		m.last.Store(&lastTimestamp{millis: ts.Physical, at: time.Now()})
	}
	return ts.Uint64(), err
}

// deadlockDetector returns the address of the store that leads the first region. All stores use its
// deadlock detector.
func (m *registration) deadlockDetector(ctx context.Context) (string, error) {
	first, _, err := m.scheduler.Region(ctx, nil) // the region containing the empty key
	if err != nil {
		return "", err
	}
	return m.Address(ctx, first.Leader.StoreID)
}

// loadAddresses caches all store addresses for Address and records which stores have been removed.
func (m *registration) loadAddresses(ctx context.Context) error {
	stores, err := m.scheduler.AllStores(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range stores {
		m.addresses[s.Store.ID] = s.Store.Address
		if s.Store.State == client.Tombstone {
			m.removed[s.Store.ID] = true
		}
	}
	return err
}

// isRemoved reports whether a store is known to be a tombstone.
func (m *registration) isRemoved(storeID uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.removed[storeID]
}

// Address implements transport.Resolver. An election may be waiting on it, so if the scheduler is
// slow or down, Address returns the last known address, and a late response is used for the next
// call.
func (m *registration) Address(ctx context.Context, storeID uint64) (string, error) {
	if m.knownAddress(storeID) != "" {
		m.scheduler.Refresh(ctx, fmt.Sprint("store ", storeID), func(ctx context.Context) {
			_ = m.loadAddress(ctx, storeID) // the heartbeats report a scheduler that is down
		})
	} else if err := m.loadAddress(ctx, storeID); err != nil {
		return "", err
	}
	return m.knownAddress(storeID), nil
}

// knownAddress returns the last known address of a store, or "".
func (m *registration) knownAddress(storeID uint64) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.addresses[storeID]
}

// loadAddress asks the scheduler for a store's address and caches it.
func (m *registration) loadAddress(ctx context.Context, storeID uint64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	info, err := m.scheduler.Store(ctx, storeID)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addresses[storeID] = info.Store.Address
	return nil
}

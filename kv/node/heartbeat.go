// Heartbeats: what a store reports to the scheduler.

package node

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// heartbeatInterval is the time between heartbeats for the store, and for an unchanged region.
const heartbeatInterval = 10 * time.Second

// secondHeartbeatTicks is the time between the first two heartbeats from a region's new leader: two
// election timeouts. By then the leader knows which followers are lagging. Until the second
// heartbeat, the scheduler keeps the previous leader's pending peers, even though they may have
// caught up.
const secondHeartbeatTicks = 20

// heartbeats sends heartbeats for the regions this store leads. It remembers what it has sent so
// that it can skip unchanged regions.
type heartbeats struct {
	*registration
	storage storage
	stream  *client.Heartbeats
	tick    time.Duration              // Config.TickInterval
	regions map[uint64]regionHeartbeat // by region id

	// stores holds the ids of the stores that share a region with this one. When an id is added,
	// the send method loads all store addresses. It also clears the map every heartbeatInterval so
	// that the addresses are reloaded.
	stores map[uint64]bool
	loaded time.Time // when stores was last cleared
}

// orderTimeout limits how long an order may take to execute.
const orderTimeout = 10 * time.Second

// regionHeartbeat is a region's most recent heartbeat.
type regionHeartbeat struct {
	term    uint64
	epoch   region.Epoch
	pending []uint64  // peers that don't have the data
	down    []uint64  // peers that aren't responding
	nextDue time.Time // when the next heartbeat is due even if nothing changes
}

// describes reports whether v has nothing new for the scheduler.
func (h regionHeartbeat) describes(v *replica.View) bool {
	return h.term == v.Term && h.epoch == v.Region.Epoch &&
		slices.Equal(h.pending, v.Pending) && slices.Equal(h.down, v.Down)
}

// storeHeartbeat records a store heartbeat that was sent, and its outcome.
type storeHeartbeat struct {
	stats    client.StoreStats
	sent     time.Time
	failures uint64 // the value of registration.failures when it was sent
	err      error
}

// sendStoreHeartbeats sends a store heartbeat every heartbeatInterval, and within a second if the
// store's problems, free space or peer count change, until ctx is done. It never waits for the
// disk. It returns an error if the store has been removed from the cluster.
func (n *Node) sendStoreHeartbeats(ctx context.Context, s storage) error {
	m := n.registration

	// A scheduler that has lost its records asks for this store's highest timestamp. The search
	// runs in the background, and a later heartbeat carries the result.
	var search highestSearch
	defer search.wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var previous storeHeartbeat
	// The first round runs immediately, and later rounds run once per second.
	for ok := true; ok; ok = every(ctx, heartbeatInterval/10) {
		stats := n.storeStats(s)
		stats.HighestMillis = search.take() // a result counts as news, so it is sent in this round
		// A heartbeat is also due after a failed store or region heartbeat, because the scheduler
		// may have lost its records.
		due := time.Since(previous.sent) >= heartbeatInterval || previous.failures != m.failures.Load()
		if !due && !hasNews(&stats, &previous.stats) {
			continue
		}

		previous.stats = stats
		previous.sent = time.Now()
		previous.failures = m.failures.Load()
		health, err := m.sendStore(ctx, stats)
		switch {
		case err == nil:
			health = n.space.noteOtherDisks(n.StoreID(), health)
		case errors.Is(err, client.ErrTombstone):
			return adviseNewStore(err)
		case ctx.Err() == nil:
			health = m.heartbeatFailed(err, previous.err)
		}
		previous.err = err
		n.self.update(func(h *selfHealth) { h.scheduler = health })

		switch {
		case health.Has(cluster.Recovering):
			search.start(ctx, m, s)
		case stats.HighestMillis != 0:
			// This store has just reported its result. The scheduler may still be waiting for other
			// stores, and won't grant timestamps until they report.
		case err == nil:
			// Fetch a timestamp just to keep m.last fresh. Clients may get timestamps that no store
			// ever sees, so highestMillis estimates them from m.last.
			_, _ = m.timestamp(ctx)
		}
	}
	return nil
}

// heartbeatFailed counts a failed store heartbeat and returns the problem to display. It logs the
// first failure in a series, and the first response from another cluster's scheduler. lastErr is
// the error from the previous heartbeat.
func (m *registration) heartbeatFailed(err, lastErr error) client.Health {
	m.failures.Add(1)
	advised := m.adviseRecovery(err)
	newlyOtherCluster := errors.Is(err, client.ErrOtherCluster) && !errors.Is(lastErr, client.ErrOtherCluster)
	if lastErr == nil || newlyOtherCluster {
		m.log.Warn("cannot send heartbeats to the scheduler, will keep trying", "err", advised)
	}
	return client.Health{{
		Kind:   cluster.NoScheduler,
		Store:  m.dir.Identity().StoreID,
		What:   advised.Error(),
		Remedy: "start the schedulers, or check the network; the store keeps serving clients that know about it",
	}}
}

// hasNews reports whether stats should be sent to the scheduler before the next regular heartbeat.
func hasNews(stats, last *client.StoreStats) bool {
	spaceChange := max(stats.Available, last.Available) - min(stats.Available, last.Available)
	return stats.RegionCount != last.RegionCount ||
		stats.HighestMillis != 0 ||
		spaceChange >= newsBytes ||
		stats.IsOutOfSpace() != last.IsOutOfSpace() ||
		!slices.Equal(stats.Retired, last.Retired) ||
		!slices.EqualFunc(stats.Problems, last.Problems, client.Problem.Continues)
}

func (n *Node) storeStats(s storage) client.StoreStats {
	problems := n.self.ownProblems()
	disk := n.space.last.Load()
	var regions uint32
	for range s.EachView {
		regions++
	}
	var retired []uint64
	for _, v := range retiredReplicas(s.EachView) {
		retired = append(retired, v.Peer.ID)
	}
	stats := client.StoreStats{
		StoreID:     n.StoreID(),
		RegionCount: regions,
		Capacity:    disk.Capacity,
		Available:   disk.Available,
		UsedSize:    disk.UsedSize,
		StoreReport: client.StoreReport{
			Problems:       problems,
			ClockMillis:    time.Now().UnixMilli(),
			MaxRegionBytes: n.cfg.RegionMaxSize,
			MaxRegionKeys:  n.cfg.RegionMaxKeys,
			Retired:        retired,
			HighestID:      max(n.StoreID(), highestID(s.EachView)),
		},
	}
	stats.Busy = stats.DiskTrouble() == cluster.DiskFails
	return stats
}

// sendStore sends a store heartbeat. A scheduler that doesn't know the store has lost its data; in
// that case, the store registers again.
func (m *registration) sendStore(ctx context.Context, stats client.StoreStats) (client.Health, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	health, err := m.scheduler.StoreHeartbeat(ctx, stats)
	if !errors.Is(err, client.ErrUnknownStore) {
		return health, err
	}
	if _, err := m.register(ctx); err != nil {
		return nil, err
	}
	m.failures.Add(1) // makes sendRegionHeartbeats report all regions again
	// HighestMillis was requested by an earlier scheduler, which may have granted higher timestamps
	// since. The new scheduler must not rely on it.
	stats.HighestMillis = 0
	return m.scheduler.StoreHeartbeat(ctx, stats)
}

// sendRegionHeartbeats reports all regions every heartbeatInterval until ctx is done. It reports a
// region early if its term, epoch, pending peers or down peers change, and secondHeartbeatTicks
// after an election. It executes the orders that the scheduler sends back.
func (m *registration) sendRegionHeartbeats(ctx context.Context, s storage, tick time.Duration) {
	var orders sync.WaitGroup
	defer orders.Wait()

	// Each order runs in its own goroutine.
	var logged atomic.Int64 // when a failed order was last logged, in seconds since 1970
	execute := func(o client.Order) {
		ctx, cancel := context.WithTimeout(ctx, orderTimeout)
		defer cancel()
		err := s.execute(ctx, o)
		if err != nil && time.Since(time.Unix(logged.Load(), 0)) >= waitingInterval {
			logged.Store(time.Now().Unix())
			m.log.Info("cannot execute an order now, the scheduler will resend it", "region", o.RegionID, "err", err)
		}
	}
	onOrder := func(o client.Order) {
		orders.Go(func() { execute(o) })
	}
	h := &heartbeats{
		registration: m,
		storage:      s,
		stream:       m.scheduler.Heartbeats(m.log, onOrder),
		tick:         tick,
		regions:      map[uint64]regionHeartbeat{},
	}
	defer h.stream.Close()

	ticker := time.NewTicker(heartbeatInterval / 10)
	defer ticker.Stop()
	failures := m.failures.Load()
	checkAll := true // once per second; in between, only changed regions are checked
	for {
		if current := m.failures.Load(); current != failures {
			// The scheduler may have lost everything, so report all regions again.
			failures = current
			checkAll = true
			clear(h.regions)
			h.loaded = time.Time{}
		}
		changed := s.Changed()
		views := slices.Values(h.takeChanges())
		if checkAll {
			views = s.EachView
		}
		if err := h.send(ctx, views); err != nil {
			m.failures.Add(1)
			changed = nil // wait for the ticker
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			checkAll = false
		case <-ticker.C:
			checkAll = true
		}
	}
}

// send reports the regions this store leads that are due for a heartbeat. It also keeps the other
// stores' addresses up to date.
func (h *heartbeats) send(ctx context.Context, views iter.Seq[*replica.View]) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if time.Since(h.loaded) >= heartbeatInterval {
		h.loaded = time.Now()
		h.stores = map[uint64]bool{}
	}
	hasNewStore := h.noteStores(views)
	if hasNewStore {
		// Load the addresses now. Followers don't talk to each other until their leader fails, and
		// by then the scheduler may be down too.
		if err := h.loadAddresses(ctx); err != nil {
			return err
		}
	}

	for v := range views {
		if err := h.sendRegion(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// takeChanges returns the views of the regions that have changed since the last call. It forgets
// the heartbeats for regions this store no longer leads.
func (h *heartbeats) takeChanges() (changed []*replica.View) {
	for _, id := range h.storage.TakeChanges() {
		v := h.storage.View(id)
		if v == nil || !v.Leads() {
			delete(h.regions, id)
		}
		if v != nil {
			changed = append(changed, v)
		}
	}
	return changed
}

// noteStores adds the stores hosting the views' regions to h.stores and reports whether any are
// new.
func (h *heartbeats) noteStores(views iter.Seq[*replica.View]) bool {
	before := len(h.stores)
	for v := range views {
		for _, p := range v.Region.Peers {
			h.stores[p.StoreID] = true
		}
	}
	return len(h.stores) > before
}

// sendRegion reports a region that this store leads, unless the last heartbeat is recent and
// nothing has changed.
func (h *heartbeats) sendRegion(ctx context.Context, v *replica.View) error {
	if !v.ShouldReport() {
		return nil
	}
	last := h.regions[v.Region.ID]
	if last.describes(v) && time.Now().Before(last.nextDue) {
		return nil
	}
	size, _ := h.storage.regionSize(v.Region) // a corrupt file must not stop reports for other regions
	err := h.stream.Send(ctx, client.RegionInfo{
		Region:          v.Region,
		Leader:          v.Peer,
		Term:            v.Term,
		ApproximateSize: size.bytes,
		ApproximateKeys: size.keys,
		Learners:        v.Learners,
		Pending:         v.Pending,
		Down:            v.Down,
		Flow:            h.storage.regionFlow(v),
	})

	pause := heartbeatInterval
	if v.Term != last.term {
		pause = min(pause, secondHeartbeatTicks*h.tick)
	}
	h.regions[v.Region.ID] = regionHeartbeat{
		term:    v.Term,
		epoch:   v.Region.Epoch,
		pending: v.Pending,
		down:    v.Down,
		nextDue: time.Now().Add(pause),
	}
	return err
}

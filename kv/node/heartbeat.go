// Heartbeats: what a store reports to the scheduler.

package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/scheduler/client"
)

// heartbeatInterval is the time between two heartbeats of the store, and of a region that hasn't changed.
const heartbeatInterval = 10 * time.Second

// heartbeats remembers what the scheduler knows.
type heartbeats struct {
	*membership
	storage storage
	stream  *client.Heartbeats
	store   time.Time // of the last heartbeat of the store
	peers   int       // number of peers in that heartbeat
	regions map[uint64]regionHeartbeat
	stores  map[uint64]bool // of the peers of its regions, since the last heartbeat of the store
}

// orderLimit bounds the execution of an order.
const orderLimit = 10 * time.Second

// regionHeartbeat is the last heartbeat of a region.
type regionHeartbeat struct {
	term    uint64
	epoch   region.Epoch
	pending int // peers without the data
	down    int
	sent    time.Time
}

// sendHeartbeats reports each change of a region at once, and everything every heartbeatInterval, until ctx ends. It carries out
// the orders that the scheduler responds with. It returns an error if the store was removed from the cluster.
func (m *membership) sendHeartbeats(ctx context.Context, s storage) error {
	var orders sync.WaitGroup
	defer orders.Wait()
	execute := func(o client.Order) {
		orders.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, orderLimit)
			defer cancel()
			if err := s.execute(ctx, o); err != nil { // the scheduler repeats the order if it is still needed
				m.log.Debug("could not execute an order of the scheduler", "region", o.RegionID, "err", err)
			}
		})
	}
	h := &heartbeats{membership: m, storage: s, stream: m.scheduler.Heartbeats(m.log, execute)}
	defer h.stream.Close()
	ticker := time.NewTicker(heartbeatInterval / 10)
	defer ticker.Stop()
	var last error
	for {
		changed := s.Changed()
		err := h.send(ctx, s.Views())
		if errors.Is(err, client.ErrTombstone) {
			return fmt.Errorf("%w: to start a new store, use an empty --data-dir", err)
		}
		if err != nil && ctx.Err() == nil {
			if last == nil || errors.Is(err, client.ErrOtherCluster) && !errors.Is(last, client.ErrOtherCluster) {
				m.log.Warn("cannot send heartbeats to the scheduler, will keep trying", "err", m.adviseRecovery(err))
			}
			changed = nil                         // wait for the ticker
			h.store, h.regions = time.Time{}, nil // the scheduler may have lost everything when it is back
		}
		last = err
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-ticker.C:
		}
	}
}

func (h *heartbeats) send(ctx context.Context, views []replica.View) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	if since := time.Since(h.store); since >= heartbeatInterval || since >= heartbeatInterval/10 && len(views) != h.peers {
		if err := h.sendStore(ctx, len(views)); err != nil {
			return err
		}
		h.store, h.peers, h.stores = time.Now(), len(views), map[uint64]bool{}
	}
	if h.noteStores(views) { // followers don't talk to each other until their leader fails, and then the scheduler may be down, too
		if err := h.loadAddresses(ctx); err != nil {
			return err
		}
	}
	known := make(map[uint64]regionHeartbeat, len(h.regions))
	for i := range views {
		if !views[i].Leads() {
			continue
		}
		sent, err := h.sendRegion(ctx, &views[i])
		if err != nil {
			return err
		}
		known[views[i].Region.ID] = sent
	}
	h.regions = known
	return nil
}

// noteStores adds the stores of the views' regions to h.stores, and reports whether any is new.
func (h *heartbeats) noteStores(views []replica.View) bool {
	before := len(h.stores)
	for i := range views {
		for _, p := range views[i].Region.Peers {
			h.stores[p.StoreID] = true
		}
	}
	return len(h.stores) > before
}

// sendStore reports the store. A scheduler that does not know the store has lost its data: then the store registers again.
func (h *heartbeats) sendStore(ctx context.Context, regions int) error {
	used, err := usedSize(h.data)
	if err != nil {
		return err
	}
	capacity, available := h.system.diskSpace(h.dir.Engine())
	stats := client.StoreStats{
		StoreID: h.dir.Identity().StoreID, RegionCount: uint32(regions), Capacity: capacity, Available: available, UsedSize: used,
	}
	err = h.scheduler.StoreHeartbeat(ctx, stats)
	if !errors.Is(err, client.ErrUnknownStore) {
		return err
	}
	h.regions = nil
	if _, err := h.register(ctx); err != nil {
		return err
	}
	return h.scheduler.StoreHeartbeat(ctx, stats)
}

// sendRegion reports a region, unless the last heartbeat is recent and nothing has changed. It returns the last heartbeat of the
// region.
func (h *heartbeats) sendRegion(ctx context.Context, v *replica.View) (regionHeartbeat, error) {
	last := h.regions[v.Region.ID]
	next := regionHeartbeat{term: v.Term, epoch: v.Region.Epoch, pending: len(v.Pending), down: len(v.Down), sent: last.sent}
	if !v.Reports() || next == last && time.Since(last.sent) < heartbeatInterval {
		return last, nil
	}
	size, err := h.storage.regionSize(v.Region)
	if err != nil {
		return last, err
	}
	err = h.stream.Send(ctx, client.RegionInfo{
		Region: v.Region, Leader: v.Peer, Term: v.Term, ApproximateSize: size.bytes, ApproximateKeys: size.keys,
		Learners: v.Learners, Pending: v.Pending, Down: v.Down, Flow: h.storage.regionFlow(v),
	})
	next.sent = time.Now()
	return next, err
}

// usedSize returns about how many bytes the data takes.
func usedSize(db engine.Engine) (total uint64, err error) {
	for _, cf := range engine.CFs {
		size, err := db.ApproximateSize(cf, nil, nil)
		if err != nil {
			return 0, err
		}
		total += size
	}
	return total, nil
}

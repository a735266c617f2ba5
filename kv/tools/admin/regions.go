// Commands about one region, for its leader.

package admin

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/sys/security"
	scheduler "tinykv/scheduler/client"
)

// Scheduler is the part of the scheduler's client that Regions needs.
type Scheduler interface {
	Members(ctx context.Context) (scheduler.Members, error)
	RegionByID(ctx context.Context, id uint64) (scheduler.RegionInfo, bool, error)
	Store(ctx context.Context, id uint64) (scheduler.StoreInfo, error)
	Stores(ctx context.Context) ([]scheduler.StoreInfo, error)
}

// Regions changes the leaders and peers of regions. Its methods return when the scheduler sees the change. Errors are one line.
type Regions struct {
	Scheduler Scheduler
	TLS       *security.TLS // nil: plain connections
}

// retryPause is the time between two attempts. A new leader reports itself at once.
const retryPause = 100 * time.Millisecond

// Undrain ends the drain of a store, so that regions move to it again. PD has no gRPC call for that.
func (r Regions) Undrain(ctx context.Context, storeID uint64) error {
	if _, err := r.Scheduler.Store(ctx, storeID); err != nil {
		return err
	}
	members, err := r.Scheduler.Members(ctx)
	if err != nil {
		return err
	}
	_, leader, _ := strings.Cut(members.Leader.URLs[0], "://")
	return Command(ctx, r.TLS, leader, fmt.Sprintf("/pd/api/v1/store/%d/state", storeID), url.Values{"state": {"Up"}})
}

// TransferLeader makes a store the leader of a region.
func (r Regions) TransferLeader(ctx context.Context, regionID, storeID uint64) error {
	return r.await(ctx, regionID, func(info *scheduler.RegionInfo) error {
		if info.Leader.StoreID == storeID {
			return nil
		}
		if err := r.command(ctx, regionID, "/leader", "store", storeID); err != nil {
			return err
		}
		return fmt.Errorf("%w: store %d does not lead region %d yet", ErrRetry, storeID, regionID)
	})
}

// AddPeer adds a replica of a region on a store, and returns when the replica has the data and a vote.
func (r Regions) AddPeer(ctx context.Context, regionID, storeID uint64) error {
	if err := r.command(ctx, regionID, "/peers/add", "store", storeID); err != nil {
		return err
	}
	return r.await(ctx, regionID, func(info *scheduler.RegionInfo) error {
		regions, err := r.Status(ctx)
		if err == nil && (!hasPeer(info, storeID) || !slices.Contains(regions[regionID].Stores, storeID)) {
			err = fmt.Errorf("%w: the replica on store %d does not have all data yet", ErrRetry, storeID)
		}
		return err
	})
}

// RemovePeer removes the replica of a region from a store. If that store leads the region, it is an error. A region that lacks replicas
// then gets another one, perhaps on the same store.
func (r Regions) RemovePeer(ctx context.Context, regionID, storeID uint64) error {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	peer, _ := info.Region.PeerOn(storeID)
	if err := r.command(ctx, regionID, "/peers/remove", "store", storeID); err != nil {
		return err
	}
	return r.awaitRemoval(ctx, regionID, peer)
}

func (r Regions) awaitRemoval(ctx context.Context, regionID uint64, peer region.Peer) error {
	return r.await(ctx, regionID, func(info *scheduler.RegionInfo) error {
		if slices.Contains(info.Region.Peers, peer) {
			return fmt.Errorf("%w: the scheduler still sees peer %v", ErrRetry, peer)
		}
		return nil
	})
}

// Move moves a replica from one store to another. If the old replica is the leader, the new replica becomes the leader.
func (r Regions) Move(ctx context.Context, regionID, from, to uint64) error {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	if !hasPeer(&info, from) {
		return fmt.Errorf("region %d has no replica on store %d", regionID, from)
	}
	if hasPeer(&info, to) {
		return fmt.Errorf("region %d has a replica on store %d already: remove the one on store %d instead", regionID, to, from)
	}
	if err := r.move(ctx, &info, from, to); err != nil || info.Leader.StoreID != from {
		return err
	}
	return r.TransferLeader(ctx, regionID, to)
}

// move asks the leader to move a replica by a joint change.
func (r Regions) move(ctx context.Context, info *scheduler.RegionInfo, from, to uint64) error {
	if err := r.send(ctx, info.Region.ID, "/peers/move", map[string]uint64{"from": from, "store": to}); err != nil {
		return err
	}
	old, _ := info.Region.PeerOn(from)
	return r.awaitRemoval(ctx, info.Region.ID, old)
}

// Merge merges a region into its neighbour, the target. First it moves the region's replicas to the stores of the target.
func (r Regions) Merge(ctx context.Context, regionID, targetID uint64) error {
	target, err := r.find(ctx, targetID)
	if err != nil {
		return err
	}
	if err := r.place(ctx, regionID, target.Region); err != nil {
		return err
	}
	if err := r.command(ctx, regionID, "/merge", "into", targetID); err != nil {
		return err
	}
	return retry(ctx, func() error {
		_, known, err := r.Scheduler.RegionByID(ctx, regionID)
		if err == nil && known {
			err = fmt.Errorf("%w: the scheduler still sees region %d", ErrRetry, regionID)
		}
		return err
	})
}

// place moves, adds and removes replicas until a region is on exactly the same stores as the region like.
func (r Regions) place(ctx context.Context, regionID uint64, like region.Region) error {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	extra := slices.DeleteFunc(slices.Clone(info.Region.Peers), func(p region.Peer) bool { _, stays := like.PeerOn(p.StoreID); return stays })
	for _, p := range like.Peers {
		switch {
		case hasPeer(&info, p.StoreID):
		case len(extra) > 0:
			err, extra = r.move(ctx, &info, extra[0].StoreID, p.StoreID), extra[1:]
		default:
			err = r.AddPeer(ctx, regionID, p.StoreID)
		}
		if err != nil {
			return err
		}
	}
	for _, p := range extra {
		if err := r.leave(ctx, regionID, p.StoreID, like.Peers[0].StoreID); err != nil {
			return err
		}
	}
	return nil
}

// leave removes a replica. If the replica is the leader, leave first transfers the leadership to the store next.
func (r Regions) leave(ctx context.Context, regionID, from, next uint64) error {
	info, err := r.find(ctx, regionID)
	if err != nil {
		return err
	}
	if info.Leader.StoreID == from {
		if err := r.TransferLeader(ctx, regionID, next); err != nil {
			return err
		}
	}
	return r.RemovePeer(ctx, regionID, from)
}

func hasPeer(info *scheduler.RegionInfo, storeID uint64) bool {
	_, has := info.Region.PeerOn(storeID)
	return has
}

func (r Regions) find(ctx context.Context, regionID uint64) (scheduler.RegionInfo, error) {
	info, known, err := r.Scheduler.RegionByID(ctx, regionID)
	if err == nil && !known {
		err = fmt.Errorf("the scheduler knows no region %d: see regions", regionID)
	}
	return info, err
}

// command gives the leader of a region a command with an argument, and returns when the leader has carried it out.
func (r Regions) command(ctx context.Context, regionID uint64, path, name string, value uint64) error {
	return r.send(ctx, regionID, path, map[string]uint64{name: value})
}

// send is like command, but takes any number of arguments.
func (r Regions) send(ctx context.Context, regionID uint64, path string, ids map[string]uint64) error {
	args := url.Values{"region": {strconv.FormatUint(regionID, 10)}}
	for name, id := range ids {
		args.Set(name, strconv.FormatUint(id, 10))
	}
	return r.await(ctx, regionID, func(info *scheduler.RegionInfo) error {
		if info.Leader == (region.Peer{}) {
			return fmt.Errorf("%w: region %d has no leader", ErrRetry, regionID)
		}
		leader, err := r.Scheduler.Store(ctx, info.Leader.StoreID)
		if err != nil {
			return err
		}
		if err := Command(ctx, r.TLS, leader.Store.StatusAddress, path, args); err != nil {
			return fmt.Errorf("store %d: %w", leader.Store.ID, err)
		}
		return nil
	})
}

// await calls check with the present state of a region, as the scheduler sees it. It retries on ErrRetry until ctx ends.
func (r Regions) await(ctx context.Context, regionID uint64, check func(*scheduler.RegionInfo) error) error {
	return retry(ctx, func() error {
		info, err := r.find(ctx, regionID)
		if err == nil {
			err = check(&info)
		}
		return err
	})
}

func retry(ctx context.Context, try func() error) error {
	for {
		err := try()
		if !errors.Is(err, ErrRetry) {
			return err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// Status returns the status that each region's leader reports, by region id. Stores that don't answer are left out.
func (r Regions) Status(ctx context.Context) (map[uint64]RegionStatus, error) {
	stores, err := r.Scheduler.Stores(ctx)
	if err != nil {
		return nil, err
	}
	answers := make(chan Status)
	for _, info := range stores {
		go func() {
			status, _ := StoreStatus(ctx, r.TLS, info.Store.StatusAddress) // after an error, status has no regions
			answers <- status
		}()
	}
	regions := map[uint64]RegionStatus{}
	for range stores {
		status := <-answers
		for _, led := range status.Regions {
			if led.LeaderStore == status.StoreID && led.Term >= regions[led.ID].Term {
				regions[led.ID] = led
			}
		}
	}
	return regions, nil
}

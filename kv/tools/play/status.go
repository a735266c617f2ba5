// Store status and leadership transfer.

package play

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/tools/admin"
	scheduler "tinykv/scheduler/client"
)

// maxTransfers limits the number of concurrent leader transfers.
const maxTransfers = 32

// Store is a launcher.StoreState with its status decoded.
type Store struct {
	ID      uint64
	Address string
	PID     int    // 0 if it isn't running
	State   string // alive, paused, killed, or whatever else happened to it
	Cut     bool   // it is cut off from all other stores
	Status  statusapi.Status
}

// List asks every store for its state.
func (c *Cluster) List(ctx context.Context) (list []Store) {
	for _, s := range c.States(ctx) {
		store := Store{ID: s.ID, Address: s.Address, PID: s.PID, State: s.State, Cut: s.Cut}
		_ = json.Unmarshal(s.Status, &store.Status) // State says why a store has no status
		list = append(list, store)
	}
	return list
}

// Status asks a store for its status. The store must exist.
func (c *Cluster) Status(ctx context.Context, id uint64) (statusapi.Status, error) {
	return statusapi.Get(ctx, nil, c.StatusAddr(id))
}

// TransferLeader asks the scheduler to make a store the leader of all regions and waits until the
// store leads them.
func (c *Cluster) TransferLeader(ctx context.Context, to uint64) error {
	pd, err := scheduler.New(scheduler.Options{Addrs: []string{c.SchedulerAddr()}})
	if err != nil {
		return err
	}
	defer pd.Close()
	err = launcher.Poll(ctx, func() error {
		var transfers errgroup.Group
		transfers.SetLimit(maxTransfers)
		for id := range c.Leaders(ctx) {
			transfers.Go(func() error { return admin.Regions{Scheduler: pd}.TransferLeader(ctx, id, to) })
		}
		if err := transfers.Wait(); err != nil {
			return err
		}
		// The transfers rely on the scheduler, whose view is stale if the store has just restarted
		// or resumed, so ask the stores themselves which one is the leader.
		leaderByRegion := c.Leaders(ctx)
		leaders := slices.Collect(maps.Values(leaderByRegion))
		leadsAll := slices.Equal(slices.Compact(leaders), []uint64{to})
		if !leadsAll {
			return errors.New("it may be paused, cut off, or behind the others")
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store %d does not lead all regions: %w", to, err)
	}
	return nil
}

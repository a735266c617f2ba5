// The status of the stores, and commands to them.

package play

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/kv/node/statusapi"
	"tinykv/kv/tools/admin"
	scheduler "tinykv/scheduler/client"
)

const (
	// statusLimit bounds a request to a store, which may be paused.
	statusLimit = time.Second
	// pollInterval is the time between two attempts of poll.
	pollInterval = 20 * time.Millisecond
	// maxTransfers is how many regions change their leader at a time.
	maxTransfers = 32
)

// Store is the state of a store.
type Store struct {
	ID      uint64
	Address string
	PID     int    // 0: it does not run
	State   string // alive, paused, killed, or what else happened to it
	Cut     bool   // from all other stores
	Status  statusapi.Status
}

// List asks every store for its state.
func (c *Cluster) List(ctx context.Context) []Store {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]Store, len(c.stores))
	var asking sync.WaitGroup
	for i, id := range slices.Sorted(maps.Keys(c.stores)) {
		asking.Go(func() { list[i] = c.stores[id].state(ctx) })
	}
	asking.Wait()
	return list
}

func (s *store) state(ctx context.Context) Store {
	state := Store{ID: s.id, Address: s.addr.String(), Cut: s.cut, State: "alive"}
	switch {
	case s.stopped:
		state.State = "killed"
		return state
	case !s.process.Running():
		state.State = "ended: " + s.process.LastLine()
		return state
	}
	state.PID = s.process.PID()
	if s.paused {
		state.State = "paused"
		return state
	}
	var err error
	if state.Status, err = s.askStatus(ctx); err != nil {
		state.State = "does not answer"
	}
	return state
}

// Status asks a store for its status.
func (c *Cluster) Status(ctx context.Context, id uint64) (status statusapi.Status, err error) {
	err = c.withStore(id, func(s *store) error { status, err = s.askStatus(ctx); return err })
	return status, err
}

func (s *store) askStatus(ctx context.Context) (statusapi.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	return statusapi.Get(ctx, nil, s.status.String())
}

func (s *store) command(ctx context.Context, path string, about uint64) error {
	err := admin.Command(ctx, nil, s.status.String(), path, url.Values{"store": {strconv.FormatUint(about, 10)}})
	if err != nil {
		return fmt.Errorf("store %d: %w", s.id, err)
	}
	return nil
}

// leaderOf returns the store that leads the first region; 0: none does.
func leaderOf(list []Store) uint64 {
	first := uint64(math.MaxUint64)
	for _, s := range list {
		for _, r := range s.Status.Regions {
			first = min(first, r.ID)
		}
	}
	return Leaders(list)[first]
}

// Leader waits until a store leads the first region, and returns its id.
func (c *Cluster) Leader(ctx context.Context) (leader uint64, err error) {
	err = poll(ctx, func() error {
		if leader = leaderOf(c.List(ctx)); leader == 0 {
			return errors.New("no store leads the first region")
		}
		return nil
	})
	return leader, err
}

// TransferLeader asks the scheduler to make a store the leader of all regions, and waits until the
// store leads them.
func (c *Cluster) TransferLeader(ctx context.Context, to uint64) error {
	pd, err := scheduler.New(scheduler.Options{Addrs: []string{c.SchedulerAddr()}})
	if err != nil {
		return err
	}
	defer pd.Close()
	err = poll(ctx, func() error {
		var transfers errgroup.Group
		transfers.SetLimit(maxTransfers)
		for id := range Leaders(c.List(ctx)) {
			transfers.Go(func() error { return admin.Regions{Scheduler: pd}.TransferLeader(ctx, id, to) })
		}
		if err := transfers.Wait(); err != nil {
			return err
		}
		// The scheduler's view is old if the store has just restarted or resumed.
		leaders := slices.Collect(maps.Values(Leaders(c.List(ctx))))
		if !slices.Equal(slices.Compact(leaders), []uint64{to}) {
			return errors.New("it may be paused, cut off, or behind the others")
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("store %d does not lead all regions: %w", to, err)
	}
	return nil
}

// Leaders returns, for each region, the store that claims to be its leader in the highest term.
func Leaders(list []Store) map[uint64]uint64 {
	leaders := map[uint64]uint64{}
	terms := map[uint64]uint64{}
	for _, s := range list {
		for _, r := range s.Status.Regions {
			if r.LeaderStore == s.ID && r.Term > terms[r.ID] {
				leaders[r.ID], terms[r.ID] = s.ID, r.Term
			}
		}
	}
	return leaders
}

// AwaitReplicas waits until the first region has its full number of replicas, and all of them have
// its data.
func (c *Cluster) AwaitReplicas(ctx context.Context) error {
	return poll(ctx, func() error {
		list := c.List(ctx)
		want := min(replicas, len(list))
		want -= 1 - want%2 // an even number tolerates no more failures than the odd number below it
		leader, ready := leaderOf(list), 0
		for _, s := range list {
			for _, r := range s.Status.Regions[:min(1, len(s.Status.Regions))] {
				if len(r.Stores) >= want && r.LeaderStore == leader && !r.Installing {
					ready++
				}
			}
		}
		if leader == 0 || ready < want {
			err := fmt.Errorf("the first region has %d of %d replicas", ready, want)
			for _, s := range list {
				if s.State != "alive" {
					err = fmt.Errorf("%w; store %d %s", err, s.ID, s.State)
				}
			}
			return err
		}
		return nil
	})
}

// poll repeats try until it succeeds. When ctx ends it returns the last error from before ctx
// ended.
func poll(ctx context.Context, try func() error) (last error) {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(pollInterval):
		}
	}
}

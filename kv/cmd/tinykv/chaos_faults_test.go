// What the chaos test does to its cluster: store faults and region changes.

package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/sim/workload"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	"tinykv/kv/txn/mvcc/memcomparable"
	scheduler "tinykv/scheduler/client"
)

const (
	changeInterval = 50 * time.Millisecond // delay between region changes
	changeTimeout  = 3 * time.Second       // bounds one change, which may need a failed store
)

// injectFault kills, pauses or cuts off one or two random stores and undoes the fault after a
// while. It returns the kind of fault.
func injectFault(t *testing.T, c *play.Cluster, random *rand.Rand) (fault string) {
	t.Helper()
	stores := c.Stores()
	random.Shuffle(len(stores), func(i, j int) { stores[i], stores[j] = stores[j], stores[i] })
	victims := stores[:1]
	if random.IntN(4) == 0 {
		victims = stores[:2] // some regions lose their quorum
	}
	each := func(f func(id uint64) error) {
		for _, id := range victims {
			require.NoError(t, f(id))
		}
	}
	duration := faultDuration(random)
	switch random.IntN(4) {
	case 0, 1:
		each(c.Kill)
		time.Sleep(duration)
		each(func(id uint64) error { return c.Restart(step(t), id) })
		return "killed"
	case 2:
		each(c.Pause)
		time.Sleep(duration)
		each(c.Resume)
		return "paused"
	}
	each(func(id uint64) error { return c.Cut(step(t), id) })
	time.Sleep(duration)
	each(func(id uint64) error { return c.Heal(step(t), id) })
	return "cut off"
}

// faultDuration returns a random duration between chaosFault and three times chaosFault.
func faultDuration(random *rand.Rand) time.Duration {
	return chaosFault + time.Duration(random.Int64N(int64(2*chaosFault)))
}

// regionChanges splits and merges regions and moves their leaders and replicas.
type regionChanges struct {
	admin.Regions
	scheduler *scheduler.Client
	stores    []uint64
	random    *rand.Rand
	done      map[string]int // successful changes, by kind
}

func newRegionChanges(t *testing.T, c *play.Cluster) *regionChanges {
	t.Helper()
	kv, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = kv.Close() })
	return &regionChanges{
		Regions:   admin.Regions{Scheduler: kv.Scheduler()},
		scheduler: kv.Scheduler(),
		stores:    c.Stores(),
		random:    rand.New(rand.NewPCG(*seed, 8)), // any number not used by the test's other generators
		done:      map[string]int{},
	}
}

// runUntil changes regions until ctx is done. Many changes fail because a store has failed or
// another change is in progress.
func (c *regionChanges) runUntil(ctx context.Context) {
	for ctx.Err() == nil {
		limit, cancel := context.WithTimeout(ctx, changeTimeout)
		if kind, err := c.change(limit); err == nil {
			c.done[kind]++
		}
		cancel()
		time.Sleep(changeInterval)
	}
}

var errNothingToDo = errors.New("nothing to do")

// change makes a random change: a split, a merge, a leader transfer, or a replica move.
func (c *regionChanges) change(ctx context.Context) (kind string, err error) {
	regions, err := c.scheduler.ScanRegions(ctx, region.Range{}, 100)
	if err != nil {
		return "", err
	}
	if len(regions) == 0 {
		return "", errNothingToDo
	}
	i := c.random.IntN(len(regions))
	chosen := regions[i].Region
	switch c.random.IntN(4) {
	case 0:
		// Split between the workload clients' keys or between the bank accounts.
		key := workload.SplitKey(c.random)
		if c.random.IntN(2) == 0 {
			accountKey := account(c.random.IntN(accounts))
			key = memcomparable.Encode(accountKey)
		}
		created, _, err := c.scheduler.SplitRegions(ctx, [][]byte{key})
		if len(created) == 0 {
			err = errors.Join(err, errNothingToDo)
		}
		return "split", err
	case 1:
		if len(regions) == 1 {
			return "", errNothingToDo
		}
		source := max(i, 1) // the first region has no left neighbour
		return "merged", c.Merge(ctx, regions[source].Region.ID, regions[source-1].Region.ID)
	case 2:
		to := c.peer(chosen)
		if to == regions[i].Leader {
			return "", errNothingToDo
		}
		return "led by another store", c.TransferLeader(ctx, chosen.ID, to.StoreID)
	}
	return "moved", c.move(ctx, chosen)
}

// move moves a replica to a store that has none. If every store has a replica, an earlier move
// failed halfway, so move only removes one.
func (c *regionChanges) move(ctx context.Context, r region.Region) error {
	from := c.peer(r).StoreID
	to := slices.IndexFunc(c.stores, func(id uint64) bool {
		_, has := r.PeerOn(id)
		return !has
	})
	if to < 0 {
		return c.RemovePeer(ctx, r.ID, from)
	}
	return c.Move(ctx, r.ID, from, c.stores[to])
}

// peer returns a random peer of r.
func (c *regionChanges) peer(r region.Region) region.Peer {
	return r.Peers[c.random.IntN(len(r.Peers))]
}

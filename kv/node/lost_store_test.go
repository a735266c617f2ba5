// A store is permanently lost while regions split, scatter and merge. Every acknowledged key must
// survive.
//
//	make stress NAME=nodes RUNS=200

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/node/tuning"
	"tinykv/scheduler/balance"
	scheduler "tinykv/scheduler/server"
)

func TestLostStoreTakesNoKeyWithIt(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		passed := t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { inVirtualTime(t, seed, loseStore) })
		if !passed {
			t.Fatalf("seed %d failed. It chooses the faults, but not the order of goroutines, so repeat it:\n"+
				"    go test ./kv/node -run '^TestLostStoreTakes' -seed %[1]d -runs 1 -count 100 -failfast", seed)
		}
	}
}

// loseStore is one run of TestLostStoreTakesNoKeyWithIt.
func loseStore(c *virtualCluster) {
	random := c.newRandom()
	cfg := Config{LogEntries: oneOf[uint64](random, 8, 0), With: someOf(random, tuning.Extras, 0.6)}
	c.network.maxDelay = oneOf(random, time.Millisecond, 10*time.Millisecond)
	c.start(5, cfg, balance.Options{})
	kv, _ := c.connect("10.0.2.1", client.Options{})

	// Every region that a split can create contains a key from the start.
	var acknowledged []string
	for letter := 'a'; letter <= 'z'; letter++ {
		key := string(letter)
		require.NoError(c.t, kv.Raw().Put(c.ctx, []byte(key), []byte(key)))
		acknowledged = append(acknowledged, key)
	}

	// Write more keys and change regions until the store is lost.
	ctx, cancel := context.WithTimeout(c.ctx, time.Second+randomTime(random, 5*time.Second))
	defer cancel()
	var actors sync.WaitGroup
	writes, changes := c.newRandom(), c.newRandom()
	actors.Go(func() {
		for n := 0; every(ctx, 20*time.Millisecond); n++ {
			key := fmt.Sprintf("%c%d", 'a'+writes.IntN(26), n)
			if kv.Raw().Put(ctx, []byte(key), []byte(key)) == nil {
				acknowledged = append(acknowledged, key)
			}
		}
	})
	actors.Go(func() {
		for every(ctx, randomTime(changes, 600*time.Millisecond)) {
			c.delayFollower(changes)
			c.changeRegion(ctx, kv, changes)
		}
	})
	<-ctx.Done()

	// A leader is the store most likely to have applied entries that the others haven't.
	lost := oneOf(random, c.machines...)
	leaderStore := oneOf(random, c.regions()...).Leader.StoreID
	if i := slices.IndexFunc(c.machines, func(m *machine) bool { return m.id() == leaderStore }); i >= 0 {
		lost = c.machines[i]
	}
	c.log.Info("a store is lost", "machine", lost.ip)
	lost.takeDown(forGood, (*process).losePower)
	actors.Wait()

	reading, cancel := context.WithTimeout(c.ctx, settleTimeout)
	defer cancel()
	for _, key := range acknowledged {
		value, _, err := kv.Raw().Get(reading, []byte(key))
		require.NoError(c.t, err, "key %s, without machine %s; the health report is:\n%v", key, lost.ip, c.health())
		require.Equal(c.t, key, string(value), "without machine %s", lost.ip)
	}
}

// delayFollower delays a store that leads no regions by up to three seconds: either it is cut off,
// or one write to its data engine hangs.
func (c *virtualCluster) delayFollower(random *rand.Rand) {
	m := oneOf(random, c.machines...)
	s := m.store()
	if s == nil || len(s.Contexts()) > 0 {
		return
	}
	d := randomTime(random, 3*time.Second)
	if random.IntN(3) == 0 {
		c.network.isolate(m.ip, d)
		return
	}
	require.NoError(c.t, s.failPoints.Enable("before-write-data", fmt.Sprintf("1*sleep(%d)", d.Milliseconds())))
}

// changeRegion splits a random region and scatters its parts, or merges it into its left neighbour.
// The scheduler and the stores may refuse.
func (c *virtualCluster) changeRegion(ctx context.Context, kv *client.Client, random *rand.Rand) {
	regions := c.regions()
	if len(regions) > 1 && random.IntN(3) == 0 {
		left := random.IntN(len(regions) - 1)
		source, target := regions[left+1].Region.ID, regions[left].Region.ID
		_, _ = c.currentScheduler().Schedule(func(s scheduler.State) ([]balance.Operator, error) {
			return s.Balancer.MergeInto(s.Cluster, source, target, s.Now)
		})
		return
	}
	key := []byte{byte('b' + random.IntN(25))}
	old, _, _ := kv.Scheduler().Region(ctx, key)
	created, _, _ := kv.Scheduler().SplitRegions(ctx, [][]byte{key})
	if len(created) > 0 && random.IntN(3) > 0 {
		_ = kv.Scheduler().ScatterRegions(ctx, append(created, old.Region.ID))
	}
}

// The copy asks the old address whether the store is still running there. That address exists only
// in the virtual network, so the refusal shows that the request went through that network.
func TestCopyOfAStoreAsksTheOldAddressOverTheNodesNetwork(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		copied := &machine{c: s.virtualCluster, ip: "10.0.1.9", cfg: s.other.cfg, disk: s.other.copyDisk()}
		copied.cfg.Addr = copied.ip + ":20160"
		copied.cfg.StatusAddr = copied.ip + ":20180"
		_, err := startOnce(copied)
		require.ErrorContains(t, err, "is already running at "+s.other.cfg.Addr)
	})
}

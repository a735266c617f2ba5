// Replicas follow the stores: a new store gets its share, a dead one is replaced, and a drained one
// is emptied. Clients don't notice.

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/kv/tools/play"
	scheduler "tinykv/scheduler/client"
)

var regionCount = flag.Int("regions", 30, "number of regions in TestReplicasFollowTheStores")

var timed = flag.Bool("timed", false, "check latencies while stores join and die; it needs an idle machine")

// placementTimeout bounds the wait for replicas to move. Moving 30 regions takes a few seconds on
// an idle machine.
const placementTimeout = 5 * time.Minute

// While clients write and read, a fourth store joins, store 2 is killed permanently, and store 1 is
// drained onto a fifth store. After each step, the replicas must be spread evenly across the
// remaining stores.
func TestReplicasFollowTheStores(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=placement")
	cfg := play.Config{Dir: t.TempDir(), Stores: 3, Program: program}
	cfg.Balance.DownAfter = 20 * time.Second // the minimum the scheduler accepts
	c, err := play.Start(step(t), cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	l := startLoad(t, c, *regionCount)
	l.report(t, "the regions have split")
	fourth, err := c.AddStore(step(t))
	require.NoError(t, err)
	l.awaitReplicas(t, 1, 2, 3, fourth)
	joining := l.report(t, "a store joins")

	require.NoError(t, c.Kill(2))
	l.awaitReplicas(t, 1, 3, fourth)
	replacing := l.report(t, "a store is permanently lost")

	fifth, err := c.AddStore(step(t))
	require.NoError(t, err)
	require.NoError(t, l.scheduler.DrainStore(step(t), 1))
	l.awaitReplicas(t, 3, fourth, fifth)
	l.report(t, "another one joins, and a store is drained")
	if *timed {
		time.Sleep(10 * time.Second) // to collect enough calls
	}
	normal := l.report(t, "nothing moves")
	if *timed {
		assert.Less(t, joining, 5*normal, "99th percentile while a store joins")
		assert.Less(t, replacing, 5*normal, "99th percentile while a store is replaced")
	}
	l.end()
	assert.NoError(t, l.scheduler.RemoveStore(step(t), 1), "it has no replicas")
}

// Six stores span three zones, and each region has five replicas. No zone gets more than two of
// them, so every region keeps its majority when both stores in one zone are killed.
func TestWritesSucceedWhenAZoneFails(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=placement")
	cfg := play.Config{Dir: t.TempDir(), Program: program}
	cfg.Balance.Replicas = 5
	cfg.Balance.LocationLabels = []string{"zone"}
	c, err := play.Launch(step(t), cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	zones := map[uint64]string{}
	for _, zone := range []string{"a", "a", "b", "b", "c", "c"} {
		id, err := c.AddStore(step(t), "--labels", "zone="+zone)
		require.NoError(t, err)
		zones[id] = zone
	}
	const regions = 5
	l := startLoad(t, c, regions)
	l.await(t, "five replicas, at most two in a zone", func(r region.Region) bool {
		inZone := map[string]int{}
		for _, p := range r.Peers {
			inZone[zones[p.StoreID]]++
		}
		return len(r.Peers) == 5 && max(inZone["a"], inZone["b"], inZone["c"]) == 2
	})
	l.report(t, "three zones")
	killed := time.Now()
	for id, zone := range zones {
		if zone == "a" {
			require.NoError(t, c.Kill(id))
		}
	}
	kv := connect(t, c.SchedulerAddr())
	for i := range l.regions {
		l.call(t, kv, loadKey(i), []byte("after the failure"))
	}
	t.Logf("all regions were written after %v", time.Since(killed))
	if *timed {
		assert.Less(t, time.Since(killed), 10*time.Second)
	}
	l.end()
	l.report(t, "a zone is killed")
}

func loadKey(i int) []byte { return fmt.Appendf(nil, "key%04d", i) }

// load is a group of clients that write to and read from all regions. Every call must succeed,
// except that a write's outcome may be unknown.
type load struct {
	scheduler *scheduler.Client
	regions   int

	clients sync.WaitGroup
	end     func() // stops the clients and waits for them

	mu      sync.Mutex      // guards the fields below
	took    []time.Duration // the duration of each call since the last report
	unknown int             // writes with an unknown outcome since the last report
}

// startLoad splits the key space and starts the clients.
func startLoad(t *testing.T, c *play.Cluster, regions int) *load {
	t.Helper()
	kv, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = kv.Close() })
	var keys [][]byte
	for i := 1; i < regions; i++ {
		keys = append(keys, loadKey(i))
	}
	_, done, err := kv.Scheduler().SplitRegions(step(t), keys)
	require.NoError(t, err)
	require.Equal(t, 100, done) // percentage of splits completed

	ctx, cancel := context.WithCancel(t.Context())
	l := &load{scheduler: kv.Scheduler(), regions: regions}
	l.end = func() {
		cancel()
		l.clients.Wait()
	}
	t.Cleanup(l.end)
	for id := range 4 {
		kv := connect(t, c.SchedulerAddr())
		l.clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				key := fmt.Appendf(loadKey(n%regions), "-%d-%d", id, n)
				l.call(t, kv, key, fmt.Append(nil, n))
				time.Sleep(chaosInterval)
			}
		})
	}
	return l
}

// call writes a value to a new key and reads it back.
func (l *load) call(t *testing.T, kv client.Raw, key, value []byte) {
	ctx, cancel := context.WithTimeout(t.Context(), chaosTimeout)
	defer cancel()
	begun := time.Now()
	putErr := kv.Put(ctx, key, value)
	read, _, err := kv.Get(ctx, key)
	took := time.Since(begun)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.took = append(l.took, took)
	assert.NoError(t, err)
	if errors.Is(putErr, client.ErrUndetermined) {
		l.unknown++
	} else if assert.NoError(t, putErr) {
		assert.Equal(t, string(value), string(read))
	}
}

// await waits until isDone holds for every region and no region has a learner. It returns the
// number of replicas per store. what describes the goal in failure messages.
func (l *load) await(t *testing.T, what string, isDone func(r region.Region) bool) (replicas map[uint64]int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), placementTimeout)
	defer cancel()
	for {
		infos, err := l.scheduler.ScanRegions(ctx, region.Range{}, 2*l.regions)
		require.NoError(t, err, what)
		done := 0
		replicas = map[uint64]int{}
		for _, info := range infos {
			if len(info.Learners) == 0 && isDone(info.Region) {
				done++
			}
			for _, p := range info.Region.Peers {
				replicas[p.StoreID]++
			}
		}
		if done == l.regions {
			return replicas
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// awaitReplicas waits until every region has three replicas, all on the given stores, and each
// store has about the same number.
func (l *load) awaitReplicas(t *testing.T, stores ...uint64) {
	t.Helper()
	isElsewhere := func(p region.Peer) bool { return !slices.Contains(stores, p.StoreID) }
	isPlaced := func(r region.Region) bool { return len(r.Peers) == 3 && !slices.ContainsFunc(r.Peers, isElsewhere) }
	deadline := time.Now().Add(placementTimeout)
	for {
		replicas := l.await(t, "three replicas", isPlaced)
		counts := slices.Collect(maps.Values(replicas))
		withinTenPercent := 10*slices.Max(counts) <= 11*slices.Min(counts)
		if len(counts) == len(stores) && withinTenPercent {
			t.Logf("replicas by store: %v", replicas)
			return
		}
		require.True(t, time.Now().Before(deadline), "replicas by store: %v", replicas)
		time.Sleep(100 * time.Millisecond)
	}
}

// report waits until there have been at least as many calls since the last report as there are
// regions, then logs their latencies.
func (l *load) report(t *testing.T, what string) (p99 time.Duration) {
	t.Helper()
	require.Eventually(t, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.took) >= l.regions
	}, stepTimeout, 10*time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.took)
	n := len(l.took)
	t.Logf("%s: %d writes and reads, median %v, p99 %v, slowest %v; %d of unknown outcome",
		what, n, l.took[n/2], l.took[n*99/100], l.took[n-1], l.unknown)
	p99 = l.took[n*99/100]
	l.took = nil
	l.unknown = 0
	return p99
}

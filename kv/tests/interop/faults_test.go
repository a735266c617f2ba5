// A client of a three-store cluster under faults: it recovers on its own, no acknowledged write is
// lost, and no read is stale.

package interop_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// pause is how long a store is paused: several election timeouts, but less than the client's
// timeout for a silent connection.
const pause = 4 * time.Second

// faults are injected one at a time while a load's clients (load_test.go) write and read. Each
// function injects its fault and clears it before returning.
var faults = []struct {
	name string
	make func(t *testing.T, c *launcher.Cluster, l *load)
}{
	{"a_follower_is_killed", func(t *testing.T, c *launcher.Cluster, l *load) {
		killed(t, c, l, othersOf(c, leaderOf(t, c))[:1])
	}},
	{"the_leader_is_killed", func(t *testing.T, c *launcher.Cluster, l *load) {
		killed(t, c, l, []uint64{leaderOf(t, c)})
	}},
	{"two_of_three_are_killed", func(t *testing.T, c *launcher.Cluster, l *load) {
		restarted(t, c, othersOf(c, 1), c.Kill)
	}},
	{"all_are_killed", func(t *testing.T, c *launcher.Cluster, l *load) { restarted(t, c, c.Stores(), c.Kill) }},
	{"the_leader_is_stopped", func(t *testing.T, c *launcher.Cluster, l *load) {
		restarted(t, c, []uint64{leaderOf(t, c)}, stopper(t, c))
	}},
	{"all_are_stopped", func(t *testing.T, c *launcher.Cluster, l *load) {
		restarted(t, c, c.Stores(), stopper(t, c))
	}},
	{"leadership_is_transferred_repeatedly", func(t *testing.T, c *launcher.Cluster, l *load) {
		for range 6 {
			transfer(t, c)
			t.Logf("the clients continued after %v", l.awaitProgress(t, recovery).Round(time.Millisecond))
		}
	}},
	{"the_leader_changes_without_a_scheduler", func(t *testing.T, c *launcher.Cluster, l *load) {
		check(t, c.KillScheduler(c.SchedulerAddr()))
		old := leaderOf(t, c)
		check(t, c.Pause(old))
		leaderOf(t, c)          // waits for a new leader, because the paused store doesn't respond
		check(t, c.Resume(old)) // the client finds the leader only through the stores' hints
		l.awaitProgress(t, recovery)
		check(t, c.StartSchedulers(t.Context()))
	}},
	{"a_follower_is_paused", func(t *testing.T, c *launcher.Cluster, l *load) {
		paused(t, c, othersOf(c, leaderOf(t, c))[0])
	}},
	{"the_leader_is_paused", func(t *testing.T, c *launcher.Cluster, l *load) { paused(t, c, leaderOf(t, c)) }},
	{"a_paused_leader_is_superseded", superseded},
}

func TestClientContinuesDuringFaults(t *testing.T) {
	t.Parallel() // it mostly waits
	cluster := startCluster(t)
	l := startLoad(t, connect(t, cluster.SchedulerAddr()))
	l.awaitProgress(t, recovery)
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			fault.make(t, cluster, l)
			took := l.awaitProgress(t, recovery)
			t.Logf("the clients continued %v after the end of the fault", took.Round(time.Millisecond))
		})
		if t.Failed() {
			return
		}
	}
	l.finish(t)
	t.Logf("%d writes acknowledged, %d with undetermined outcome, %d reads",
		l.written(), l.unknown.Load(), l.reads.Load())
}

// killed kills stores and restarts them once the clients have made progress without them.
func killed(t *testing.T, c *launcher.Cluster, l *load, ids []uint64) {
	t.Helper()
	for _, id := range ids {
		check(t, c.Kill(id))
	}
	t.Logf("the clients continued after %v", l.awaitProgress(t, recovery).Round(time.Millisecond))
	check(t, c.Restart(t.Context(), ids...))
}

// restarted calls end for each of the stores and then restarts them.
func restarted(t *testing.T, c *launcher.Cluster, ids []uint64, end func(id uint64) error) {
	t.Helper()
	for _, id := range ids {
		check(t, end(id))
	}
	check(t, c.Restart(t.Context(), ids...))
}

// stopper returns a function that stops a store with SIGTERM.
func stopper(t *testing.T, c *launcher.Cluster) func(id uint64) error {
	return func(id uint64) error { return c.Stop(t.Context(), id) }
}

// paused pauses a store for a while and then resumes it. Meanwhile, requests to the store wait. If
// it was the leader, the other stores elect a new one, and the paused store must notice this when
// it resumes.
func paused(t *testing.T, c *launcher.Cluster, id uint64) {
	t.Helper()
	check(t, c.Pause(id))
	time.Sleep(pause) // the duration of the fault
	check(t, c.Resume(id))
}

// superseded pauses the leader until another store has become leader and acknowledged writes. The
// load's clients keep sending requests to the old leader. When it resumes, it sees these requests
// before it hears from the new leader.
func superseded(t *testing.T, c *launcher.Cluster, l *load) {
	t.Helper()
	old := leaderOf(t, c)
	check(t, c.Pause(old))
	leaderOf(t, c) // waits for a new leader, because the paused store doesn't respond

	// Another client writes a new key 20 times through the new leader. It acts as writer 0 of a
	// counter, whose values are "WRITER NUMBER", so that l.check can verify a read of the key.
	secret := &counter{key: []byte("secret")}
	other := connect(t, c.SchedulerAddr())
	for n := range int64(20) {
		secret.writers[0].begun.Store(n + 1)
		check(t, other.Put(t.Context(), secret.key, fmt.Append(nil, 0, " ", n+1)))
		secret.writers[0].acknowledged.Store(n + 1)
	}

	// The load's client reads the key. A stale response from the old leader would be missing it.
	var readers sync.WaitGroup
	for range loadReaders {
		readers.Go(func() { l.check(secret) })
	}
	time.Sleep(500 * time.Millisecond) // the requests wait in the old leader's sockets
	check(t, c.Resume(old))
	readers.Wait()
	l.check(secret)
}

// transfer transfers leadership to another store and waits until that store is the leader. It
// retries the request because another transfer or an election may interfere.
func transfer(t *testing.T, c *launcher.Cluster) {
	t.Helper()
	to := othersOf(c, leaderOf(t, c))[0]
	eventually(t, recovery, fmt.Sprintf("store %d leads", to), func() bool {
		from := leaderOf(t, c)
		if from == to {
			return true
		}
		for region, leader := range c.Leaders(t.Context()) {
			if leader == from {
				try(t, c, "transfer", region, to)
			}
		}
		return false
	})
}

// leaderOf waits until a store leads the first region and returns that store's id.
func leaderOf(t *testing.T, c *launcher.Cluster) uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()
	id, err := c.Leader(ctx)
	check(t, err)
	return id
}

// othersOf returns the ids of all stores except id. The stores must have ids 1 to n. The list
// starts after id and wraps around: for store 2 of three, it is 3, 1.
func othersOf(c *launcher.Cluster, id uint64) (ids []uint64) {
	n := uint64(len(c.Stores()))
	for i := range n - 1 {
		ids = append(ids, (id+i)%n+1)
	}
	return ids
}

// Several goroutines increment a counter using compare-and-swap while leadership moves after every
// 50 swaps. A store reads the old value and then writes the new one. If the leader changes in
// between, the old value may be stale, and the write must not take effect. At the end, the counter
// must include every acknowledged swap, plus at most the undetermined ones.
func TestCompareAndSwapIsAtomicDuringTransfers(t *testing.T) {
	t.Parallel() // it mostly waits
	const goroutines, moves = 8, 10
	cluster := startCluster(t)
	client := connect(t, cluster.SchedulerAddr())
	client.SetAtomicForCAS(true)
	key := []byte("counter")
	check(t, client.Put(t.Context(), key, []byte("0")))

	var stop atomic.Bool
	var swapped, unknown atomic.Int64
	increment := func() error {
		old, err := client.Get(t.Context(), key)
		if err != nil {
			return err
		}
		var n int
		if _, err := fmt.Sscan(string(old), &n); err != nil {
			return err
		}
		_, done, err := client.CompareAndSwap(t.Context(), key, old, fmt.Append(nil, n+1))
		switch {
		case err != nil && strings.Contains(err.Error(), undetermined):
			unknown.Add(1)
		case err != nil:
			return err
		case done:
			swapped.Add(1)
		}
		return nil
	}

	moved := make(chan struct{}) // closed after the last transfer
	go func() {
		defer close(moved)
		defer stop.Store(true)
		for range moves {
			wanted := swapped.Load() + 50
			for swapped.Load() < wanted && !stop.Load() {
				time.Sleep(5 * time.Millisecond)
			}
			transfer(t, cluster)
		}
	}()
	together(t, goroutines, func(int) error {
		for !stop.Load() {
			if err := increment(); err != nil {
				stop.Store(true)
				return err
			}
		}
		return nil
	})
	<-moved

	value, err := client.Get(t.Context(), key)
	check(t, err)
	var n int64
	_, err = fmt.Sscan(string(value), &n)
	check(t, err)
	assert.GreaterOrEqual(t, n, swapped.Load())
	assert.LessOrEqual(t, n, swapped.Load()+unknown.Load())
	t.Logf("%d swaps and %d with undetermined outcome, while leadership moved %d times",
		swapped.Load(), unknown.Load(), moves)
}

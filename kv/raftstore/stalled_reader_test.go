// A reader that stalls while its region changes. One rule must hold: no read returns a lower value
// than any read or write that completed before it began.

package raftstore

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/proto/kvrpcpb"
)

// node.split puts these keys in different regions.
const leftKey, counterKey = "a", "m"

// regionChange describes what happens before and during the reader's stall.
type regionChange struct {
	before, during []func(*sharedCounter)
}

// steps returns its arguments as a list.
func steps(list ...func(*sharedCounter)) []func(*sharedCounter) { return list }

var regionChanges = map[string]regionChange{
	"nothing":                    {},
	"hibernation":                {during: steps(hibernateRegion)},
	"transfer":                   {during: steps(moveLeader(counterKey, 2))},
	"there and back":             {during: steps(moveLeader(counterKey, 2), moveLeader(counterKey, 1))},
	"election":                   {during: steps(deposeLeader)},
	"election while hibernating": {during: steps(hibernateRegion, deposeLeader)},
	"split":                      {during: steps(splitRegion, moveLeader(counterKey, 2))},
	"split and merge": {
		during: steps(splitRegion, moveLeader(leftKey, 2), mergeRegion(rightID, regionID)),
	},
	"merge into a region led elsewhere": {
		before: steps(splitRegion, moveLeader(leftKey, 2)),
		during: steps(mergeRegion(rightID, regionID)),
	},
}

func hibernateRegion(*sharedCounter) { time.Sleep(10 * time.Second) }

func splitRegion(c *sharedCounter) { c.nodes[1].split() }

func deposeLeader(c *sharedCounter) {
	c.cut(1)
	c.leader(2, 3)
	c.heal(1)
	c.leader(1, 2, 3)
}

func mergeRegion(source, target uint64) func(*sharedCounter) {
	return func(c *sharedCounter) { require.NoError(c, c.nodes[1].store.MergeRegion(c.Context(), source, target)) }
}

func moveLeader(key string, to uint64) func(*sharedCounter) {
	return func(c *sharedCounter) { c.moveLeader(key, to) }
}

// A reader stalls on store 1, the leader. Then the region changes, and one store is slow to apply
// the next write. The reader resumes, and each store is queried in turn.
func TestStalledReaderShowsNothingThatLaterReadsMiss(t *testing.T) {
	variants := uint64(8)
	if testing.Short() {
		variants = 1
	}
	for name, change := range regionChanges {
		for slowStore := uint64(1); slowStore <= 3; slowStore++ {
			for bits := range variants {
				s := stalledRead{
					slowStore:     slowStore,
					asyncApply:    bits&1 != 0,
					followerReads: bits&2 != 0,
					hasSnapshot:   bits&4 != 0,
				}
				t.Run(fmt.Sprintf("%s/%+v", name, s), func(t *testing.T) { s.run(t, change) })
			}
		}
	}
}

// stalledRead holds the options for one test case.
type stalledRead struct {
	slowStore     uint64
	asyncApply    bool
	followerReads bool
	hasSnapshot   bool // the reader stalls after taking its engine snapshot rather than before
}

func (s stalledRead) run(t *testing.T, change regionChange) {
	var reading, applying stall
	options := func(o *Options) {
		o.AsyncApply = s.asyncApply
		o.HibernateTicks = 30
		o.Raft.EagerCommit = true
		e := stallingEngine{Engine: o.Data}
		if s.hasSnapshot {
			e.afterSnapshot = &reading
		} else {
			e.beforeSnapshot = &reading
		}
		if o.StoreID == s.slowStore {
			e.beforeWrite = &applying
		}
		o.Data = e
	}
	runCluster(t, options, func(stores *cluster) {
		c := &sharedCounter{cluster: stores, followerReads: s.followerReads}
		c.leader(1, 2, 3)
		c.moveLeader(counterKey, 1)
		for _, step := range change.before {
			step(c)
		}
		require.NoError(c, c.write(1, 1))
		time.Sleep(3 * tick)
		synctest.Wait()

		var calls sync.WaitGroup
		resumeReader := reading.arm()
		calls.Go(func() { c.read(1, time.Minute) })
		synctest.Wait()
		for _, step := range change.during {
			step(c)
		}
		c.readEverywhere(20) // wakes the region and gives its leader a lease

		time.AfterFunc(5*tick, applying.arm())
		for id := range c.nodes {
			calls.Go(func() { _ = c.write(id, 2) }) // only the leader accepts it
		}
		time.Sleep(tick)
		resumeReader()
		synctest.Wait()
		c.readEverywhere(8)
		calls.Wait()
		assert.Equal(c, 2, c.highest())
	})
}

// stall is a point at which a test can pause one goroutine. A nil stall has no effect.
type stall struct{ resumed atomic.Pointer[chan struct{}] }

// arm makes the next call to pass block until resume is called.
func (s *stall) arm() (resume func()) {
	resumed := make(chan struct{})
	s.resumed.Store(&resumed)
	return func() { close(resumed) }
}

func (s *stall) pass() {
	if s == nil {
		return
	}
	if resumed := s.resumed.Swap(nil); resumed != nil {
		<-*resumed
	}
}

type stallingEngine struct {
	engine.Engine
	beforeSnapshot, afterSnapshot, beforeWrite *stall
}

func (e stallingEngine) Snapshot() (engine.Snapshot, error) {
	e.beforeSnapshot.pass()
	defer e.afterSnapshot.pass()
	return e.Engine.Snapshot()
}

func (e stallingEngine) Write(b *engine.Batch, d engine.Durability) error {
	e.beforeWrite.pass()
	return e.Engine.Write(b, d)
}

// sharedCounter is the value of counterKey, which only increases.
type sharedCounter struct {
	*cluster
	followerReads bool

	mu    sync.Mutex
	shown int // the highest value of any completed read or write
}

func (c *sharedCounter) highest() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shown
}

func (c *sharedCounter) show(value int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shown = max(c.shown, value)
}

// holder returns a store's view of the region containing key, and a request context for that
// region.
func (c *sharedCounter) holder(storeID uint64, key string) (*replica.View, *kvrpcpb.Context) {
	s := c.nodes[storeID].store
	for _, v := range s.Views() {
		if len(v.Region.Peers) > 0 && v.Region.Range.Contains([]byte(key)) {
			return &v, s.Context(&v)
		}
	}
	return &replica.View{}, &kvrpcpb.Context{}
}

// read checks the value that a store returns. The store may refuse the read.
func (c *sharedCounter) read(storeID uint64, timeout time.Duration) {
	floor := c.highest()
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	_, rc := c.holder(storeID, counterKey)
	rc.ReplicaRead = c.followerReads
	snap, err := c.nodes[storeID].store.Snapshot(ctx, rc)
	if err != nil {
		return
	}
	defer snap.Close()
	text, err := snap.Get(engine.Default, []byte(counterKey))
	assert.NoError(c, err)
	value, err := strconv.Atoi(string(text))
	assert.NoError(c, err)
	assert.GreaterOrEqual(c, value, floor, "a stale read on store %d", storeID)
	c.show(value)
}

// readEverywhere reads from each store after every other store, once per tick for the given number
// of ticks.
func (c *sharedCounter) readEverywhere(ticks int) {
	for range ticks {
		for _, id := range []uint64{1, 2, 3, 1, 2, 3} {
			c.read(id, 10*time.Millisecond)
		}
		time.Sleep(tick)
	}
}

func (c *sharedCounter) write(storeID uint64, value int) error {
	ctx, cancel := context.WithTimeout(c.Context(), time.Second)
	defer cancel()
	_, rc := c.holder(storeID, counterKey)
	err := c.nodes[storeID].store.Write(ctx, rc, put(counterKey, strconv.Itoa(value)))
	if err == nil {
		c.show(value)
	}
	return err
}

// moveLeader makes a store the leader of the region containing key.
func (c *sharedCounter) moveLeader(key string, to uint64) {
	for range 100 {
		for _, id := range c.others(to) {
			v, _ := c.holder(id, key)
			if peer, _ := v.Region.PeerOn(to); v.Leads() {
				_ = c.nodes[id].store.TransferLeader(c.Context(), v.Region.ID, peer.ID) // the loop retries
			}
		}
		time.Sleep(3 * tick)
		if v, _ := c.holder(to, key); v.Leads() {
			return
		}
	}
	c.Fatalf("store %d doesn't get the leadership", to)
}

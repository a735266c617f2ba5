// The test cluster: stores in a single process, with an in-memory network, simulated disks and
// virtual time.

package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
)

const (
	clusterID   = 42
	regionID    = 4
	tick        = 100 * time.Millisecond
	stepTimeout = 10 * time.Second // longer than any election
)

// Indexes into node.engines.
const (
	logEngine  = 0
	dataEngine = 1
)

// firstRegion returns a region with a peer on each of stores 1 to n. The peer on store i has id
// regionID+i.
func firstRegion(n uint64) region.Region {
	r := region.Region{ID: regionID, Epoch: region.Epoch{ConfVer: 1, Version: 1}}
	for id := uint64(1); id <= n; id++ {
		r.Peers = append(r.Peers, region.Peer{ID: regionID + id, StoreID: id})
	}
	return r
}

// cluster consists of stores 1, 2 and 3, with one region. It embeds the test, so it can be passed
// to assert and require.
type cluster struct {
	*testing.T
	network transport.Memory
	nodes   map[uint64]*node
	begun   time.Time
	options func(*Options) // modifies each store's options; may be nil
}

// node is a store plus the state that survives its crashes.
type node struct {
	c         *cluster
	id        uint64
	log, data *mem.Disk
	snapshots *snapshot.Memory
	starts    uint64 // counts starts, so that each uses a different seed

	store     *RaftStore // nil if not running
	transport *transport.Transport
	engines   [2]*mem.Engine // the log and data engines
	failed    chan error     // receives the error passed to Options.Failed
}

// runCluster runs a test on three stores.
func runCluster(t *testing.T, options func(*Options), test func(c *cluster)) {
	virtualtime.Test(t, func(t *testing.T) {
		c := &cluster{T: t, nodes: map[uint64]*node{}, begun: time.Now(), options: options}
		for id := uint64(1); id <= 3; id++ {
			c.addNode(id)
		}
		test(c)
		for _, n := range c.nodes {
			n.stop()
		}
	})
}

// addNode starts a store on empty disks. Only stores 1, 2 and 3 have a peer of the first region.
func (c *cluster) addNode(id uint64) *node {
	random := func(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(id, stream)) }
	n := &node{
		c:         c,
		id:        id,
		log:       mem.NewDisk(random(1), mem.Options{}),
		data:      mem.NewDisk(random(2), mem.Options{}),
		snapshots: snapshot.NewMemory(random(3)),
		failed:    make(chan error, 1),
	}
	c.nodes[id] = n
	n.start()
	return n
}

// start opens the store on the node's disks. It also restarts the store after stop or crash.
func (n *node) start() {
	n.c.Helper()
	n.starts++
	for i, disk := range []*mem.Disk{n.log, n.data} {
		e, err := mem.Open(disk)
		require.NoError(n.c, err)
		n.engines[i] = e
	}
	log, err := raftlog.Open(n.engines[logEngine], raftlog.Options{})
	require.NoError(n.c, err)
	if n.id <= 3 {
		require.NoError(n.c, store.Bootstrap(log, n.engines[dataEngine], firstRegion(3), n.id))
	}

	o := Options{
		ClusterID:    clusterID,
		StoreID:      n.id,
		Log:          log,
		Data:         n.engines[dataEngine],
		Snapshots:    n.snapshots,
		TickInterval: tick,
		Raft:         raft.Config{ReadMode: raft.ReadLease},
		Seed:         n.id*1000 + n.starts,
		Clock:        func() time.Duration { return time.Since(n.c.begun) },
		Failed: func(err error) {
			select {
			case n.failed <- err:
			default: // an earlier crash, which also calls Failed, may have filled the channel
			}
		},
		Connect: func(s *RaftStore) Transport {
			n.transport = transport.New(transport.Options{
				ClusterID: clusterID, StoreID: n.id, Network: &n.c.network, Resolver: &n.c.network, Seed: n.id,
			}, s)
			return n.transport
		},
	}
	if n.c.options != nil {
		n.c.options(&o)
	}
	n.store, err = Open(o)
	require.NoError(n.c, err)
}

// stop closes the store.
func (n *node) stop() {
	if n.store == nil {
		return
	}
	n.store.Close()
	n.transport.Close()
	for _, e := range n.engines {
		_ = e.Close() // some tests make it fail
	}
	n.store = nil
}

// crash stops the store as a power failure would: its disks lose all unsynced data.
func (n *node) crash() {
	n.log.Crash()
	n.data.Crash()
	n.snapshots.Crash()
	n.transport.Close()
	n.store.report(store.Stop{})
	<-n.store.stopped
	n.store.background.stop()
	n.store = nil
}

// cut cuts the links between a store and all others.
func (c *cluster) cut(id uint64) { c.setLinks(id, (*transport.Transport).Cut) }

// heal restores the links between a store and all others.
func (c *cluster) heal(id uint64) { c.setLinks(id, (*transport.Transport).Heal) }

func (c *cluster) setLinks(id uint64, set func(*transport.Transport, uint64)) {
	for _, other := range c.others(id) {
		set(c.nodes[other].transport, id)
		set(c.nodes[id].transport, other)
	}
}

// others returns the ids of all stores except id.
func (c *cluster) others(id uint64) (ids []uint64) {
	for other := uint64(1); other <= 3; other++ {
		if other != id {
			ids = append(ids, other)
		}
	}
	return ids
}

// rc returns a valid request context for this store.
func (n *node) rc() *kvrpcpb.Context {
	r := firstRegion(3)
	peer, _ := r.PeerOn(n.id)
	return &kvrpcpb.Context{
		ClusterId:   clusterID,
		RegionId:    regionID,
		RegionEpoch: regionpb.FromEpoch(r.Epoch),
		Peer:        regionpb.FromPeer(peer),
	}
}

func put(key, value string) *engine.Batch {
	b := &engine.Batch{}
	b.Put(engine.Default, []byte(key), []byte(value))
	return b
}

func (n *node) write(key, value string) error { return n.writeInTerm(0, key, value) }

// writeInTerm writes a pair, but only if the store is the leader in the given term. Term 0 matches
// any term.
func (n *node) writeInTerm(term uint64, key, value string) error {
	ctx, cancel := context.WithTimeout(n.c.Context(), stepTimeout)
	defer cancel()
	rc := n.rc()
	rc.Term = term
	return n.store.Write(ctx, rc, put(key, value))
}

// read returns "" if the key has no value.
func (n *node) read(key string) (string, error) {
	ctx, cancel := context.WithTimeout(n.c.Context(), stepTimeout)
	defer cancel()
	snap, err := n.store.Snapshot(ctx, n.rc())
	if err != nil {
		return "", err
	}
	defer snap.Close()
	value, err := snap.Get(engine.Default, []byte(key))
	if errors.Is(err, engine.ErrNotFound) {
		return "", nil
	}
	return string(value), err
}

func (n *node) assertValue(key, want string) {
	n.c.Helper()
	got, err := n.read(key)
	if assert.NoError(n.c, err) {
		assert.Equal(n.c, want, got, key)
	}
}

// leader waits until the given stores agree that one of them is the leader, and returns it.
func (c *cluster) leader(ids ...uint64) *node {
	c.Helper()
	deadline := time.Now().Add(stepTimeout)
	for time.Now().Before(deadline) {
		for _, id := range ids {
			if c.agree(id, ids) {
				return c.nodes[id]
			}
		}
		time.Sleep(tick)
	}
	c.Fatalf("stores %v have no leader after %v", ids, stepTimeout)
	return nil
}

// agree reports whether all the stores in ids follow the given leader in its current term.
func (c *cluster) agree(leader uint64, ids []uint64) bool {
	term := c.nodes[leader].view().Term
	for _, id := range ids {
		if v := c.nodes[id].view(); v.Leader.StoreID != leader || v.Term != term {
			return false
		}
	}
	return true
}

// view returns the view of the store's first region, or the zero View if there is none.
func (n *node) view() replica.View {
	if n.store != nil {
		if views := n.store.Views(); len(views) > 0 {
			return views[0]
		}
	}
	return replica.View{}
}

// dump returns all key-value pairs on the store.
func (n *node) dump() string {
	n.c.Helper()
	snap, err := n.engines[dataEngine].Snapshot()
	require.NoError(n.c, err)
	defer snap.Close()
	var b bytes.Buffer
	it, err := snap.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(n.c, err)
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		fmt.Fprintf(&b, "%q=%q\n", it.Key(), it.Value())
	}
	return b.String()
}

// assertEqualReplicas waits until all stores have applied the same log, then compares their data.
func (c *cluster) assertEqualReplicas() {
	c.Helper()
	synctest.Wait() // a store answers a write before publishing the view that includes it
	leader := c.leader(1, 2, 3)
	require.Eventually(c, func() bool {
		for _, n := range c.nodes {
			if n.view().Applied != leader.view().Applied || n.view().Installing {
				return false
			}
		}
		return true
	}, stepTimeout, tick)
	for _, n := range c.nodes {
		assert.Equal(c, leader.dump(), n.dump(), "store %d", n.id)
	}
}

// Commands about regions, sent to fake stores.

package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	scheduler "tinykv/scheduler/client"
)

// testCluster has region 7, and stores whose status pages change it. It is also the scheduler.
type testCluster struct {
	Scheduler // for the methods that no test calls

	t       *testing.T
	servers map[uint64]*httptest.Server

	mu       sync.Mutex
	region   region.Region
	leader   uint64 // a store
	reported uint64 // the leader that the scheduler knows
	asked    int    // status requests to the leader since a peer was added; the peer is a voter from the third on
	commands []string
}

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, servers: map[uint64]*httptest.Server{}, leader: 1, reported: 1}
	c.region = region.Region{ID: 7, Peers: []region.Peer{{ID: 71, StoreID: 1}, {ID: 72, StoreID: 2}, {ID: 73, StoreID: 3}}}
	for id := uint64(1); id <= 4; id++ {
		c.servers[id] = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.serve(id, w, r) }))
		t.Cleanup(c.servers[id].Close)
	}
	return c
}

func (c *testCluster) serve(id uint64, w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.URL.Path == "/status" {
		r := RegionStatus{ID: 7, LeaderStore: c.leader, Size: id}
		if c.asked++; c.asked >= 3*len(c.servers) {
			for _, p := range c.region.Peers {
				r.Stores = append(r.Stores, p.StoreID)
			}
		}
		status := Status{StoreID: id, Regions: []RegionStatus{r}}
		_ = json.NewEncoder(w).Encode(status)
		return
	}
	if id != c.leader {
		c.reported = c.leader
		http.Error(w, "not the leader", http.StatusServiceUnavailable)
		return
	}
	assert.Equal(c.t, "7", r.FormValue("region"))
	var store uint64
	_, _ = fmt.Sscan(r.FormValue("store"), &store)
	c.commands = append(c.commands, fmt.Sprint(r.URL.Path, " ", store))
	switch r.URL.Path {
	case "/leader":
		c.leader, c.reported = store, store
	case "/peers/add":
		c.asked = 0
		c.region.Peers = append(c.region.Peers, region.Peer{ID: 70 + store, StoreID: store})
	case "/peers/move":
		assert.Equal(c.t, "1", r.FormValue("from"))
		c.region.Peers = append(c.region.Peers[1:], region.Peer{ID: 70 + store, StoreID: store})
		c.leader, c.reported = 2, 2
	case "/peers/remove":
		if store == c.leader {
			http.Error(w, "it leads", http.StatusConflict)
			return
		}
		var rest []region.Peer
		for _, p := range c.region.Peers {
			if p.StoreID != store {
				rest = append(rest, p)
			}
		}
		c.region.Peers = rest
	}
}

func (c *testCluster) RegionByID(_ context.Context, id uint64) (scheduler.RegionInfo, bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	leader, _ := c.region.PeerOn(c.reported)
	return scheduler.RegionInfo{Region: c.region, Leader: leader}, id == 7, nil
}

func (c *testCluster) Store(_ context.Context, id uint64) (scheduler.StoreInfo, error) {
	addr := strings.TrimPrefix(c.servers[id].URL, "http://")
	return scheduler.StoreInfo{Store: scheduler.Store{ID: id, StatusAddress: addr}}, nil
}

func (c *testCluster) Stores(ctx context.Context) (stores []scheduler.StoreInfo, err error) {
	for id := range c.servers {
		info, _ := c.Store(ctx, id)
		stores = append(stores, info)
	}
	return stores, nil
}

func step(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestAddPeerWaitsForTheVote(t *testing.T) {
	c := newTestCluster(t)
	require.NoError(t, Regions{Scheduler: c}.AddPeer(step(t), 7, 4))
	assert.GreaterOrEqual(t, c.asked, 3*len(c.servers))
}

func TestLeadershipMovesWithItsReplica(t *testing.T) {
	c := newTestCluster(t)
	require.NoError(t, Regions{Scheduler: c}.Move(step(t), 7, 1, 4))
	assert.Equal(t, []string{"/peers/move 4", "/leader 4"}, c.commands)
}

func TestChecksumsOfAnotherCheckAreNotCompared(t *testing.T) {
	for _, indexes := range [][2]uint64{{9, 9}, {9, 10}, {10, 11}} {
		replicas := []RegionStatus{{Checksum: Checksum{Index: indexes[0]}}, {Checksum: Checksum{Index: indexes[1]}}}
		_, err := compare([]uint64{1, 2}, replicas, 9)
		assert.ErrorIs(t, err, ErrRetry, "at %v", indexes)
	}
}

func TestImpossibleMovesAreRefused(t *testing.T) {
	c := newTestCluster(t)
	assert.ErrorContains(t, Regions{Scheduler: c}.Move(step(t), 7, 4, 1), "no replica on store 4")
	assert.ErrorContains(t, Regions{Scheduler: c}.Move(step(t), 7, 1, 2), "has a replica on store 2 already")
	assert.ErrorContains(t, Regions{Scheduler: c}.Move(step(t), 8, 1, 4), "no region 8")
	assert.Empty(t, c.commands)
}

func TestCommandFollowsTheLeader(t *testing.T) {
	c := newTestCluster(t)
	c.leader = 2 // the scheduler learns it late
	require.NoError(t, Regions{Scheduler: c}.RemovePeer(step(t), 7, 3))
	assert.Equal(t, []string{"/peers/remove 3"}, c.commands)
	assert.EqualError(t, Regions{Scheduler: c}.RemovePeer(step(t), 7, 2), "store 2: it leads")
}

func TestStatusComesFromTheLeaders(t *testing.T) {
	c := newTestCluster(t)
	c.servers[3].Close() // is left out
	regions, err := Regions{Scheduler: c}.Status(step(t))
	require.NoError(t, err)
	require.Len(t, regions, 1)
	assert.Equal(t, uint64(1), regions[7].Size)
}

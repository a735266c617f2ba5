// The test harness: a real scheduler with a small cluster, and helpers that send it HTTP requests.

package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

// harness is a scheduler with stores 1 to 4 and regions 10, 20 and 30. The regions start at "", "g"
// and "p q", and have replicas on stores 1 to 3. Balancing is paused, and the wall clock is frozen.
type harness struct {
	*testing.T
	member  server.Member
	server  *server.Server
	seconds atomic.Int64 // how far the test has advanced the scheduler's wall clock
}

const (
	harnessClusterID = 42
	// startSeconds is the clock's initial time, in seconds since 1970: 2001-09-09T01:46:40Z.
	startSeconds = 1_000_000_000
)

func newHarness(t *testing.T) *harness {
	h := &harness{T: t, member: server.NewMemory("http://127.0.0.1:1")}
	h.start()
	header := &pdpb.RequestHeader{ClusterId: harnessClusterID}
	_, err := h.server.Bootstrap(t.Context(), &pdpb.BootstrapRequest{
		Header: header,
		Store:  &metapb.Store{Id: 1, Address: "kv:1"},
		Region: &metapb.Region{
			Id:          10,
			RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 1},
			Peers:       []*metapb.Peer{{Id: 11, StoreId: 1}},
		},
	})
	require.NoError(t, err)
	h.ok(`POST /schedulers/all {"delay": 86400}`) // pause balancing for a day
	for id := uint64(1); id <= 4; id++ {
		store := &metapb.Store{Id: id, Address: fmt.Sprint("kv:", id)}
		_, err = h.server.PutStore(t.Context(), &pdpb.PutStoreRequest{Header: header, Store: store})
		require.NoError(t, err)
		stats := &pdpb.StoreStats{StoreId: id, Capacity: 1 << 40, Available: 3 << 29} // 1 TiB, 1.5 GiB free
		_, err = h.server.StoreHeartbeat(t.Context(), &pdpb.StoreHeartbeatRequest{Header: header, Stats: stats})
		require.NoError(t, err)
	}
	for _, id := range []uint64{10, 20, 30} {
		h.heartbeat(id, cluster.RegionInfo{ApproximateSize: id << 20}) // 10, 20 and 30 MiB
	}
	return h
}

// start starts a new scheduler with h.member, which holds the saved records. Subsequent requests go
// to that scheduler.
func (h *harness) start() {
	s, err := server.New(h.Context(), server.Options{
		Member:    h.member,
		ClusterID: harnessClusterID,
		Now:       func() time.Time { return time.Unix(startSeconds+h.seconds.Load(), 0) },
	})
	require.NoError(h, err)
	h.Cleanup(func() { s.Close(context.Background()) })
	h.server = s
}

// heartbeat reports region 10, 20 or 30 with the statistics in info. A peer's id is the region id
// plus the store id. The leader is on store 1.
func (h *harness) heartbeat(id uint64, info cluster.RegionInfo) {
	bounds := [][]byte{nil, []byte("g"), []byte("p q"), nil}
	position := id/10 - 1 // 0, 1 or 2
	info.Region = region.Region{
		ID:    id,
		Range: region.Range{Start: bounds[position], End: bounds[position+1]},
		Epoch: region.Epoch{ConfVer: 5, Version: 3},
		Peers: []region.Peer{{ID: id + 1, StoreID: 1}, {ID: id + 2, StoreID: 2}, {ID: id + 3, StoreID: 3}},
	}
	info.Leader, info.Term = info.Region.Peers[0], 1
	info.Reported = (startSeconds + h.seconds.Load()) * 1000
	_, err := h.server.Schedule(func(s server.State) ([]balance.Operator, error) {
		_, err := s.Cluster.RegionHeartbeat(info)
		return nil, err
	})
	require.NoError(h, err)
}

// serve passes a request to a new handler for the scheduler.
func (h *harness) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	New(h.server, http.DefaultTransport).ServeHTTP(w, r)
	return w
}

// send sends a request of the form "METHOD PATH BODY". PATH is relative to prefix, and BODY is
// optional.
func (h *harness) send(request string) *httptest.ResponseRecorder {
	parts := strings.SplitN(request+" ", " ", 3) // the extra space turns a missing body into an empty part
	method, path := parts[0], parts[1]
	body := parts[2]
	return h.serve(httptest.NewRequest(method, prefix+path, strings.NewReader(body)))
}

// ok returns the response to a request that must succeed.
func (h *harness) ok(request string) string {
	h.Helper()
	w := h.send(request)
	require.Equal(h, http.StatusOK, w.Code, "%s: %s", request, w.Body)
	return w.Body.String()
}

// get sends a GET request that must succeed and decodes the JSON response into a T.
func get[T any](h *harness, path string) (value T) {
	h.Helper()
	require.NoError(h, json.Unmarshal([]byte(h.ok("GET "+path)), &value))
	return value
}

func (h *harness) metrics() string {
	return h.serve(httptest.NewRequest("GET", "/metrics", nil)).Body.String()
}

// follower is a member that is never elected.
type follower struct{ server.Member }

func (follower) Campaign(ctx context.Context) (server.Leadership, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

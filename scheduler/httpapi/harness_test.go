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

// harness is a scheduler with the stores 1 to 4, and the regions 10, 20 and 30 on the first three.
// They begin at "", "g" and "p q". Balancing is paused, and the clock stands still.
type harness struct {
	*testing.T
	member  server.Member
	server  *server.Server
	seconds atomic.Int64
}

func newHarness(t *testing.T) *harness {
	h := &harness{T: t, member: server.NewMemory("http://127.0.0.1:1")}
	h.start()
	header := &pdpb.RequestHeader{ClusterId: 42}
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
	h.ok(`POST /schedulers/all {"delay": 86400}`)
	for id := uint64(1); id <= 4; id++ {
		store := &metapb.Store{Id: id, Address: fmt.Sprint("kv:", id)}
		_, err = h.server.PutStore(t.Context(), &pdpb.PutStoreRequest{Header: header, Store: store})
		require.NoError(t, err)
		stats := &pdpb.StoreStats{StoreId: id, Capacity: 1 << 40, Available: 3 << 29}
		_, err = h.server.StoreHeartbeat(t.Context(), &pdpb.StoreHeartbeatRequest{Header: header, Stats: stats})
		require.NoError(t, err)
	}
	for _, id := range []uint64{10, 20, 30} {
		h.heartbeat(id, cluster.RegionInfo{ApproximateSize: id << 20})
	}
	return h
}

func (h *harness) start() {
	s, err := server.New(h.Context(), server.Options{
		Member: h.member, ClusterID: 42, Now: func() time.Time { return time.Unix(1e9+h.seconds.Load(), 0) },
	})
	require.NoError(h, err)
	h.Cleanup(func() { _ = s.Close(context.Background()) })
	h.server = s
}

// heartbeat reports a region with the statistics of info. Store 1 leads it.
func (h *harness) heartbeat(id uint64, info cluster.RegionInfo) {
	bounds := [][]byte{nil, []byte("g"), []byte("p q"), nil}
	info.Region = region.Region{
		ID:    id,
		Range: region.Range{Start: bounds[id/10-1], End: bounds[id/10]},
		Epoch: region.Epoch{ConfVer: 5, Version: 3},
		Peers: []region.Peer{{ID: id + 1, StoreID: 1}, {ID: id + 2, StoreID: 2}, {ID: id + 3, StoreID: 3}},
	}
	info.Leader, info.Term = info.Region.Peers[0], 1
	info.Reported = (1e9 + h.seconds.Load()) * 1000
	_, err := h.server.Schedule(func(s server.State) ([]balance.Operator, error) {
		_, err := s.Cluster.RegionHeartbeat(info)
		return nil, err
	})
	require.NoError(h, err)
}

func (h *harness) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	New(h.server, http.DefaultTransport).ServeHTTP(w, r)
	return w
}

// send sends "METHOD PATH BODY".
func (h *harness) send(request string) *httptest.ResponseRecorder {
	parts := strings.SplitN(request+" ", " ", 3)
	return h.serve(httptest.NewRequest(parts[0], prefix+parts[1], strings.NewReader(parts[2])))
}

// ok returns the response to a request that must succeed.
func (h *harness) ok(request string) string {
	h.Helper()
	w := h.send(request)
	require.Equal(h, http.StatusOK, w.Code, "%s: %s", request, w.Body)
	return w.Body.String()
}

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

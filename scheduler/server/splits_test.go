// Tests for the split-related calls. A fake store, splittingStore, performs the splits.

package server_test

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/proto/tikvpb"
)

func TestSplitIDsAreNew(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)
	seen := map[uint64]bool{1: true, 2: true, 3: true} // the ids used by bootstrap
	for range 2 {
		res, err := r.AskBatchSplit(t.Context(), &pdpb.AskBatchSplitRequest{
			Header: header(), SplitCount: 3, Region: firstRegion(),
		})
		require.NoError(t, err)
		require.Nil(t, res.Header.Error)
		require.Len(t, res.Ids, 3)
		for _, ids := range res.Ids {
			require.Len(t, ids.NewPeerIds, 1)
			for _, id := range []uint64{ids.NewRegionId, ids.NewPeerIds[0]} {
				assert.False(t, seen[id], "id %d comes twice", id)
				seen[id] = true
			}
		}
	}
}

// firstRegion returns the region that bootstrap creates.
func firstRegion() *metapb.Region {
	return &metapb.Region{
		Id:          2,
		RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 1},
		Peers:       []*metapb.Peer{{Id: 3, StoreId: 1}},
	}
}

// splittingStore leads region 2 and splits it. It refuses the first request.
type splittingStore struct {
	tikvpb.UnimplementedTikvServer
	scheduler pdpb.PDClient
	requests  int
}

// SplitRegion splits region 2 at the given keys and reports the parts to the scheduler. The new
// regions get ids 100, 101, ..., and their peers get ids 200, 201, ...
func (s *splittingStore) SplitRegion(
	ctx context.Context, req *kvrpcpb.SplitRegionRequest,
) (*kvrpcpb.SplitRegionResponse, error) {
	s.requests++
	if s.requests == 1 {
		return &kvrpcpb.SplitRegionResponse{RegionError: &errorpb.Error{Message: "busy"}}, nil
	}
	parts := []*metapb.Region{firstRegion()}
	for i, key := range req.SplitKeys {
		next := firstRegion()
		next.Id = uint64(100 + i)
		next.Peers[0].Id = uint64(200 + i)
		next.StartKey = key
		parts[i].EndKey = key // the previous part ends where next begins
		parts = append(parts, next)
	}
	for _, p := range parts {
		p.RegionEpoch.Version += uint64(len(req.SplitKeys))
	}
	_, err := s.scheduler.ReportBatchSplit(ctx, &pdpb.ReportBatchSplitRequest{Header: header(), Regions: parts})
	return &kvrpcpb.SplitRegionResponse{Regions: parts}, err
}

func TestSplitRegionsAsksTheLeadersStore(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)

	// Serve the fake store and register its address for store 1.
	store := &splittingStore{scheduler: r}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	g := grpc.NewServer()
	tikvpb.RegisterTikvServer(g, store)
	go func() { _ = g.Serve(lis) }()
	defer g.Stop()
	_, err = r.PutStore(t.Context(), &pdpb.PutStoreRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 1, Address: lis.Addr().String()},
	})
	require.NoError(t, err)

	split := func(keys ...string) *pdpb.SplitRegionsResponse {
		req := &pdpb.SplitRegionsRequest{Header: header(), RetryLimit: 1}
		for _, k := range keys {
			req.SplitKeys = append(req.SplitKeys, []byte(k))
		}
		res, err := r.SplitRegions(t.Context(), req)
		require.NoError(t, err)
		return res
	}
	res := split("g") // no leader has been reported yet
	assert.Contains(t, res.Header.Error.GetMessage(), "leader")
	assert.Zero(t, res.FinishedPercentage)
	assert.Zero(t, split("g", "g").FinishedPercentage, "a repeated key counts once")

	// Report the leader of region 2. A valid heartbeat gets no response, so follow it with an
	// invalid one, whose response shows that the server has processed the first.
	hb, err := r.RegionHeartbeat(t.Context())
	require.NoError(t, err)
	require.NoError(t, hb.Send(&pdpb.RegionHeartbeatRequest{
		Header: header(),
		Region: firstRegion(),
		Leader: firstRegion().Peers[0],
		Term:   1,
	}))
	_ = hb.Send(&pdpb.RegionHeartbeatRequest{Header: header()})
	_, err = hb.Recv()
	require.NoError(t, err)

	// The store refuses the first request, and the scheduler's retry succeeds.
	res = split("p", "g")
	assert.Nil(t, res.Header.Error)
	assert.Equal(t, uint64(100), res.FinishedPercentage)
	assert.Equal(t, []uint64{100, 101}, res.RegionsId)
	assert.Equal(t, 2, store.requests)

	res = split("p", "g") // these keys are now boundaries
	assert.Equal(t, uint64(100), res.FinishedPercentage)
	assert.Empty(t, res.RegionsId)
	assert.Equal(t, 2, store.requests)
}

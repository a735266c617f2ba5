// The service as a client sees it.

package server_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/server"
	"tinykv/scheduler/tso"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// url is the address that the server advertises. The tests connect in memory instead.
const url = "http://127.0.0.1:2379"

// testClusterID is the cluster id of every server started by the run helper.
const testClusterID = 42

func newMember() *server.Memory { return server.NewMemory(url) }

// running is a server with a client connection.
type running struct {
	pdpb.PDClient
	server *server.Server
	conn   *grpc.ClientConn
	served chan error // receives the result of Serve
}

// run starts a server for cluster testClusterID that keeps its records in m.
func run(t *testing.T, m server.Member) *running {
	t.Helper()
	return runWith(t, server.Options{Member: m, ClusterID: testClusterID})
}

// runWith starts a server and connects to it in memory. Both the server and the connection are
// closed at the end of the test.
func runWith(t *testing.T, opts server.Options) *running {
	t.Helper()
	s, err := server.New(t.Context(), opts)
	require.NoError(t, err)
	lis := bufconn.Listen(1 << 20)
	r := &running{server: s, served: make(chan error, 1)}
	go func() { r.served <- s.Serve(lis) }()
	r.conn, err = grpc.NewClient("passthrough:///pd", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	require.NoError(t, err)
	r.PDClient = pdpb.NewPDClient(r.conn)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		s.Close(ctx)
		_ = r.conn.Close()
	})
	return r
}

func header() *pdpb.RequestHeader { return &pdpb.RequestHeader{ClusterId: testClusterID} }

// bootstrap creates the cluster with store 1 (at address kv:1) and region 2. The region covers all
// keys, and its only peer, 3, is on store 1.
func bootstrap(t *testing.T, r *running) {
	t.Helper()
	res, err := r.Bootstrap(t.Context(), &pdpb.BootstrapRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 1, Address: "kv:1"},
		Region: firstRegion(),
	})
	require.NoError(t, err)
	require.Nil(t, res.GetHeader().GetError())
}

func TestGetMembersReturnsLeader(t *testing.T) {
	r := run(t, newMember())
	// The request has no cluster id: a client learns the id from the response.
	res, err := r.GetMembers(t.Context(), &pdpb.GetMembersRequest{})
	require.NoError(t, err)
	require.Len(t, res.Members, 1)
	require.NotEmpty(t, res.Members[0].Name)
	assert.NotZero(t, res.Members[0].MemberId)
	require.Equal(t, url, res.Leader.GetClientUrls()[0])
	assert.Equal(t, res.Members[0].MemberId, res.Leader.MemberId)
	assert.Equal(t, uint64(testClusterID), res.Header.ClusterId)
	info, err := r.GetClusterInfo(t.Context(), &pdpb.GetClusterInfoRequest{})
	require.NoError(t, err)
	require.Len(t, info.ServiceModes, 1)
	assert.Equal(t, pdpb.ServiceMode_PD_SVC_MODE, info.ServiceModes[0])
	health, err := grpc_health_v1.NewHealthClient(r.conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{})
	require.NoError(t, err)
	assert.Equal(t, grpc_health_v1.HealthCheckResponse_SERVING, health.Status)
}

func TestRequestForOtherClusterIsRefused(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)
	for _, h := range []*pdpb.RequestHeader{nil, {}, {ClusterId: testClusterID + 1}} {
		_, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: h})
		wantMismatch(t, "AllocID", err)
		_, err = r.GetRegion(t.Context(), &pdpb.GetRegionRequest{Header: h})
		wantMismatch(t, "GetRegion", err)
		_, err = r.PutStore(t.Context(), &pdpb.PutStoreRequest{Header: h, Store: &metapb.Store{Id: 7, Address: "x:1"}})
		wantMismatch(t, "PutStore", err)
		stream, err := r.Tso(t.Context())
		require.NoError(t, err)
		_ = stream.Send(&pdpb.TsoRequest{Header: h, Count: 1})
		_, err = stream.Recv()
		wantMismatch(t, "Tso", err)
	}
}

func wantMismatch(t *testing.T, what string, err error) {
	t.Helper()
	assert.Equal(t, codes.FailedPrecondition, status.Code(err), what)
	assert.ErrorContains(t, err, "mismatch cluster id", what)
}

func TestClusterErrorsAreInHeader(t *testing.T) {
	r := run(t, newMember())
	stores, err := r.GetAllStores(t.Context(), &pdpb.GetAllStoresRequest{Header: header()})
	require.NoError(t, err)
	assert.Equal(t, pdpb.ErrorType_NOT_BOOTSTRAPPED, stores.Header.Error.GetType())
	assert.Equal(t, uint64(testClusterID), stores.Header.ClusterId)
	bootstrap(t, r)

	// Ask for an unknown store, add a store with an invalid address, and bootstrap a second time.
	store, err := r.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 9})
	text := store.GetHeader().GetError().GetMessage()
	require.NoError(t, err, "%v", store)
	assert.Contains(t, text, "invalid store ID", "%v", store)
	assert.Contains(t, text, "not found", "%v", store)
	refusal := putStore(t, r, &metapb.Store{Id: 9, Address: "nonsense"})
	assert.Equal(t, pdpb.ErrorType_INVALID_VALUE, refusal.GetType())
	again, err := r.Bootstrap(t.Context(), &pdpb.BootstrapRequest{Header: header()})
	require.NoError(t, err)
	assert.Equal(t, pdpb.ErrorType_ALREADY_BOOTSTRAPPED, again.Header.Error.GetType())
}

// A request with only a header must not crash the server or cause a gRPC error.
func TestEmptyRequests(t *testing.T) {
	r := run(t, newMember())
	ctx, h := t.Context(), header()
	for range 2 { // before and after bootstrap
		_, e1 := r.Bootstrap(ctx, &pdpb.BootstrapRequest{Header: h})
		_, e2 := r.PutStore(ctx, &pdpb.PutStoreRequest{Header: h})
		_, e3 := r.StoreHeartbeat(ctx, &pdpb.StoreHeartbeatRequest{Header: h})
		_, e4 := r.ScanRegions(ctx, &pdpb.ScanRegionsRequest{Header: h, Limit: -1})
		_, e5 := r.BatchScanRegions(ctx, &pdpb.BatchScanRegionsRequest{Header: h})
		_, e6 := r.GetRegionByID(ctx, &pdpb.GetRegionByIDRequest{Header: h})
		hb, err := r.RegionHeartbeat(ctx)
		require.NoError(t, err)
		_ = hb.Send(&pdpb.RegionHeartbeatRequest{Header: h})
		res, e7 := hb.Recv()
		require.NoError(t, errors.Join(e1, e2, e3, e4, e5, e6, e7))
		assert.NotNil(t, res.GetHeader().GetError())
		if info, _ := r.IsBootstrapped(ctx, &pdpb.IsBootstrappedRequest{Header: h}); !info.GetBootstrapped() {
			bootstrap(t, r)
		}
	}
	_, err := r.AskSplit(ctx, &pdpb.AskSplitRequest{Header: h})
	assert.Equal(t, codes.Unimplemented, status.Code(err), "a call that is not implemented")
}

// asInteger returns a timestamp as a single integer so that timestamps can be compared.
func asInteger(ts *pdpb.Timestamp) int64 { return ts.Physical<<tso.LogicalBits + ts.Logical }

func TestTsoReturnsLastTimestampOfBatch(t *testing.T) {
	r := run(t, newMember())
	stream, err := r.Tso(t.Context())
	require.NoError(t, err)
	last := int64(0)
	for _, count := range []uint32{1, 10, tso.MaxCount, 1, 100} {
		require.NoError(t, stream.Send(&pdpb.TsoRequest{Header: header(), Count: count}))
		res, err := stream.Recv()
		require.NoError(t, err)
		ts := res.Timestamp
		first := asInteger(ts) - int64(count) + 1
		assert.Greater(t, first, last)
		assert.Equal(t, count, res.Count)
		assert.GreaterOrEqual(t, ts.Logical, int64(count)-1) // the batch falls within one millisecond
		last = asInteger(ts)
	}

	// A count of 0 is invalid.
	_ = stream.Send(&pdpb.TsoRequest{Header: header()})
	_, err = stream.Recv()
	assert.Equal(t, codes.InvalidArgument, status.Code(err))
}

func TestScanRegions(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)
	hb, err := r.RegionHeartbeat(t.Context())
	require.NoError(t, err)

	// Report three regions, all led by peer 3: region 2 up to g, region 3 from g to p, and region 4
	// from p onwards.
	peer := &metapb.Peer{Id: 3, StoreId: 1}
	bounds := []string{"", "g", "p", ""}
	for i := range 3 {
		m := &metapb.Region{
			Id: uint64(i + 2), StartKey: []byte(bounds[i]), EndKey: []byte(bounds[i+1]),
			RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 5}, Peers: []*metapb.Peer{peer},
		}
		require.NoError(t, hb.Send(&pdpb.RegionHeartbeatRequest{Header: header(), Region: m, Leader: peer}))
	}
	// Valid heartbeats get no response, so send an invalid one. Its response shows that the server
	// has processed the earlier ones.
	_ = hb.Send(&pdpb.RegionHeartbeatRequest{Header: header()})
	_, err = hb.Recv()
	require.NoError(t, err)

	// A scan from h finds regions 3 and 4.
	res, err := r.ScanRegions(t.Context(), &pdpb.ScanRegionsRequest{Header: header(), StartKey: []byte("h"), Limit: 10})
	require.NoError(t, err)
	require.Len(t, res.Regions, 2)
	require.Len(t, res.RegionMetas, 2)
	require.Len(t, res.Leaders, 2)
	require.Equal(t, uint64(4), res.RegionMetas[1].Id)
	require.Equal(t, uint64(3), res.Leaders[0].Id)
	assert.Equal(t, uint64(3), res.Regions[0].Leader.Id)

	// A batch scan that must cover its ranges fails if the limit is too small to do so.
	for _, q := range []struct {
		start, end string
		limit      int32
		all        bool // the regions must cover the ranges
		want       int  // the number of regions in the response
		complete   bool // the response has no error
	}{
		{start: "a", end: "h", limit: 10, all: true, want: 2, complete: true},
		{start: "a", end: "h", limit: 1, all: true, want: 0, complete: false},
		{start: "a", end: "h", limit: 1, all: false, want: 1, complete: true},
		{start: "", end: "", limit: 10, all: true, want: 3, complete: true},
	} {
		keys := &pdpb.KeyRange{StartKey: []byte(q.start), EndKey: []byte(q.end)}
		res, err := r.BatchScanRegions(t.Context(), &pdpb.BatchScanRegionsRequest{
			Header: header(), Limit: q.limit, ContainAllKeyRange: q.all,
			Ranges: []*pdpb.KeyRange{keys, keys}, // each region is returned only once
		})
		require.NoError(t, err)
		assert.Len(t, res.Regions, q.want)
		assert.Equal(t, q.complete, res.Header.Error == nil)
	}

	// Key z is in region 4, which is preceded by region 3.
	prev, err := r.GetPrevRegion(t.Context(), &pdpb.GetRegionRequest{Header: header(), RegionKey: []byte("z")})
	require.NoError(t, err)
	assert.Equal(t, uint64(3), prev.Region.GetId())
}

// Three servers run one after another on the same records. Each knows about the store, the region
// and the safe point, and allocates higher ids and timestamps than the previous one.
func TestRestartKeepsAcknowledgedChanges(t *testing.T) {
	member := newMember()
	var id, safePoint uint64
	var timestamp int64
	for round := range 3 {
		r := run(t, member)
		if round == 0 {
			bootstrap(t, r)
		}
		store, err := r.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 1})
		require.NoError(t, err)
		assert.Equal(t, "kv:1", store.Store.GetAddress())
		reg, err := r.GetRegion(t.Context(), &pdpb.GetRegionRequest{Header: header()})
		require.NoError(t, err)
		assert.Equal(t, uint64(2), reg.Region.GetId())

		next, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
		require.NoError(t, err, "id %d", next.GetId())
		assert.Greater(t, next.Id, id, "id %d", next.GetId())

		stream, err := r.Tso(t.Context())
		require.NoError(t, err)
		_ = stream.Send(&pdpb.TsoRequest{Header: header(), Count: 1})
		ts, err := stream.Recv()
		require.NoError(t, err)
		assert.Greater(t, asInteger(ts.Timestamp), timestamp)

		before, err := r.GetGCSafePoint(t.Context(), &pdpb.GetGCSafePointRequest{Header: header()})
		require.NoError(t, err, "safe point %d", before.GetSafePoint())
		assert.Equal(t, safePoint, before.SafePoint, "safe point %d", before.GetSafePoint())
		for _, at := range []uint64{safePoint + 100, safePoint} { // the second update is lower, so it has no effect
			req := &pdpb.UpdateGCSafePointRequest{Header: header(), SafePoint: at}
			after, err := r.UpdateGCSafePoint(t.Context(), req)
			require.NoError(t, err, "safe point %d", after.GetNewSafePoint())
			assert.Equal(t, safePoint+100, after.NewSafePoint, "safe point %d", after.GetNewSafePoint())
		}

		id = next.Id
		timestamp = asInteger(ts.Timestamp)
		safePoint += 100
		r.server.Close(t.Context())
	}
}

// failing is a member whose writes can fail.
type failing struct {
	*server.Memory
	err  error  // what Save returns; nil means writes succeed
	only string // the record whose writes fail, or "" for all
}

func (f *failing) Campaign(ctx context.Context) (server.Leadership, error) { return f, ctx.Err() }

func (f *failing) Save(records map[string][]byte) error {
	_, affected := records[f.only]
	if f.err != nil && (f.only == "" || affected) {
		return f.err
	}
	return f.Memory.Save(records)
}

func TestFailedSaveChangesNothing(t *testing.T) {
	disk := &failing{Memory: newMember()}
	r := run(t, disk)

	// While all writes are failing, any call that needs to write fails and has no effect.
	disk.err = errors.New("no space left")
	_, err := r.Bootstrap(t.Context(), &pdpb.BootstrapRequest{
		Header: header(), Store: &metapb.Store{Id: 1, Address: "kv:1"},
		Region: firstRegion(),
	})
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.ErrorContains(t, err, "no space left")
	_, err = r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	assert.Equal(t, codes.Unavailable, status.Code(err))
	_, err = r.UpdateGCSafePoint(t.Context(), &pdpb.UpdateGCSafePointRequest{Header: header(), SafePoint: 9})
	assert.Equal(t, codes.Unavailable, status.Code(err))
	yes, err := r.IsBootstrapped(t.Context(), &pdpb.IsBootstrappedRequest{Header: header()})
	require.NoError(t, err)
	assert.False(t, yes.Bootstrapped, "bootstrapped: %v, %v", yes, err)
	got, err := r.GetGCSafePoint(t.Context(), &pdpb.GetGCSafePointRequest{Header: header()})
	require.NoError(t, err)
	assert.Zero(t, got.SafePoint)
	disk.err = nil
	bootstrap(t, r)

	// Now writes fail only for the record that holds the stores. A new store is not added.
	disk.err = errors.New("no space left")
	disk.only = server.RecordCluster
	_, err = r.PutStore(t.Context(), &pdpb.PutStoreRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 5, Address: "kv:5"},
	})
	assert.Equal(t, codes.Unavailable, status.Code(err))
	store, err := r.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 5})
	require.NoError(t, err)
	assert.NotNil(t, store.GetHeader().GetError())
}

func TestCloseEndsStreams(t *testing.T) {
	r := run(t, newMember())
	tsoStream, err := r.Tso(t.Context())
	require.NoError(t, err)
	_ = tsoStream.Send(&pdpb.TsoRequest{Header: header(), Count: 1})
	_, err = tsoStream.Recv()
	require.NoError(t, err)
	hb, err := r.RegionHeartbeat(t.Context())
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for range 2 { // the second Close does nothing
		r.server.Close(ctx)
		assert.NoError(t, ctx.Err())
	}
	assert.NoError(t, <-r.served)
	_, err = tsoStream.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.ErrorContains(t, err, "not leader")
	_, err = hb.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err))
}

func TestURLsThatClientsCannotUseAreRefused(t *testing.T) {
	require.NoError(t, server.CheckURL(url))
	for _, u := range []string{
		"", "127.0.0.1:2379", "http://127.0.0.1", "http://127.0.0.1:0", "http://:2379", "http://0.0.0.0:2379",
		"http://[::]:2379", "ftp://127.0.0.1:2379",
	} {
		assert.ErrorContains(t, server.CheckURL(u), "advertise", u)
	}
}

func TestInvalidRecordIsRefused(t *testing.T) {
	m := newMember()
	require.NoError(t, m.Save(map[string][]byte{"timestamp": []byte("{]")}))
	_, err := server.New(t.Context(), server.Options{Member: m})
	assert.ErrorContains(t, err, `"timestamp"`)
}

// Bootstrap and PutStore requests may contain ids that the scheduler didn't allocate. AllocID must
// not return these ids later.
func TestAllocIDSkipsIDsOfStores(t *testing.T) {
	member := newMember()
	r := run(t, member)
	res, err := r.Bootstrap(t.Context(), &pdpb.BootstrapRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 2, Address: "kv2:1"},
		Region: &metapb.Region{Id: 4, RegionEpoch: &metapb.RegionEpoch{ConfVer: 1, Version: 1},
			Peers: []*metapb.Peer{{Id: 5, StoreId: 1}, {Id: 6, StoreId: 2}, {Id: 7, StoreId: 3}}},
	})
	require.NoError(t, err)
	require.Nil(t, res.GetHeader().GetError())
	next := func(r *running) uint64 {
		res, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
		require.NoError(t, err)
		return res.GetId()
	}
	assert.Greater(t, next(r), uint64(7), "ids up to 7 are in use")
	require.Nil(t, putStore(t, r, &metapb.Store{Id: 5000, Address: "kv3:1"}))
	restarted := run(t, member)
	assert.Greater(t, next(restarted), uint64(5000))
}

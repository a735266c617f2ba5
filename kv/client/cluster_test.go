// An in-memory test cluster: a fake scheduler, and fake stores that keep pairs in a map and return
// errors on demand.

package client_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"tinykv/kv/client"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/proto/tikvpb"
)

const clusterID = 42

// testingT is what a cluster needs from a test. Examples have no testing.T.
type testingT interface {
	require.TestingT
	Helper()
	Cleanup(func())
}

// testCluster holds the regions, the pairs, and the servers by address.
type testCluster struct {
	mu               sync.Mutex
	regions          []region.Region
	leaders          map[uint64]uint64 // region -> leader's store
	schedulerRegions []region.Region   // the scheduler's stale view of regions; nil means it is up to date
	schedulerLeaders map[uint64]uint64 // the leaders in that stale view
	pairs            map[string]string
	listeners        map[string]*bufconn.Listener
	stop             map[string]func() // stops the server at each address
	lookups          int               // region requests to the scheduler

	// fail, if set, is called before a store executes a request. Any error it returns becomes the
	// response.
	fail func(store uint64, call string, kv *kvrpcpb.Context) (*errorpb.Error, error)
	// maxPairs, if set, limits the pairs per response. A larger response fails as too large.
	maxPairs int
	// undetermined makes each put and batch put return an undetermined result.
	undetermined bool
	// malformedAddr, if set, is the id of a store whose address gRPC can't parse.
	malformedAddr uint64
	// calls counts requests by name.
	calls map[string]int
	// timestamps allocates timestamps and returns the last one.
	timestamps func(count uint32) *pdpb.Timestamp
}

// newTestCluster returns a cluster with stores 1 to 3 and regions 1, 2, ..., split at the keys in
// bounds. Each region has a peer on every store, and store 1 is the leader. The scheduler's address
// is "pd:1".
func newTestCluster(t testingT, bounds ...string) *testCluster {
	t.Helper()
	cluster := &testCluster{
		leaders: map[uint64]uint64{}, pairs: map[string]string{}, listeners: map[string]*bufconn.Listener{},
		calls: map[string]int{}, stop: map[string]func(){},
	}
	start := []byte(nil)
	for i := range len(bounds) + 1 {
		var end []byte
		if i < len(bounds) {
			end = []byte(bounds[i])
		}
		cluster.addRegion(uint64(i+1), region.Range{Start: start, End: end})
		start = end
	}
	cluster.serve(t, "pd:1", func(g *grpc.Server) { pdpb.RegisterPDServer(g, &fakePD{cluster: cluster}) })
	for id := uint64(1); id <= 3; id++ {
		cluster.serve(t, storeAddr(id), func(g *grpc.Server) {
			tikvpb.RegisterTikvServer(g, &fakeStore{cluster: cluster, id: id})
		})
	}
	return cluster
}

func storeAddr(id uint64) string { return fmt.Sprintf("kv%d:1", id) }

// addRegion adds a region led by store 1. The id of its peer on store s is id*10+s.
func (cluster *testCluster) addRegion(id uint64, keys region.Range) {
	r := region.Region{ID: id, Range: keys, Epoch: region.Epoch{ConfVer: 1, Version: 1}}
	for store := uint64(1); store <= 3; store++ {
		r.Peers = append(r.Peers, region.Peer{ID: id*10 + store, StoreID: store})
	}
	cluster.regions = append(cluster.regions, r)
	cluster.leaders[id] = 1
}

// serve runs a gRPC server at addr until the test ends. It uses in-memory connections.
func (cluster *testCluster) serve(t testingT, addr string, register func(*grpc.Server), opts ...grpc.ServerOption) {
	g := grpc.NewServer(opts...)
	register(g)
	lis := bufconn.Listen(1 << 20)
	cluster.mu.Lock()
	cluster.listeners[addr] = lis
	cluster.stop[addr] = g.Stop
	cluster.mu.Unlock()
	go func() { _ = g.Serve(lis) }()
	t.Cleanup(g.Stop)
}

// client returns a client for the cluster. If a test deletes an address from cluster.listeners, new
// connections to that address are refused.
func (cluster *testCluster) client(t testingT, opts client.Options) *client.Client {
	t.Helper()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		cluster.mu.Lock()
		lis := cluster.listeners[addr]
		cluster.mu.Unlock()
		if lis == nil {
			return nil, fmt.Errorf("connection to %s refused", addr)
		}
		return lis.DialContext(ctx)
	}
	opts.Scheduler = []string{"pd:1"}
	opts.Seed = 1
	opts.DialOptions = append(opts.DialOptions, grpc.WithContextDialer(dial))
	c, err := client.New(opts)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// split splits the region containing key. The right half starts at key and has id newID.
func (cluster *testCluster) split(key string, newID uint64) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	for i, r := range cluster.regions {
		if !r.Range.Contains([]byte(key)) {
			continue
		}
		left, right := r, r
		left.Range.End = []byte(key)
		right.Range.Start = []byte(key)
		left.Epoch.Version++
		right.Epoch.Version++
		right.ID = newID
		right.Peers = nil
		for _, p := range r.Peers {
			right.Peers = append(right.Peers, region.Peer{ID: newID*10 + p.StoreID, StoreID: p.StoreID})
		}
		cluster.leaders[newID] = cluster.leaders[r.ID]
		cluster.regions = slices.Replace(cluster.regions, i, i+1, left, right)
		return
	}
}

// syncScheduler gives the scheduler the current regions and leaders. The scheduler misses all later
// changes.
func (cluster *testCluster) syncScheduler() {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	cluster.schedulerRegions = slices.Clone(cluster.regions)
	cluster.schedulerLeaders = maps.Clone(cluster.leaders)
}

// set runs f with the cluster's mutex held.
func (cluster *testCluster) set(f func()) {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	f()
}

// count returns how many requests with the given name the stores have received.
func (cluster *testCluster) count(call string) int {
	cluster.mu.Lock()
	defer cluster.mu.Unlock()
	return cluster.calls[call]
}

// fakePD is a scheduler. It returns schedulerRegions, or the current regions if that is nil.
type fakePD struct {
	pdpb.UnimplementedPDServer
	cluster *testCluster
	held    uint64 // the highest safe point requested by garbage collection
}

func header() *pdpb.ResponseHeader { return &pdpb.ResponseHeader{ClusterId: clusterID} }

func (f *fakePD) GetMembers(context.Context, *pdpb.GetMembersRequest) (*pdpb.GetMembersResponse, error) {
	m := &pdpb.Member{Name: "pd", MemberId: 1, ClientUrls: []string{"http://pd:1"}}
	return &pdpb.GetMembersResponse{Header: header(), Members: []*pdpb.Member{m}, Leader: m}, nil
}

func (f *fakePD) GetAllStores(context.Context, *pdpb.GetAllStoresRequest) (*pdpb.GetAllStoresResponse, error) {
	f.cluster.mu.Lock()
	defer f.cluster.mu.Unlock()
	res := &pdpb.GetAllStoresResponse{Header: header()}
	for id := uint64(1); id <= 3; id++ {
		addr := storeAddr(id)
		if id == f.cluster.malformedAddr {
			addr = "%%"
		}
		res.Stores = append(res.Stores, &metapb.Store{Id: id, Address: addr})
	}
	return res, nil
}

func (f *fakePD) find(match func(region.Region) bool) (*pdpb.GetRegionResponse, error) {
	f.cluster.mu.Lock()
	defer f.cluster.mu.Unlock()
	f.cluster.lookups++
	regions, leaders := f.cluster.schedulerRegions, f.cluster.schedulerLeaders
	if regions == nil {
		regions, leaders = f.cluster.regions, f.cluster.leaders
	}
	for _, r := range regions {
		if match(r) {
			leader, _ := r.PeerOn(leaders[r.ID])
			return &pdpb.GetRegionResponse{Header: header(), Region: regionpb.FromRegion(r),
				Leader: regionpb.FromPeer(leader)}, nil
		}
	}
	return &pdpb.GetRegionResponse{Header: header()}, nil
}

func (f *fakePD) GetRegion(_ context.Context, q *pdpb.GetRegionRequest) (*pdpb.GetRegionResponse, error) {
	return f.find(func(r region.Region) bool { return r.Range.Contains(q.RegionKey) })
}

func (f *fakePD) GetPrevRegion(_ context.Context, q *pdpb.GetRegionRequest) (*pdpb.GetRegionResponse, error) {
	// The client only ever passes a region's start key, so the previous region ends at that key.
	return f.find(func(r region.Region) bool { return bytes.Equal(r.Range.End, q.RegionKey) })
}

func (f *fakePD) Tso(stream grpc.BidiStreamingServer[pdpb.TsoRequest, pdpb.TsoResponse]) error {
	for {
		q, err := stream.Recv()
		if err != nil {
			return nil
		}
		res := &pdpb.TsoResponse{Header: header(), Count: q.Count, Timestamp: f.cluster.timestamps(q.Count)}
		if err := stream.Send(res); err != nil {
			return err
		}
	}
}

// fakeStore implements the store protocol.
type fakeStore struct {
	tikvpb.UnimplementedTikvServer
	cluster *testCluster
	id      uint64
}

// check counts a request. It returns the error set by the test, or a region error if the request
// has the wrong region, leader or epoch. A wrong cluster id or a key outside the region is a client
// bug and results in a gRPC error. The caller must hold mu.
func (f *fakeStore) check(call string, kv *kvrpcpb.Context, keys ...[]byte) (*errorpb.Error, error) {
	f.cluster.calls[call]++
	if f.cluster.fail != nil {
		if regionErr, err := f.cluster.fail(f.id, call, kv); regionErr != nil || err != nil {
			return regionErr, err
		}
	}
	if kv.GetClusterId() != clusterID {
		return nil, status.Errorf(codes.Internal, "cluster id %d in a request", kv.GetClusterId())
	}
	i := slices.IndexFunc(f.cluster.regions, func(r region.Region) bool { return r.ID == kv.GetRegionId() })
	if i < 0 {
		return &errorpb.Error{RegionNotFound: &errorpb.RegionNotFound{RegionId: kv.GetRegionId()}}, nil
	}
	r := f.cluster.regions[i]
	if leader := f.cluster.leaders[r.ID]; leader != f.id && !kv.GetReplicaRead() {
		peer, _ := r.PeerOn(leader)
		return &errorpb.Error{NotLeader: &errorpb.NotLeader{RegionId: r.ID, Leader: regionpb.FromPeer(peer)}}, nil
	}
	if regionpb.ToEpoch(kv.GetRegionEpoch()) != r.Epoch {
		var current []*metapb.Region
		for _, r := range f.cluster.regions {
			current = append(current, regionpb.FromRegion(r))
		}
		return &errorpb.Error{EpochNotMatch: &errorpb.EpochNotMatch{CurrentRegions: current}}, nil
	}
	for _, k := range keys {
		if !r.Range.Contains(k) {
			return nil, status.Errorf(codes.Internal, "%s: key %q in a request to region %d %v", call, k, r.ID, r.Range)
		}
	}
	return nil, nil
}

// lock locks the cluster and returns a function that unlocks it, so "defer f.lock()()" holds the
// lock until the caller returns.
func (f *fakeStore) lock() (unlock func()) {
	f.cluster.mu.Lock()
	return f.cluster.mu.Unlock
}

func (f *fakeStore) RawGet(_ context.Context, r *kvrpcpb.RawGetRequest) (*kvrpcpb.RawGetResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawGet", r.Context, r.Key); e != nil || err != nil {
		return &kvrpcpb.RawGetResponse{RegionError: e}, err
	}
	value, ok := f.cluster.pairs[string(r.Key)]
	return &kvrpcpb.RawGetResponse{Value: []byte(value), NotFound: !ok}, nil
}

func (f *fakeStore) RawPut(_ context.Context, r *kvrpcpb.RawPutRequest) (*kvrpcpb.RawPutResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawPut", r.Context, r.Key); e != nil || err != nil {
		return &kvrpcpb.RawPutResponse{RegionError: e}, err
	}
	if f.cluster.undetermined {
		return &kvrpcpb.RawPutResponse{Error: regionpb.FromUndetermined(&region.UndeterminedError{})}, nil
	}
	if len(r.Value) > 100 { // a low limit, so that tests can trigger a rejection
		return &kvrpcpb.RawPutResponse{Error: "the value is too large"}, nil
	}
	f.cluster.pairs[string(r.Key)] = string(r.Value)
	return &kvrpcpb.RawPutResponse{}, nil
}

func (f *fakeStore) RawDelete(_ context.Context, r *kvrpcpb.RawDeleteRequest) (*kvrpcpb.RawDeleteResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawDelete", r.Context, r.Key); e != nil || err != nil {
		return &kvrpcpb.RawDeleteResponse{RegionError: e}, err
	}
	delete(f.cluster.pairs, string(r.Key))
	return &kvrpcpb.RawDeleteResponse{}, nil
}

func (f *fakeStore) RawBatchGet(
	_ context.Context, r *kvrpcpb.RawBatchGetRequest,
) (*kvrpcpb.RawBatchGetResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawBatchGet", r.Context, r.Keys...); e != nil || err != nil {
		return &kvrpcpb.RawBatchGetResponse{RegionError: e}, err
	}
	res := &kvrpcpb.RawBatchGetResponse{}
	for _, k := range r.Keys {
		if value, ok := f.cluster.pairs[string(k)]; ok {
			res.Pairs = append(res.Pairs, &kvrpcpb.KvPair{Key: k, Value: []byte(value)})
		}
	}
	if e := f.cluster.tooLarge(res.Pairs); e != nil {
		return &kvrpcpb.RawBatchGetResponse{RegionError: e}, nil
	}
	return res, nil
}

// tooLarge returns a store's error if there are more than maxPairs pairs.
func (cluster *testCluster) tooLarge(pairs []*kvrpcpb.KvPair) *errorpb.Error {
	if cluster.maxPairs == 0 || len(pairs) <= cluster.maxPairs {
		return nil
	}
	return &errorpb.Error{Message: "too large", RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{EntrySize: 1 << 20}}
}

func (f *fakeStore) RawBatchPut(
	_ context.Context, r *kvrpcpb.RawBatchPutRequest,
) (*kvrpcpb.RawBatchPutResponse, error) {
	defer f.lock()()
	var keys [][]byte
	for _, p := range r.Pairs {
		keys = append(keys, p.Key)
	}
	if e, err := f.check("RawBatchPut", r.Context, keys...); e != nil || err != nil {
		return &kvrpcpb.RawBatchPutResponse{RegionError: e}, err
	}
	if f.cluster.undetermined {
		return &kvrpcpb.RawBatchPutResponse{Error: regionpb.FromUndetermined(&region.UndeterminedError{})}, nil
	}
	for _, p := range r.Pairs {
		f.cluster.pairs[string(p.Key)] = string(p.Value)
	}
	return &kvrpcpb.RawBatchPutResponse{}, nil
}

func (f *fakeStore) RawBatchDelete(
	_ context.Context, r *kvrpcpb.RawBatchDeleteRequest,
) (*kvrpcpb.RawBatchDeleteResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawBatchDelete", r.Context, r.Keys...); e != nil || err != nil {
		return &kvrpcpb.RawBatchDeleteResponse{RegionError: e}, err
	}
	for _, k := range r.Keys {
		delete(f.cluster.pairs, string(k))
	}
	return &kvrpcpb.RawBatchDeleteResponse{}, nil
}

// inRange returns the keys in a range, in order. A range that extends beyond the region is an
// error, because the client must clip it.
func (f *fakeStore) inRange(call string, kv *kvrpcpb.Context, keys region.Range) ([]string, *errorpb.Error, error) {
	if e, err := f.check(call, kv); e != nil || err != nil {
		return nil, e, err
	}
	i := slices.IndexFunc(f.cluster.regions, func(r region.Region) bool { return r.ID == kv.GetRegionId() })
	if r := f.cluster.regions[i]; !r.Range.Intersect(keys).Equal(keys) {
		return nil, nil, status.Errorf(codes.Internal, "%s: range %v in a request to region %d %v", call, keys, r.ID,
			r.Range)
	}
	var found []string
	for k := range f.cluster.pairs {
		if keys.Contains([]byte(k)) {
			found = append(found, k)
		}
	}
	slices.Sort(found)
	return found, nil, nil
}

func (f *fakeStore) RawScan(_ context.Context, r *kvrpcpb.RawScanRequest) (*kvrpcpb.RawScanResponse, error) {
	defer f.lock()()
	if r.Limit > raw.MaxScanLimit {
		e := &errorpb.Error{Message: raw.ErrBadLimit.Error(), RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{}}
		return &kvrpcpb.RawScanResponse{RegionError: e}, nil
	}
	keys := region.Range{Start: r.StartKey, End: r.EndKey}
	if r.Reverse {
		keys = region.Range{Start: r.EndKey, End: r.StartKey}
	}
	found, e, err := f.inRange("RawScan", r.Context, keys)
	if e != nil || err != nil {
		return &kvrpcpb.RawScanResponse{RegionError: e}, err
	}
	if r.Reverse {
		slices.SortFunc(found, func(a, b string) int { return cmp.Compare(b, a) })
	}
	res := &kvrpcpb.RawScanResponse{}
	for _, k := range found[:min(len(found), int(r.Limit))] {
		p := &kvrpcpb.KvPair{Key: []byte(k)}
		if !r.KeyOnly {
			p.Value = []byte(f.cluster.pairs[k])
		}
		res.Kvs = append(res.Kvs, p)
	}
	if e := f.cluster.tooLarge(res.Kvs); e != nil {
		return &kvrpcpb.RawScanResponse{RegionError: e}, nil
	}
	return res, nil
}

func (f *fakeStore) RawDeleteRange(
	_ context.Context, r *kvrpcpb.RawDeleteRangeRequest,
) (*kvrpcpb.RawDeleteRangeResponse, error) {
	defer f.lock()()
	found, e, err := f.inRange("RawDeleteRange", r.Context, region.Range{Start: r.StartKey, End: r.EndKey})
	for _, k := range found {
		delete(f.cluster.pairs, k)
	}
	return &kvrpcpb.RawDeleteRangeResponse{RegionError: e}, err
}

func (f *fakeStore) RawChecksum(
	_ context.Context, r *kvrpcpb.RawChecksumRequest,
) (*kvrpcpb.RawChecksumResponse, error) {
	defer f.lock()()
	res := &kvrpcpb.RawChecksumResponse{}
	for _, keys := range r.Ranges {
		found, e, err := f.inRange("RawChecksum", r.Context, region.Range{Start: keys.StartKey, End: keys.EndKey})
		if e != nil || err != nil {
			return &kvrpcpb.RawChecksumResponse{RegionError: e}, err
		}
		for _, k := range found { // not a real checksum: the client only combines them
			res.Checksum ^= uint64(len(k)*31 + len(f.cluster.pairs[k]))
			res.TotalKvs++
			res.TotalBytes += uint64(len(k) + len(f.cluster.pairs[k]))
		}
	}
	return res, nil
}

func (f *fakeStore) RawGetKeyTTL(
	_ context.Context, r *kvrpcpb.RawGetKeyTTLRequest,
) (*kvrpcpb.RawGetKeyTTLResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawGetKeyTTL", r.Context, r.Key); e != nil || err != nil {
		return &kvrpcpb.RawGetKeyTTLResponse{RegionError: e}, err
	}
	_, ok := f.cluster.pairs[string(r.Key)]
	return &kvrpcpb.RawGetKeyTTLResponse{NotFound: !ok, Ttl: 7}, nil // the fake doesn't store TTLs
}

func (f *fakeStore) RawCompareAndSwap(_ context.Context, r *kvrpcpb.RawCASRequest) (*kvrpcpb.RawCASResponse, error) {
	defer f.lock()()
	if e, err := f.check("RawCompareAndSwap", r.Context, r.Key); e != nil || err != nil {
		return &kvrpcpb.RawCASResponse{RegionError: e}, err
	}
	old, ok := f.cluster.pairs[string(r.Key)]
	res := &kvrpcpb.RawCASResponse{PreviousNotExist: !ok, PreviousValue: []byte(old)}
	matches := ok && old == string(r.PreviousValue)
	if r.PreviousNotExist {
		matches = !ok
	}
	if matches {
		res.Succeed = true
		f.cluster.pairs[string(r.Key)] = string(r.Value)
	}
	return res, nil
}

// BatchCommands returns a frame's responses in reverse order, so the client has to match them by
// id.
func (f *fakeStore) BatchCommands(stream tikvpb.Tikv_BatchCommandsServer) error {
	for {
		frame, err := stream.Recv()
		if err != nil {
			return nil
		}
		f.cluster.set(func() { f.cluster.calls["frame"]++ })
		answers := &tikvpb.BatchCommandsResponse{}
		for i, req := range slices.Backward(frame.Requests) {
			res, err := f.dispatch(stream.Context(), req)
			if err != nil {
				return err
			}
			answers.Responses = append(answers.Responses, res)
			answers.RequestIds = append(answers.RequestIds, frame.RequestIds[i])
		}
		if err := stream.Send(answers); err != nil {
			return err
		}
	}
}

// answer is a response in a frame.
type answer = tikvpb.BatchCommandsResponse_Response

// dispatch executes one request from a frame.
func (f *fakeStore) dispatch(
	ctx context.Context, req *tikvpb.BatchCommandsRequest_Request,
) (*answer, error) {
	switch cmd := req.Cmd.(type) {
	case *tikvpb.BatchCommandsRequest_Request_RawGet:
		res, err := f.RawGet(ctx, cmd.RawGet)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawGet{RawGet: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawPut:
		res, err := f.RawPut(ctx, cmd.RawPut)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawPut{RawPut: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawDelete:
		res, err := f.RawDelete(ctx, cmd.RawDelete)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawDelete{RawDelete: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawBatchGet:
		res, err := f.RawBatchGet(ctx, cmd.RawBatchGet)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawBatchGet{RawBatchGet: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawBatchPut:
		res, err := f.RawBatchPut(ctx, cmd.RawBatchPut)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawBatchPut{RawBatchPut: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawBatchDelete:
		res, err := f.RawBatchDelete(ctx, cmd.RawBatchDelete)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawBatchDelete{RawBatchDelete: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawScan:
		res, err := f.RawScan(ctx, cmd.RawScan)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawScan{RawScan: res}}, err
	case *tikvpb.BatchCommandsRequest_Request_RawDeleteRange:
		res, err := f.RawDeleteRange(ctx, cmd.RawDeleteRange)
		return &answer{Cmd: &tikvpb.BatchCommandsResponse_Response_RawDeleteRange{RawDeleteRange: res}}, err
	}
	return nil, status.Errorf(codes.Unimplemented, "%T", req.Cmd)
}

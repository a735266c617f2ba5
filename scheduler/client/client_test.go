// Tests of the client against real schedulers and misbehaving fakes. The connections are in memory.

package client_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/region"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/client"
	"tinykv/scheduler/server"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network maps addresses to in-process servers.
type network struct {
	mu        sync.Mutex
	listeners map[string]*bufconn.Listener
}

func newNetwork() *network { return &network{listeners: map[string]*bufconn.Listener{}} }

func (n *network) listen(addr string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[addr] = bufconn.Listen(1 << 20)
	return n.listeners[addr]
}

func (n *network) dial(ctx context.Context, addr string) (net.Conn, error) {
	n.mu.Lock()
	lis, ok := n.listeners[addr]
	n.mu.Unlock()
	if !ok {
		return nil, fmt.Errorf("connection to %s refused", addr)
	}
	return lis.DialContext(ctx)
}

// client returns a Client configured with addrs. It is closed when the test ends.
func (n *network) client(t testing.TB, addrs ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{
		Addrs: addrs, DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)},
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// newMember returns the in-memory records and election for a new scheduler at addr. Each new member
// starts a new cluster.
func newMember() *server.Memory { return server.NewMemory("http://" + addr) }

// scheduler runs a real server at addr until the test calls stop or ends.
func (n *network) scheduler(t testing.TB, addr string, m server.Member) (stop func()) {
	t.Helper()
	s, err := server.New(t.Context(), server.Options{Member: m})
	require.NoError(t, err)
	lis := n.listen(addr)
	served := make(chan error, 1)
	go func() { served <- s.Serve(lis) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			s.Close(t.Context())
			assert.NoError(t, <-served)
		})
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		once.Do(func() {
			s.Close(ctx)
			<-served
		})
	})
	return stop
}

// fake runs a server whose behaviour is defined by the test.
func (n *network) fake(t *testing.T, addr string, pd pdpb.PDServer) {
	t.Helper()
	g := grpc.NewServer()
	pdpb.RegisterPDServer(g, pd)
	lis := n.listen(addr)
	go func() { _ = g.Serve(lis) }()
	t.Cleanup(g.Stop)
}

// addr is the scheduler's address in most tests.
const addr = "pd1:2379"

const (
	fakeClusterID = 42 // the fake schedulers' cluster id
	allocatedID   = 77 // the id that the fake leader allocates
)

func firstRegion() region.Region {
	return region.Region{ID: 2, Epoch: region.Epoch{ConfVer: 1, Version: 1}, Peers: []region.Peer{{ID: 3, StoreID: 1}}}
}

// bootstrap creates a cluster with store 1 and region 2, peer 3.
func bootstrap(t *testing.T, c *client.Client) {
	t.Helper()
	created, err := c.Bootstrap(t.Context(), client.Store{ID: 1, Address: "kv1:20160"}, firstRegion())
	require.NoError(t, err)
	require.True(t, created)
}

// The client's first address belongs to a scheduler in another cluster. The client must move on to
// its second address.
func TestAnotherClusterAtOneAddressIsSkipped(t *testing.T) {
	n := newNetwork()
	n.scheduler(t, addr, newMember())
	n.scheduler(t, "former:2379", server.NewMemory("http://former:2379"))
	ours, err := n.client(t, addr).Members(t.Context())
	require.NoError(t, err)
	c, err := client.New(client.Options{
		Addrs:       []string{"former:2379", addr},
		ClusterID:   ours.ClusterID,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)},
	})
	require.NoError(t, err)
	defer c.Close()
	_, err = c.AllocID(t.Context())
	assert.NoError(t, err)
}

// A store or a plain etcd server speaks gRPC but doesn't provide the scheduler service.
func TestAddressOfAnotherServiceIsExplained(t *testing.T) {
	n := newNetwork()
	other := grpc.NewServer()
	lis := n.listen("etcd:2379")
	go func() { _ = other.Serve(lis) }()
	defer other.Stop()
	_, err := n.client(t, "etcd:2379").AllocID(t.Context())
	assert.ErrorContains(t, err, "etcd:2379 is not a scheduler")

	n.scheduler(t, addr, newMember())
	_, err = n.client(t, "etcd:2379", addr).AllocID(t.Context())
	assert.NoError(t, err, "one correct address is enough")
}

func TestStoreLifecycle(t *testing.T) {
	n := newNetwork()
	ctx := t.Context()
	n.scheduler(t, addr, newMember())
	c := n.client(t, "http://"+addr)

	// Before bootstrap there are no stores, but the scheduler can already allocate ids.
	yes, err := c.IsBootstrapped(ctx)
	require.NoError(t, err)
	require.False(t, yes)
	_, err = c.Stores(ctx)
	assert.ErrorIs(t, err, client.ErrNotBootstrapped)
	ids := map[uint64]bool{}
	for range 3 {
		id, err := c.AllocID(ctx)
		require.NoError(t, err)
		require.NotZero(t, id)
		require.False(t, ids[id], "id %d after %v: %v", id, ids, err)
		ids[id] = true
	}

	// Only the first bootstrap creates the cluster.
	bootstrap(t, c)
	created, err := c.Bootstrap(ctx, client.Store{ID: 9, Address: "kv9:1"}, firstRegion())
	assert.False(t, created)
	assert.NoError(t, err)

	// Store 1 re-registers with a new address and sends a heartbeat.
	labels := []client.Label{{Key: "zone", Value: "eu1"}}
	store := client.Store{ID: 1, Address: "kv1:20161", Labels: labels, Version: "0.1"}
	require.NoError(t, c.PutStore(ctx, store))
	_, err = c.StoreHeartbeat(ctx, client.StoreStats{StoreID: 1, Capacity: 1000, Available: 900})
	require.NoError(t, err)
	got, err := c.Store(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "kv1:20161", got.Store.Address)
	assert.Equal(t, "eu1", got.Store.Labels[0].Value)
	assert.Equal(t, uint64(900), got.Stats.Available)
	assert.LessOrEqual(t, time.Since(time.UnixMilli(got.LastMillis)), time.Minute)

	// Store 8 doesn't exist and store 5 has no address, so store 1 remains the only store.
	_, err = c.Store(ctx, 8)
	assert.ErrorIs(t, err, client.ErrUnknownStore)
	assert.ErrorIs(t, c.PutStore(ctx, client.Store{ID: 5}), client.ErrInvalid)
	stores, err := c.Stores(ctx)
	require.NoError(t, err)
	assert.Len(t, stores, 1)
}

func TestRegionHeartbeatsUpdateLookups(t *testing.T) {
	n := newNetwork()
	ctx := t.Context()
	n.scheduler(t, addr, newMember())
	c := n.client(t, addr)
	bootstrap(t, c)

	// Heartbeats report a split at "m": region 2 keeps the left part, and region 4 is new.
	hb := c.Heartbeats(nil, nil) // no log, and no orders are expected
	defer hb.Close()
	left, right := firstRegion(), firstRegion()
	left.Range.End = []byte("m")
	right.Range.Start = []byte("m")
	left.Epoch.Version, right.Epoch.Version = 2, 2
	right.ID = 4
	right.Peers = []region.Peer{{ID: 5, StoreID: 1}}
	for _, r := range []region.Region{left, right} {
		require.NoError(t, hb.Send(ctx, client.RegionInfo{Region: r, Leader: r.Peers[0]}))
	}
	eventually(t, func() bool {
		const defaultLimit = 0
		infos, err := c.ScanRegions(ctx, region.Range{}, defaultLimit)
		if err != nil {
			return false
		}
		return len(infos) == 2 && infos[1].Leader.ID == 5
	})

	info, ok, err := c.Region(ctx, []byte("z"))
	require.NoError(t, err)
	require.True(t, ok)
	assert.Equal(t, uint64(4), info.Region.ID)
	info, ok, err = c.PrevRegion(ctx, []byte("z"))
	require.NoError(t, err)
	require.True(t, ok)
	assert.Equal(t, uint64(2), info.Region.ID)
	_, ok, err = c.PrevRegion(ctx, []byte("a"))
	require.NoError(t, err)
	assert.False(t, ok)
	info, ok, err = c.RegionByID(ctx, 4)
	require.NoError(t, err)
	require.True(t, ok)
	assert.Equal(t, "m", string(info.Region.Range.Start))
	_, ok, err = c.RegionByID(ctx, 99)
	require.NoError(t, err)
	assert.False(t, ok)
}

// eventually polls ok until it returns true, and fails the test after a minute.
func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !ok() {
		require.False(t, time.Now().After(deadline), "it did not come about within a minute")
		time.Sleep(time.Millisecond)
	}
}

func TestConcurrentTimestampsAreUnique(t *testing.T) {
	n := newNetwork()
	n.scheduler(t, addr, newMember())
	c := n.client(t, addr)

	var mu sync.Mutex
	seen := map[uint64]bool{}
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			last := uint64(0)
			for range 50 {
				ts, err := c.Timestamp(t.Context())
				if !assert.NoError(t, err) {
					return
				}
				assert.Greater(t, ts.Uint64(), last)
				last = ts.Uint64()
				mu.Lock()
				assert.False(t, seen[last], "%v was given twice", ts)
				seen[last] = true
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

// slowTSO is a fake scheduler that counts timestamp requests. It holds back its responses until the
// test closes the let channel.
type slowTSO struct {
	leads
	requests atomic.Int32
	let      chan struct{}
}

func (f *slowTSO) Tso(stream grpc.BidiStreamingServer[pdpb.TsoRequest, pdpb.TsoResponse]) error {
	for {
		req, err := stream.Recv()
		if err != nil {
			return nil
		}
		f.requests.Add(1)
		<-f.let
		last := &pdpb.Timestamp{Physical: 1000, Logical: int64(req.Count)}
		err = stream.Send(&pdpb.TsoResponse{Count: req.Count, Timestamp: last})
		if err != nil {
			return err
		}
	}
}

// leads is a fake scheduler that reports the server at url as the leader. The other fakes embed it.
type leads struct {
	pdpb.UnimplementedPDServer
	url string
}

func (f leads) GetMembers(context.Context, *pdpb.GetMembersRequest) (*pdpb.GetMembersResponse, error) {
	m := &pdpb.Member{Name: "fake", MemberId: 1, ClientUrls: []string{f.url}}
	header := &pdpb.ResponseHeader{ClusterId: fakeClusterID}
	return &pdpb.GetMembersResponse{Header: header, Members: []*pdpb.Member{m}, Leader: m}, nil
}

// A hundred callers queue up while one request is waiting for its response. They must share
// requests.
func TestTimestampRequestsAreBatched(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		n := newNetwork()
		pd := &slowTSO{leads: leads{url: "http://" + addr}, let: make(chan struct{})}
		n.fake(t, addr, pd)
		c := n.client(t, addr)

		const callers = 100
		var wg sync.WaitGroup
		request := func() {
			_, err := c.Timestamp(t.Context())
			assert.NoError(t, err)
		}
		wg.Go(request)
		eventually(t, func() bool { return pd.requests.Load() == 1 }) // the first request has arrived
		for range callers {
			wg.Go(request)
		}
		synctest.Wait() // all callers are queued
		close(pd.let)
		wg.Wait()
		assert.LessOrEqual(t, pd.requests.Load(), int32(callers/2))
	})
}

// The first caller gives up before its response arrives. The next caller must still get a
// timestamp.
func TestCancelledTimestampDoesNotBlockOthers(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		n := newNetwork()
		pd := &slowTSO{leads: leads{url: "http://" + addr}, let: make(chan struct{})}
		n.fake(t, addr, pd)
		c := n.client(t, addr)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err := c.Timestamp(ctx)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		close(pd.let)
		_, err = c.Timestamp(t.Context())
		assert.NoError(t, err)
	})
}

func TestTimestampsIncreaseAcrossRestart(t *testing.T) {
	n := newNetwork()
	member := newMember()
	stop := n.scheduler(t, addr, member)
	c := n.client(t, addr)
	before, err := c.Timestamp(t.Context())
	require.NoError(t, err)
	id, err := c.AllocID(t.Context())
	require.NoError(t, err)
	stop()
	n.scheduler(t, addr, member)
	after, err := c.Timestamp(t.Context())
	require.NoError(t, err)
	assert.Greater(t, after.Uint64(), before.Uint64())
	next, err := c.AllocID(t.Context())
	require.NoError(t, err)
	assert.Greater(t, next, id)
}

// deposed is a fake scheduler that has lost its leadership.
type deposed struct{ leads }

func (deposed) AllocID(context.Context, *pdpb.AllocIDRequest) (*pdpb.AllocIDResponse, error) {
	return nil, status.Error(codes.Unknown, "not leader")
}

// moving is a deposed scheduler that still names itself as the leader in its first GetMembers
// response. Later responses name the scheduler in the field called second.
type moving struct {
	deposed
	second leads
	asked  atomic.Int32
}

func (m *moving) GetMembers(ctx context.Context, r *pdpb.GetMembersRequest) (*pdpb.GetMembersResponse, error) {
	if m.asked.Add(1) == 1 {
		return m.leads.GetMembers(ctx, r)
	}
	return m.second.GetMembers(ctx, r)
}

// leader is a fake scheduler that is the leader and allocates ids.
type leader struct{ leads }

func (leader) AllocID(_ context.Context, r *pdpb.AllocIDRequest) (*pdpb.AllocIDResponse, error) {
	if r.GetHeader().GetClusterId() != fakeClusterID {
		return nil, status.Error(codes.FailedPrecondition, "mismatch cluster id")
	}
	return &pdpb.AllocIDResponse{Header: &pdpb.ResponseHeader{ClusterId: fakeClusterID}, Id: allocatedID}, nil
}

// The client knows only pd1, which rejects the call with "not leader". The client must look up the
// leader again and retry the call on pd2.
func TestClientFollowsLeader(t *testing.T) {
	n := newNetwork()
	first := leads{url: "http://pd1:2379"}
	second := leads{url: "http://pd2:2379"}
	n.fake(t, "pd1:2379", &moving{deposed: deposed{first}, second: second})
	n.fake(t, "pd2:2379", leader{second})
	c := n.client(t, "pd1:2379")
	id, err := c.AllocID(t.Context())
	require.NoError(t, err)
	assert.Equal(t, uint64(allocatedID), id)
}

func TestUnreachableAddressIsSkipped(t *testing.T) {
	n := newNetwork()
	n.scheduler(t, addr, newMember())
	c := n.client(t, "dead:1", addr)
	m, err := c.Members(t.Context())
	require.NoError(t, err)
	assert.NotZero(t, m.ClusterID)
	assert.Len(t, m.Leader.URLs, 1)
}

func TestTimeoutNamesAddressAndRemedy(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c := newNetwork().client(t, "dead:1")
		for name, call := range map[string]func(context.Context) error{
			"AllocID":   func(ctx context.Context) error { _, err := c.AllocID(ctx); return err },
			"Timestamp": func(ctx context.Context) error { _, err := c.Timestamp(ctx); return err },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
			err := call(ctx)
			cancel()
			assert.ErrorIs(t, err, context.DeadlineExceeded, name)
			assert.ErrorContains(t, err, "dead:1", name)
			assert.ErrorContains(t, err, "is it running", name)
			assert.NotContains(t, err.Error(), "\n", name)
		}
	})
}

// The scheduler restarts without its records, so it starts a new cluster at the same address.
func TestOtherClusterIsAnError(t *testing.T) {
	n := newNetwork()
	stop := n.scheduler(t, addr, newMember())
	c := n.client(t, addr)
	_, err := c.AllocID(t.Context())
	require.NoError(t, err)
	stop()
	n.scheduler(t, addr, newMember())
	_, err = c.AllocID(t.Context())
	assert.ErrorIs(t, err, client.ErrOtherCluster)
}

func TestCallsFailAfterClose(t *testing.T) {
	n := newNetwork()
	n.scheduler(t, addr, newMember())
	c := n.client(t, addr)
	_, err := c.Timestamp(t.Context())
	require.NoError(t, err)
	for range 2 {
		assert.NoError(t, c.Close())
	}
	_, err = c.Timestamp(t.Context())
	assert.ErrorIs(t, err, client.ErrClosed)
	_, err = c.AllocID(t.Context())
	assert.ErrorIs(t, err, client.ErrClosed)
}

func TestInvalidAddressIsRefused(t *testing.T) {
	for _, addrs := range [][]string{nil, {"localhost"}, {"ok:1", ""}} {
		if c, err := client.New(client.Options{Addrs: addrs}); err == nil {
			t.Errorf("%q was accepted", addrs)
			_ = c.Close()
		}
	}
}

// One page of these regions is larger than gRPC's default limit of 4 MiB.
func TestAllRegionsWithLongKeys(t *testing.T) {
	const regions = 150
	n := newNetwork()
	n.scheduler(t, addr, newMember())
	c := n.client(t, addr)
	bootstrap(t, c)
	var start []byte
	for i := uint64(1); i <= regions; i++ {
		r := region.Region{
			ID: 2 * i, Range: region.Range{Start: start}, Epoch: region.Epoch{ConfVer: 1, Version: regions},
			Peers: []region.Peer{{ID: 2*i + 1, StoreID: 1}},
		}
		if i < regions {
			r.Range.End = fmt.Appendf(nil, "%08192d", i)
		}
		require.NoError(t, c.ReportBatchSplit(t.Context(), []region.Region{r}))
		start = r.Range.End
	}
	all, err := c.AllRegions(t.Context())
	require.NoError(t, err)
	assert.Len(t, all, regions)
}

// Tests for complete schedulers, each with an embedded etcd and a real port: a standalone
// scheduler, and groups that lose and replace members.

package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/region"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

// stepTimeout bounds one step of a test. A step takes less than a second on an idle machine.
const stepTimeout = 3 * time.Minute

// step returns the context for one step of a test. The context expires after stepTimeout. Unlike
// t.Context, it can also be used in a cleanup function.
func step(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), stepTimeout)
	t.Cleanup(cancel)
	return ctx
}

// config returns the configuration for a standalone scheduler. Its listener can be used for only
// one start.
func config(t *testing.T, dir string) Config {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { lis.Close() })
	return Config{
		Listener:            lis,
		DataDir:             dir,
		Logger:              slog.New(slog.DiscardHandler), // only Start has a default
		AdvertiseClientURLs: []url.URL{{Scheme: "http", Host: lis.Addr().String()}},
	}
}

// start starts a scheduler, which is closed at the end of the test.
func start(t *testing.T, cfg Config) *Node {
	t.Helper()
	n, err := Start(step(t), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Close(step(t)) })
	return n
}

// connect returns a client for the schedulers with the given configurations.
func connect(t *testing.T, configs ...Config) *client.Client {
	t.Helper()
	var addrs []string
	for _, cfg := range configs {
		addrs = append(addrs, cfg.Listener.Addr().String())
	}
	c, err := client.New(client.Options{Addrs: addrs})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestClientsOfEtcdAndOfPDUseOneAddress(t *testing.T) {
	cfg := config(t, t.TempDir())
	start(t, cfg)
	_, err := connect(t, cfg).Timestamp(step(t))
	require.NoError(t, err)
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{cfg.Listener.Addr().String()}})
	require.NoError(t, err)
	defer etcd.Close()
	_, err = etcd.Put(step(t), "k", "v")
	require.NoError(t, err)
	got, err := etcd.Get(step(t), "k")
	require.NoError(t, err)
	require.Len(t, got.Kvs, 1)
	assert.Equal(t, "v", string(got.Kvs[0].Value))
}

func TestReflectionListsTheServicesOfEtcdAndOfPD(t *testing.T) {
	cfg := config(t, t.TempDir())
	start(t, cfg)
	conn, err := grpc.NewClient(cfg.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	stream, err := reflectionpb.NewServerReflectionClient(conn).ServerReflectionInfo(step(t))
	require.NoError(t, err)
	require.NoError(t, stream.Send(&reflectionpb.ServerReflectionRequest{
		MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{},
	}))
	res, err := stream.Recv()
	require.NoError(t, err)
	var names []string
	for _, s := range res.GetListServicesResponse().GetService() {
		names = append(names, s.GetName())
	}
	assert.Subset(t, names, []string{"pdpb.PD", "etcdserverpb.KV"})
}

// A scheduler starts three times in the same directory. It keeps the cluster id and the store, and
// its ids and timestamps keep increasing.
func TestRestartContinuesTheCluster(t *testing.T) {
	dir := t.TempDir()
	lastID := uint64(0)
	lastTS := uint64(0)
	clusterID := uint64(0)
	for round := range 3 {
		cfg := config(t, dir)
		n := start(t, cfg)
		pd := connect(t, cfg)
		if round == 0 {
			clusterID = n.ClusterID()
			first := region.Region{
				ID:    2,
				Epoch: region.Epoch{ConfVer: 1, Version: 1},
				Peers: []region.Peer{{ID: 3, StoreID: 1}},
			}
			created, err := pd.Bootstrap(step(t), client.Store{ID: 1, Address: "kv:1"}, first)
			require.NoError(t, err)
			require.True(t, created)
		}
		assert.Equal(t, clusterID, n.ClusterID())
		store, err := pd.Store(step(t), 1)
		require.NoError(t, err)
		assert.Equal(t, "kv:1", store.Store.Address)
		lastID, lastTS = assertContinues(t, pd, lastID, lastTS)
		require.NoError(t, n.Close(step(t)))
	}
}

// assertContinues allocates an id and a timestamp, asserts that they are greater than lastID and
// lastTS, and returns them.
func assertContinues(t *testing.T, pd *client.Client, lastID, lastTS uint64) (uint64, uint64) {
	t.Helper()
	next, err := pd.AllocID(step(t))
	require.NoError(t, err)
	assert.Greater(t, next, lastID)
	ts, err := pd.Timestamp(step(t))
	require.NoError(t, err)
	assert.Greater(t, ts.Uint64(), lastTS)
	return next, ts.Uint64()
}

// peerAddr returns an address that no other test will use.
func peerAddr(t *testing.T) string {
	t.Helper()
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	t.Cleanup(addr.Release)
	return addr.String()
}

// group returns the configurations for three schedulers.
func group(t *testing.T) (configs []Config) {
	t.Helper()
	peers := []string{peerAddr(t), peerAddr(t), peerAddr(t)}
	for _, addr := range peers {
		configs = append(configs, inGroup(config(t, t.TempDir()), addr, peers...))
	}
	return configs
}

// inGroup returns cfg adapted for the scheduler at addr in a group with the given peer addresses.
func inGroup(cfg Config, addr string, peers ...string) Config {
	cfg.PeerAddr = addr
	cfg.AdvertisePeerAddr = addr
	cfg.Peers = peers
	return cfg
}

// startAll starts the schedulers concurrently, because Start doesn't return until a majority of the
// group is running. It returns the nodes in the same order as configs.
func startAll(t *testing.T, configs []Config) []*Node {
	t.Helper()
	type result struct {
		i   int
		n   *Node
		err error
	}
	started := make(chan result)
	for i, cfg := range configs {
		go func() {
			n, err := Start(step(t), cfg)
			started <- result{i, n, err}
		}()
	}
	nodes := make([]*Node, len(configs))
	for range configs {
		r := <-started
		require.NoError(t, r.err)
		nodes[r.i] = r.n
		t.Cleanup(func() { _ = r.n.Close(step(t)) })
	}
	return nodes
}

func TestAnotherSchedulerTakesOver(t *testing.T) {
	configs := group(t)
	nodes := startAll(t, configs)
	pd := connect(t, configs...)
	lastID, lastTS := assertContinues(t, pd, 0, 0)
	members, err := pd.Members(step(t))
	require.NoError(t, err)

	// Stop the leader.
	for i, n := range nodes {
		assert.Equal(t, nodes[0].ClusterID(), n.ClusterID())
		if configs[i].AdvertiseClientURLs[0].String() == members.Leader.URLs[0] {
			require.NoError(t, n.Close(step(t)))
		}
	}

	assertContinues(t, pd, lastID, lastTS)
	next, err := pd.Members(step(t))
	require.NoError(t, err)
	assert.NotEqual(t, members.Leader.URLs, next.Leader.URLs)
}

func TestViewOfHealthNamesAStoppedScheduler(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=health")
	configs := group(t)
	nodes := startAll(t, configs)
	awaitDown := func(want bool) {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			health, _ := nodes[0].server.Health()
			assert.Equal(c, want, health.Has(cluster.SchedulerDown), health)
		}, stepTimeout, 100*time.Millisecond)
	}
	require.NoError(t, nodes[2].Close(step(t)))
	awaitDown(true)

	// The stopped scheduler restarts at its old address.
	lis, err := net.Listen("tcp", configs[2].Listener.Addr().String())
	require.NoError(t, err)
	configs[2].Listener = lis
	start(t, configs[2])
	awaitDown(false)
}

func TestLeaderWithoutAMajorityOfEtcdStopsServing(t *testing.T) {
	nodes := startAll(t, group(t))
	leads := func(n *Node) bool {
		_, err := n.server.AllocID(step(t), &pdpb.AllocIDRequest{Header: &pdpb.RequestHeader{ClusterId: n.ClusterID()}})
		return err == nil
	}
	leader := -1
	require.Eventually(t, func() bool {
		leader = slices.IndexFunc(nodes, leads)
		return leader >= 0
	}, stepTimeout, 50*time.Millisecond)

	// Stop the other two schedulers.
	require.NoError(t, nodes[(leader+1)%3].Close(step(t)))
	require.NoError(t, nodes[(leader+2)%3].Close(step(t)))
	assert.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := nodes[leader].server.GetMembers(step(t), nil)
		assert.ErrorContains(c, err, fmt.Sprint("--recover-cluster ", nodes[leader].ClusterID()))
	}, stepTimeout, 50*time.Millisecond)
	assert.Eventually(t, func() bool { return !leads(nodes[leader]) }, stepTimeout, 50*time.Millisecond)
}

func TestLostSchedulerOfThreeIsReplaced(t *testing.T) {
	t.Parallel() // it mostly waits
	configs := group(t)
	nodes := startAll(t, configs)
	pd := connect(t, configs...)
	lastID, lastTS := assertContinues(t, pd, 0, 0)
	require.NoError(t, nodes[2].Close(step(t)))

	// A scheduler with an empty directory takes over the lost one's address. When another scheduler
	// stops, the group has a majority only if the replacement has joined it.
	replacement := inGroup(config(t, t.TempDir()), configs[2].PeerAddr, configs[2].Peers...)
	start(t, replacement)
	require.NoError(t, nodes[0].Close(step(t)))
	assertContinues(t, pd, lastID, lastTS)
}

// Only one of three schedulers starts, with an empty directory. It must not create an etcd member
// while the other two aren't responding.
func TestEmptySchedulerWhosePeersAreSilentFoundsNoGroup(t *testing.T) {
	t.Parallel() // it mostly waits
	cfg := group(t)[0]
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := Start(ctx, cfg)
	require.Error(t, err)
	assert.NoDirExists(t, cfg.DataDir+"/member", "etcd has made it a member")
}

func TestSingleSchedulerGrowsIntoAGroup(t *testing.T) {
	t.Parallel() // it mostly waits
	dir := t.TempDir()
	peers := []string{peerAddr(t), peerAddr(t), peerAddr(t)}
	single := start(t, config(t, dir))
	require.NoError(t, single.Close(step(t)))

	// The standalone scheduler restarts with a list of peers, and the new schedulers join it.
	start(t, inGroup(config(t, dir), peers[0], peers...))
	for _, addr := range peers[1:] {
		joined := start(t, inGroup(config(t, t.TempDir()), addr, peers...))
		assert.Equal(t, single.ClusterID(), joined.ClusterID())
	}
}

// Two of three schedulers are permanently lost. Scheduler 0, the survivor, restores the cluster
// from its own copy of the records, but only if it is told to recover the right cluster.
func TestSurvivorOfThreeContinuesFromItsOwnDirectory(t *testing.T) {
	t.Parallel() // it mostly waits
	configs := group(t)
	nodes := startAll(t, configs)
	pd := connect(t, configs...)
	first := region.Region{
		ID:    2,
		Epoch: region.Epoch{ConfVer: 1, Version: 1},
		Peers: []region.Peer{{ID: 3, StoreID: 1}},
	}
	_, err := pd.Bootstrap(step(t), client.Store{ID: 1, Address: "kv:1"}, first)
	require.NoError(t, err)

	// After a linearizable read of any key, the survivor's copy has all the records.
	_, err = nodes[0].client.Get(step(t), "k")
	require.NoError(t, err)
	require.NoError(t, nodes[0].Close(step(t)))

	// Recovery is refused while the other schedulers are running.
	survivor := func(recovery *server.Recovery, peers ...string) Config {
		cfg := inGroup(config(t, configs[0].DataDir), configs[0].PeerAddr, peers...)
		cfg.Recover = recovery
		return cfg
	}
	recovery := &server.Recovery{ClusterID: pd.ClusterID()}
	_, err = Start(step(t), survivor(recovery, configs[0].Peers...))
	require.ErrorContains(t, err, "omit --recover-cluster", "the others run")

	// The other schedulers are lost. The survivor refuses to start as a standalone scheduler
	// without a recovery, and refuses to recover a different cluster.
	for _, n := range nodes[1:] {
		_ = n.Close(step(t)) // if the last one is the leader, it has no majority for its final write
	}
	_, err = Start(step(t), config(t, configs[0].DataDir))
	require.ErrorContains(t, err, fmt.Sprint("--recover-cluster ", pd.ClusterID()),
		"without peers it would wait for ever")
	otherCluster := &server.Recovery{ClusterID: 7}
	_, err = Start(step(t), survivor(otherCluster, configs[0].Peers...))
	require.ErrorContains(t, err, "correct the id")

	// With the right cluster id, the survivor starts and knows about the store.
	cfg := survivor(recovery, configs[0].Peers...)
	start(t, cfg)
	store, err := connect(t, cfg).Store(step(t), 1)
	require.NoError(t, err)
	assert.Equal(t, "kv:1", store.Store.Address)

	// A lost scheduler unexpectedly comes back.
	old := configs[1]
	_, err = Start(step(t), inGroup(config(t, old.DataDir), old.PeerAddr, old.Peers...))
	assert.ErrorIs(t, err, errStopped)
}

// A machine is replaced by one with a different address. Then the old machine unexpectedly comes
// back.
func TestReplacedSchedulerSaysWhatToDo(t *testing.T) {
	t.Parallel() // it mostly waits
	configs := group(t)
	nodes := startAll(t, configs)
	require.NoError(t, nodes[2].Close(step(t)))
	addr := peerAddr(t)
	start(t, inGroup(config(t, t.TempDir()), addr, configs[0].PeerAddr, configs[1].PeerAddr, addr))

	old := configs[2]
	for range 2 {
		_, err := Start(step(t), inGroup(config(t, old.DataDir), old.PeerAddr, old.Peers...))
		require.ErrorIs(t, err, errStopped)
	}
}

// Starting and stopping nodes with real ports and files, and the helpers for all such tests.

package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/soheilhy/cmux"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"

	"tinykv/kv/client"
	"tinykv/kv/node/statusapi"
	"tinykv/proto/tikvpb"
	"tinykv/scheduler/balance"
	schedulerclient "tinykv/scheduler/client"
	"tinykv/scheduler/httpapi"
	scheduler "tinykv/scheduler/server"
)

const (
	anyPort     = "127.0.0.1:0"
	stepTimeout = 3 * time.Minute // a step takes a few milliseconds on an idle machine
)

// step returns a context for one step of a test. It also works in a cleanup function, after
// t.Context is cancelled.
func step(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), stepTimeout)
	t.Cleanup(cancel)
	return ctx
}

// config returns a Config for a standalone store in a new directory.
func config(t *testing.T) Config {
	t.Helper()
	return Config{
		DataDir:       filepath.Join(t.TempDir(), "data"),
		Addr:          anyPort,
		StatusAddr:    anyPort,
		SchedulerAddr: anyPort,
		TickInterval:  10 * time.Millisecond,
	}
}

// start starts a node and closes it when the test ends.
func start(t *testing.T, cfg Config) *Node {
	t.Helper()
	n, err := Start(step(t), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, n.Close(step(t))) })
	return n
}

// startElsewhere starts a node at a different address from the closed node's. It holds the old port
// in the meantime so that the new node can't get it by chance.
func startElsewhere(t *testing.T, cfg Config, closed *Node) *Node {
	t.Helper()
	if held, err := net.Listen("tcp", closed.Addr()); err == nil { // otherwise another socket holds it
		defer held.Close()
	}
	return start(t, cfg)
}

// startScheduler starts a scheduler and returns its address. It runs until the test ends.
func startScheduler(t *testing.T) string {
	t.Helper()
	_, addr := startSchedulerWith(t, balance.Options{})
	return addr
}

func startSchedulerWith(t *testing.T, opts balance.Options) (*scheduler.Server, string) {
	t.Helper()
	lis, err := net.Listen("tcp", anyPort)
	require.NoError(t, err)
	s, err := scheduler.New(step(t), scheduler.Options{
		Member:  scheduler.NewMemory("http://" + lis.Addr().String()),
		Balance: opts,
	})
	require.NoError(t, err)
	// gRPC and the HTTP API share one port.
	port := cmux.New(lis)
	forGRPC := port.Match(cmux.HTTP2())
	forHTTP := port.Match(cmux.Any())
	go func() { _ = port.Serve() }()
	go func() { _ = s.Serve(forGRPC) }()
	go func() { _ = http.Serve(forHTTP, httpapi.New(s, http.DefaultTransport)) }()
	t.Cleanup(func() { s.Close(step(t)) })
	return s, lis.Addr().String()
}

// connect returns a raw client for the cluster whose scheduler is at this address.
func connect(t *testing.T, scheduler string) client.Raw {
	t.Helper()
	c, err := client.New(client.Options{Scheduler: []string{scheduler}, Connections: 1})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c.Raw()
}

// put writes a pair. It retries if the outcome is unknown, because a busy machine causes elections.
func put(t *testing.T, kv client.Raw, key, value string) {
	t.Helper()
	ctx := step(t)
	err := client.ErrUndetermined
	for errors.Is(err, client.ErrUndetermined) && ctx.Err() == nil {
		err = kv.Put(ctx, []byte(key), []byte(value))
	}
	require.NoError(t, err)
}

// get fetches a page from the status address.
func get(t *testing.T, n *Node, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(step(t), http.MethodGet, "http://"+n.StatusAddr()+path, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	assert.Equal(t, http.StatusOK, resp.StatusCode, path)
	return string(body)
}

// A store created for the raw API refuses to start with the transactional API.
func TestStoreKeepsItsAPI(t *testing.T) {
	cfg := config(t)
	cfg.API = schedulerclient.RawAPI
	n, err := Start(step(t), cfg)
	require.NoError(t, err)
	require.NoError(t, n.Close(step(t)))
	cfg.API = schedulerclient.TxnAPI
	_, err = Start(step(t), cfg)
	assert.ErrorContains(t, err, "remove --api txn")
}

func TestStatusPageOfAStandaloneStore(t *testing.T) {
	n := start(t, config(t))
	kv := connect(t, n.SchedulerAddr())
	for range 3 {
		require.NoError(t, kv.Put(step(t), []byte("k"), []byte("v")))
	}
	_, _, err := kv.Get(step(t), []byte("k"))
	require.NoError(t, err)

	metrics := get(t, n, "/metrics")
	for _, want := range []string{
		`tinykv_requests_total{method="RawPut",outcome="ok"} 3`,
		`tinykv_requests_total{method="RawGet",outcome="ok"} 1`,
		"tinykv_engine_write_duration_seconds_count 3",
		`tikv_grpc_msg_duration_seconds_count{type="raw_put"} 3`,
		"tinykv_refused_connections_total 0",
	} {
		assert.Contains(t, metrics, want+"\n")
	}
	assert.Equal(t, n.ClusterID(), statusOf(t, n).ClusterID)
	regions := statusOf(t, n).Regions
	require.Len(t, regions, 1)
	assert.NotZero(t, regions[0].Size)
	regions[0].Size = 0 // the exact size doesn't matter below
	assert.Equal(t, statusapi.RegionStatus{
		ID:          1,
		Peer:        1,
		Stores:      []uint64{1},
		LeaderStore: 1,
		Term:        1,
		Role:        "leader",
		Keys:        1,
	}, regions[0])
	assert.Contains(t, get(t, n, "/config"), `"api-version":1`)
	assert.Equal(t, "ok\n", get(t, n, "/healthz"))
	get(t, n, "/debug/pprof/")
}

func TestStoreKeepsItsIDAndDataAtAnotherAddress(t *testing.T) {
	nodes := startCluster(t, 3)
	kv := connect(t, nodes[0].SchedulerAddr())
	put(t, kv, "k", "v")
	for i, n := range nodes {
		require.NoError(t, n.Close(step(t)))
		nodes[i] = startElsewhere(t, n.cfg, n)
		assert.Equal(t, n.StoreID(), nodes[i].StoreID())
		assert.NotEqual(t, n.Addr(), nodes[i].Addr())
		awaitReplicas(t, nodes...)
	}
	value, _, err := kv.Get(step(t), []byte("k"))
	require.NoError(t, err)
	assert.Equal(t, "v", string(value))
}

// awaitReplicas waits until each node has a complete replica of the first region and knows its
// leader.
func awaitReplicas(t *testing.T, nodes ...*Node) {
	t.Helper()
	var stores []uint64
	for _, n := range nodes {
		stores = append(stores, n.StoreID())
	}
	slices.Sort(stores)
	for _, n := range nodes {
		require.Eventually(t, func() bool {
			regions := statusOf(t, n).Regions
			if len(regions) != 1 {
				return false
			}
			r := regions[0]
			slices.Sort(r.Stores)
			onAllStores := slices.Equal(stores, r.Stores)
			knowsLeader := r.LeaderStore != 0
			return onAllStores && knowsLeader && !r.Installing
		}, stepTimeout, 20*time.Millisecond)
	}
}

func statusOf(t *testing.T, n *Node) (s statusapi.Status) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(get(t, n, "/status")), &s))
	return s
}

func TestStoresOfOtherClustersAreRefused(t *testing.T) {
	// A store from one cluster restarts with another cluster's scheduler.
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	n := start(t, cfg)
	require.NoError(t, n.Close(step(t)))
	cfg.Schedulers = []string{startScheduler(t)}
	_, err := Start(step(t), cfg)
	assert.ErrorContains(t, err, fmt.Sprint("--recover-cluster ", n.ClusterID()))

	// A new store tries to join a standalone store's scheduler.
	alone := start(t, config(t))
	cfg = config(t)
	cfg.Schedulers = []string{alone.SchedulerAddr()}
	_, err = Start(step(t), cfg)
	assert.ErrorContains(t, err, "has no replicas")
	assert.NoDirExists(t, cfg.DataDir)
}

// The advice for other schedulers is --recover-cluster, but "tinykv serve" doesn't have that flag.
func TestStandaloneStoreWithACorruptSchedulerLogAdvisesARestore(t *testing.T) {
	cfg := config(t)
	n := start(t, cfg)
	require.NoError(t, n.Close(step(t)))
	logs, err := filepath.Glob(filepath.Join(n.dir.Scheduler(), "member/wal/*.wal"))
	require.NoError(t, err)
	require.Len(t, logs, 1)
	content, err := os.ReadFile(logs[0])
	require.NoError(t, err)
	content[40] ^= 1
	require.NoError(t, os.WriteFile(logs[0], content, 0o600))

	_, err = Start(step(t), cfg)
	require.ErrorContains(t, err, restoreAdvice)
	assert.NotContains(t, err.Error(), "--recover-cluster")
}

// A mount point is empty while its disk isn't mounted.
func TestStandaloneStoreWithoutItsEngineIsRefused(t *testing.T) {
	cfg := config(t)
	n := start(t, cfg)
	require.NoError(t, n.Close(step(t)))
	disk := filepath.Join(t.TempDir(), "disk")
	require.NoError(t, os.Rename(n.dir.Engine(), disk))
	require.NoError(t, os.Mkdir(n.dir.Engine(), 0o755))

	_, err := Start(step(t), cfg)
	require.ErrorContains(t, err, "mount that disk")
	assert.ErrorContains(t, err, restoreAdvice)

	require.NoError(t, os.Remove(n.dir.Engine()), "the refused start wrote to the mount point")
	require.NoError(t, os.Rename(disk, n.dir.Engine()))
	start(t, cfg)
}

func TestOtherUsersCannotReadANewDataDirectory(t *testing.T) {
	cfg := config(t)
	cfg.DataDir = filepath.Join(t.TempDir(), "new")
	start(t, cfg)
	info, err := os.Stat(cfg.DataDir)
	require.NoError(t, err)
	assert.Zero(t, info.Mode().Perm()&0o077)
}

func TestCopyOfARunningStoreIsRefused(t *testing.T) {
	n := startCluster(t, 1)[0]
	require.NoError(t, n.Close(step(t)))
	copied := n.cfg
	copied.DataDir = t.TempDir()
	require.NoError(t, os.CopyFS(copied.DataDir, os.DirFS(n.cfg.DataDir)))
	n = start(t, n.cfg)
	_, err := Start(step(t), copied)
	assert.ErrorContains(t, err, "store 1 is already running at "+n.Addr())
}

func TestStoreThatHasLostItsDataIsRefused(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	n := start(t, cfg)
	addr := n.Addr()
	require.NoError(t, n.Close(step(t)))
	require.NoError(t, os.RemoveAll(filepath.Join(cfg.DataDir, "raft")))
	_, err := Start(step(t), cfg)
	assert.ErrorContains(t, err, "data is missing")

	// The address belongs to the lost store, so a new store can't use it. The failed start leaves
	// the new directory empty.
	cfg.DataDir = t.TempDir()
	cfg.Addr = addr
	_, err = Start(step(t), cfg)
	assert.ErrorContains(t, err, "store 1 has address "+addr)
	left, err := os.ReadDir(cfg.DataDir)
	require.NoError(t, err)
	assert.Empty(t, left)
}

func TestFailedStartLeavesNothing(t *testing.T) {
	// A port is in use.
	running := start(t, config(t))
	cfg := config(t)
	cfg.SchedulerAddr = running.SchedulerAddr()
	_, err := Start(step(t), cfg)
	assert.ErrorIs(t, err, ErrListen)
	assert.ErrorContains(t, err, "--scheduler-addr")
	assert.NoDirExists(t, cfg.DataDir)

	// No scheduler responds.
	cfg.Schedulers = []string{"127.0.0.1:1"}
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err = Start(short, cfg)
	assert.Error(t, err)
	assert.NoDirExists(t, cfg.DataDir)
}

// A client connects to each port and sends nothing. gRPC waits for handshakes when it stops, so the
// listener (listener.Limit) must close such connections. Otherwise they would delay Close.
func TestCloseDoesNotWaitForSilentConnections(t *testing.T) {
	n, err := Start(step(t), config(t))
	require.NoError(t, err)
	for _, addr := range []string{n.Addr(), n.SchedulerAddr(), n.StatusAddr()} {
		silent, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		defer silent.Close()
	}
	ctx := step(t)
	require.NoError(t, n.Close(ctx))
	assert.NoError(t, ctx.Err())
}

func TestHealthFollowsTheNode(t *testing.T) {
	n := start(t, config(t))
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	res, err := grpc_health_v1.NewHealthClient(conn).Check(step(t), &grpc_health_v1.HealthCheckRequest{})
	require.NoError(t, err)
	assert.Equal(t, grpc_health_v1.HealthCheckResponse_SERVING, res.GetStatus())
}

// rawCodec sends bytes unchanged and ignores the response.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error)   { return v.([]byte), nil }
func (rawCodec) Unmarshal(_ []byte, _ any) error { return nil }
func (rawCodec) Name() string                    { return "proto" }

// The request is a RawBatchPut with four million empty pairs. Each pair takes two bytes on the wire
// and a hundred times as much in memory once decoded.
func TestRequestsOfTooManyPartsAreRefused(t *testing.T) {
	n := start(t, config(t))
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	emptyPair := []byte{2<<3 | 2, 0} // in protobuf: field 2, length-delimited, with length 0
	request := bytes.Repeat(emptyPair, 4<<20)
	err = conn.Invoke(step(t), tikvpb.Tikv_RawBatchPut_FullMethodName, request, nil, grpc.ForceCodec(rawCodec{}))
	assert.ErrorContains(t, err, "send less at a time")
}

// Tests of clusters whose nodes run in one process, in real time, with real sockets and files.

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"tinykv/kv/tools/admin"
	"tinykv/proto/storepb"
)

// startCluster starts stores 1, 2, 3 and so on and waits until each has a replica.
func startCluster(t *testing.T, stores int) []*Node {
	t.Helper()
	return startStores(t, startScheduler(t), stores)
}

// startStores is like startCluster but uses a scheduler already running at the given address.
func startStores(t *testing.T, scheduler string, stores int) (nodes []*Node) {
	t.Helper()
	cfg := config(t)
	cfg.Schedulers = []string{scheduler}
	for range stores {
		cfg.DataDir = filepath.Join(t.TempDir(), "data")
		nodes = append(nodes, start(t, cfg))
	}
	awaitReplicas(t, nodes...)
	return nodes
}

// transferLeader makes a node the leader of the first region.
func transferLeader(t *testing.T, to *Node) {
	t.Helper()
	regions := admin.Regions{Scheduler: schedulerClient(t, to.SchedulerAddr())}
	const firstRegion = 1
	require.NoError(t, regions.TransferLeader(step(t), firstRegion, to.StoreID()))
}

// Store 3 loses its data. A new store joins, and the operator drains store 3. The new store must
// then have all the data and be a voter.
func TestLostStoreIsReplaced(t *testing.T) {
	nodes := startCluster(t, 3)
	kv := connect(t, nodes[0].SchedulerAddr())
	for i := range 50 {
		put(t, kv, fmt.Sprint(i), fmt.Sprint(i))
	}
	transferLeader(t, nodes[0])
	require.NoError(t, nodes[2].Close(step(t)))
	require.NoError(t, os.RemoveAll(nodes[2].cfg.DataDir))

	cfg := nodes[2].cfg
	cfg.DataDir = filepath.Join(t.TempDir(), "new")
	nodes[2] = startElsewhere(t, cfg, nodes[2])
	require.NoError(t, schedulerClient(t, nodes[0].SchedulerAddr()).DrainStore(step(t), 3))
	awaitReplicas(t, nodes...)

	// With the second store down, a quorum requires the new one.
	require.NoError(t, nodes[1].Close(step(t)))
	assert.True(t, hasJointChange(t, nodes[1]), "the scheduler has moved the vote in one step")
	put(t, kv, "k", "v")
	for i := range 50 {
		value, _, err := kv.Get(step(t), fmt.Append(nil, i))
		require.NoError(t, err)
		assert.Equal(t, fmt.Sprint(i), string(value))
	}
}

// While store 3 is offline, its replica moves to a new store. When store 3 comes back with its old
// data, it must delete its replica.
func TestPeerThatWasRemovedWhileOfflineIsDestroyed(t *testing.T) {
	nodes := startCluster(t, 3)
	transferLeader(t, nodes[0])
	offline := nodes[2]
	require.NoError(t, offline.Close(step(t)))
	cfg := offline.cfg
	cfg.DataDir = filepath.Join(t.TempDir(), "new")
	nodes[2] = startElsewhere(t, cfg, offline)
	require.NoError(t, schedulerClient(t, nodes[0].SchedulerAddr()).DrainStore(step(t), 3))
	awaitReplicas(t, nodes...)

	back := start(t, offline.cfg)
	assert.Eventually(t, func() bool { return len(statusOf(t, back).Regions) == 0 }, stepTimeout, 20*time.Millisecond)
}

func TestDamagedLogSaysHowToReplaceTheStore(t *testing.T) {
	n := startCluster(t, 1)[0]
	kv := connect(t, n.SchedulerAddr())
	for range 20 {
		require.NoError(t, kv.Put(step(t), []byte("k"), []byte("v")))
	}
	require.NoError(t, n.Close(step(t)))
	segment := filepath.Join(n.dir.Raft(), "0000000001.raftlog")
	content, err := os.ReadFile(segment)
	require.NoError(t, err)
	content[200]++ // in an early record, so that the corruption can't be mistaken for a torn final write
	require.NoError(t, os.WriteFile(segment, content, 0o644))
	_, err = Start(step(t), n.cfg)
	assert.ErrorContains(t, err, segment+" is corrupt")
	assert.ErrorContains(t, err, ReplaceAdvice)
}

// counter returns the value of one of n's metrics. name includes the labels.
func counter(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	// A metric line looks like this: tinykv_store_refused_total{reason="bad_message"} 3
	line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\S+)$`)
	found := line.FindStringSubmatch(get(t, n, "/metrics"))
	require.NotNil(t, found, name)
	value, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	return value
}

// The test connects to a follower as store 9 and sends forged Raft messages. Each case modifies the
// template below. The follower must count the message in that case's refusal metric and must not
// adopt a forged term.
func TestMessagesThatNoPeerSentAreRefused(t *testing.T) {
	nodes := startCluster(t, 3)
	n := nodes[1]
	transferLeader(t, nodes[0])
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	before := statusOf(t, n).Regions[0]
	for _, c := range []struct {
		name, counter string
		change        func(*storepb.Hello, *storepb.Message)
	}{
		{"another cluster", `tinykv_transport_streams_total{type="refused_cluster"}`,
			func(h *storepb.Hello, _ *storepb.Message) {
				h.ClusterId++
			}},
		{"an unknown region", `tinykv_store_refused_total{reason="unknown_region"}`,
			func(_ *storepb.Hello, m *storepb.Message) {
				m.RegionId = 77
				m.Type = storepb.MessageType_APPEND_RESPONSE
			}},
		{"in the name of the leader", `tinykv_store_refused_total{reason="bad_message"}`,
			func(_ *storepb.Hello, m *storepb.Message) {
				m.Term += 1000
			}},
	} {
		// The template is a heartbeat that claims to be from peer 1, the leader of region 1.
		const protocolVersion = 5
		hello := &storepb.Hello{ClusterId: n.ClusterID(), FromStore: 9, ToStore: n.StoreID(), Version: protocolVersion}
		message := &storepb.Message{
			RegionId: 1,
			FromPeer: 1,
			ToPeer:   before.Peer,
			ConfVer:  3,
			Version:  1,
			Type:     storepb.MessageType_HEARTBEAT,
			Term:     before.Term,
		}
		c.change(hello, message)

		count := counter(t, n, c.counter)
		stream, err := storepb.NewStoreClient(conn).Raft(step(t))
		require.NoError(t, err)
		require.NoError(t, stream.Send(&storepb.Frame{Hello: hello, Messages: []*storepb.Message{message}}))
		_, _ = stream.CloseAndRecv()
		isCounted := func() bool { return counter(t, n, c.counter) > count }
		assert.Eventually(t, isCounted, stepTimeout, 20*time.Millisecond, c.name)
		// A real election may have raised the term a little, but not by 1000.
		assert.Less(t, statusOf(t, n).Regions[0].Term, before.Term+1000, c.name)
	}
}

// Region splits, by size and on request.

package node

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
	scheduler "tinykv/scheduler/client"
)

func schedulerClient(t *testing.T, addr string) *scheduler.Client {
	t.Helper()
	c, err := scheduler.New(scheduler.Options{Addrs: []string{addr}})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestLargeRegionSplits(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	cfg.RegionMaxSize = 96 << 10 // into parts of 64 KiB
	n := start(t, cfg)
	kv := connect(t, n.SchedulerAddr())
	pd := schedulerClient(t, n.SchedulerAddr())
	var pairs []client.Pair
	for i := range 512 {
		pairs = append(pairs, client.Pair{Key: fmt.Appendf(nil, "%04d", i), Value: bytes.Repeat([]byte{'v'}, 1<<10)})
	}
	require.NoError(t, kv.BatchPut(step(t), pairs))
	require.Eventually(t, func() bool {
		infos, err := pd.ScanRegions(step(t), region.Range{}, 100)
		require.NoError(t, err)
		return len(infos) >= 7 // 512 KiB makes 8 parts, or 7 if the last regions are larger
	}, stepTimeout, 50*time.Millisecond)
	// The store reports a split to the scheduler before recording the sizes of the parts.
	assert.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, r := range statusOf(t, n).Regions {
			assert.LessOrEqual(c, r.Size, cfg.RegionMaxSize, "region %d", r.ID)
		}
	}, stepTimeout, 50*time.Millisecond)
	found, err := kv.Scan(step(t), client.ScanOptions{}, 1000)
	require.NoError(t, err)
	assert.Equal(t, pairs, found)
}

// The limit is 48 bytes, so an estimate may be 48/estimateShare = 12 bytes too low, and a scanned
// region must grow by more than 48/rescanShare = 3 bytes before the next scan.
func TestRegionIsScannedIfItMayExceedItsLimit(t *testing.T) {
	size := func(bytes uint64) regionSize { return regionSize{bytes: bytes} }
	for _, tt := range []struct {
		name  string
		m     measuredSize
		grown uint64
		want  bool
	}{
		{name: "at the limit", m: measuredSize{size: size(32)}, grown: 16},
		{name: "above the limit", m: measuredSize{size: size(32)}, grown: 17, want: true},
		{
			name:  "with the writes during a split",
			m:     measuredSize{size: size(32), missed: size(10)},
			grown: 7,
			want:  true,
		},
		{name: "estimated at the split size", m: measuredSize{size: size(32), estimated: true}},
		{name: "estimated near the limit", m: measuredSize{size: size(40), estimated: true}, want: true},
		{name: "without a split key, little growth", m: measuredSize{size: size(60), scanned: true}, grown: 3},
		{
			name:  "without a split key, more growth",
			m:     measuredSize{size: size(60), scanned: true},
			grown: 4,
			want:  true,
		},
	} {
		assert.Equal(t, tt.want, tt.m.needsScan(size(tt.grown), size(48)), tt.name)
	}
}

// The engine's first estimate misses pairs that are only in a memtable. If it weren't revised, a
// region that changes leaders right after large writes would stay above its limit.
func TestRevisedEstimateIncludesMemoryTables(t *testing.T) {
	const pairs, valueBytes = 1024, 1 << 10
	data, err := pebble.Open(t.TempDir(), pebble.Options{Unlogged: true})
	require.NoError(t, err)
	defer data.Close()
	write := func(prefix string, d engine.Durability) {
		var b engine.Batch
		for i := range pairs {
			b.Put(engine.ClientCFs[0], fmt.Appendf(nil, "%s%04d", prefix, i), make([]byte, valueBytes))
		}
		require.NoError(t, data.Write(&b, d))
	}
	write("a", engine.Synced)
	write("b", engine.Buffered) // these pairs stay in the memtable
	sizes := &regionSizes{
		data:    data,
		regions: map[uint64]measuredSize{},
		traffic: func(uint64) raftstore.Traffic { return raftstore.Traffic{} },
	}
	r := region.Region{ID: 1, Range: region.Range{Start: []byte("b")}}
	first, err := sizes.of(r)
	require.NoError(t, err)
	require.Less(t, first.bytes, uint64(pairs*valueBytes/2), "the first estimate misses the memtable")

	require.NoError(t, sizes.reviseEstimates(slices.Values([]*replica.View{{Region: r}})))
	revised, err := sizes.of(r)
	require.NoError(t, err)
	assert.InEpsilon(t, pairs*valueBytes, revised.bytes, 0.1)
}

// A single store splits its region into three. Then two more stores join, and each must receive
// replicas of all three regions.
func TestEveryRegionGetsItsReplicas(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	nodes := []*Node{start(t, cfg)}
	pd := schedulerClient(t, nodes[0].SchedulerAddr())
	created, _, err := pd.SplitRegions(step(t), [][]byte{[]byte("g"), []byte("p")})
	require.NoError(t, err)
	require.Len(t, created, 2)
	for range 2 {
		cfg.DataDir = t.TempDir()
		nodes = append(nodes, start(t, cfg))
	}
	lacksReplicas := func(n *Node) bool {
		regions := statusOf(t, n).Regions
		for _, r := range regions {
			if len(r.Stores) != 3 || r.Installing {
				return true
			}
		}
		return len(regions) != 3
	}
	require.Eventually(t, func() bool {
		return !slices.ContainsFunc(nodes, lacksReplicas)
	}, stepTimeout, 50*time.Millisecond)
}

func TestImpossibleSplitsAreRefused(t *testing.T) {
	n := startCluster(t, 1)[0]
	pd := schedulerClient(t, n.SchedulerAddr())
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	// split asks the store to split the first region.
	split := func(keys ...string) *kvrpcpb.SplitRegionResponse {
		info, _, err := pd.Region(step(t), nil)
		require.NoError(t, err)
		req := &kvrpcpb.SplitRegionRequest{Context: &kvrpcpb.Context{
			RegionId:    info.Region.ID,
			RegionEpoch: regionpb.FromEpoch(info.Region.Epoch),
			Peer:        regionpb.FromPeer(info.Leader),
		}}
		for _, k := range keys {
			req.SplitKeys = append(req.SplitKeys, []byte(k))
		}
		res, err := tikvpb.NewTikvClient(conn).SplitRegion(step(t), req)
		require.NoError(t, err)
		return res
	}
	assert.Len(t, split("m").GetRegions(), 2) // the first region now ends at "m"
	for name, keys := range map[string][]string{
		"no key":                  nil,
		"the start of the region": {""},
		"outside the region":      {"x"},
	} {
		assert.NotEmpty(t, split(keys...).GetErrors(), name)
	}
	assert.Len(t, statusOf(t, n).Regions, 2)
	assert.Len(t, split("b", "a", "b").GetRegions(), 3, "keys repeat, in any order")
}

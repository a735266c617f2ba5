// Region and cluster health commands. memoryCluster is defined in shell_test.go; this file adds its
// methods for the Regions and FailPoints interfaces. The cluster has two regions: region 2 holds
// the keys below "m\x00", and region 4 holds the rest.

package shell

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/sys/failpoint"
	"tinykv/kv/node/logview"
	"tinykv/kv/node/statusapi"
	"tinykv/kv/txn/mvcc/memcomparable"
	scheduler "tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
)

// record records a region command.
func (m *memoryCluster) record(what string, ids ...uint64) error {
	m.commands = append(m.commands, fmt.Sprint(what, ids))
	return m.failed
}

func (m *memoryCluster) Status(context.Context) (map[uint64]statusapi.RegionStatus, error) {
	return map[uint64]statusapi.RegionStatus{2: {Size: 3 << 20}}, nil
}

func (m *memoryCluster) Health(context.Context) (scheduler.Health, error) {
	return slices.Clone(m.health), nil
}

func (m *memoryCluster) SafePoints(context.Context) (cluster.SafePoints, error) {
	return cluster.SafePoints{
		Bound: 5,
		Services: map[string]cluster.ServiceSafePoint{
			cluster.GCWorker: {At: 9, Expires: math.MaxInt64},
			"backup-8":       {At: 7, Expires: 1e9}, // in September 2001
		},
	}, nil
}

// The line must look like "safe point 5 (...); backup-8 holds it at 7 until 2001-...". It has only
// one ";" because the GC worker's hold is omitted.
func TestStatusShowsWhatHoldsTheSafePoint(t *testing.T) {
	assert.Regexp(t, `safe point +5 [^;]*; backup-8 holds it at 7 until 2001-[^;]*\n`,
		runLines(t, newMemoryCluster(), "status"))
}

func TestStatusFailsOnlyForACriticalProblem(t *testing.T) {
	m := newMemoryCluster()
	m.health = scheduler.Health{{Kind: cluster.LowSpace}}
	assert.NotContains(t, runLines(t, m, "status"), "error:")
	m.health[0].Critical = true
	assert.Contains(t, runLines(t, m, "status"), "error: the cluster has a critical problem")
}

func TestCommandsShowTheViewOfHealth(t *testing.T) {
	m := newMemoryCluster()
	assert.Regexp(t, `health +ok`, runLines(t, m, "status"))
	m.health = scheduler.Health{
		{Kind: cluster.Disconnected, Critical: true, Store: 1, What: "no heartbeat", Remedy: "start it"},
		{Kind: cluster.NoMajority, Critical: true, Regions: []uint64{2}, What: "no majority", Remedy: "start them"},
	}
	assert.Regexp(t, `health +critical\ncritical: store 1: no heartbeat; start it\ncritical: region 2: no majority`,
		runLines(t, m, "status"))
	// The stores command shows only the store's problem. The regions command shows "none" as the
	// leader of region 2.
	assert.Regexp(t, `kv:1 +disconnected .*\ncritical: store 1: no heartbeat; start it\n$`, runLines(t, m, "stores"))
	assert.Regexp(t, `(?m)^2 .* none$`, runLines(t, m, "regions"))
}

func (m *memoryCluster) TransferLeader(_ context.Context, region, store uint64) error {
	return m.record("transfer", region, store)
}

func (m *memoryCluster) AddPeer(_ context.Context, region, store uint64) error {
	return m.record("add", region, store)
}

func (m *memoryCluster) RemovePeer(_ context.Context, region, store uint64) error {
	return m.record("remove", region, store)
}

func (m *memoryCluster) Set(_ context.Context, store uint64, name, action string) error {
	return m.record(name+" "+action, store)
}

func (m *memoryCluster) List(context.Context, uint64) ([]failpoint.State, error) {
	return nil, m.failed
}

func (m *memoryCluster) Move(_ context.Context, region, from, to uint64) error {
	return m.record("move", region, from, to)
}

func (m *memoryCluster) Undrain(_ context.Context, store uint64) error {
	return m.record("undrain", store)
}

func (m *memoryCluster) Merge(_ context.Context, region, target uint64) error {
	return m.record("merge", region, target)
}

func (m *memoryCluster) Check(_ context.Context, region uint64) (statusapi.Checksum, error) {
	return statusapi.Checksum{Index: 9, Sum: "c0ffee"}, m.record("check", region)
}

func (m *memoryCluster) Log(_ context.Context, region uint64, span logview.Span) (logview.Table, error) {
	return logview.Table{Region: region}, m.record("log", region, span.From, span.To)
}

func (m *memoryCluster) SplitRegions(_ context.Context, keys [][]byte) (created []uint64, done int, err error) {
	m.splitKeys = keys
	newIDs := []uint64{11, 12}
	return newIDs[:len(keys)-1], 100, m.failed // one of the keys is already the start of a region
}

func TestRegionsAreListedInKeyOrder(t *testing.T) {
	checkSession(t, `
		> regions
		REGION  START  END    SIZE     EPOCH  STORES  LEADER
		2       ""     m\x00  3.0 MiB  1/2    1       1
		4       m\x00  (end)  ?        1/2    1       ?
		> region z
		REGION  START  END    SIZE  EPOCH  STORES  LEADER
		4       m\x00  (end)  ?     1/2    1       ?
	`)
}

func TestBoundariesAreShownDecoded(t *testing.T) {
	m := newMemoryCluster()
	m.api = scheduler.TxnAPI
	runLines(t, m, "split g usertable:1")
	assert.Equal(t, [][]byte{memcomparable.Encode([]byte("g")), memcomparable.Encode([]byte("usertable:1"))},
		m.splitKeys)
	assert.Equal(t, "usertable:1", boundaryText(m.api, m.splitKeys[1]))
	assert.Equal(t, `""`, boundaryText(m.api, nil))
}

func TestRegionCommands(t *testing.T) {
	m := newMemoryCluster()
	got := runLines(t, m, "split a g p", "split a", "transfer 2 3", "add-peer 2 4", "remove-peer 2 1",
		"move 2 3 4", "merge 4 2", "check 2", "move 2 3", "transfer x 1")
	assert.Equal(t, `new regions: 11 12
(each key already starts a region)
OK
OK
OK
OK
OK
all replicas have checksum c0ffee at index 9
error: move takes 3 arguments, not 2; usage: move REGION FROM TO
error: x is not a region id or store id: see regions and stores
`, got)
	assert.Equal(t, []string{"transfer[2 3]", "add[2 4]", "remove[2 1]", "move[2 3 4]", "merge[4 2]", "check[2]"},
		m.commands)
}

func TestMergeWithOnlyATargetTakesOverTheNextRegion(t *testing.T) {
	m := newMemoryCluster()
	assert.Equal(t, "OK\nerror: no region is listed after region 4: specify both regions\n",
		runLines(t, m, "merge 2", "merge 4"))
	assert.Equal(t, []string{"merge[4 2]"}, m.commands)
}

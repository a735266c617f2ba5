// The memory that a large snapshot takes, in the store that sends it and in the one that receives
// it.
//
//	make stress NAME=snapshot MIB=256

package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/tools/admin"
	"tinykv/kv/tools/play"
	scheduler "tinykv/scheduler/client"
)

var snapshotMiB = flag.Int("mib", 0, "size of the snapshot of TestSnapshotMemory, in MiB; 0 skips it")

// maxSnapshotMemory is how much a store may grow while it sends or receives a snapshot. It leaves
// room for chunks, a batch, the caches and memtables of the engines, and garbage. It doesn't
// depend on the size of the snapshot.
const maxSnapshotMemory = 128 // MiB

// The test fills the first region, and adds a replica on a new store, which needs a snapshot. It
// measures how much the sender and the receiver grow meanwhile.
func TestSnapshotMemory(t *testing.T) {
	if *snapshotMiB == 0 {
		t.Skip("takes a minute: run make stress NAME=snapshot")
	}
	// The region must not split, or its snapshot would have only a part of the data.
	regionSize := fmt.Sprintf("--region-max-size=%dMiB", 4*(*snapshotMiB))
	// The sender's reads fill its block cache. A large one would look like a copy of the snapshot.
	c := newCluster(t, regionSize, "--block-cache-size=16MiB")
	kv := connect(t, c.SchedulerAddr())
	random := rand.New(rand.NewPCG(*seed, 5))
	const pairsPerMiB = 256 // a value has 4 KiB
	key := func(i, j int) []byte { return fmt.Appendf(nil, "%06d/%03d", i, j) }
	for i := range *snapshotMiB {
		pairs := make([]client.Pair, pairsPerMiB)
		for j := range pairs {
			pairs[j] = client.Pair{Key: key(i, j), Value: randomBytes(random, 4<<10)}
		}
		require.NoError(t, kv.BatchPut(step(t), pairs))
	}
	for _, id := range c.Stores() { // a restart frees the garbage that the writes have left in memory
		require.NoError(t, c.Restart(step(t), id))
	}
	require.NoError(t, c.AwaitReplicas(step(t)))
	sender := leader(t, c)
	// Any read fills the sender's block cache, so that happens before the measurement. While the
	// memtables are small, the cache takes their share too: 64 MiB more than its size.
	for i := range *snapshotMiB {
		keys := make([][]byte, pairsPerMiB)
		for j := range keys {
			keys[j] = key(i, j)
		}
		_, err := kv.BatchGet(step(t), keys)
		require.NoError(t, err)
	}
	receiver, err := c.AddStore(step(t))
	require.NoError(t, err)

	pd, err := scheduler.New(scheduler.Options{Addrs: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	defer pd.Close()
	before := map[uint64]float64{} // the resident memory in MiB, by store
	for _, id := range []uint64{sender, receiver} {
		store := pid(t, c, id)
		resetPeakMemory(t, store)
		before[id] = memory(t, store, "VmRSS")
	}
	begun := time.Now()
	const firstRegion = 1
	require.NoError(t, admin.Regions{Scheduler: pd}.AddPeer(step(t), firstRegion, receiver))
	t.Logf("a snapshot of %d MiB took %v", *snapshotMiB, time.Since(begun).Round(time.Millisecond))
	for id, rss := range before {
		peak := memory(t, pid(t, c, id), "VmHWM")
		t.Logf("store %d: %.0f MiB before, %.0f MiB at most", id, rss, peak)
		assert.Less(t, peak-rss, float64(maxSnapshotMemory))
	}
}

// pid returns the process id of a store.
func pid(t *testing.T, c *play.Cluster, id uint64) int {
	t.Helper()
	for _, s := range c.List(step(t)) {
		if s.ID == id {
			return s.PID
		}
	}
	t.Fatalf("there is no store %d", id)
	return 0
}

// resetPeakMemory makes Linux forget the peak memory (VmHWM) of a process. See
// proc_pid_clear_refs(5).
func resetPeakMemory(t *testing.T, pid int) {
	t.Helper()
	require.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0))
}

// memory returns a figure of /proc/PID/status, in MiB. The name VmRSS gives the resident memory
// now, and VmHWM gives its peak.
func memory(t *testing.T, pid int, name string) float64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	for line := range strings.Lines(string(status)) {
		var kib float64
		if rest, ok := strings.CutPrefix(line, name+":"); ok {
			_, err := fmt.Sscan(rest, &kib)
			require.NoError(t, err)
			return kib / 1024
		}
	}
	t.Fatalf("no %s", name)
	return 0
}

// Tests of how much memory a large snapshot uses on the sending and receiving stores.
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

// maxSnapshotMemory is how much a store's memory may grow while it sends or receives a snapshot. It
// leaves room for chunks, a batch, the engines' caches and memtables, and garbage. It doesn't
// depend on the snapshot's size.
const maxSnapshotMemory = 128 // MiB

// The test fills the first region and adds a replica on a new store, which requires a snapshot. It
// measures how much the sender's and receiver's memory grows in the process.
func TestSnapshotMemory(t *testing.T) {
	if *snapshotMiB == 0 {
		t.Skip("takes a minute: run make stress NAME=snapshot")
	}
	// The region must not split, or its snapshot would contain only part of the data.
	regionSize := fmt.Sprintf("--region-max-size=%dMiB", 4*(*snapshotMiB))
	// The sender's reads fill its block cache. A large cache would look like a copy of the
	// snapshot.
	c := newCluster(t, regionSize, "--block-cache-size=16MiB")
	kv := connect(t, c.SchedulerAddr())
	random := rand.New(rand.NewPCG(*seed, 5))
	const pairsPerMiB = 256 // each value is 4 KiB
	key := func(i, j int) []byte { return fmt.Appendf(nil, "%06d/%03d", i, j) }
	for i := range *snapshotMiB {
		pairs := make([]client.Pair, pairsPerMiB)
		for j := range pairs {
			pairs[j] = client.Pair{Key: key(i, j), Value: randomBytes(random, 4<<10)}
		}
		require.NoError(t, kv.BatchPut(step(t), pairs))
	}
	for _, id := range c.Stores() { // a restart frees the garbage that the writes left in memory
		require.NoError(t, c.Restart(step(t), id))
	}
	require.NoError(t, c.AwaitReplicas(step(t)))
	sender := leader(t, c)
	// Any read fills the sender's block cache, so fill it before measuring. While the memtables are
	// small, the cache uses their share too: 64 MiB beyond its own size.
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
	before := map[uint64]float64{} // resident memory in MiB, by store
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

// pid returns a store's process id.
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

// resetPeakMemory makes Linux reset a process's peak memory (VmHWM). See proc_pid_clear_refs(5).
func resetPeakMemory(t *testing.T, pid int) {
	t.Helper()
	require.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0))
}

// memory returns the named field of /proc/PID/status, in MiB. VmRSS is the current resident memory,
// and VmHWM is its peak.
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

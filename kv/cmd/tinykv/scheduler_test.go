// Tests of a cluster whose scheduler has stopped or lost its data.

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/tools/play"
	"tinykv/scheduler/server"
)

// A client that knows the region and the stores doesn't need the scheduler for raw calls, even if
// the leader changes in the meantime.
func TestStoresServeWithoutTheScheduler(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCluster(t, slowTicks)
	kv := connect(t, c.SchedulerAddr())
	putAndGet := func(value string) {
		require.NoError(t, kv.Put(step(t), []byte("k"), []byte(value)))
		got, _, err := kv.Get(step(t), []byte("k"))
		require.NoError(t, err)
		assert.Equal(t, value, string(got))
	}
	putOnEachLeader := func(value string) {
		for _, id := range c.Stores() {
			require.NoError(t, c.TransferLeader(step(t), id))
			putAndGet(fmt.Sprint(value, id))
		}
	}
	putOnEachLeader("with the scheduler") // the client learns each store's address
	require.NoError(t, c.StopScheduler())
	putAndGet("without it")
	dead := leader(t, c)
	require.NoError(t, c.Kill(dead))
	// Use a read to find the new leader. A write might go to the dead store and be undetermined.
	_, _, err := kv.Get(step(t), []byte("k"))
	require.NoError(t, err)
	putAndGet("with another leader")
	require.NoError(t, c.StartScheduler())
	require.NoError(t, c.Restart(step(t), dead))
	putOnEachLeader("with it again")
}

// A running cluster's scheduler loses its directory and is recovered. Old and new clients must find
// all pairs, and new timestamps and ids must be greater than the old ones.
func TestLostSchedulerIsRecovered(t *testing.T) {
	t.Parallel() // it mostly waits
	dir := t.TempDir()
	c := newClusterIn(t, dir)
	old, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}})
	require.NoError(t, err)
	defer old.Close()
	for i := range 20 {
		require.NoError(t, old.Raw().Put(step(t), fmt.Append(nil, i), fmt.Append(nil, i)))
	}
	before, err := old.Scheduler().Timestamp(step(t))
	require.NoError(t, err)
	id, err := old.Scheduler().AllocID(step(t))
	require.NoError(t, err)
	require.NoError(t, c.StopScheduler())
	records := filepath.Join(dir, "scheduler")
	require.NoError(t, os.RemoveAll(records))

	// A scheduler with an empty directory starts a new cluster. Every log says what to do.
	require.NoError(t, c.StartScheduler())
	advice := fmt.Sprint("--recover-cluster ", old.Scheduler().ClusterID())
	for _, log := range []string{"scheduler.log", "store1.log", "store2.log", "store3.log"} {
		require.Eventually(t, func() bool {
			text, err := os.ReadFile(filepath.Join(dir, log))
			return err == nil && strings.Contains(string(text), advice)
		}, stepTimeout, 50*time.Millisecond, log)
	}
	require.NoError(t, c.StopScheduler())
	lost := server.Recovery{ClusterID: old.Scheduler().ClusterID()}
	require.NoError(t, c.RecoverScheduler(lost))

	for _, kv := range []client.Raw{connect(t, c.SchedulerAddr()), old.Raw()} {
		for i := range 20 {
			value, _, err := kv.Get(step(t), fmt.Append(nil, i))
			require.NoError(t, err)
			assert.Equal(t, fmt.Sprint(i), string(value))
			require.NoError(t, kv.Put(step(t), fmt.Append(nil, i), value))
		}
	}
	after, err := old.Scheduler().Timestamp(step(t))
	require.NoError(t, err)
	assert.Greater(t, after.Uint64(), before.Uint64())
	joined, err := c.AddStore(step(t))
	require.NoError(t, err)
	assert.Greater(t, joined, id)
}

// A store with no replicas is removed from the cluster. Its process must exit and must refuse to
// restart on the same directory.
func TestRemovedStoreEnds(t *testing.T) {
	t.Parallel() // it mostly waits
	c, err := play.New(play.Config{Dir: t.TempDir(), Program: program})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	require.NoError(t, c.StartScheduler())
	_, err = c.AddStore(step(t))
	require.NoError(t, err)
	args := []string{
		"serve", "--data-dir", t.TempDir(), "--scheduler", c.SchedulerAddr(),
		"--addr", anyPort, "--status-addr", anyPort,
	}
	// The second store never gets any replicas: the scheduler doesn't go from one replica to two,
	// because two wouldn't survive a failure either.
	idle := run(t, program, args...)
	fields, err := idle.AwaitReady(step(t))
	require.NoError(t, err)
	removal := run(t, program, "shell", "--scheduler", c.SchedulerAddr(), "remove-store", fields["id"])
	require.Zero(t, awaitExit(t, removal), removal.Log())
	assert.Equal(t, 1, awaitExit(t, idle))
	assert.Contains(t, idle.LastLine(), "was removed from the cluster")
	assertRefused(t, "was removed from the cluster", args...)
}

// Passing a store's address to --scheduler is an easy mistake to make.
func TestStoreAddressIsRefusedAsScheduler(t *testing.T) {
	addr := freeAddr(t)
	store := run(t, program, append(serveArgs(t.TempDir(), "pebble"), "--addr", addr)...)
	_, err := store.AwaitReady(step(t))
	require.NoError(t, err, store.Log())
	says := addr + " is not a scheduler"
	assertRefused(t, says, "shell", "--scheduler", addr, "get", "k")
	assertRefused(t, says, "backup", t.TempDir(), "--scheduler", addr)

	// A store keeps waiting for its schedulers and logs the reason.
	waiting := run(t, program, "serve", "--data-dir", t.TempDir(), "--addr", anyPort, "--status-addr", anyPort,
		"--scheduler", addr)
	assert.Eventually(t, func() bool { return strings.Contains(waiting.Log(), says) }, stepTimeout, 50*time.Millisecond)
}

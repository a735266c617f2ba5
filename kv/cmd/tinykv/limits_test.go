// Tests of processes that run out of file descriptors or disk space.

//go:build unix

package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/play"
)

// The file size limit simulates a full disk. By default, a process that exceeds it is killed by
// SIGXFSZ, so the store ignores that signal and its write returns an error instead.
func init() {
	if os.Getenv(asProgram) != "" {
		signal.Ignore(syscall.SIGXFSZ)
	}
}

// limited returns the program, wrapped to run under ulimit with the given arguments.
func limited(limit string) launcher.Program {
	return launcher.Program{
		Command: []string{"sh", "-c", "ulimit " + limit + `; exec "$0" "$@"`, os.Args[0]},
		Env:     program.Env,
	}
}

// A store limited to 64 file descriptors receives 100 idle connections. It must refuse some of them
// so that its engine can still create files.
func TestIdleConnectionsLeaveFileDescriptorsForWrites(t *testing.T) {
	t.Parallel() // it mostly waits
	p, scheduler := serveStandalone(t, limited("-n 64"), filepath.Join(t.TempDir(), "data"), "pebble")
	kv := connect(t, scheduler)
	require.NoError(t, kv.Put(step(t), []byte("k"), []byte("v")))
	for range 100 {
		if c, err := net.Dial("tcp", scheduler); err == nil {
			defer c.Close()
		}
	}
	for i := range 300 { // about 18 MiB, so that the engine has to create new table files
		require.NoError(t, kv.Put(step(t), fmt.Appendf(nil, "k%d", i), make([]byte, 60<<10)), p.Log())
	}
	assert.Contains(t, p.Log(), "connection refused")
	p.Signal(syscall.SIGTERM) // with the idle connections still open
	assert.Zero(t, awaitExit(t, p), p.Log())
}

// The leader runs with a file size limit, and the test writes until that store stops. The other two
// stores must have all acknowledged writes and accept new ones.
func TestStoreWithAFullDiskStopsAndTheOthersServe(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCluster(t, slowTicks)
	const full = 2                                                       // the id of the store whose disk fills up
	require.NoError(t, c.RestartWith(step(t), full, limited("-f 4096"))) // 2 or 4 MiB: block size varies by shell
	require.NoError(t, c.TransferLeader(step(t), full))                  // the harder case: the leader's disk is full
	kv := connect(t, c.SchedulerAddr())

	acknowledged := map[string]byte{} // the first byte of each key's value, if that value is known
	for i := byte(0); isAlive(t, c, full); i++ {
		require.Less(t, i, byte(200), "40 MiB fit into a file of 4 MiB")
		key := fmt.Sprint("k", i%5)
		value := make([]byte, 200<<10)
		value[0] = i
		err := kv.Put(step(t), []byte(key), value)
		switch {
		case err == nil:
			acknowledged[key] = i
		case errors.Is(err, client.ErrUndetermined):
			delete(acknowledged, key)
		default:
			require.NoError(t, err)
		}
	}
	for key, want := range acknowledged {
		value, found, err := kv.Get(step(t), []byte(key))
		require.NoError(t, err)
		require.True(t, found, key)
		assert.Equal(t, want, value[0], key)
	}
	assert.NoError(t, kv.Put(step(t), []byte("k"), []byte("v")))
	require.NoError(t, c.RestartWith(step(t), full, program)) // the disk has free space again
	assert.NoError(t, c.AwaitReplicas(step(t)))
}

// isAlive reports whether a store's process is running. If it has exited, isAlive asserts that the
// cause was a disk failure.
func isAlive(t *testing.T, c *play.Cluster, id uint64) bool {
	t.Helper()
	for _, s := range c.List(step(t)) {
		if s.ID == id && s.PID == 0 {
			assert.Contains(t, s.State, "the disk failed")
			return false
		}
	}
	return true
}

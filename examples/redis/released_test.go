// Data that a release has written must open in every later release.

package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
)

// loadReleased starts a store with the pairs in a file from ../testdata/released/write.sh.
func loadReleased(t *testing.T, name string) testcluster.Cluster {
	file, err := os.Open("../testdata/released/" + name + ".gz")
	require.NoError(t, err)
	defer file.Close()
	cluster := testcluster.Start(t, 1)
	shell := exec.CommandContext(t.Context(), testcluster.Program(t), "shell", "--scheduler", cluster.SchedulerAddr())
	shell.Stdin, err = gzip.NewReader(file)
	require.NoError(t, err)
	output, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return cluster
}

func storeVersion(t *testing.T, cluster testcluster.Cluster, version int) {
	require.NoError(t, cluster.Client.Run(t.Context(), func(txn *client.Txn) error {
		return txn.Set([]byte("redis/\xffversion"), []byte(fmt.Sprint(version)))
	}))
}

func TestFrontRefusesANewerLayout(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	running, _ := startFrontProcess(t, cluster)
	storeVersion(t, cluster, layoutVersion+1)
	for _, process := range []*launcher.Process{running, launchFront(t, cluster, "-rebuild")} {
		ctx, cancel := context.WithTimeout(t.Context(), testcluster.Timeout)
		defer cancel()
		status, err := process.Wait(ctx)
		require.NoError(t, err)
		assert.Equal(t, 1, status)
		assert.Contains(t, process.LastLine(), "run the release that wrote it")
	}
}

func TestReleasedDataOpensWhole(t *testing.T) {
	for _, name := range []string{"redis-1.0.0", "redis-1.1.0"} {
		t.Run(name, func(t *testing.T) {
			_, addr := startFrontProcess(t, loadReleased(t, name))
			c := dial(t, addr)
			for _, step := range []struct {
				commands string
				want     any
			}{
				{"dbsize", ":6"},
				{"get string", "$text"},
				{"expiretime expiring", ":4000000000"},
				{"hgetall hash", []any{"$field", "$value"}},
				{"smembers set", []any{"$member"}},
				{"lrange list 0 -1", []any{"$a", "$b"}},
				{"zrank ranks m200", ":200"},
				{"zadd ranks -1 first; zrange ranks 200 201", []any{"$m199", "$m200"}},
				{"select 1; dbsize", ":1"},
			} {
				assert.Equal(t, step.want, c.doAll(step.commands), step.commands)
			}
		})
	}
}

// Release 1.0.0 has created four keys and deleted one without counting them.
func TestUpgradeCorrectsTheKeyCounts(t *testing.T) {
	_, addr := startFrontProcess(t, loadReleased(t, "redis-1.1.0-then-1.0.0"))
	c := dial(t, addr)
	assert.Equal(t, ":9", c.do("dbsize"))
	assert.Equal(t, ":0", c.doAll("flushdb; dbsize"))
}

func TestRebuildFlagRepairsDataThatHasTheCurrentVersion(t *testing.T) {
	cluster := loadReleased(t, "redis-1.1.0-then-1.0.0")
	storeVersion(t, cluster, layoutVersion)
	_, addr := startFrontProcess(t, cluster)
	require.Equal(t, ":6", dial(t, addr).do("dbsize"), "an ordinary start reads no keys")
	startFrontProcess(t, cluster, "-rebuild")
	assert.Equal(t, ":9", dial(t, addr).do("dbsize"))
}

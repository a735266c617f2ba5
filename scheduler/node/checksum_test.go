package node

import (
	"bytes"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/storage/datadir"
)

// verifiedDir returns the directory of a stopped scheduler whose checksum covers the cluster's
// records.
func verifiedDir(t *testing.T) string {
	cfg := config(t, t.TempDir())
	n := start(t, cfg)
	awaitChecksum(t, n, &cfg)
	require.NoError(t, n.Close(step(t)))
	return cfg.DataDir
}

// awaitChecksum waits until the checksum covers all changes so far.
func awaitChecksum(t *testing.T, n *Node, cfg *Config) {
	revision := n.etcd.Server.KV().Rev()
	require.Eventually(t, func() bool {
		c, err := loadChecksum(cfg)
		return err == nil && c.revision >= revision
	}, time.Minute, 10*time.Millisecond)
}

// editDatabase replaces text in etcd's database.
func editDatabase(t *testing.T, dir, old, replacement string) {
	path := datadir.ToBackendFileName(dir)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(content), old)
	require.NoError(t, os.WriteFile(path, bytes.ReplaceAll(content, []byte(old), []byte(replacement)), 0o600))
}

func TestFlippedBitInARecordIsRefused(t *testing.T) {
	for _, edit := range [][2]string{{`{"Bound":`, `{"Bounf":`}, {"record/timestamp", "record/timestamq"}} {
		dir := verifiedDir(t)
		editDatabase(t, dir, edit[0], edit[1])
		_, err := Start(step(t), config(t, dir))
		assert.ErrorContains(t, err, "differs from its checksum", edit[1])
	}
}

// etcd takes its new entries for ones that it has applied, so it never becomes ready.
func TestFlippedBitInTheAppliedIndexIsRefused(t *testing.T) {
	dir := verifiedDir(t)
	editDatabase(t, dir, "consistent_index\x00", "consistent_index\x01")
	defer func(usual time.Duration) { startTimeout = usual }(startTimeout)
	startTimeout = 2 * time.Second
	_, err := Start(step(t), config(t, dir))
	assert.ErrorContains(t, err, "etcd has not started after 2s")
}

func TestCompactionKeepsTheChecksumValid(t *testing.T) {
	dir := t.TempDir()
	n := start(t, config(t, dir))
	_, err := n.client.Put(step(t), "key", "value")
	require.NoError(t, err)
	deleted, err := n.client.Delete(step(t), "key")
	require.NoError(t, err)
	_, err = n.client.Compact(step(t), deleted.Header.Revision)
	require.NoError(t, err)
	id := n.ClusterID()
	require.NoError(t, n.Close(step(t)))
	assert.Equal(t, id, start(t, config(t, dir)).ClusterID())
}

func TestFlippedBitInTheChecksumIsIgnored(t *testing.T) {
	cfg := config(t, verifiedDir(t))
	record, err := os.ReadFile(checksumPath(&cfg))
	require.NoError(t, err)
	for i := range record {
		flipped := bytes.Clone(record)
		flipped[i] ^= 1
		require.NoError(t, os.WriteFile(checksumPath(&cfg), flipped, 0o600))
		assert.NoError(t, verifyDatabase(&cfg), "byte %d", i)
	}
}

func TestRunningDatabaseIsComparedWithItsChecksum(t *testing.T) {
	cfg := config(t, t.TempDir())
	n := start(t, cfg)
	_, err := n.client.Put(step(t), "key", "value 1")
	require.NoError(t, err)
	sums := startChecksummer(&cfg, n.etcd.Server, n.client)
	require.Eventually(t, func() bool { return sums.latest.Load() != nil }, time.Minute, 10*time.Millisecond)
	intact, err := sums.intact(step(t))
	require.NoError(t, err)
	require.True(t, intact)

	sums = &checksummer{client: n.client}
	sums.latest.Store(&checksum{revision: n.etcd.Server.KV().Rev(), sum: 1})
	intact, err = sums.intact(step(t))
	require.NoError(t, err)
	assert.False(t, intact)
}

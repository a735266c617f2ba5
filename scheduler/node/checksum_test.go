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
		dir := usedDir(t)
		editDatabase(t, dir, edit[0], edit[1])
		_, err := Start(step(t), config(t, dir))
		assert.ErrorContains(t, err, "differs from its checksum", edit[1])
	}
}

// etcd takes its new entries for ones that it has applied, so it never becomes ready.
func TestFlippedBitInTheAppliedIndexIsRefused(t *testing.T) {
	dir := usedDir(t)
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

// A copy of a running scheduler's directory is what a kill -9 would leave behind.
func TestChecksumCoversARecordAsSoonAsItIsSaved(t *testing.T) {
	cfg := config(t, t.TempDir())
	start(t, cfg)
	_, err := connect(t, cfg).HoldSafePoint(step(t), "backup", 1111111, 3600)
	require.NoError(t, err)
	killed := t.TempDir()
	require.NoError(t, os.CopyFS(killed, os.DirFS(cfg.DataDir)))

	editDatabase(t, killed, `"At":1111111`, `"At":9111111`)
	_, err = Start(step(t), config(t, killed))
	assert.ErrorContains(t, err, "differs from its checksum")
}

// TiDB keeps its own safe point in etcd.
func TestChecksumCoversTheLastWriteOfAnEtcdClientAfterAStop(t *testing.T) {
	dir := t.TempDir()
	n := start(t, config(t, dir))
	_, err := n.client.Put(step(t), "safe point", "at 1111111")
	require.NoError(t, err)
	require.NoError(t, n.Close(step(t)))

	editDatabase(t, dir, "at 1111111", "at 9111111")
	_, err = Start(step(t), config(t, dir))
	assert.ErrorContains(t, err, "differs from its checksum")
}

// Starting with a log that is empty or can't be read.

package node

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// writeEmptyLog replaces the log in dir with one that has only a header.
func writeEmptyLog(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.RemoveAll(datadir.ToWALDir(dir)))
	ids, err := proto.Marshal(&etcdserverpb.Metadata{NodeID: new(uint64(1)), ClusterID: new(uint64(2))})
	require.NoError(t, err)
	log, err := wal.Create(zap.NewNop(), datadir.ToWALDir(dir), ids)
	require.NoError(t, err)
	require.NoError(t, log.Close())
}

// interruptFirstStart leaves dir as a first start does if it stops just after etcd has created its
// database and its log.
func interruptFirstStart(t *testing.T, dir string) {
	t.Helper()
	lock, err := lockDir(dir)
	require.NoError(t, err)
	require.NoError(t, lock.Close())
	require.NoError(t, os.MkdirAll(datadir.ToSnapDir(dir), 0o700))
	require.NoError(t, backend.NewDefaultBackend(zap.NewNop(), datadir.ToBackendFileName(dir)).Close())
	writeEmptyLog(t, dir)
}

// usedDir returns the directory of a scheduler that has served.
func usedDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, start(t, config(t, dir)).Close(step(t)))
	return dir
}

func TestInterruptedFirstStartIsCompleted(t *testing.T) {
	dir := t.TempDir()
	interruptFirstStart(t, dir)
	first := start(t, config(t, dir))
	id := first.ClusterID()
	require.NoError(t, first.Close(step(t)))
	assert.Equal(t, id, start(t, config(t, dir)).ClusterID())
}

func TestInterruptedFirstStartOfAGroupIsCompleted(t *testing.T) {
	t.Parallel() // it mostly waits
	configs := group(t)
	for _, cfg := range configs {
		interruptFirstStart(t, cfg.DataDir)
	}
	nodes := startAll(t, configs)
	assert.Equal(t, nodes[0].ClusterID(), nodes[2].ClusterID())
}

func TestEmptyLogIsKeptIfTheDatabaseHasData(t *testing.T) {
	dir := usedDir(t)
	writeEmptyLog(t, dir)
	_, err := Start(step(t), config(t, dir))
	assert.ErrorContains(t, err, "is corrupt")
	assert.True(t, wal.Exist(datadir.ToWALDir(dir)))
}

// etcd applies the entries that list the members before it writes them to its log.
func TestFirstStartThatHasAppliedItsMembersIsCompleted(t *testing.T) {
	dir := t.TempDir()
	interruptFirstStart(t, dir)
	database := backend.NewDefaultBackend(zap.NewNop(), datadir.ToBackendFileName(dir))
	schema.CreateMetaBucket(database.BatchTx())
	tx := database.BatchTx()
	tx.LockOutsideApply()
	const index, term = 1, 1
	schema.UnsafeUpdateConsistentIndex(tx, index, term)
	tx.Unlock()
	require.NoError(t, database.Close())

	assert.NotZero(t, start(t, config(t, dir)).ClusterID())
}

// Otherwise etcd would found a new group on top of the old database and never become ready.
func TestMissingLogIsAnErrorIfTheDatabaseHasData(t *testing.T) {
	cfg := config(t, usedDir(t))
	require.NoError(t, os.RemoveAll(datadir.ToWALDir(cfg.DataDir)))
	_, err := Start(step(t), cfg)
	assert.ErrorContains(t, err, "is corrupt or missing")
	assert.ErrorContains(t, err, "mount that disk")
	assert.FileExists(t, datadir.ToBackendFileName(cfg.DataDir))
}

// etcd lists its log again when it starts. If that fails, a founder deletes the log.
func TestMemberWithALogNeverStartsAsAFounder(t *testing.T) {
	cfg := config(t, usedDir(t))
	c, err := startConfig(step(t), &cfg)
	require.NoError(t, err)
	assert.False(t, c.IsNewCluster())
}

func TestUnreadableLogIsNotTakenForAMissingOne(t *testing.T) {
	cfg := config(t, t.TempDir())
	makeUnreadable(t, datadir.ToWALDir(cfg.DataDir))
	_, err := startConfig(step(t), &cfg)
	assert.ErrorContains(t, err, "repair the disk")
}

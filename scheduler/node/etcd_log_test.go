package node

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
)

// The error comes from etcd itself, so the test notices if a later version words it differently.
func TestEtcdDoesNotWarnAboutTheVersionOfANewStorage(t *testing.T) {
	storage := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(t.TempDir(), "db"))
	defer storage.Close()
	schema.CreateMetaBucket(storage.BatchTx())
	_, tooEarly := schema.DetectSchemaVersion(zap.NewNop(), storage.ReadTx())
	require.Error(t, tooEarly)

	var out bytes.Buffer
	log := newEtcdLog(&Config{Logger: slog.New(slog.NewTextHandler(&out, nil))})
	log.level.SetLevel(zap.WarnLevel)
	log.zap().Error("failed to update storage version", zap.Error(tooEarly))
	assert.Empty(t, out.String())
	log.zap().Warn("slow fdatasync")
	assert.Contains(t, out.String(), "slow fdatasync")
}

func TestRunningOutOfFileDescriptorsIsNotBlamedOnTheDisk(t *testing.T) {
	log := newEtcdLog(&Config{})
	assert.Contains(t, log.explain("failed to purge wal file: open wal: too many open files"), "ulimit -n")
	assert.Contains(t, log.explain("failed to purge wal file: open wal: input/output error"), "the disk failed")
}

package etcdcheck

import (
	"bytes"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChecksumFollowsEachKindOfChange(t *testing.T) {
	e := startEtcd(t)
	sums := StartChecksummer(e.server, e.client, slog.New(slog.DiscardHandler))
	history := e.writeHistory()
	want := history[len(history)-1]
	require.NoError(t, sums.Await(e.ctx, want.revision))
	stored, err := loadChecksum(e.dir)
	require.NoError(t, err)
	assert.Equal(t, want, stored)
	assert.NoError(t, sums.Verify(e.ctx))
}

func TestRunningDatabaseIsComparedWithItsChecksum(t *testing.T) {
	e := startEtcd(t)
	wrong := e.writeHistory()[0]
	wrong.sum++
	sums := &Checksummer{etcd: e.server, client: e.client}
	sums.latest.Store(&wrong)
	assert.ErrorAs(t, sums.Verify(e.ctx), new(*CorruptError))
}

func TestFlippedBitInTheChecksumIsIgnored(t *testing.T) {
	e := startEtcd(t)
	require.NoError(t, e.writeHistory()[0].store(e.dir))
	e.stop()
	record, err := os.ReadFile(checksumPath(e.dir))
	require.NoError(t, err)
	for bit := range 8 * len(record) {
		flipped := bytes.Clone(record)
		flipped[bit/8] ^= 1 << (bit % 8)
		require.NoError(t, os.WriteFile(checksumPath(e.dir), flipped, 0o600))
		assert.NoError(t, VerifyDatabase(e.dir, false), "bit %d", bit)
	}
}

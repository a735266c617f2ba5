// How a store advances the GC safe point.

package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"tinykv/scheduler/client"
)

func TestSafePointIsTenMinutesOld(t *testing.T) {
	n := start(t, config(t))
	now, err := n.registration.timestamp(step(t))
	require.NoError(t, err)
	require.NoError(t, n.advanceSafePointOnce(step(t)))
	safePoint, err := n.registration.scheduler.SafePoint(step(t))
	require.NoError(t, err)
	ageMillis := client.TimestampFromUint64(now).Physical - client.TimestampFromUint64(safePoint).Physical
	age := time.Duration(ageMillis) * time.Millisecond
	assert.InDelta(t, 10*time.Minute, age, float64(time.Minute))
}

func TestSafePointIsLeftToTiDB(t *testing.T) {
	n := start(t, config(t))
	// Pretend that TiDB has started: it writes this key to the scheduler's etcd.
	etcd, err := clientv3.NewFromURL(n.SchedulerAddr())
	require.NoError(t, err)
	defer etcd.Close()
	_, err = etcd.Put(step(t), "/tidb/ddl/global_schema_version", "1")
	require.NoError(t, err)

	require.NoError(t, n.advanceSafePointOnce(step(t)))
	safePoint, err := n.registration.scheduler.SafePoint(step(t))
	require.NoError(t, err)
	assert.Zero(t, safePoint)
}

package node

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"tinykv/scheduler/node/etcdcheck"
)

// damagedGroup is a group with two healthy schedulers and a stopped one, which a test restarts with
// a wrong applied index.
type damagedGroup struct {
	t           *testing.T
	healthy     []*Node
	stopped     Config
	beforeWrite uint64 // an applied index of the stopped scheduler from before its last write
}

func stopOneOfThree(t *testing.T) *damagedGroup {
	configs := group(t)
	nodes := startAll(t, configs)
	g := &damagedGroup{t: t, healthy: nodes[:2], stopped: configs[2], beforeWrite: nodes[2].etcd.Server.AppliedIndex()}
	put(t, nodes[2])
	require.NoError(t, nodes[2].Close(step(t)))
	return g
}

// retry repeats a request until it succeeds, because etcd drops requests when its leader changes.
func retry(t *testing.T, request func() error) {
	require.EventuallyWithT(t, func(c *assert.CollectT) { assert.NoError(c, request()) }, stepTimeout, time.Millisecond)
}

// put writes a key through n, and returns the revision.
func put(t *testing.T, n *Node) (revision int64) {
	retry(t, func() error {
		res, err := n.client.Put(step(t), "key", "value")
		if err == nil {
			revision = res.Header.Revision
		}
		return err
	})
	return revision
}

// setApplied changes the applied index of the stopped scheduler.
func (g *damagedGroup) setApplied(index uint64) {
	database := backend.NewDefaultBackend(zap.NewNop(), datadir.ToBackendFileName(g.stopped.DataDir))
	tx := database.BatchTx()
	tx.LockOutsideApply()
	schema.UnsafeUpdateConsistentIndexForce(tx, index, 0) // 0 leaves the term unchanged
	tx.Unlock()
	require.NoError(g.t, database.Close())
}

// skipAWrite makes the stopped scheduler believe that it has applied a write that it has missed.
func (g *damagedGroup) skipAWrite() {
	put(g.t, g.healthy[0])
	g.setApplied(g.healthy[0].etcd.Server.CommittedIndex())
}

// restart starts the stopped scheduler and returns its failure, which may come before or after
// Start has found a leader.
func (g *damagedGroup) restart() error {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(g.t, err)
	defer lis.Close()
	g.stopped.Listener = lis
	n, err := Start(step(g.t), g.stopped)
	if n == nil {
		return err
	}
	defer n.Close(step(g.t))
	select {
	case err := <-n.Err():
		return err
	case <-step(g.t).Done():
		return nil
	}
}

// restartEtcd starts only the stopped scheduler's etcd, and returns a member that uses it.
func (g *damagedGroup) restartEtcd() *member {
	e, err := startEtcd(step(g.t), &g.stopped)
	require.NoError(g.t, err)
	g.t.Cleanup(e.stop)
	client := v3client.New(e.Server)
	g.t.Cleanup(func() { _ = client.Close() })
	m := newMember(e.Server, client, false)
	m.confirm = func(ctx context.Context, revision int64) error { return e.compareHistory(ctx, &g.stopped, revision) }
	return m
}

const outvoted = "is corrupt (it differs from the other schedulers' databases)"

func TestSchedulerThatSkippedAWriteStops(t *testing.T) {
	g := stopOneOfThree(t)
	g.skipAWrite()
	assert.ErrorContains(t, g.restart(), outvoted)
}

func TestSchedulerThatRepeatedAWriteStops(t *testing.T) {
	g := stopOneOfThree(t)
	g.setApplied(g.beforeWrite)
	assert.ErrorContains(t, g.restart(), outvoted)
}

// Without the third scheduler, neither database has a majority.
func TestSchedulerThatDiffersFromItsOnlyPeerStopsWithoutTakingTheBlame(t *testing.T) {
	g := stopOneOfThree(t)
	g.skipAWrite()
	require.NoError(t, g.healthy[1].Close(step(t)))
	assert.ErrorContains(t, g.restart(), "so one of the databases is corrupt: keep both")
}

func TestHealthySchedulerIsConfirmedBesideADifferentOne(t *testing.T) {
	g := stopOneOfThree(t)
	g.skipAWrite()
	g.restartEtcd()
	n := g.healthy[0]
	assert.NoError(t, n.etcd.compareHistory(step(t), &g.stopped, put(t, n)))
}

func TestSchedulerThatMissedACompactionIsConfirmed(t *testing.T) {
	g := stopOneOfThree(t)
	n := g.healthy[0]
	retry(t, func() error {
		_, err := n.client.Compact(step(t), put(t, n))
		return err
	})
	m := g.restartEtcd()
	retry(t, func() error {
		err := m.confirmHistory(step(t))
		assert.NotErrorAs(t, err, new(*etcdcheck.CorruptError))
		return err
	})
}

func TestSchedulerThatSkipsAllEntriesSaysSo(t *testing.T) {
	g := stopOneOfThree(t)
	g.setApplied(g.beforeWrite | 1<<40)
	m := g.restartEtcd()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := m.Campaign(step(t))
		assert.ErrorContains(c, err, "has not caught up with the others")
	}, stepTimeout, time.Millisecond)
}

func TestCanceledReadIsNotBlamedOnTheDatabase(t *testing.T) {
	m := newTestMember(t)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 { // select chooses at random among its ready cases
		if _, err := m.get(canceled, leaderKey); err != nil { // the read may also finish first
			assert.ErrorIs(t, err, context.Canceled)
		}
	}
}

func TestStoppedEtcdRefusesToHashItsHistory(t *testing.T) {
	n := start(t, config(t, t.TempDir()))
	require.NoError(t, n.Close(step(t)))
	res := httptest.NewRecorder()
	req := httptest.NewRequest(http.MethodGet, etcdserver.PeerHashKVPath, strings.NewReader("{}"))
	etcdcheck.PeerServer{EtcdServer: n.etcd.Server}.HashKVHandler().ServeHTTP(res, req)
	assert.Equal(t, http.StatusServiceUnavailable, res.Code)
}

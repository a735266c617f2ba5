package node

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.uber.org/zap"
)

// serveEtcd runs an etcd without a scheduler, and returns its URL.
func serveEtcd(t *testing.T) string {
	t.Helper()
	cfg := config(t, t.TempDir())
	cfg.Name, cfg.Logger = "etcd", slog.New(slog.DiscardHandler)
	e, err := startEtcd(step(t), &cfg)
	require.NoError(t, err)
	t.Cleanup(e.stop)
	g := v3rpc.Server(e.Server, nil, nil)
	go g.Serve(cfg.Listener)
	t.Cleanup(g.Stop)
	return cfg.AdvertiseClientURLs[0].String()
}

func externalConfig(t *testing.T, etcd string) Config {
	t.Helper()
	cfg := config(t, "")
	cfg.EtcdEndpoints = []string{etcd}
	return cfg
}

func TestOneSchedulerSufficesWithAnExternalEtcd(t *testing.T) {
	etcd := serveEtcd(t)
	first := externalConfig(t, etcd)
	leader := start(t, first)
	start(t, externalConfig(t, etcd))
	pd := connect(t, first) // learns of the second one
	id, last := assertContinues(t, pd, 0, 0)
	require.NoError(t, leader.Close(step(t)))
	assertContinues(t, pd, id, last)
}

func TestStoppedSchedulerLeavesTheList(t *testing.T) {
	etcd := serveEtcd(t)
	n := start(t, externalConfig(t, etcd))
	require.NoError(t, start(t, externalConfig(t, etcd)).Close(step(t)))
	members, err := n.server.GetMembers(step(t), nil)
	require.NoError(t, err)
	assert.Len(t, members.GetMembers(), 1)
}

func TestCallsStreamsAndErrorsOfEtcdAreForwarded(t *testing.T) {
	cfg := externalConfig(t, serveEtcd(t))
	start(t, cfg)
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{cfg.Listener.Addr().String()}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer etcd.Close()
	changes := etcd.Watch(step(t), "k")
	_, err = etcd.Put(step(t), "k", "v")
	require.NoError(t, err)
	events := (<-changes).Events
	require.Len(t, events, 1)
	assert.Equal(t, "v", string(events[0].Kv.Value))
	_, err = etcd.Revoke(step(t), 7)
	assert.ErrorIs(t, err, rpctypes.ErrLeaseNotFound)
}

func TestStartWithoutEtcdSaysWhatToDo(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := Start(ctx, externalConfig(t, "http://127.0.0.1:1"))
	assert.ErrorContains(t, err, "correct --etcd-endpoints")
}

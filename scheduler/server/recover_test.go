package server_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

func recovery() *server.Recovery { return &server.Recovery{ClusterID: 42} }

// assertWaitsForStores asserts that a scheduler allocates no id, and says why.
func assertWaitsForStores(t *testing.T, r *running) {
	t.Helper()
	_, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	assert.ErrorContains(t, err, "waits for the reports of the stores")
	health, err := r.server.Health()
	require.NoError(t, err)
	assert.True(t, health.Has(cluster.Recovering), "%v", health)
}

func TestStoresJoinARecoveredCluster(t *testing.T) {
	lost := recovery()
	r := runWith(t, server.Options{Member: newMember(), Recover: lost})
	assertWaitsForStores(t, r)

	// A store registers when the scheduler doesn't know it. It must not create a region of all
	// keys.
	heartbeat, err := r.StoreHeartbeat(t.Context(),
		&pdpb.StoreHeartbeatRequest{Header: header(), Stats: &pdpb.StoreStats{StoreId: 1}})
	require.NoError(t, err)
	assert.Contains(t, heartbeat.GetHeader().GetError().GetMessage(), "not found")
	store := &metapb.Store{Id: 1, Address: "kv:1"}
	created, err := r.Bootstrap(t.Context(), &pdpb.BootstrapRequest{Header: header(), Store: store})
	require.NoError(t, err)
	assert.Equal(t, pdpb.ErrorType_ALREADY_BOOTSTRAPPED, created.GetHeader().GetError().GetType())
	put, err := r.PutStore(t.Context(), &pdpb.PutStoreRequest{Header: header(), Store: store})
	require.NoError(t, err)
	assert.Nil(t, put.GetHeader().GetError())

	_, err = r.StoreHeartbeat(t.Context(),
		&pdpb.StoreHeartbeatRequest{Header: header(), Stats: &pdpb.StoreStats{StoreId: 1}})
	require.NoError(t, err)
	id, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	require.NoError(t, err)
	assert.Greater(t, id.GetId(), uint64(1e12), "ids continue at the milliseconds since 1970")
}

func TestOldCopyIsRecoveredWithItsStores(t *testing.T) {
	member, lost := newMember(), recovery()
	r := run(t, member)
	bootstrap(t, r)
	require.NoError(t, r.server.Close(t.Context()))
	r = runWith(t, server.Options{Member: member, Recover: lost})
	assertWaitsForStores(t, r)
	store, err := r.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 1})
	require.NoError(t, err)
	assert.Equal(t, "kv:1", store.GetStore().GetAddress())
}

func TestRecoveryReplacesOnlyAClusterWithoutStores(t *testing.T) {
	member, mistake := newMember(), recovery()
	mistake.ClusterID = 43
	require.NoError(t, runWith(t, server.Options{Member: member, Recover: mistake}).server.Close(t.Context()))
	r := runWith(t, server.Options{Member: member, Recover: recovery()})
	put, err := r.PutStore(t.Context(), &pdpb.PutStoreRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 1, Address: "kv:1"},
	})
	require.NoError(t, err)
	require.Nil(t, put.GetHeader().GetError())
	require.NoError(t, r.server.Close(t.Context()))
	_, err = server.New(t.Context(), server.Options{Member: member, Recover: mistake})
	assert.ErrorContains(t, err, "cluster 42, which has stores")
}

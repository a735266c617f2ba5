// Tests for a scheduler that has lost its records and is started with Options.Recover.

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

// recovery returns the option that recovers the test cluster.
func recovery() *server.Recovery { return &server.Recovery{ClusterID: testClusterID} }

// assertWaitsForStores asserts that a scheduler refuses to allocate an id and says why.
func assertWaitsForStores(t *testing.T, r *running) {
	t.Helper()
	_, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	assert.ErrorContains(t, err, "waits for the reports of the stores")
	health, err := r.server.Health()
	require.NoError(t, err)
	assert.True(t, health.Has(cluster.Recovering), "%v", health)
}

func TestStoresJoinARecoveredCluster(t *testing.T) {
	r := runWith(t, server.Options{Member: newMember(), Recover: recovery()})
	assertWaitsForStores(t, r)

	// The scheduler doesn't know about store 1, so the store has to register again. Bootstrap must
	// be refused, because it would create a region that covers all keys. PutStore succeeds.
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

	// After the first heartbeat from a known store, the scheduler starts allocating ids.
	_, err = r.StoreHeartbeat(t.Context(),
		&pdpb.StoreHeartbeatRequest{Header: header(), Stats: &pdpb.StoreStats{StoreId: 1}})
	require.NoError(t, err)
	id, err := r.AllocID(t.Context(), &pdpb.AllocIDRequest{Header: header()})
	require.NoError(t, err)
	assert.Greater(t, id.GetId(), uint64(1e12), "ids continue at the milliseconds since 1970")
}

// Recovery starts from an old copy of the cluster's records and keeps the stores in that copy.
func TestOldCopyIsRecoveredWithItsStores(t *testing.T) {
	member := newMember()
	r := run(t, member)
	bootstrap(t, r)
	r.server.Close(t.Context())
	r = runWith(t, server.Options{Member: member, Recover: recovery()})
	assertWaitsForStores(t, r)
	store, err := r.GetStore(t.Context(), &pdpb.GetStoreRequest{Header: header(), StoreId: 1})
	require.NoError(t, err)
	assert.Equal(t, "kv:1", store.GetStore().GetAddress())
}

// An administrator recovers cluster 43 by mistake. That cluster has no stores, so it can be
// replaced by recovering the right cluster, 42. Once cluster 42 has a store, the same mistake is
// refused.
func TestRecoveryReplacesOnlyAClusterWithoutStores(t *testing.T) {
	member, mistake := newMember(), recovery()
	mistake.ClusterID = 43
	mistaken := runWith(t, server.Options{Member: member, Recover: mistake})
	mistaken.server.Close(t.Context())

	r := runWith(t, server.Options{Member: member, Recover: recovery()})
	put, err := r.PutStore(t.Context(), &pdpb.PutStoreRequest{
		Header: header(),
		Store:  &metapb.Store{Id: 1, Address: "kv:1"},
	})
	require.NoError(t, err)
	require.Nil(t, put.GetHeader().GetError())
	r.server.Close(t.Context())

	_, err = server.New(t.Context(), server.Options{Member: member, Recover: mistake})
	assert.ErrorContains(t, err, "cluster 42, which has stores")
}

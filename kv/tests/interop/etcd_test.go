// etcd's own client, and three schedulers whose leader is killed.

package interop_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// noScatter is an argument to client-go's SplitRegions: the new regions stay on their stores.
const noScatter = false

// etcdClient connects an etcd client to the schedulers. It uses TLS only if given certificates.
func etcdClient(t *testing.T, certificates *launcher.Certificates, schedulers ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: schedulers, DialTimeout: prompt, TLS: certificates.Config()})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// The scheduler serves etcd's API: watches, leases, transactions, and the member list.
func TestEtcdClient(t *testing.T) {
	server := start(t, "pebble")
	etcd := etcdClient(t, nil, server.SchedulerAddr())
	ctx, cancel := context.WithTimeout(t.Context(), recovery)
	defer cancel()

	changes := etcd.Watch(ctx, "k")
	lease, err := etcd.Grant(ctx, 60)
	check(t, err)
	_, err = etcd.Put(ctx, "k", "v", clientv3.WithLease(lease.ID))
	check(t, err)
	assert.Equal(t, "v", string((<-changes).Events[0].Kv.Value))
	unchanged := clientv3.Compare(clientv3.Value("k"), "=", "v")
	swap, err := etcd.Txn(ctx).If(unchanged).Then(clientv3.OpPut("k", "w")).Commit()
	check(t, err)
	assert.True(t, swap.Succeeded)
	got, err := etcd.Get(ctx, "k")
	check(t, err)
	require.Len(t, got.Kvs, 1)
	assert.Equal(t, "w", string(got.Kvs[0].Value))

	check(t, etcd.Sync(ctx)) // replaces the endpoints with the members' addresses
	assert.Equal(t, []string{"http://" + server.SchedulerAddr()}, etcd.Endpoints())
}

func TestClientsAndStoresFollowTheSchedulersLeader(t *testing.T) {
	t.Parallel() // it mostly waits
	killSchedulerLeaders(t, launcher.ClusterConfig{Schedulers: 3})
}

// killSchedulerLeaders checks that TiKV clients, etcd clients and the stores keep working when the
// scheduler leader is killed.
func killSchedulerLeaders(t *testing.T, o launcher.ClusterConfig) {
	cluster := startClusterWith(t, o)
	store := transactional(t, cluster.SchedulerAddrs()...)
	etcd := etcdClient(t, o.TLS, cluster.SchedulerAddrs()...)
	pd := store.GetPDClient()
	lastTS := uint64(0)
	for range 2 {
		_, leader, _ := strings.Cut(pd.GetLeaderURL(), "://")
		check(t, cluster.KillScheduler(leader))
		killed := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2*recovery)

		// Transactions continue, and the new leader's timestamps exceed all earlier ones.
		commitPairs(t, store, "k", "v")
		t.Logf("the transaction took %v", time.Since(killed).Round(time.Millisecond))
		ts := begin(t, store).StartTS()
		assert.Greater(t, ts, lastTS)
		lastTS = ts

		// The etcd client keeps working.
		require.Eventually(t, func() bool {
			_, err := etcd.Put(ctx, "k", "v")
			return err == nil
		}, recovery, 10*time.Millisecond)

		// The schedulers don't persist region leaders, so if the new scheduler leader knows a
		// region's leader, a store must have reported to it.
		require.Eventually(t, func() bool {
			region, err := pd.GetRegion(ctx, []byte("k"))
			return err == nil && region != nil && region.Leader.GetId() != 0
		}, recovery, 10*time.Millisecond)

		// A split succeeds only if the store obtains ids for the new region from the scheduler.
		newKey := []byte(time.Now().String())
		_, err := store.SplitRegions(ctx, [][]byte{newKey}, noScatter, nil)
		check(t, err)
		cancel()
		check(t, cluster.StartSchedulers(t.Context()))
	}
}

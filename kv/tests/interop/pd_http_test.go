// PD's own HTTP client, which pd-ctl and TiDB use, against three schedulers with TLS.

package interop_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pdhttp "github.com/tikv/pd/client/http"

	launcher "tinykv/kv/tests/interop/_launcher"
)

// The subtests share one cluster and run in order.
func TestPDHTTPClient(t *testing.T) {
	certificates := newCertificates(t)
	ctx := t.Context()
	cluster := startClusterWith(t, launcher.ClusterConfig{
		Schedulers:     3,
		SchedulerFlags: []string{"--api", "raw"},
		TLS:            certificates,
	})
	pd := pdhttp.NewClient("test", cluster.SchedulerAddrs(), pdhttp.WithTLSConfig(certificates.Config()))
	require.NotNil(t, pd)
	defer pd.Close()
	leader, err := pd.GetLeader(ctx)
	require.NoError(t, err)
	isLeader := func(addr string) bool { return cluster.URL(addr) == leader.ClientUrls[0] }
	follower := slices.DeleteFunc(cluster.SchedulerAddrs(), isLeader)[0]

	// PD's client has no method for operators. This plain client offers HTTP/2, as curl does.
	curl := &http.Client{
		Transport: &http.Transport{TLSClientConfig: certificates.Config(), ForceAttemptHTTP2: true},
		Timeout:   recovery,
	}
	// addOperator posts an operator to the follower. It retries the request because the balancer
	// may be running its own operator on the region.
	addOperator := func(t *testing.T, format string, args ...any) {
		eventually(t, recovery, "the operator starts", func() bool {
			body := strings.NewReader(fmt.Sprintf(format, args...))
			res, err := curl.Post(cluster.URL(follower)+"/pd/api/v1/operators", "", body)
			check(t, err)
			defer res.Body.Close()
			text, _ := io.ReadAll(res.Body)
			t.Log(string(text))
			return res.StatusCode == http.StatusOK
		})
	}
	// awaitRegion waits until the region containing a key satisfies a condition, then returns it.
	awaitRegion := func(t *testing.T, key string, is func(*pdhttp.RegionInfo) bool) (r *pdhttp.RegionInfo) {
		t.Helper()
		eventually(t, recovery, "the region has changed", func() bool {
			var err error
			r, err = pd.GetRegionByKey(ctx, []byte(key))
			return err == nil && is(r)
		})
		return r
	}

	t.Run("members_and_cluster_have_one_id", func(t *testing.T) {
		members, err := pd.GetMembers(ctx)
		check(t, err)
		assert.Len(t, members.Members, 3)
		info, err := pd.GetCluster(ctx)
		check(t, err)
		assert.Equal(t, members.Header.ClusterId, info.Id)
	})

	t.Run("stores_are_up", func(t *testing.T) {
		stores, err := pd.GetStores(ctx)
		check(t, err)
		require.Equal(t, 3, stores.Count)
		for _, s := range stores.Stores {
			assert.Equal(t, cluster.Addr(uint64(s.Store.ID)), s.Store.Address)
			assert.Equal(t, "Up", s.Store.StateName)
			assert.EqualValues(t, 1, s.Status.RegionCount)
		}
	})

	t.Run("operators_split_transfer_and_merge", func(t *testing.T) {
		// The API encodes keys in hexadecimal: 6D is "m".
		addOperator(t, `{"name": "split-region", "region_id": 1, "policy": "usekey", "keys": ["6D"]}`)
		left := awaitRegion(t, "a /\x00", func(r *pdhttp.RegionInfo) bool { return r.EndKey == "6D" })
		awaitRegion(t, "m", func(r *pdhttp.RegionInfo) bool { return r.StartKey == "6D" })
		right, err := pd.GetRegionsByKeyRange(ctx, pdhttp.NewKeyRange([]byte("m"), nil), -1 /* no limit */)
		check(t, err)
		require.Len(t, right.Regions, 1)
		to := left.Leader.StoreID%3 + 1 // the next store among 1, 2 and 3
		addOperator(t, `{"name": "transfer-leader", "region_id": %d, "to_store_id": %d}`, left.ID, to)
		awaitRegion(t, "a", func(r *pdhttp.RegionInfo) bool { return r.Leader.StoreID == to })
		addOperator(t, `{"name": "merge-region", "source_region_id": %d, "target_region_id": %d}`,
			right.Regions[0].ID, left.ID)
		awaitRegion(t, "a", func(r *pdhttp.RegionInfo) bool { return r.EndKey == "" })
	})

	t.Run("leaders_are_granted_and_evicted", func(t *testing.T) {
		check(t, pd.CreateScheduler(ctx, "grant-leader-scheduler", 3))
		awaitRegion(t, "a", func(r *pdhttp.RegionInfo) bool { return r.Leader.StoreID == 3 })
		check(t, pd.DeleteScheduler(ctx, "grant-leader-scheduler"))
		check(t, pd.CreateScheduler(ctx, "evict-leader-scheduler", 3))
		awaitRegion(t, "a", func(r *pdhttp.RegionInfo) bool { return r.Leader.StoreID != 3 })
		names, err := pd.GetSchedulers(ctx)
		check(t, err)
		assert.Contains(t, names, "evict-leader-scheduler")
	})

	t.Run("deleted_store_is_offline_until_the_shell_undrains_it", func(t *testing.T) {
		check(t, pd.DeleteStore(ctx, 2))
		store, err := pd.GetStore(ctx, 2)
		check(t, err)
		assert.Equal(t, "Offline", store.Store.StateName)
		check(t, cluster.Shell(ctx, "undrain", 2))
		store, err = pd.GetStore(ctx, 2)
		check(t, err)
		assert.Equal(t, "Up", store.Store.StateName)
	})

	t.Run("config_is_changed", func(t *testing.T) {
		check(t, pd.SetConfig(ctx, map[string]any{"schedule.max-merge-region-size": 7}))
		config, err := pd.GetScheduleConfig(ctx)
		check(t, err)
		assert.EqualValues(t, 7, config["max-merge-region-size"])
	})

	t.Run("killed_scheduler_is_unhealthy", func(t *testing.T) {
		check(t, cluster.KillScheduler(follower))
		var health []pdhttp.Health
		eventually(t, recovery, "etcd has a leader", func() bool {
			var err error
			health, err = pd.GetHealthStatus(ctx)
			return err == nil
		})
		require.Len(t, health, 3)
		for _, member := range health {
			isAlive := member.ClientUrls[0] != cluster.URL(follower)
			assert.Equal(t, isAlive, member.Health, member.Name)
		}
	})
}

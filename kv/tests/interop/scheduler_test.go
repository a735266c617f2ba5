// PD's own client, which uses more of the scheduler than the raw client does.

package interop_test

import (
	"testing"

	"github.com/pingcap/kvproto/pkg/metapb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

func TestPDClient(t *testing.T) {
	server := start(t, "pebble")
	pd := connect(t, server.SchedulerAddr()).GetPDClient()

	t.Run("cluster_has_an_id_and_a_leader", func(t *testing.T) {
		assert.NotZero(t, pd.GetClusterID(t.Context()), "the cluster's id is 0")
		assert.Contains(t, pd.GetLeaderURL(), server.SchedulerAddr())
		members, err := pd.GetAllMembers(t.Context())
		check(t, err)
		require.Len(t, members, 1)
		require.NotEmpty(t, members[0].GetName())
		assert.NotZero(t, members[0].GetMemberId())
	})

	t.Run("timestamps_increase_and_never_repeat", func(t *testing.T) {
		const goroutines, each = 8, 200
		drawn := make([][]int64, goroutines)
		together(t, goroutines, func(g int) error {
			for range each {
				physical, logical, err := pd.GetTS(t.Context())
				if err != nil {
					return err
				}
				const logicalBits = 18 // the low bits of a timestamp
				drawn[g] = append(drawn[g], physical<<logicalBits|logical)
			}
			return nil
		})
		seen := map[int64]bool{}
		for g, timestamps := range drawn {
			for i, timestamp := range timestamps {
				require.False(t, seen[timestamp], "timestamp %d was drawn twice", timestamp)
				seen[timestamp] = true
				if i > 0 {
					require.Greater(t, timestamp, timestamps[i-1], "goroutine %d", g)
				}
			}
		}
	})

	t.Run("one_region_covers_every_key", func(t *testing.T) {
		for _, key := range []string{"", "a", "\xff\xff\xff"} {
			region, err := pd.GetRegion(t.Context(), []byte(key))
			check(t, err)
			require.NotNil(t, region, "region of %q", key)
			require.NotZero(t, region.Meta.GetId(), "region of %q", key)
			require.Len(t, region.Meta.GetPeers(), 1, "region of %q", key)
			assert.Empty(t, region.Meta.GetStartKey(), "region of %q", key)
			assert.Empty(t, region.Meta.GetEndKey(), "region of %q", key)
			assert.Equal(t, region.Meta.GetPeers()[0].GetId(), region.Leader.GetId(), "region of %q", key)
			again, err := pd.GetRegionByID(t.Context(), region.Meta.GetId())
			check(t, err)
			assert.Equal(t, region.Meta.GetId(), again.Meta.GetId())
		}
		regions, err := pd.ScanRegions(t.Context(), nil, nil, 10 /* limit */)
		check(t, err)
		require.Len(t, regions, 1)
		assert.NotZero(t, regions[0].Leader.GetId())
	})

	t.Run("store_is_up_at_the_address_it_listens_on", func(t *testing.T) {
		stores, err := pd.GetAllStores(t.Context())
		check(t, err)
		require.Len(t, stores, 1)
		store, err := pd.GetStore(t.Context(), stores[0].GetId())
		check(t, err)
		assert.Equal(t, server.Addr(1), store.GetAddress())
		assert.Equal(t, metapb.StoreState_Up, store.GetState())
	})

	t.Run("scheduler_and_store_are_healthy", func(t *testing.T) {
		for _, address := range []string{server.SchedulerAddr(), server.Addr(1)} {
			connection, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
			check(t, err)
			defer connection.Close()
			answer, err := healthpb.NewHealthClient(connection).Check(t.Context(), &healthpb.HealthCheckRequest{})
			check(t, err)
			assert.Equal(t, healthpb.HealthCheckResponse_SERVING, answer.GetStatus(), "health of %s", address)
		}
	})

	t.Run("unknown_store_gets_the_error_that_the_client_expects", func(t *testing.T) {
		_, err := pd.GetStore(t.Context(), 987654321)
		assert.ErrorContains(t, err, "invalid store ID")
		assert.ErrorContains(t, err, "not found")
	})
}

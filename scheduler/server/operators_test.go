// Orders sent to region leaders.

package server_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/proto/eraftpb"
	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

// The cluster has three stores, and region 2 has only one replica: peer 3 on store 1. The scheduler
// responds to the region's heartbeat with an order to add a learner on store 2.
func TestLeaderOfARegionIsOrderedToAddAReplica(t *testing.T) {
	r := run(t, newMember())
	bootstrap(t, r)
	for id := uint64(1); id <= 3; id++ {
		_, err := r.PutStore(t.Context(),
			&pdpb.PutStoreRequest{Header: header(), Store: &metapb.Store{Id: id, Address: fmt.Sprint("kv:", id)}})
		require.NoError(t, err)
		_, err = r.StoreHeartbeat(t.Context(),
			&pdpb.StoreHeartbeatRequest{Header: header(), Stats: &pdpb.StoreStats{StoreId: id}})
		require.NoError(t, err)
	}
	stream, err := r.RegionHeartbeat(t.Context())
	require.NoError(t, err)
	leader := &metapb.Peer{Id: 3, StoreId: 1}
	epoch := &metapb.RegionEpoch{ConfVer: 1, Version: 1}
	region := &metapb.Region{Id: 2, RegionEpoch: epoch, Peers: []*metapb.Peer{leader}}
	require.NoError(t, stream.Send(&pdpb.RegionHeartbeatRequest{
		Header: header(),
		Region: region,
		Leader: leader,
		Term:   5,
	}))

	order, err := stream.Recv()
	require.NoError(t, err)
	assert.Equal(t, uint64(2), order.RegionId)
	assert.Equal(t, uint64(1), order.RegionEpoch.ConfVer)
	assert.Equal(t, uint64(3), order.TargetPeer.Id)
	assert.Equal(t, eraftpb.ConfChangeType_AddLearnerNode, order.ChangePeer.ChangeType)
	assert.Equal(t, uint64(2), order.ChangePeer.Peer.StoreId)
	assert.Greater(t, order.ChangePeer.Peer.Id, uint64(3), "a new id")
	operator, err := r.GetOperator(t.Context(), &pdpb.GetOperatorRequest{Header: header(), RegionId: 2})
	require.NoError(t, err)
	assert.Equal(t, pdpb.OperatorStatus_RUNNING, operator.Status)
}

// An operator is moving region 2's replica from store 1 to store 7. Store 7 has no replica yet, but
// the scheduler must refuse to remove it.
func TestStoreThatIsAboutToGetAReplicaIsNotRemoved(t *testing.T) {
	now := time.Now()
	r := runWith(t, server.Options{Member: newMember(), ClusterID: testClusterID, Now: func() time.Time { return now }})
	bootstrap(t, r)
	require.Nil(t, putStore(t, r, &metapb.Store{Id: 7, Address: "kv:7"}))
	_, err := r.server.Schedule(func(s server.State) ([]balance.Operator, error) {
		const regionID, source, target = 2, 1, 7
		// Both stores and the region's leader send a heartbeat before the move.
		for _, id := range []uint64{source, target} {
			require.NoError(t, s.Cluster.StoreHeartbeat(cluster.StoreStats{StoreID: id}, s.Now))
		}
		info, _ := s.Cluster.RegionByID(regionID)
		info.Leader, info.Term = info.Region.Peers[0], 5
		_, err := s.Cluster.RegionHeartbeat(info)
		require.NoError(t, err)
		return s.Balancer.MoveReplica(s.Cluster, regionID, source, target, s.Now)
	})
	require.NoError(t, err)
	assert.Contains(t, putStore(t, r, &metapb.Store{Id: 7, State: metapb.StoreState_Tombstone}).GetMessage(),
		"region 2 is moving")
}

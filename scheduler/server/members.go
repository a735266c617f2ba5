// The members of the scheduler group, which every client asks for first.

package server

import (
	"context"
	"errors"
	"fmt"

	"tinykv/proto/metapb"
	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
)

// GetMembers lists the schedulers and identifies the leader, if this server knows it. Clients use
// it to learn the cluster id, so it accepts requests with any cluster id.
func (s *Server) GetMembers(ctx context.Context, req *pdpb.GetMembersRequest) (*pdpb.GetMembersResponse, error) {
	s.logOtherCluster(req.GetHeader().GetClusterId())
	members, leader, err := s.opts.Member.Members(ctx)
	switch {
	case err != nil:
		return nil, toStatus(fmt.Errorf("%w: %w", cluster.ErrNoScheduler, err))
	case s.ClusterID() == 0 || (leader == nil && s.noElection.Load() != nil):
		// The cluster id is not known yet, or there is no leader and the last campaign failed.
		return nil, toStatus(s.noLeader(errors.New("the schedulers are starting")))
	case leader != nil:
		// There is a leader, so the error from the last campaign is stale. The campaign loop clears
		// that error only when this server is elected, so a follower clears it here.
		s.noElection.Store(nil)
	}
	res := &pdpb.GetMembersResponse{Header: s.header()}
	for i := range members {
		res.Members = append(res.Members, fromMember(&members[i]))
	}
	if leader != nil {
		res.Leader = fromMember(leader)
		res.EtcdLeader = res.Leader
	}
	return res, nil
}

func fromMember(m *MemberInfo) *pdpb.Member {
	return &pdpb.Member{Name: m.Name, MemberId: m.ID, ClientUrls: m.ClientURLs, PeerUrls: m.PeerURLs}
}

// GetClusterInfo reports that this server provides all services.
func (s *Server) GetClusterInfo(context.Context, *pdpb.GetClusterInfoRequest) (*pdpb.GetClusterInfoResponse, error) {
	return &pdpb.GetClusterInfoResponse{
		Header: s.header(), ServiceModes: []pdpb.ServiceMode{pdpb.ServiceMode_PD_SVC_MODE},
	}, nil
}

// GetClusterConfig returns the cluster id and the number of replicas that a region should have.
func (s *Server) GetClusterConfig(
	_ context.Context, req *pdpb.GetClusterConfigRequest,
) (*pdpb.GetClusterConfigResponse, error) {
	l, err := s.leaderOf(req.GetHeader())
	if err != nil {
		return nil, err
	}
	l.mu.RLock()
	replicas := l.balancer.Options().Replicas
	l.mu.RUnlock()
	return &pdpb.GetClusterConfigResponse{
		Header: s.header(), Cluster: &metapb.Cluster{Id: s.ClusterID(), MaxPeerCount: uint32(replicas)},
	}, nil
}

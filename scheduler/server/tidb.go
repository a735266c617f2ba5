// The calls that TiDB and its tools need besides regions and timestamps.
//
// Most are about resource groups, with which TiDB limits the load of its users. TinyKV has one
// resource group, which has no limit. The calls that would create other groups are left out of the
// protocol, so gRPC refuses them as unknown methods.

package server

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/proto/meta_storagepb"
	"tinykv/proto/pdpb"
	rmpb "tinykv/proto/resource_manager"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// defaultGroup is the only resource group. It has the settings with which PD starts: its token
// bucket fills at the highest rate and has no burst limit.
var defaultGroup = &rmpb.ResourceGroup{
	Name: "default", Mode: rmpb.GroupMode_RUMode, Priority: 8,
	RUSettings: &rmpb.GroupRequestUnitSettings{
		RU: &rmpb.TokenBucket{Settings: &rmpb.TokenLimitSettings{FillRate: 1<<31 - 1, BurstLimit: -1}},
	},
}

// resourceGroups serves the groups and their settings. They never change, so every scheduler
// answers.
type resourceGroups struct {
	rmpb.UnimplementedResourceManagerServer
	meta_storagepb.UnimplementedMetaStorageServer
	server *Server
}

func (s *Server) registerResourceGroups() {
	rmpb.RegisterResourceManagerServer(s.grpc, &resourceGroups{server: s})
	meta_storagepb.RegisterMetaStorageServer(s.grpc, &resourceGroups{server: s})
}

// ListResourceGroups returns the default group.
func (*resourceGroups) ListResourceGroups(
	context.Context, *rmpb.ListResourceGroupsRequest,
) (*rmpb.ListResourceGroupsResponse, error) {
	return &rmpb.ListResourceGroupsResponse{Groups: []*rmpb.ResourceGroup{defaultGroup}}, nil
}

// GetResourceGroup returns the default group, and an error for any other.
func (*resourceGroups) GetResourceGroup(
	_ context.Context, req *rmpb.GetResourceGroupRequest,
) (*rmpb.GetResourceGroupResponse, error) {
	if name := req.GetResourceGroupName(); name != defaultGroup.Name {
		return nil, status.Errorf(codes.NotFound, "resource group %q does not exist: TinyKV has only %q",
			name, defaultGroup.Name)
	}
	return &rmpb.GetResourceGroupResponse{Group: defaultGroup}, nil
}

// AcquireTokenBuckets acknowledges each report that TiDB sends about a group. It grants no tokens.
func (g *resourceGroups) AcquireTokenBuckets(
	stream grpc.BidiStreamingServer[rmpb.TokenBucketsRequest, rmpb.TokenBucketsResponse],
) error {
	return handleStream(g.server.ctx, stream, func(req *rmpb.TokenBucketsRequest) error {
		res := &rmpb.TokenBucketsResponse{}
		for _, report := range req.GetRequests() {
			res.Responses = append(res.Responses,
				&rmpb.TokenBucketResponse{ResourceGroupName: report.GetResourceGroupName()})
		}
		return stream.Send(res)
	})
}

// Get finds no saved settings, so TiDB uses its defaults.
func (g *resourceGroups) Get(_ context.Context, req *meta_storagepb.GetRequest) (*meta_storagepb.GetResponse, error) {
	header := &meta_storagepb.ResponseHeader{ClusterId: g.server.ClusterID()}
	return &meta_storagepb.GetResponse{Header: header}, checkGroupKey(req.GetKey())
}

// Watch sends nothing until the client or the server leaves.
func (g *resourceGroups) Watch(
	req *meta_storagepb.WatchRequest, stream grpc.ServerStreamingServer[meta_storagepb.WatchResponse],
) error {
	if err := checkGroupKey(req.GetKey()); err != nil {
		return err
	}
	select {
	case <-g.server.ctx.Done():
	case <-stream.Context().Done():
	}
	return nil
}

// checkGroupKey refuses a key of the MetaStorage service that is not about resource groups.
func checkGroupKey(key []byte) error {
	if !bytes.HasPrefix(key, []byte("resource_group/")) {
		return status.Errorf(codes.Unimplemented,
			"MetaStorage has only resource group settings: ask etcd at this address for %q", key)
	}
	return nil
}

// GetExternalTimestamp returns 0: no other cluster copies its data into this one.
func (s *Server) GetExternalTimestamp(
	_ context.Context, req *pdpb.GetExternalTimestampRequest,
) (*pdpb.GetExternalTimestampResponse, error) {
	_, err := s.leaderOf(req.GetHeader())
	return &pdpb.GetExternalTimestampResponse{Header: s.header()}, err
}

// AdvanceTimestamps makes all later timestamps greater than ts, durably. A restore needs that: its
// versions have the timestamps of another cluster. Errors: ErrNotLeader, cluster.ErrInvalid, or an
// error from package tso.
func (s *Server) AdvanceTimestamps(ctx context.Context, ts uint64) error {
	l, err := s.leading()
	if err != nil {
		return err
	}
	millis := int64(ts / tso.MaxCount) // the physical part of ts
	if millis > l.now().Add(cluster.MaxAdvance).UnixMilli() {
		return fmt.Errorf(
			"%w: timestamp %d is dated %s, more than ten years ahead: correct it or the scheduler's clock",
			cluster.ErrInvalid, ts, time.UnixMilli(millis).UTC().Format(time.DateTime))
	}
	return l.timestamps.skip(ctx, millis)
}

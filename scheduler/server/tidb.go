// The calls that TiDB and its tools need, other than those for regions and timestamps.
//
// Most concern resource groups, which TiDB uses to limit the load from its users. TinyKV has a
// single, unlimited resource group. The calls that would create other groups are omitted from the
// protocol, so gRPC rejects them as unknown methods.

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

// defaultGroup is the only resource group. It has PD's initial settings: its token bucket fills at
// the maximum rate and has no burst limit.
var defaultGroup = &rmpb.ResourceGroup{
	Name: "default", Mode: rmpb.GroupMode_RUMode, Priority: 8,
	RUSettings: &rmpb.GroupRequestUnitSettings{
		RU: &rmpb.TokenBucket{Settings: &rmpb.TokenLimitSettings{FillRate: 1<<31 - 1, BurstLimit: -1}},
	},
}

// resourceGroups serves the groups and their settings. They never change, so any scheduler can
// respond.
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

// GetResourceGroup returns the default group, or an error for any other group.
func (*resourceGroups) GetResourceGroup(
	_ context.Context, req *rmpb.GetResourceGroupRequest,
) (*rmpb.GetResourceGroupResponse, error) {
	if name := req.GetResourceGroupName(); name != defaultGroup.Name {
		return nil, status.Errorf(codes.NotFound, "resource group %q does not exist: TinyKV has only %q",
			name, defaultGroup.Name)
	}
	return &rmpb.GetResourceGroupResponse{Group: defaultGroup}, nil
}

// AcquireTokenBuckets acknowledges each report that TiDB sends about a group. It doesn't grant any
// tokens.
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

// Get never finds any saved settings, so TiDB uses its defaults.
func (g *resourceGroups) Get(_ context.Context, req *meta_storagepb.GetRequest) (*meta_storagepb.GetResponse, error) {
	header := &meta_storagepb.ResponseHeader{ClusterId: g.server.ClusterID()}
	return &meta_storagepb.GetResponse{Header: header}, checkGroupKey(req.GetKey())
}

// Watch blocks without sending anything until the client leaves or the server closes.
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

// checkGroupKey rejects MetaStorage keys that are unrelated to resource groups.
func checkGroupKey(key []byte) error {
	if !bytes.HasPrefix(key, []byte("resource_group/")) {
		return status.Errorf(codes.Unimplemented,
			"MetaStorage has only resource group settings: ask etcd at this address for %q", key)
	}
	return nil
}

// GetExternalTimestamp returns 0 because no other cluster replicates its data to this one.
func (s *Server) GetExternalTimestamp(
	_ context.Context, req *pdpb.GetExternalTimestampRequest,
) (*pdpb.GetExternalTimestampResponse, error) {
	_, err := s.leaderOf(req.GetHeader())
	return &pdpb.GetExternalTimestampResponse{Header: s.header()}, err
}

// AdvanceTimestamps durably ensures that all later timestamps are greater than ts. A restore needs
// this because its versions carry timestamps from another cluster. Errors: ErrNotLeader,
// cluster.ErrInvalid, or an error from package tso.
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

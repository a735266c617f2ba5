// Translating errors into responses.

package server

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// header returns the header for a successful response.
func (s *Server) header() *pdpb.ResponseHeader {
	return &pdpb.ResponseHeader{ClusterId: s.ClusterID()}
}

// checkCluster rejects a request for another cluster, with a message that PD clients recognize. It
// rejects every request while the server is closing or doesn't yet know its own cluster id.
func (s *Server) checkCluster(h *pdpb.RequestHeader) error {
	if s.ctx.Err() != nil || s.ClusterID() == 0 {
		return toStatus(ErrNotLeader)
	}
	if h.GetClusterId() != s.ClusterID() {
		s.logOtherCluster(h.GetClusterId())
		return status.Error(codes.FailedPrecondition, fmt.Sprintf(
			"mismatch cluster id, need %d but got %d: this is the scheduler of another cluster",
			s.ClusterID(), h.GetClusterId()))
	}
	return nil
}

// logOtherCluster logs a warning if id belongs to another cluster, unless the last warning was
// about the same id. That cluster's scheduler may have run at this address and lost its data.
func (s *Server) logOtherCluster(id uint64) {
	if id == 0 || s.ClusterID() == 0 || id == s.ClusterID() {
		return
	}
	if lastLogged := s.otherCluster.Swap(id); lastLogged == id {
		return
	}
	s.log.Warn(fmt.Sprintf(
		"a store or client from cluster %d called the scheduler of cluster %d: correct its address; or, if the "+
			"scheduler of cluster %d has lost its data, restart it with --recover-cluster %d",
		id, s.ClusterID(), id, id))
}

// reply turns the result of a call into a response header. If err is nil, the header has no error.
// If err is about the cluster (see errorType), the header contains it. For any other err, reply
// returns a nil header and a gRPC status error.
func (s *Server) reply(err error) (*pdpb.ResponseHeader, error) {
	h := s.header()
	if err == nil {
		return h, nil
	}
	kind, isAboutCluster := errorType(err)
	if !isAboutCluster {
		return nil, toStatus(err)
	}
	h.Error = &pdpb.Error{Type: kind, Message: err.Error()}
	return h, nil
}

// errorType returns the PD error type for an error about the cluster. It returns false for any
// other error.
func errorType(err error) (pdpb.ErrorType, bool) {
	switch {
	case errors.Is(err, cluster.ErrNotBootstrapped):
		return pdpb.ErrorType_NOT_BOOTSTRAPPED, true
	case errors.Is(err, cluster.ErrBootstrapped):
		return pdpb.ErrorType_ALREADY_BOOTSTRAPPED, true
	case errors.Is(err, cluster.ErrTombstone):
		return pdpb.ErrorType_STORE_TOMBSTONE, true
	case errors.Is(err, cluster.ErrInvalid):
		return pdpb.ErrorType_INVALID_VALUE, true
	case errors.Is(err, cluster.ErrUnknownStore), errors.Is(err, cluster.ErrStale):
		return pdpb.ErrorType_UNKNOWN, true
	}
	return 0, false
}

// toStatus translates errors that are not about the cluster.
func toStatus(err error) error {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	case errors.Is(err, tso.ErrCount):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, tso.ErrExhausted):
		return status.Error(codes.OutOfRange, err.Error())
	}
	// The remaining errors mean that another scheduler is the leader, the disk has failed, or too
	// many requests are waiting. Unavailable tells the client to look for the leader and retry.
	return status.Error(codes.Unavailable, err.Error())
}

// streamError returns what a stream handler should return when Recv fails with err. io.EOF is not a
// failure: it means the client closed the stream.
func streamError(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

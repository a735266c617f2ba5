// Which requests a store rejects when its disk is full.

package server

import (
	"slices"

	"tinykv/proto/kvrpcpb"
)

// checkRoom returns the error from Options.CheckPut if a request stores new values. Deletes and
// commands that end a transaction are allowed, because the store needs them to free space.
func (s *Server) checkRoom(req any) error {
	if s.checkPut == nil || !storesValues(req) {
		return nil
	}
	// A client can exempt a request. TiDB does so for statements such as DROP TABLE, which must
	// write a job record before they can free space.
	if contextOf(req).GetDiskFullOpt() != kvrpcpb.DiskFullOpt_NotAllowedOnFull {
		return nil
	}
	return s.checkPut(contextOf(req).GetRegionId(), int(sizeOf(req)))
}

// storesValues reports whether a request writes new values.
func storesValues(req any) bool {
	switch req := req.(type) {
	case *kvrpcpb.RawPutRequest, *kvrpcpb.RawBatchPutRequest, *kvrpcpb.RawCASRequest:
		return true
	case *kvrpcpb.PrewriteRequest:
		return slices.ContainsFunc(req.GetMutations(), func(m *kvrpcpb.Mutation) bool {
			// A key without a value often marks data for deletion, as in examples/redis.
			return len(m.GetValue()) > 0
		})
	}
	return false
}

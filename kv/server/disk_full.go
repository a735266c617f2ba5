// A full disk: which requests it stops.

package server

import (
	"slices"

	"tinykv/proto/kvrpcpb"
)

// checkRoom returns the error of Options.CheckPut if a request stores new values. Deletes pass, and
// so do the commands that end a transaction: space returns only after them.
func (s *Server) checkRoom(req any) error {
	if s.checkPut == nil || !storesValues(req) {
		return nil
	}
	if contextOf(req).GetDiskFullOpt() != kvrpcpb.DiskFullOpt_NotAllowedOnFull { // TiDB's DROP must record its job
		return nil
	}
	return s.checkPut(contextOf(req).GetRegionId(), int(sizeOf(req)))
}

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

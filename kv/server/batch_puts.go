// Request batching: a frame's small puts for one region run as one job, and share one write and so
// one Raft log entry. See doc/optimizations/request-batching.md.
//
// The puts are concurrent, so they may take effect at the same instant. If the shared write fails
// and has no effect, each put runs on its own and gets its own error.

package server

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// maxBatchedPutBytes limits the key and value of a put that shares a write. A larger put gains
// little, and a full batch must stay far below the size limit of a log entry.
const maxBatchedPutBytes = 4 << 10

var errDifferentTargets = errors.New("the puts have different targets")

// readyForSharedWrite reports whether a request is a small put that wouldn't keep others waiting
// for its latch.
func (s *Server) readyForSharedWrite(req *batchRequest) bool {
	put := req.GetRawPut()
	if s.batching == nil || put == nil {
		return false
	}
	return len(put.GetKey())+len(put.GetValue()) <= maxBatchedPutBytes && !s.latches.SharedMustWait(put.GetKey())
}

// runPuts runs puts for one region as one write, or else each on its own.
func (b *batchSession) runPuts(puts []pendingRequest) {
	start := time.Now()
	err := b.server.writeTogether(puts)
	// After an undetermined write, a second one could overwrite another client's later put.
	if _, isUndetermined := errors.AsType[*region.UndeterminedError](err); err != nil && !isUndetermined {
		for _, p := range puts {
			b.assign(func() { b.run(p) })
		}
		return
	}

	took := time.Since(start)
	for _, p := range puts {
		b.server.metrics.observe(string(p.command.field.Name()), took, err, p.command.message)
		resp := &kvrpcpb.RawPutResponse{}
		if err != nil {
			setError(resp.ProtoReflect(), err, p.command.message)
		}
		b.respond(p, &batchResponse{Cmd: &tikvpb.BatchCommandsResponse_Response_RawPut{RawPut: resp}}, nil)
	}
}

// writeTogether writes puts atomically. It applies the limits of [Server.serve] to each of them.
func (s *Server) writeTogether(puts []pendingRequest) error {
	defer s.logPanic("RawPut")
	first := puts[0].command.request.GetRawPut()
	all := &kvrpcpb.RawBatchPutRequest{Context: first.GetContext(), Cf: first.GetCf()}
	entered := 0
	defer func() {
		for range entered {
			s.leave()
		}
	}()
	for _, p := range puts {
		put := p.command.request.GetRawPut()
		if targetOf(put) != targetOf(first) {
			return errDifferentTargets
		}
		if !s.enter() {
			return errTooManyRequests
		}
		entered++
		all.Pairs = append(all.Pairs, &kvrpcpb.KvPair{Key: put.GetKey(), Value: put.GetValue()})
		all.Ttls = append(all.Ttls, put.GetTtl())
	}
	if err := s.checkRoom(all); err != nil {
		return err
	}

	// No put may be proposed after its own deadline.
	millis := func(p pendingRequest) uint64 { return cmp.Or(p.limit.millis, math.MaxUint64) }
	earliest := slices.MinFunc(puts, func(p, q pendingRequest) int { return cmp.Compare(millis(p), millis(q)) })
	_, err := s.RawBatchPut(s.batching.CountingEachOp(earliest.ctx), all)
	return err
}

// putTarget holds what puts for one region must have in common to share a write: everything that a
// store checks, apart from the pair and the deadline.
type putTarget struct {
	clusterID, term uint64
	storeID, peerID uint64
	epoch           region.Epoch
	api             kvrpcpb.APIVersion
	onFullDisk      kvrpcpb.DiskFullOpt
	cf              string
}

func targetOf(put *kvrpcpb.RawPutRequest) putTarget {
	rc := put.GetContext()
	return putTarget{
		clusterID: rc.GetClusterId(), term: rc.GetTerm(),
		storeID: rc.GetPeer().GetStoreId(), peerID: rc.GetPeer().GetId(),
		epoch: regionpb.ToEpoch(rc.GetRegionEpoch()), api: rc.GetApiVersion(), onFullDisk: rc.GetDiskFullOpt(),
		cf: put.GetCf(),
	}
}

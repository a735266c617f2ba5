// Request batching for small puts: those of a job share one write, and so one Raft log entry. They
// are concurrent, so they may take effect at the same instant.

package server

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// maxBatchedPutBytes limits the key and value of a put that shares a write. A larger put gains
// little, and a full batch must stay far below the size limit of a log entry.
const maxBatchedPutBytes = 4 << 10

// readyForSharedWrite reports whether a request is a small put that wouldn't keep others waiting
// for its latch.
func (s *Server) readyForSharedWrite(req *batchRequest) bool {
	put := req.GetRawPut()
	if s.batching == nil || put == nil {
		return false
	}
	return len(put.GetKey())+len(put.GetValue()) <= maxBatchedPutBytes && !s.latches.SharedMustWait(put.GetKey())
}

// runPuts runs a job's puts as one write. A put that can't join it runs on its own, and gets its
// own error. So do all of them if the write fails and has no effect.
func (b *batchSession) runPuts(job []pendingRequest) {
	s, start := b.server, time.Now()
	defer s.logPanic("RawPut")
	all := &kvrpcpb.RawBatchPutRequest{Context: job[0].rc, Cf: job[0].command.request.GetRawPut().GetCf()}
	var puts []pendingRequest
	for _, p := range job {
		put := p.command.request.GetRawPut()
		if put.GetCf() != all.GetCf() || s.enter(put) != nil {
			b.startAlone(p)
			continue
		}
		puts = append(puts, p)
		all.Pairs = append(all.Pairs, &kvrpcpb.KvPair{Key: put.GetKey(), Value: put.GetValue()})
		all.Ttls = append(all.Ttls, put.GetTtl())
	}
	if len(puts) == 0 {
		return
	}

	// No put may be proposed after its own deadline.
	millis := func(p pendingRequest) uint64 { return cmp.Or(p.limit.millis, math.MaxUint64) }
	earliest := slices.MinFunc(puts, func(p, q pendingRequest) int { return cmp.Compare(millis(p), millis(q)) })
	_, err := s.RawBatchPut(s.batching.CountingEachOp(earliest.limit.ctx), all)

	// After an undetermined write, a second one could overwrite another client's later put.
	_, isUndetermined := errors.AsType[*region.UndeterminedError](err)
	took := time.Since(start)
	for _, p := range puts {
		s.leave()
		if err != nil && !isUndetermined {
			b.startAlone(p)
			continue
		}
		s.metrics.observe(string(p.command.field.Name()), took, err, p.command.message)
		b.respond(p, p.command.response(&kvrpcpb.RawPutResponse{}, err), nil)
	}
}

// Request batching for small puts: those of a job share one write, and so one Raft log entry. They
// are concurrent, so they may take effect at the same instant.
//
// A put's handler must not return before the shared write has ended, but that write needs the later
// puts first. So each put's call to Write runs the next put, and the last one writes for all:
//
//	put a ─► Write ─► put b ─► Write ─► put c ─► Write ─► Storage.Write(a, b, c)

package server

import (
	"context"
	"errors"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// maxBatchedPutBytes limits the key and value of a put that shares a write. A larger put gains
// little, and a full batch must stay far below the size limit of a log entry.
const maxBatchedPutBytes = 4 << 10

// errRunAlone ends a put's first attempt, whose shared write has failed and had no effect. The put
// then runs on its own, so that it gets its own error, within its own deadline.
var errRunAlone = errors.New("the shared write has failed")

// readyForSharedWrite reports whether a request is a small put that wouldn't keep others waiting
// for its latch.
func (s *Server) readyForSharedWrite(req *batchRequest) bool {
	put := req.GetRawPut()
	if s.batching == nil || put == nil {
		return false
	}
	return len(put.GetKey())+len(put.GetValue()) <= maxBatchedPutBytes && !s.latches.SharedMustWait(put.GetKey())
}

// runPuts runs the job's puts with one write. It latches all their keys at once, because a put that
// waited for a latch while the earlier puts held theirs could deadlock.
func (j *job) runPuts() {
	keys := make([][]byte, len(j.requests))
	for i, p := range j.requests {
		keys[i] = p.command.request.GetRawPut().GetKey()
	}
	release, err := j.server.latches.Shared(j.requests[0].limit.ctx, keys...)
	if err != nil {
		return // each put runs on its own, and gets its own error
	}
	defer release()

	shared := &sharedWrite{Storage: j.server.storage, job: j}
	j.server.storage, j.server.latches = shared, nil
	shared.runRest()
}

// sharedWrite is the Storage of a job's puts.
type sharedWrite struct {
	Storage
	job      *job
	batch    engine.Batch
	earliest context.Context // no put may be proposed after its own deadline
	written  bool
	err      error // the result of the write
}

// runRest runs the puts that haven't started.
func (w *sharedWrite) runRest() {
	for p := range w.job.unstarted {
		resp, held := w.job.server.dispatch(p.limit.ctx, p.command)
		if w.err == errRunAlone {
			w.job.session.startAlone(p)
		} else {
			w.job.session.respond(p, resp, held)
		}
	}
}

// Write adds a put's batch to the shared write and returns its result. Errors: errRunAlone,
// region.UndeterminedError.
func (w *sharedWrite) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	w.batch.Append(batch)
	if w.earliest == nil || endsBefore(ctx, w.earliest) {
		w.earliest = ctx
	}
	w.runRest()
	if w.written {
		return w.err
	}
	w.written = true
	w.err = w.Storage.Write(w.job.server.batching.CountingEachOp(w.earliest), rc, &w.batch)
	// After an undetermined write, a second one could overwrite another client's later put.
	if _, isUndetermined := errors.AsType[*region.UndeterminedError](w.err); w.err != nil && !isUndetermined {
		w.err = errRunAlone
	}
	return w.err
}

// endsBefore reports whether a's deadline is earlier than b's.
func endsBefore(a, b context.Context) bool {
	first, hasFirst := a.Deadline()
	second, hasSecond := b.Deadline()
	return hasFirst && (!hasSecond || first.Before(second))
}

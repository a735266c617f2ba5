// Linearizable reads without a log entry (ReadIndex; Raft dissertation §6.4). A read takes three
// steps. The leader records its commit index after the read arrives. It confirms with a quorum that
// it is still the leader. The replica applies its log up to the recorded index and then answers.

package replica

import (
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// readBatch holds the reads from one turn. They share one ReadIndex request.
type readBatch struct {
	number uint64   // the request id passed to raft
	ids    []uint64 // the client request ids
	index  uint64   // must be applied before answering; set once raft confirms the batch
}

// pendingReads holds reads as they move through three queues:
//
//	queued ─────► requested   Ready calls ReadIndex for a batch of reads
//	requested ──► confirmed   raft returns the batch's ReadState
//	confirmed ──► answered    the replica has applied the batch's index
type pendingReads struct {
	queued    []uint64 // the client request ids
	requested []readBatch
	confirmed []readBatch
	number    uint64 // the last batch number; only increases
	count     int    // the total number of reads in all queues
}

// waits reports whether any read is pending.
func (q *pendingReads) waits() bool { return len(q.queued)+len(q.requested)+len(q.confirmed) > 0 }

// Read requests a read of the region's latest state. If it returns nil, the request with this id
// has been queued and counted in reads.count, and a later turn's Work will answer it. If it returns
// an error, the client gets that error. The possible errors are, in order: errors from
// [Replica.check], errors from [Replica.checkLeader], and region.BusyError if Limits.MaxReads reads
// are pending.
func (r *Replica) Read(id uint64, rc *RequestContext) error {
	if err := r.check(rc); err != nil {
		return err
	}
	if err := r.checkLeader(); err != nil {
		return err
	}
	if r.reads.count >= r.cfg.Limits.MaxReads {
		return &region.BusyError{Reason: "too many reads are pending"}
	}
	r.reads.queued = append(r.reads.queued, id)
	r.reads.count++
	return nil
}

// requestReadIndex asks raft for a read index for the queued reads, if any: see [pendingReads].
// They must not be confirmed by an answer to an earlier request.
//
// If RawNode.ReadIndex fails, the reads stay queued, and [Replica.handleRoleChange] rejects them.
func (r *Replica) requestReadIndex() {
	q := &r.reads
	if len(q.queued) == 0 {
		return
	}
	q.number++
	if err := r.node.ReadIndex(q.number); err != nil {
		return
	}
	// Start a new batch: an earlier one may have received its index before these reads arrived.
	q.requested = append(q.requested, readBatch{number: q.number, ids: q.queued})
	q.queued = nil
}

// confirmReads handles states, which are raft's answers to the batches in r.reads.requested. A
// batch that raft has answered becomes confirmed and then waits for its read index to be applied.
// Answers may arrive in any order and may refer to batches that no longer exist.
func (r *Replica) confirmReads(states []raft.ReadState) {
	q := &r.reads
	for _, state := range states {
		for i := range q.requested {
			if q.requested[i].number != state.RequestID {
				continue
			}
			batch := q.requested[i]
			// The index covers every write that was committed before these reads arrived. Some of
			// those writes may still be missing from the data, so the reads can't be served yet.
			batch.index = state.Index
			q.confirmed = append(q.confirmed, batch)
			q.requested = slices.Delete(q.requested, i, i+1)
			break
		}
	}
}

// answerReads answers the confirmed reads that the data engine can serve once w.Data is written.
// The answers carry the term r.leadTerm. Answered reads are no longer counted in reads.count. A
// batch may wait for the batches before it.
//
// See [Work.answerRead].
func (r *Replica) answerReads(w *Work) {
	q := &r.reads
	n := 0
	for n < len(q.confirmed) && q.confirmed[n].index <= r.applied.Index {
		for _, id := range q.confirmed[n].ids {
			w.answerRead(id, nil, r.leadTerm)
			q.count--
		}
		n++
	}
	q.confirmed = slices.Delete(q.confirmed, 0, n)
}

// failAll answers all pending reads with an error and empties the queues. It keeps q.number: raft
// may still confirm an old batch, which must not be mistaken for a new one.
func (q *pendingReads) failAll(err error, w *Work) {
	for _, batch := range slices.Concat(q.confirmed, q.requested) {
		for _, id := range batch.ids {
			w.answerRead(id, err, 0)
		}
	}
	for _, id := range q.queued {
		w.answerRead(id, err, 0)
	}
	*q = pendingReads{number: q.number}
}

// cancel removes one read from its queue and reports whether it was pending. The other reads in its
// batch are unaffected.
func (q *pendingReads) cancel(id uint64) bool {
	found := false
	forget := func(ids []uint64) []uint64 {
		i := slices.Index(ids, id)
		if found || i < 0 {
			return ids
		}
		found = true
		return slices.Delete(ids, i, i+1)
	}
	q.queued = forget(q.queued)
	for i := range q.requested {
		q.requested[i].ids = forget(q.requested[i].ids)
	}
	for i := range q.confirmed {
		q.confirmed[i].ids = forget(q.confirmed[i].ids)
	}
	if found {
		q.count--
	}
	return found
}

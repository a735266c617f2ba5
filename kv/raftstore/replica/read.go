// Linearizable reads without a log entry (ReadIndex; Raft dissertation §6.4). A read takes three
// steps. The leader notes its commit index after the read has arrived. A quorum confirms that the
// leader still leads. The replica applies its log up to the noted index, and then answers.

package replica

import (
	"slices"

	"tinykv/kv/region"
	"tinykv/raft"
)

// readBatch is the reads of one turn. They share one ReadIndex request.
type readBatch struct {
	number uint64   // the request id for raft
	ids    []uint64 // the ids of the clients' requests
	index  uint64   // must be applied before the answer; set when raft has confirmed the batch
}

// pendingReads holds reads on their way through three queues:
//
//	queued ──(Ready: ReadIndex)──► requested ──(ReadState)──► confirmed ──(index applied)──► answered
type pendingReads struct {
	queued    []uint64 // the ids of the clients' requests
	requested []readBatch
	confirmed []readBatch
	number    uint64 // the number of the last batch; only grows
	count     int    // counts the reads in all queues
}

// waits reports whether any read is pending.
func (q *pendingReads) waits() bool { return len(q.queued)+len(q.requested)+len(q.confirmed) > 0 }

// Read requests to read the newest state of the region. If it returns nil, the request with this id
// is queued and counted in reads.count, and the Work of a later turn answers it. If it returns an
// error, the client gets that error. The errors are, in this order: errors from [Replica.check],
// errors from [Replica.checkLeader], and region.BusyError if Limits.MaxReads reads are pending.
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

// requestReadIndex asks raft for one read index for all reads in r.reads.queued. The function runs
// in each turn, and does nothing if no read is queued.
//
// Each request needs a number that no earlier request had. Raft's answer carries the number, so a
// late answer can't confirm the wrong reads. r.reads.number is the last number that was used:
// increase it, and pass the new value to RawNode.ReadIndex.
//
// There are two cases:
//   - RawNode.ReadIndex succeeds. Move the queued reads to r.reads.requested, as one new batch with
//     the new number. Never add the reads to an earlier batch: raft has perhaps chosen the read
//     index of that batch before these reads arrived.
//   - RawNode.ReadIndex returns an error, because this peer is no longer the leader. The reads stay
//     in r.reads.queued. Given code (handleRoleChange) refuses them in the next turn.
func (r *Replica) requestReadIndex() {
	q := &r.reads
	if len(q.queued) == 0 {
		return
	}
	q.number++
	if err := r.node.ReadIndex(q.number); err != nil {
		return
	}
	q.requested = append(q.requested, readBatch{number: q.number, ids: q.queued})
	q.queued = nil
}

// confirmReads handles raft's answers to requestReadIndex. Each element of states is one answer.
// Answers can come in any order.
//
// For each answer, look in r.reads.requested for the batch of reads whose number is the answer's
// RequestID:
//   - If there is such a batch, set its index to the answer's Index. Move the batch to the end of
//     r.reads.confirmed, where the batch waits until that index is applied.
//   - If there is no such batch, ignore the answer. The reads were refused or cancelled.
func (r *Replica) confirmReads(states []raft.ReadState) {
	q := &r.reads
	for _, state := range states {
		for i := range q.requested {
			if q.requested[i].number != state.RequestID {
				continue
			}
			batch := q.requested[i]
			batch.index = state.Index
			q.confirmed = append(q.confirmed, batch)
			q.requested = slices.Delete(q.requested, i, i+1)
			break
		}
	}
}

// answerReads answers the reads whose read index this peer has applied.
//
// Each element of r.reads.confirmed is a batch of reads with one read index. Take the batches from
// the front of that list. For a batch with index <= r.applied.Index:
//   - Answer each read of the batch (Work.answerRead, with the term r.leadTerm).
//   - Subtract these reads from r.reads.count.
//   - Remove the batch from r.reads.confirmed.
//
// You are allowed to stop at the first batch with index > r.applied.Index. The batches behind it
// then wait for another call, even if their index is lower.
//
// You may assume two things:
//   - The data store has all applied entries when the answers leave, because the store writes
//     w.Data before it sends w.Answers.
//   - r.applied doesn't rise while a snapshot is being installed, so an installation needs no check
//     here.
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

// failAll answers all pending reads with an error and empties the queues. q.number stays: raft may
// still confirm an old batch, which must not be mistaken for a new batch.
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

// cancel removes one read from its queue and reports whether it was pending. The other reads of its
// batch stay.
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
